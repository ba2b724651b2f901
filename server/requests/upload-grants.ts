/**
 * Schedules the uploads of large requests, so that a crowd of writers waits at the clients instead of on the replica's
 * link (protocol section 3, "Uploads"). A *grant* counts against a window from the GRANT until its request leaves the
 * queue. Grants only advise: the gateway accepts an upload without one, or after it has lapsed.
 *
 * Invariants:
 * 1. Accounts are served round-robin, one grant each.
 * 2. One account's grants take at most half of the leader's window from the others.
 * 3. Only grants count, so clients that never ask cannot starve those that do.
 * 4. A grant counts only while its upload uses the link, or its request waits for nothing but the leader.
 * 5. A connection has at most one upload that waits or is under way.
 * 6. An account without a grant gets one when it is *due*, even if the window is full. Others affect that time only by
 *    their number.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { BYTES_PER_COST } from "../../protocol/base/limits.ts";
import { encodeGrant, type Upload } from "../../protocol/gateway/large-requests.ts";
import { BANDWIDTH_MBIT_MIN } from "../../protocol/ordering/progress.ts";
import type { ClientConnection } from "../network/base/contract.ts";

const WINDOW_BYTES_MIN = 1024 * 1024;
/**
 * The window grows to the bytes executed in about this time. It must exceed the life of a grant on the longest
 * supported round trip.
 */
const WINDOW_US = 6_000_000;
/** A cluster that executes this much in `WINDOW_US` has links of about 100 Mbit/s or more. */
const OPEN_BYTES_MIN = 24 * 1024 * 1024;
/**
 * A follower's window is smaller, and may be one request: its link must carry the proposals, and the other members
 * fetch what it holds.
 */
const FOLLOWER_SHARE = 1 / 8;
/** The interval at which uploads must show progress. Longer than two TCP retransmission timeouts. */
const CHECK_US = 2_000_000;
/**
 * If all uploads together are slower than half of the minimum bandwidth, the gateway's link is not what delays them.
 */
const CHECK_BYTES_MIN = (BANDWIDTH_MBIT_MIN * CHECK_US) / 8 / 2;
const RISE = 1.1;
/**
 * How long an account stays *active*. Longer than a client waits for the leader alone, so that a follower counts the
 * whole crowd.
 */
const ACTIVE_US = 30_000_000;
/**
 * The bytes ahead of an upload count at 2.5 Mbit/s up to `QUICK_BYTES`, and then at 1 Mbit/s. Four replicas order more
 * than that at the minimum bandwidth, so in a large crowd a correct leader serves a request before it is due.
 */
const QUICK_BYTES = 3_000_000;
const QUICK_US_PER_BYTE = 3.2;
const SLOW_US_PER_BYTE = 8;

export interface GrantsReplica {
  nowUs(): number;
  leads(): boolean;
  /** Asks for a call of `UploadGrants.runPass` by this time. */
  wakeBy(atUs: number): void;
  /** The cost that the request queue admits (admission.ts). */
  capacity(): number;
  /** Whether the request is still on its way into a batch. */
  isPending(connection: ClientConnection, key: string): boolean;
}

interface Granted {
  readonly connection: ClientConnection;
  readonly bytes: number;
}

interface Uploading extends Granted {
  readonly sinceUs: number;
  seenBytes: number;
  /** The grant does not count until its request has arrived. */
  lapsed: boolean;
}

/** An account's waiting uploads, oldest first. Never empty. */
interface Line {
  readonly uploads: Map<ClientConnection, Upload>;
  /** When the account began to wait, or got its last grant. */
  readonly sinceUs: number;
}

export class UploadGrants {
  readonly #replica: GrantsReplica;
  /** In round-robin order. */
  readonly #waiting = new Map<Digest, Line>();
  readonly #uploading = new Map<ClientConnection, Uploading>();
  readonly #arrived = new Set<Granted & { readonly key: string }>();
  readonly #bytesOf = new Map<Digest, number>();
  /** When each account last waited for a grant, held one, or had a large request executed. */
  readonly #activeUs = new Map<Digest, number>();
  #bytes = 0;
  #executedBytes = 0;
  #executedUs = 0;
  #nextCheckUs = 0;
  /** What all uploads received between the last two checks. */
  #intervalBytes = 0;
  /** What finished uploads have received since the last check. */
  #finishedBytes = 0;

