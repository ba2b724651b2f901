/** The information that a service gets about a call of a client. With these types, the services depend neither on gRPC nor on HTTP. */

export interface Call {
  /** Aborts when the client cancels the call or loses its connection. */
  readonly signal: AbortSignal;
  /** The address by which the client reached this API server, such as `127.0.0.1:2379`. */
  readonly address: string;
  /** The client has sent `hasleader`: it wants an error while the cluster cannot answer. */
  readonly requiresLeader: boolean;
}

/** A call with a stream of answers. */
export interface StreamCall<Answer> extends Call {
  /** Sends an answer. The promise resolves when the client can take the next one. */
  readonly send: (answer: Answer) => Promise<void>;
}

/** Some clients name their target instead of an address. Then the result is `listening`, the address of the API server. */
export function addressOf(named: string | undefined, listening: string): string {
  return named !== undefined && /^[\w.-]+:\d+$|^\[[\da-f:]+\]:\d+$/i.test(named) ? named : listening;
}
