/**
 * The messages between the event loop and the gateway's thread. A message costs much more than a copy of a frame, so
 * each side sends many *records* in one buffer, one for each frame or event.
 */
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import type { ErrorCode } from "../../../../protocol/base/errors.ts";
import { Reader } from "../../../../protocol/base/layout.ts";
import type { ListenOptions } from "../../base/listening.ts";
import type { CarrierLimits } from "../carrier.ts";
import type { Pem } from "../certificate.ts";
import type { Implementation } from "../uws.ts";

/** Event types sent by the thread. */
export const EVENT = {
  /** The bytes are the client's address. */
  opened: 0,
  /** Not decrypted, because the thread has no keys for this connection. */
  binary: 1,
  text: 2,
  decrypted: 3,
  /** A message that the thread could not decrypt. */
  forged: 4,
  /** The bytes are the code of a fault, or empty. */
  gone: 5,
} as const;

/** Command types sent to the thread. */
export const ORDER = {
  send: 0,
  /** The bytes are the key for sending and the key for receiving. */
  encrypt: 1,
  acceptGcm: 2,
  /** The bytes are the close code (u32) and the reason. */
  end: 3,
  /** The bytes are the account of the authenticated client. */
  account: 4,
} as const;

export type FromThread =
  | { readonly type: "listening"; readonly port: number }
  | {
      readonly type: "refused";
      readonly code: ErrorCode;
      readonly message: string;
      readonly detail: Readonly<Record<string, unknown>>;
    }
  | Events;

export interface Events {
  readonly type: "events";
  readonly records: ArrayBuffer;
  /** For each `opened` record, the counter of the connection's unread bytes. Both threads change it. */
  readonly counters: readonly Int32Array[];
  /** Connections that were refused because too many sockets were open. */
  readonly full: number;
  readonly faults: readonly (readonly [code: string, remote: string])[];
}

export type ToThread =
  | { readonly type: "orders"; readonly records: ArrayBuffer }
  | { readonly type: "certificate"; readonly pem: Pem | null }
  /** `close` sends close frames first. `exit` cuts all connections at once. */
  | { readonly type: "close" | "exit" };

export interface ThreadData extends ListenOptions {
  readonly limits: CarrierLimits;
  readonly socketsMax: number;
  readonly implementation: Exclude<Implementation, "auto">;
  /** Null if the port does not accept TLS. */
  readonly tls: { readonly pem: Pem | null } | null;
  /** The event loop's state (a `LOOP` value), in shared memory. */
  readonly loop: Int32Array;
  /** Set to 1 when the thread has closed all its sockets. */
  readonly ended: Int32Array;
}

/** The event loop is `busy` from when the thread sends events until it has handled them. */
export const LOOP = { ready: 0, busy: 1, exiting: 2 } as const;

export function sharedNumber(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
}

/** Kind (u8), connection (u32) and length (u32), before the bytes. */
const HEADER_BYTES = 9;

export class Records {
  #kinds: number[] = [];
  #connections: number[] = [];
  #parts: Uint8Array[] = [];
  #bytes = 0;

  get count(): number {
    return this.#parts.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** `part` is copied only by `take`, so it must not change until then. */
  add(kind: number, connection: number, part: Uint8Array = EMPTY): void {
    this.#kinds.push(kind);
    this.#connections.push(connection);
    this.#parts.push(part);
    this.#bytes += HEADER_BYTES + part.length;
  }

  /** Removes all records, and returns them in a dedicated buffer. */
  take(): ArrayBuffer {
    const target = Buffer.allocUnsafeSlow(this.#bytes);
    let at = 0;
    for (const [index, part] of this.#parts.entries()) {
      target[at] = this.#kinds[index] as number;
      target.writeUInt32BE(this.#connections[index] as number, at + 1);
      target.writeUInt32BE(part.length, at + 5);
      target.set(part, at + HEADER_BYTES);
      at += HEADER_BYTES + part.length;
    }
    this.#kinds = [];
    this.#connections = [];
    this.#parts = [];
    this.#bytes = 0;
    return target.buffer;
  }
}

/** The bytes that `handle` gets share the memory of `records`. */
export function eachRecord(
  records: ArrayBuffer,
  handle: (kind: number, connection: number, bytes: Uint8Array) => void,
): void {
  const reader = new Reader(new Uint8Array(records));
  while (reader.left > 0) {
    const kind = reader.u8();
    const connection = reader.u32();
    const bytes = reader.bytes(reader.left);
    handle(kind, connection, bytes);
  }
}
