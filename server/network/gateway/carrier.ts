/**
 * The interfaces between the rules of client-session.ts and a WebSocket server, which only moves bytes: gateway-uws.ts,
 * gateway-ws.ts, or one of these on a thread (thread/). A *carrier* is one WebSocket.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { NoiseKeys } from "../../../protocol/crypto/noise.ts";
import type { ListenOptions } from "../base/listening.ts";

/** One WebSocket. After `end`, neither `send` nor `end` may be called. */
export interface Carrier {
  readonly remote: string;
  /** Bytes that the client has not read yet. */
  readonly queuedBytes: number;
  /** The frame must not change afterwards. False, without sending, if the queue limit would be exceeded. */
  send(frame: Uint8Array): boolean;
  /**
   * Corks the socket while `send` runs, so that its frames are sent in one write. Null if the library does not support
   * that.
   */
  readonly together: ((send: () => void) => void) | null;
  /** Sends a close frame, or cuts the connection if too much is unread (linger-budget.ts). */
  end(code: number, reason: string): void;
  /** Present only if the carrier can encrypt frames itself. */
  readonly encryption?: CarrierEncryption;
}

export interface CarrierEncryption {
  /** From now on, the carrier encrypts and decrypts all frames, and charges unfinished ones to `account`. */
  begin(keys: NoiseKeys, account: Digest): void;
  acceptGcm(): void;
}

export interface Receiver {
  /** True after the carrier's `end`, or after `gone`. */
  readonly closed: boolean;
  readonly authenticated: boolean;
  /** Proven only once `authenticated`. */
  readonly account: Digest;
  /** `bytes` is valid only during the call. */
  received(bytes: Uint8Array, isBinary: boolean): void;
  /** The connection was lost, or the server closed it for a `fault`: a message that is too large, or bad framing. */
  gone(fault: string | null): void;
}

/** The limits that a WebSocket server applies itself. */
export interface CarrierLimits {
  readonly frameBytesMax: number;
  /** Maximum unread bytes per connection. */
  readonly queueBytesMax: number;
  /** Maximum unread bytes across all connections, and likewise those of unfinished uploads, and of messages. */
  readonly queuesBytesMax: number;
  readonly handshakeMs: number;
  readonly idleMs: number;
}

export interface Receivers<One extends Receiver = Receiver> {
  readonly limits: CarrierLimits;
  readonly size: number;
  open(carrier: Carrier): One;
  full(): void;
  fault(code: string, remote: string): void;
  close(): void;
}

export interface GatewayServerOptions<One extends Receiver = Receiver> extends ListenOptions {
  readonly sessions: Receivers<One>;
  readonly socketsMax: number;
}

export interface GatewayServer {
  readonly port: number;
  close(): Promise<void>;
}