  constructor(replica: GrantsReplica) {
    this.#replica = replica;
  }

  /** Whether an upload of this connection waits or is under way. */
  expects(connection: ClientConnection): boolean {
    return this.#uploading.has(connection) || this.#waitingOf(connection) !== undefined;
  }

  ask(connection: ClientConnection, upload: Upload): void {
    this.#end(connection);
    if (upload.frameBytes > 0) {
      const line = this.#waiting.get(connection.account);
      if (line) line.uploads.set(connection, upload);
      else this.#enqueue(connection.account, new Map([[connection, upload]]));
    }
    this.#serve();
  }

  closed(connection: ClientConnection): void {
    this.#end(connection);
    this.#release(connection);
    // Not granted here, because a failed `send` in `#serve` closes its connection.
    if (this.#waiting.size > 0) this.#replica.wakeBy(this.#replica.nowUs());
  }

  /**
   * A request has arrived. If it completes the connection's upload, its grant now waits for the request's execution.
   */
  arrived(connection: ClientConnection, key: string): void {
    // A request that was sent in one frame may overtake an upload.
    const upload = this.#uploading.get(connection)?.bytes ?? this.#waitingOf(connection)?.frameBytes;
    if (upload === undefined || connection.uploadedBytes < upload) return;
    const granted = this.#uploading.get(connection);
    this.#end(connection);
    if (!granted) return;
    this.#finishedBytes += granted.bytes - granted.seenBytes;
    const arrived = { connection, key, bytes: granted.bytes };
    this.#arrived.add(arrived);
    this.#count(arrived, 1);
  }

  /** `largeWriters` are the accounts of the batch's large requests. */
  executed(batchBytes: number, largeWriters: readonly Digest[]): void {
    const nowUs = this.#replica.nowUs();
    for (const account of largeWriters) this.#activeUs.set(account, nowUs);
    this.#executedBytes = this.#recentBytes(nowUs) + batchBytes;
    this.#executedUs = nowUs;
    this.#release();
  }

  /** Runs once per pass of the event loop. */
  runPass(): void {
    if (this.#activeUs.size > 0 || this.#uploading.size > 0) this.#serve();
  }

  /** Lets grants lapse that hold up others although the link has room. */
  #lapseGrants(): void {
    const nowUs = this.#replica.nowUs();
    let bytes = this.#finishedBytes;
    this.#expireActive(nowUs);
    const silent = new Set<Uploading>();
    for (const upload of this.#uploading.values()) {
      const seenBytes = Math.min(upload.bytes, upload.connection.uploadedBytes);
      if (seenBytes === upload.seenBytes) silent.add(upload);
      bytes += seenBytes - upload.seenBytes;
      upload.seenBytes = seenBytes;
    }
    this.#release();
    const leads = this.#replica.leads();
    const idle = bytes < CHECK_BYTES_MIN * (leads ? 1 : FOLLOWER_SHARE);
    const old = [...this.#uploading.values()].filter(
      ({ lapsed, sinceUs }) => !lapsed && nowUs - sinceUs >= CHECK_US / 2,
    );
    // The clients' own links may be the bottleneck, so the leader adds uploads for as long as that raises the rate.
    const rises = leads && bytes > RISE * this.#intervalBytes && this.#arrived.size < this.#uploading.size;
    for (const [at, upload] of old.entries()) {
      upload.lapsed = idle || silent.has(upload) || (rises && at < old.length / 2);
      if (upload.lapsed) this.#count(upload, -1);
    }
    this.#finishedBytes = 0;
    this.#intervalBytes = bytes;
    this.#nextCheckUs = nowUs + CHECK_US;
  }

  #release(closed?: ClientConnection): void {
    for (const arrived of this.#arrived) {
      if (arrived.connection !== closed && this.#replica.isPending(arrived.connection, arrived.key)) continue;
      this.#arrived.delete(arrived);
      this.#count(arrived, -1);
    }
  }

  #serve(): void {
    const nowUs = this.#replica.nowUs();
    if (nowUs >= this.#nextCheckUs) this.#lapseGrants();
    let wakeUs = this.#nextCheckUs;
    let full = false;
    // An account that is served moves to the end, where this loop finds it again.
    for (const [account, { uploads, sinceUs }] of this.#waiting) {
      const { frameBytes } = oldestOf(uploads)[1];
      const dueUs = sinceUs + waitUs((this.#activeUs.size - 1) * frameBytes);
      const holds = this.#bytesOf.has(account);
      const isDue = !holds && nowUs >= dueUs;
      if (isDue || (!full && this.#hasRoom(account, this.#windowBytes(frameBytes, nowUs)))) {
        this.#grant(uploads, nowUs);
      } else if (!holds) {
        // Later accounts must not overtake this one, unless they are due.
        full = true;
        wakeUs = Math.min(wakeUs, dueUs);
      }
    }
    if (this.#waiting.size > 0) this.#replica.wakeBy(wakeUs);
  }

  #grant(uploads: Line["uploads"], nowUs: number): void {
    const [connection, { sequence, frameBytes }] = oldestOf(uploads);
    uploads.delete(connection);
    this.#waiting.delete(connection.account);
    if (uploads.size > 0) this.#enqueue(connection.account, uploads);
    const seenBytes = Math.min(frameBytes, connection.uploadedBytes);
    const granted = { connection, bytes: frameBytes, sinceUs: nowUs, seenBytes, lapsed: false };
    this.#uploading.set(connection, granted);
    this.#count(granted, 1);
    connection.send(encodeGrant({ sequence, open: this.#recentBytes(nowUs) >= OPEN_BYTES_MIN }));
  }

  #enqueue(account: Digest, uploads: Line["uploads"]): void {
    const sinceUs = this.#replica.nowUs();
    this.#activeUs.set(account, sinceUs);
    this.#waiting.set(account, { uploads, sinceUs });
  }

  #expireActive(nowUs: number): void {
    for (const [account, atUs] of this.#activeUs) {
      if (this.#waiting.has(account) || this.#bytesOf.has(account)) this.#activeUs.set(account, nowUs);
      else if (nowUs - atUs >= ACTIVE_US) this.#activeUs.delete(account);
    }
  }

  #waitingOf(connection: ClientConnection): Upload | undefined {
    return this.#waiting.get(connection.account)?.uploads.get(connection);
  }

  #windowBytes(frameBytes: number, nowUs: number): number {
    // Stay below what admission would answer with BUSY.
    const bytes = Math.min(this.#recentBytes(nowUs), 2 * this.#replica.capacity() * BYTES_PER_COST);
    // Two requests always fit at the leader, so that one uploads while the other is ordered.
    return this.#replica.leads() ? Math.max(WINDOW_BYTES_MIN, 1.5 * frameBytes, bytes) : bytes * FOLLOWER_SHARE;
  }

  #recentBytes(nowUs: number): number {
    return this.#executedBytes * Math.exp((this.#executedUs - nowUs) / WINDOW_US);
  }

  #hasRoom(account: Digest, windowBytes: number): boolean {
    if (this.#bytes === 0 || this.#bytes < windowBytes) return true;
    if (!this.#replica.leads()) return false;
    let used = 0;
    // Another account counts for at most half of the window, so that it cannot keep this one out (invariant 2).
    for (const [other, bytes] of this.#bytesOf) used += other === account ? bytes : Math.min(bytes, windowBytes / 2);
    return used < windowBytes;
  }

  #end(connection: ClientConnection): void {
    const uploads = this.#waiting.get(connection.account)?.uploads;
    if (uploads?.delete(connection) && uploads.size === 0) this.#waiting.delete(connection.account);
    const granted = this.#uploading.get(connection);
    if (!granted) return;
    this.#uploading.delete(connection);
    if (!granted.lapsed) this.#count(granted, -1);
  }

  #count({ connection: { account }, bytes }: Granted, sign: 1 | -1): void {
    this.#bytes += sign * bytes;
    const own = (this.#bytesOf.get(account) ?? 0) + sign * bytes;
    if (own > 0) this.#bytesOf.set(account, own);
    else this.#bytesOf.delete(account);
  }
}

function oldestOf(uploads: Line["uploads"]): [ClientConnection, Upload] {
  return uploads.entries().next().value as [ClientConnection, Upload];
}

/** The longest wait of an upload, if the other active accounts send `bytes` before it. */
function waitUs(bytes: number): number {
  return QUICK_US_PER_BYTE * Math.min(bytes, QUICK_BYTES) + SLOW_US_PER_BYTE * Math.max(0, bytes - QUICK_BYTES);
}
