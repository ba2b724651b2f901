/** What a service knows about a call, whether it came by gRPC or as JSON. */

export interface Call {
  /** Aborts when the client cancels the call or loses its connection, and at the call's deadline. */
  readonly signal: AbortSignal;
  /** The address by which the client reached the API server, such as `127.0.0.1:2379`. */
  readonly address: string;
  /** The client sent `hasleader`: the call must fail while the cluster is unavailable. */
  readonly requiresLeader: boolean;
  /** What the client got from Authenticate. */
  readonly token?: string | undefined;
}

export interface StreamCall<Answer> extends Call {
  /** Resolves when the client is ready for the next response. */
  readonly send: (answer: Answer) => Promise<void>;
}

/** The first endpoint in the `:authority` of etcd's Go client 3.5.0, as authority.ts leaves it. */
const FIRST_ENDPOINT = /^_initially=\[(?:https?:__)?([^;]*)(?:;.*)?\]$/;

/** Falls back to `listening`, because some clients send a target name instead of an address. */
export function addressOf(named: string | undefined, listening: string): string {
  const address = named?.replace(FIRST_ENDPOINT, "$1") ?? "";
  return /^[\w.-]+:\d+$|^\[[\da-f:]+\]:\d+$/i.test(address) ? address : listening;
}
