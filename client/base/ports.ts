/**
 * A session's I/O interfaces: channels, time and randomness. The simulator implements them too, so a seed
 * replays every retry, timeout and random choice of a client.
 */
import type { Member } from "../../protocol/ordering/view.ts";

/**
 * A connection to one replica, open or being opened. Frames stay in order. If the channel closes, the last ones may be
 * lost.
 */
export interface Channel {
  /** Queues one frame. The bytes may be shared with other channels and are never changed. */
  send(frame: Uint8Array): void;
  /** The number of bytes that `send` accepted and that have not left this process yet. */
  readonly queuedBytes: number;
  /** How many bytes of an incomplete frame have arrived. Missing if the channel cannot see this, as in browsers. */
  readonly arrivingBytes?: number | undefined;
  /** Closes the channel permanently. `onClosed` follows, if it has not been called yet. */
  close(): void;
}

/** What a channel reports. `onClosed` is called exactly once and is the last call. */
export interface ChannelEvents {
  /** Receives one frame. The receiver may keep the bytes: nothing else writes to them. */
  onFrame(bytes: Uint8Array): void;
  onClosed(closed: ChannelClosed): void;
}

/** Reported by the client's own end (transports/encryption.ts). The code is WebSocket's "mandatory extension". */
export const UNENCRYPTED: ChannelClosed = { code: 1010, reason: "cannot encrypt; install a newer release on it" };

/**
 * Why a channel closed. `code` is the WebSocket close code, or 0 if the channel never opened. `reason` is
 * human-readable.
 */
export interface ChannelClosed {
  readonly code: number;
  readonly reason: string;
}

/** Opens channels. `open` returns at once, and no event fires before it returns. */
export interface Transport {
  open(member: Member, events: ChannelEvents): Channel;
}

/** A scheduled call. `cancel` does nothing after the call ran. */
export interface Scheduled {
  cancel(): void;
}

/** Time and randomness. */
export interface Clock {
  /** Monotonic time in milliseconds since an arbitrary point, for timeouts. */
  monotonicMs(): number;
  /** The machine's clock, in milliseconds since 1970, for session numbers. */
  wallMs(): number;
  /** Calls `run` once, after the delay. */
  after(delayMs: number, run: () => void): Scheduled;
  /** Calls `run` at the end of this pass of the event loop, so that all commands of the pass can share a request. */
  turnEnd(run: () => void): void;
  /** Returns a random number from 0 up to, but not including, 1. Do not use it for secrets. */
  random(): number;
}
