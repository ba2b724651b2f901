/**
 * Lets large requests upload in turn, so that a crowd of writers waits at the clients instead of on the replica's link (protocol section 3,
 * "Uploads"). A *grant* counts against a window from the GRANT until its request leaves the queue. Grants only advise: the gateway accepts
 * an upload without one, or after it has lapsed.
 *
 * Invariants:
 * 1. Accounts take turns, one grant each.
 * 2. One account's grants take at most half of the leader's window from the others.
 * 3. Only grants count, so clients that never ask cannot starve those that do.
 * 4. A grant counts only while its upload uses the link, or its request waits for nothing but the leader.
 * 5. A connection has at most one upload that waits or is under way.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { BYTES_PER_COST } from "../../protocol/base/limits.ts";
import { encodeGrant, type Upload } from "../../protocol/gateway/large-requests.ts";
import { BANDWIDTH_MBIT_MIN } from "../../protocol/ordering/progress.ts";
import type { ClientConnection } from "../network/base/contract.ts";

const WINDOW_BYTES_MIN = 1024 * 1024;
/** The window grows to the bytes executed in about this time. It must exceed the life of a grant on the longest supported round trip. */
const WINDOW_US = 6_000_000;
/** A cluster that executes this much in `WINDOW_US` has links of about 100 Mbit/s or more. */
const OPEN_BYTES_MIN = 24 * 1024 * 1024;
/** A follower's window is smaller, and may be one request: its link must carry the proposals, and the other members fetch what it holds. */
const FOLLOWER_SHARE = 1 / 8;
/** The interval at which uploads must show progress. Longer than two TCP retransmission timeouts. */
const LOOK_US = 2_000_000;
/** If all uploads together are slower than half of the minimum bandwidth, the gateway's link is not what delays them. */
const LOOK_BYTES_MIN = (BANDWIDTH_MBIT_MIN * LOOK_US) / 8 / 2;
const RISE = 1.1;

export interface GrantsReplica {
  nowUs(): number;
  leads(): boolean;
  /** Asks for a call of `UploadGrants.turn` by this time. */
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

export class UploadGrants {
  readonly #replica: GrantsReplica;
  /** In the order of the accounts' turns. */
  readonly #waiting = new Map<Digest, Map<ClientConnection, Upload>>();
  readonly #uploading = new Map<ClientConnection, Uploading>();
  readonly #arrived = new Set<Granted & { readonly key: string }>();
  readonly #bytesOf = new Map<Digest, number>();
  #bytes = 0;
  #executedBytes = 0;
  #executedUs = 0;
  #lookUs = 0;
  /** What all uploads received between the last two looks. */
  #lookBytes = 0;
  /** What finished uploads have received since the last look. */
  #finishedBytes = 0;

  constructor(replica: GrantsReplica) {
    this.#replica = replica;
  }

  /** Whether an upload of this connection waits or is under way. */
  expects(connection: ClientConnection): boolean {
    return this.#uploading.has(connection) || this.#waiting.get(connection.account)?.has(connection) === true;
  }

  ask(connection: ClientConnection, upload: Upload): void {
    this.#end(connection);
    const { account } = connection;
    if (upload.frameBytes > 0)
      this.#waiting.set(account, (this.#waiting.get(account) ?? new Map()).set(connection, upload));
    this.#serve();
  }

  closed(connection: ClientConnection): void {
    this.#end(connection);
    this.#release(connection);
    // Not granted here, because a failed `send` in `#serve` closes its connection.
    if (this.#waiting.size > 0) this.#replica.wakeBy(this.#replica.nowUs());
  }

  /** A request has arrived. If it completes the connection's upload, its grant now waits for the request's execution. */
  arrived(connection: ClientConnection, key: string): void {
    // A request that was sent in one frame may overtake an upload.
    const upload =
      this.#uploading.get(connection)?.bytes ?? this.#waiting.get(connection.account)?.get(connection)?.frameBytes;
    if (upload === undefined || (connection.uploadedBytes ?? 0) < upload) return;
    const granted = this.#uploading.get(connection);
    this.#end(connection);
    if (!granted) return;
    this.#finishedBytes += granted.bytes - granted.seenBytes;
    const arrived = { connection, key, bytes: granted.bytes };
    this.#arrived.add(arrived);
    this.#count(arrived, 1);
  }

  executed(batchBytes: number): void {
    const nowUs = this.#replica.nowUs();
    this.#executedBytes = this.#recentBytes(nowUs) + batchBytes;
    this.#executedUs = nowUs;
    this.#release();
  }

  /** Runs once per turn of the event loop. */
  turn(): void {
    if (this.#waiting.size > 0 || this.#uploading.size > 0) this.#serve();
  }

  /** Lets grants lapse that hold up others although the link has room. */
  #look(): void {
    const nowUs = this.#replica.nowUs();
    let bytes = this.#finishedBytes;
    const silent = new Set<Uploading>();
    for (const upload of this.#uploading.values()) {
      const seenBytes = Math.min(upload.bytes, upload.connection.uploadedBytes ?? 0);
      if (seenBytes === upload.seenBytes) silent.add(upload);
      bytes += seenBytes - upload.seenBytes;
      upload.seenBytes = seenBytes;
    }
    this.#release();
    const leads = this.#replica.leads();
    const idle = bytes < LOOK_BYTES_MIN * (leads ? 1 : FOLLOWER_SHARE);
    const old = [...this.#uploading.values()].filter(
      ({ lapsed, sinceUs }) => !lapsed && nowUs - sinceUs >= LOOK_US / 2,
    );
    // The clients' own links may be the bottleneck, so the leader adds uploads for as long as that raises the rate.
    const rises = leads && bytes > RISE * this.#lookBytes && this.#arrived.size < this.#uploading.size;
    for (const [at, upload] of old.entries()) {
      upload.lapsed = idle || silent.has(upload) || (rises && at < old.length / 2);
      if (upload.lapsed) this.#count(upload, -1);
    }
    this.#finishedBytes = 0;
    this.#lookBytes = bytes;
    this.#lookUs = nowUs + LOOK_US;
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
    if (nowUs >= this.#lookUs) this.#look();
    // An account that is served moves to the end, where this loop finds it again.
    for (const [account, uploads] of this.#waiting) {
      const [connection, { sequence, frameBytes }] = uploads.entries().next().value as [ClientConnection, Upload];
      if (!this.#hasRoom(account, this.#windowBytes(frameBytes, nowUs))) {
        if (this.#bytesOf.has(account)) continue;
        break;
      }
      uploads.delete(connection);
      this.#waiting.delete(account);
      if (uploads.size > 0) this.#waiting.set(account, uploads);
      const seenBytes = Math.min(frameBytes, connection.uploadedBytes ?? 0);
      const granted = { connection, bytes: frameBytes, sinceUs: nowUs, seenBytes, lapsed: false };
      this.#uploading.set(connection, granted);
      this.#count(granted, 1);
      connection.send(encodeGrant({ sequence, open: this.#recentBytes(nowUs) >= OPEN_BYTES_MIN }));
    }
    if (this.#waiting.size > 0) this.#replica.wakeBy(this.#lookUs);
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
    for (const [other, bytes] of this.#bytesOf) used += other === account ? bytes : Math.min(bytes, windowBytes / 2);
    return used < windowBytes;
  }

  #end(connection: ClientConnection): void {
    const uploads = this.#waiting.get(connection.account);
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
