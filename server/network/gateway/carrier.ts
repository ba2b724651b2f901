/**
 * The interfaces between a WebSocket server of the gateway and the rules in client-session.ts. A server only moves bytes. There are
 * three of them: gateway-uws.ts and gateway-ws.ts use the two WebSocket libraries, and thread/ runs one of these two on a thread.
 */
import type { NoiseKeys } from "../../../protocol/crypto/noise.ts";
import type { ListenOptions } from "../base/listening.ts";

/** One WebSocket. After `end`, neither `send` nor `end` is called. */
export interface Carrier {
  readonly remote: string;
  /** Bytes that the client has not read yet. */
  readonly queuedBytes: number;
  /**
   * Sends the frame. The caller must not change the frame afterwards. If the unread bytes would exceed the queue limit, returns false and
   * does not send the frame.
   */
  send(frame: Uint8Array): boolean;
  /**
   * Calls the given function. All frames that this function sends leave together in one write afterwards. Null if the library cannot do
   * this, so that each frame leaves immediately.
   */
  readonly together: ((send: () => void) => void) | null;
  end(code: number, reason: string): void;
  /** Only a carrier that can encrypt frames itself has this. */
  readonly encryption?: CarrierEncryption;
}

export interface CarrierEncryption {
  /** From now on, the carrier encrypts each frame that it sends, and decrypts each frame that it receives. */
  begin(keys: NoiseKeys): void;
  /** The same as `FrameCipher.acceptGcm`. */
  acceptGcm(): void;
}

/** Gets everything that happens on one WebSocket. */
export interface Receiver {
  /** True after the carrier's `end`, or after `gone`. */
  readonly closed: boolean;
  /** Handles one message of the client. `bytes` is not a copy, so it is valid only during the call. */
  received(bytes: Uint8Array, isBinary: boolean): void;
  /**
   * Called when the connection was lost, or when the server closed it because of a fault (a message that is too large, or bytes that are
   * not a WebSocket frame).
   */
  gone(fault: string | null): void;
}

/** The limits that a WebSocket server applies itself. */
export interface CarrierLimits {
  readonly frameBytesMax: number;
  /** How many unread bytes may be queued for one connection. */
  readonly queueBytesMax: number;
  readonly handshakeMs: number;
  readonly idleMs: number;
}

/** Gets all connections of one WebSocket server. */
export interface Receivers<One extends Receiver = Receiver> {
  readonly limits: CarrierLimits;
  /** The number of open connections. */
  readonly size: number;
  open(carrier: Carrier): One;
  /** Called when a connection was refused because the greatest number of sockets is open. */
  full(): void;
  fault(code: string, remote: string): void;
  /** Closes all connections with GOING_AWAY. */
  close(): void;
}

export interface GatewayServerOptions<One extends Receiver = Receiver> extends ListenOptions {
  readonly sessions: Receivers<One>;
  readonly socketsMax: number;
}

/** A running WebSocket server. */
export interface GatewayServer {
  readonly port: number;
  close(): Promise<void>;
}
