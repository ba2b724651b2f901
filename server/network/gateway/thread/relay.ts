/**
 * Handles connections on the gateway's thread: passes their messages to the event loop, executes its commands
 * (records.ts), and encrypts frames once it has a connection's keys.
 */
import { bytesOf, copyOf, type Digest, latin1 } from "../../../../protocol/base/bytes.ts";
import { readU32 } from "../../../../protocol/base/layout.ts";
import type { Crypto } from "../../../../protocol/crypto/contract.ts";
import { FrameCipher, payloadOf } from "../../../../protocol/crypto/frame-cipher.ts";
import { CLOSE_CODES } from "../../../../protocol/gateway/client-frames.ts";
import type { Carrier, CarrierLimits, Receiver, Receivers } from "../carrier.ts";
import type { Outbox } from "./outbox.ts";
import { EVENT, eachRecord, ORDER, sharedNumber } from "./records.ts";

/** The libraries do not report the progress of a slow reader, so the relay polls. */
const SLOW_POLL_MS = 10;

class Connection implements Receiver {
  readonly number: number;
  readonly carrier: Carrier;
  /** Bytes sent by the event loop that the kernel has not accepted yet. */
  readonly unread = sharedNumber();
  cipher: FrameCipher | null = null;
  account: Digest = "";
  closed = false;
  readonly #relay: Relay;
  /** True once a faulty message was passed to the event loop, which will close this connection. */
  #faulty = false;
  /** The part of `unread` that was in the library's queue at the last check. */
  #queued = 0;

  constructor(relay: Relay, number: number, carrier: Carrier) {
    this.#relay = relay;
    this.number = number;
    this.carrier = carrier;
  }

  get authenticated(): boolean {
    return this.cipher !== null;
  }

  received(bytes: Uint8Array, isBinary: boolean): void {
    if (this.closed || this.#faulty) return;
    if (!isBinary) this.#refuse(EVENT.text);
    else if (!this.cipher) this.#relay.pass(EVENT.binary, this.number, copyOf(bytes));
    else {
      const frame = payloadOf(this.cipher.open(bytes));
      if (frame) this.#relay.pass(EVENT.decrypted, this.number, frame);
      else this.#refuse(EVENT.forged);
    }
  }

  #refuse(kind: number): void {
    this.#faulty = true;
    this.#relay.pass(kind, this.number);
  }

  gone(fault: string | null): void {
    if (this.closed) return;
    this.#relay.remove(this);
    this.#relay.outbox.add(EVENT.gone, this.number, bytesOf(fault ?? ""));
  }

  /** Sends the frames in one write, if the library supports that. */
  send(frames: readonly Uint8Array[]): void {
    const { carrier } = this;
    let bytes = 0;
    const send = (): void => {
      for (const frame of frames) {
        bytes += frame.length;
        // Copy the frame: the library may retain it, which would keep the whole shared buffer alive.
        if (this.closed || carrier.send(this.cipher?.seal(frame) ?? copyOf(frame))) continue;
        this.gone("TOO_SLOW");
        carrier.end(CLOSE_CODES.TOO_SLOW, "TOO_SLOW");
      }
    };
    if (carrier.together && frames.length > 1) carrier.together(send);
    else send();
    if (this.updateUnread(bytes)) this.#relay.slow(this);
  }

  /**
   * Updates `unread`, given that the library received `passed` bytes since the last call. Returns true if it still has
   * bytes queued.
   */
  updateUnread(passed = 0): boolean {
    if (this.closed) return false;
    const queued = this.carrier.queuedBytes;
    Atomics.add(this.unread, 0, queued - this.#queued - passed);
    this.#queued = queued;
    return queued > 0;
  }

  end(code: number, reason: string): void {
    if (this.closed) return;
    this.#relay.remove(this);
    this.carrier.end(code, reason);
  }
}

export interface RelayOptions {
  readonly crypto: Crypto;
  readonly limits: CarrierLimits;
  readonly outbox: Outbox;
  /** Immediately processes all commands that have arrived from the event loop. */
  readonly takeOrders: () => void;
}

export class Relay implements Receivers {
  readonly limits: CarrierLimits;
  readonly outbox: Outbox;
  readonly #crypto: Crypto;
  readonly #takeOrders: () => void;
  readonly #connections = new Map<number, Connection>();
  readonly #slow = new Set<Connection>();
  #nextPoll: NodeJS.Timeout | undefined;
  #lastNumber = 0;

  constructor({ crypto, limits, outbox, takeOrders }: RelayOptions) {
    this.#takeOrders = takeOrders;
    this.#crypto = crypto;
    this.outbox = outbox;
    // The event loop enforces the limit, excluding encryption and framing overhead, so the library needs a higher one.
    this.limits = { ...limits, queueBytesMax: 2 * limits.queueBytesMax };
  }

  get size(): number {
    return this.#connections.size;
  }

  open(carrier: Carrier): Receiver {
    do this.#lastNumber = (this.#lastNumber + 1) >>> 0;
    while (this.#connections.has(this.#lastNumber));
    const connection = new Connection(this, this.#lastNumber, carrier);
    this.#connections.set(connection.number, connection);
    this.outbox.add(EVENT.opened, connection.number, bytesOf(carrier.remote), connection.unread);
    return connection;
  }

  /**
   * Passes an event, and polls for commands after each flush. The library reads all sockets before it yields, so one
   * busy client could otherwise delay all replies and its own disconnection.
   */
  pass(kind: number, connection: number, bytes?: Uint8Array): void {
    if (this.outbox.add(kind, connection, bytes)) this.#takeOrders();
  }

  full(): void {
    this.outbox.full();
  }

  fault(code: string, remote: string): void {
    this.outbox.fault(code, remote);
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.end(CLOSE_CODES.GOING_AWAY, "GOING_AWAY");
  }

  /** Executes the event loop's commands, ignoring those for closed connections. */
  obey(records: ArrayBuffer): void {
    let sender: Connection | undefined;
    let frames: Uint8Array[] = [];
    eachRecord(records, (kind, number, bytes) => {
      if (sender && (kind !== ORDER.send || number !== sender.number)) {
        sender.send(frames);
        sender = undefined;
        frames = [];
      }
      const connection = sender ?? this.#connections.get(number);
      if (!connection) return;
      if (kind !== ORDER.send) this.#change(connection, kind, bytes);
      else {
        sender = connection;
        frames.push(bytes);
      }
    });
    sender?.send(frames);
  }

  #change(connection: Connection, kind: number, bytes: Uint8Array): void {
    if (kind === ORDER.acceptGcm) connection.cipher?.acceptGcm();
    else if (kind === ORDER.account) connection.account = latin1(bytes);
    else if (kind === ORDER.end) connection.end(readU32(bytes, 0), latin1(bytes.subarray(4)));
    else {
      const half = bytes.length / 2;
      connection.cipher = FrameCipher.encrypting(
        this.#crypto,
        { send: bytes.subarray(0, half), receive: bytes.subarray(half) },
        "unknown",
      );
    }
  }

  remove(connection: Connection): void {
    connection.closed = true;
    this.#connections.delete(connection.number);
  }

  slow(connection: Connection): void {
    this.#slow.add(connection);
    this.#nextPoll ??= setTimeout(this.#pollSlow, SLOW_POLL_MS);
  }

  readonly #pollSlow = (): void => {
    for (const connection of this.#slow) if (!connection.updateUnread()) this.#slow.delete(connection);
    this.#nextPoll = this.#slow.size > 0 ? setTimeout(this.#pollSlow, SLOW_POLL_MS) : undefined;
  };
}
