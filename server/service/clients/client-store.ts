/**
 * The records of the client table (protocol sections 3 and 6), all in memory. A changed record is encoded only when a
 * group is taken, so it is written once however often it changed, and not at all if it was removed meanwhile.
 * client-table.ts defines *base*, *watermark* and *floor*.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert, Malformed } from "../../../protocol/base/errors.ts";
import { readWhole, Writer } from "../../../protocol/base/layout.ts";
import { SESSION_WINDOW, SESSIONS_MAX } from "../../../protocol/base/limits.ts";
import { newTree } from "../sorted-tree.ts";
import { CLIENT_SPACE, META_SPACE, numberName, type ReplicatedState, SEQUENCE_SPACE } from "../state.ts";
import {
  type BatchPlace,
  type Client,
  clientBytes,
  clientKey,
  ENDED,
  type Executed,
  executedBytes,
  executedKey,
  namesClient,
  newClient,
  newSession,
  parseClientKey,
  parseSequenceKey,
  readClient,
  readExecuted,
  readSession,
  type Session,
  sessionBytes,
  sessionKey,
  type Tracked,
} from "./client-records.ts";
import { FORMER_BYTES, type Former, type FormerClientLimits, FormerClients } from "./former-clients.ts";
import { Ranking } from "./ranking.ts";

const FLOOR_KEY = `${META_SPACE}floor`;
const RANKED_DROPS_MAX = 1_000;
/** The approximate heap usage of a client or record, and of an evicted client. */
const HELD_BYTES = { record: 480, former: 250 } as const;

/** These limits must be the same on every replica. */
export interface ClientStoreLimits extends FormerClientLimits {
  /**
   * A *light* client has at most this many records and bytes of cached replies; any other is *heavy*. Only heavy
   * clients are evicted when the total exceeds its limit.
   */
  readonly lightRecordsMax: number;
  readonly lightRepliesBytesMax: number;
}

export class ClientStore {
  readonly #limits: ClientStoreLimits;
  /** Least recently used first. */
  #clients = new Map<Digest, Client>();
  #floor = 0;
  #floorDirty = false;
  /** No client's idle timeout can expire before this agreed time, so no scan is needed until then. */
  #idleNotBefore = 0;
  #changedClients: Client[] = [];
  #changedSessions: Session[] = [];
  #changedExecuted: Executed[] = [];
  #deletedKeys: string[] = [];
  #loading = false;
  /** Clients by last use, with ties broken by id (unlike `#clients`). Built at the first eviction. */
  #byUse: Ranking<Client> | null = null;
  /** The heavy clients, some of which may have become light. Built when it is first needed. */
  #heavyByUse: Ranking<Client> | null = null;
  /** The clients whose sessions have all ended, by last use. Built when it is first needed. */
  #finished: Ranking<Client> | null = null;
  /** The ended sessions, by number. */
  readonly #ended = newTree<Session>();
  readonly #former: FormerClients;
  #records = 0;
  #cachedBytes = 0;

  constructor(limits: ClientStoreLimits) {
    this.#limits = limits;
    this.#former = new FormerClients(limits, (session) => this.#raiseFloor(session));
  }

  get clients(): ReadonlyMap<Digest, Client> {
    return this.#clients;
  }

  get floor(): number {
    return this.#floor;
  }

  get records(): number {
    return this.#records;
  }

  get cachedBytes(): number {
    return this.#cachedBytes;
  }

  get heldBytes(): number {
    return (this.#clients.size + this.#records) * HELD_BYTES.record + this.#former.size * HELD_BYTES.former;
  }

  get formersFull(): boolean {
    return this.#former.isFull;
  }

  former(id: Digest): Former | undefined {
    return this.#former.get(id);
  }

  session(client: Digest, number: number): Session | undefined {
    return this.#clients.get(client)?.sessions.get(number);
  }

  /** Adds the client too, if it is not in the table. */
  open(session: Session, place: BatchPlace): void {
    const { client } = session;
    if (!this.#clients.has(client.id)) {
      this.#clients.set(client.id, client);
      this.#byUse?.add(client.lastMs, client);
    }
    if (isFinished(client)) this.#finished?.delete(client.lastMs, client);
    client.sessions.set(session.number, session);
    this.#records++;
    session.lastInstance = place.instance;
    this.#grown(client);
    this.#sessionChanged(session);
    this.#clientChanged(client);
  }

  used(client: Client, timestampMs: number): void {
    if (client.lastMs === timestampMs) return;
    this.#byUse?.delete(client.lastMs, client);
    this.#heavyByUse?.delete(client.lastMs, client);
    if (isFinished(client)) {
      this.#finished?.delete(client.lastMs, client);
      this.#finished?.add(timestampMs, client);
    }
    client.lastMs = timestampMs;
    this.#byUse?.add(timestampMs, client);
    this.#grown(client);
    this.#clients.delete(client.id);
    this.#clients.set(client.id, client);
    this.#clientChanged(client);
  }

  /** Records when the client entered the table, unless that is already known. Used from level 1 on. */
  dated(client: Client, timestampMs: number): void {
    if (client.sinceMs > 0) return;
    client.sinceMs = client.lastMs || timestampMs;
    this.#clientChanged(client);
  }

  end(session: Session): void {
    if (session.lastInstance === ENDED) return;
    session.lastInstance = ENDED;
    this.#countEnded(session);
    this.#sessionChanged(session);
  }

  /** Evicts the ended session with the lowest number; false if there is none. */
  evictEnded(): boolean {
    const key = this.#ended.minKey();
    const session = key === undefined ? undefined : this.#ended.get(key);
    if (session) this.evictSession(session);
    return session !== undefined;
  }

  /** Evicts the least recently used client, a finished one if there is any. The lowest id breaks a tie. */
  evictClient(nowMs: number): void {
    this.#finished ??= rankedByUse([...this.#clients.values()].filter(isFinished));
    if (this.#finished.size === 0) this.#byUse ??= rankedByUse(this.#clients.values());
    const first = this.#finished.first ?? this.#byUse?.first;
    if (first) this.retire(first, nowMs, true);
  }

  /** Evicts the least recently used heavy client. */
  evictHeavyClient(nowMs: number): void {
    this.#heavyByUse ??= rankedByUse([...this.#clients.values()].filter((client) => this.#isHeavy(client)));
    const ranking = this.#heavyByUse;
    while (ranking.first && !this.#isHeavy(ranking.first)) ranking.delete(ranking.first.lastMs, ranking.first);
    if (ranking.first) this.retire(ranking.first, nowMs, true);
  }

  /**
   * Moves a client from the table to the list of evicted clients. With `goesOn`, it may later resume its newest
   * session.
   */
  retire(client: Client, nowMs: number, goesOn: boolean): void {
    const { id, lastMs, sinceMs, regular } = client;
    const watermark = Math.max(client.watermark, ...client.sessions.keys());
    const newest = client.sessions.get(watermark);
    const next = newest && goesOn ? Math.max(newest.base, ...newest.executed.keys().map((one) => one + 1)) : 0;
    for (const session of client.sessions.values()) this.#removeSession(session);
    this.#remove(client);
    this.#former.add({ id, watermark, lastMs, sinceMs, next, regular }, nowMs);
  }

  /** Prevents an evicted client from resuming its newest session. */
  endFormer(id: Digest, nowMs: number): void {
    const former = this.#former.take(id);
    if (former) this.#former.add({ ...former, next: 0 }, nowMs);
  }

  /**
   * Takes a returning client off the list of evicted clients, and returns its resumed or new session for `open`. Null
   * if it is not listed.
   */
  returning(id: Digest, number: number): Session | null {
    const former = this.#former.take(id);
    if (!former) return null;
    const client = newClient(id, { dirty: false, stored: true, live: true });
    const { watermark, sinceMs, lastMs, regular, next } = former;
    const session = newSession(client, number);
    const same = next > 0 && number === watermark;
    client.watermark = same ? watermark - 1 : watermark;
    client.sinceMs = sinceMs;
    client.lastMs = lastMs;
    client.regular = regular;
    if (same) session.base = next;
    return session;
  }

  raiseBase(session: Session, ackedBelow: number): void {
    const { base, executed } = session;
    if (ackedBelow <= base) return;
    session.base = ackedBelow;
    this.#sessionChanged(session);
    if (ackedBelow - base <= executed.size) {
      for (let sequence = base; sequence < ackedBelow; sequence++) {
        const finished = executed.get(sequence);
        if (finished) this.#removeExecuted(finished);
      }
    } else {
      for (const [sequence, finished] of executed) if (sequence < ackedBelow) this.#removeExecuted(finished);
    }
  }

  add(executed: Executed): void {
    const { session } = executed;
    session.executed.set(executed.sequence, executed);
    session.client.sequences++;
    this.#records++;
    if (session.lastInstance !== executed.instance) {
      if (session.lastInstance === ENDED) {
        this.#finished?.delete(session.client.lastMs, session.client);
        this.#uncountEnded(session);
      }
      session.lastInstance = executed.instance;
      this.#sessionChanged(session);
    }
    this.#executedChanged(executed);
    this.#link(executed);
    this.#grown(session.client);
  }

  /** Drops the client's oldest cached results until they fit into `bytesMax`. */
  dropReplies(client: Client, bytesMax: number): void {
    while (client.cachedBytes > bytesMax) {
      const { oldest } = client;
      assert(oldest, "cached bytes belong to a cached reply");
      this.#unlink(oldest);
      oldest.result = null;
      this.#executedChanged(oldest);
    }
  }

  evictSession(session: Session): void {
    const { client } = session;
    client.watermark = Math.max(client.watermark, session.number);
    this.#clientChanged(client);
    this.#removeSession(session);
  }

  dropIdle(nowMs: number, idleMsMax: number): void {
    if (this.#loading) this.#finishLoading();
    if (nowMs <= this.#idleNotBefore) return;
    this.#idleNotBefore = nowMs;
    let dropped = 0;
    for (const client of this.#clients.values()) {
      if (nowMs - client.lastMs <= idleMsMax) {
        this.#idleNotBefore = client.lastMs + idleMsMax;
        break;
      }
      this.drop(client);
      // Building the rankings again, if they are needed, costs less than many deletions.
      if (++dropped === RANKED_DROPS_MAX) this.#byUse = this.#heavyByUse = this.#finished = null;
    }
  }

  dropIdleFormer(nowMs: number): void {
    this.#former.dropIdle(nowMs);
  }

  writeChanges(state: ReplicatedState): void {
    for (const key of this.#deletedKeys) state.delete(key);
    for (const client of taken(this.#changedClients)) state.set(clientKey(client), clientBytes(client));
    for (const session of taken(this.#changedSessions)) state.set(sessionKey(session), sessionBytes(session));
    for (const executed of taken(this.#changedExecuted)) state.set(executedKey(executed), executedBytes(executed));
    this.#former.writeChanges(state, (id) => this.#clients.has(id));
    if (this.#floorDirty) state.set(FLOOR_KEY, new Writer(8).u53(this.#floor).view());
    this.#floorDirty = false;
    this.#deletedKeys = [];
    this.#changedClients = [];
    this.#changedSessions = [];
    this.#changedExecuted = [];
  }

  /** @throws Malformed if `writeChanges` never wrote such an entry */
  load(key: string, value: Uint8Array): void {
    this.#loading = true;
    if (key === FLOOR_KEY) {
      this.#floor = readWhole(value, (reader) => reader.u53());
    } else if (key.startsWith(CLIENT_SPACE)) {
      this.#loadClient(key, value);
    } else if (key.startsWith(SEQUENCE_SPACE)) {
      const { client, session: number, sequence } = parseSequenceKey(key);
      const session = this.session(client, number);
      if (!session) throw new Malformed("STORED_SEQUENCE");
      // A true session spans at most two windows. More numbers could be chosen to collide in the Map, whose hash of
      // numbers has no seed, and would load in quadratic time. The margin is the same as in `#loadClient`.
      if (session.executed.size >= 4 * SESSION_WINDOW) throw new Malformed("STORED_SEQUENCES");
      session.executed.set(sequence, readExecuted(session, sequence, value));
      this.#records++;
    } else {
      throw new Malformed("STORED_KEY");
    }
  }

  /**
   * Whether a deleted entry (of a removed session, or a sequence below the base) has reappeared on disk. Call this
   * before loading the entry.
   */
  isStray(key: string): boolean {
    if (key.startsWith(SEQUENCE_SPACE)) {
      const { client, session: number, sequence } = parseSequenceKey(key);
      const session = this.session(client, number);
      return !session || sequence < session.base;
    }
    if (!key.startsWith(CLIENT_SPACE) || namesClient(key)) return false;
    return !this.#clients.has(parseClientKey(key).client);
  }

  #loadClient(key: string, value: Uint8Array): void {
    const { client: id, session: number } = parseClientKey(key);
    if (number === null && value.length === FORMER_BYTES) {
      this.#former.load(id, value);
      return;
    }
    if (number === null) {
      const client = readClient(id, value);
      if (client.regular) this.#former.occupy();
      this.#clients.set(id, client);
      return;
    }
    const client = this.#clients.get(id);
    if (!client) throw new Malformed("STORED_SESSION");
    // Evicting surplus sessions takes quadratic time, so a false checkpoint could hang its receiver. The margin is for
    // evicted sessions that have reappeared on the disk of an early release (decision 050).
    if (client.sessions.size >= 2 * SESSIONS_MAX) throw new Malformed("STORED_SESSIONS");
    client.sessions.set(number, readSession(client, number, value));
    this.#records++;
  }

  /** Entries are loaded in key order, so sort clients by last use and cached replies by age. */
  #finishLoading(): void {
    this.#loading = false;
    const clients = [...this.#clients.values()].sort((a, b) => a.lastMs - b.lastMs);
    this.#clients = new Map(clients.map((client) => [client.id, client]));
    for (const client of clients) {
      const replies: Executed[] = [];
      for (const session of client.sessions.values()) {
        replies.push(...session.executed.values());
        if (session.lastInstance === ENDED) this.#countEnded(session);
      }
      client.sequences = replies.length;
      replies.sort((a, b) => a.instance - b.instance || a.index - b.index);
      for (const executed of replies) this.#link(executed);
    }
  }

  drop(client: Client): void {
    let highest = client.watermark;
    for (const session of client.sessions.values()) {
      highest = Math.max(highest, session.number);
      this.#removeSession(session);
    }
    this.#raiseFloor(highest);
    if (client.stored) this.#deletedKeys.push(clientKey(client));
    if (client.regular) this.#former.release();
    this.#remove(client);
  }

  #raiseFloor(session: number): void {
    if (session <= this.#floor) return;
    this.#floor = session;
    this.#floorDirty = true;
  }

  #isHeavy({ sessions, sequences, cachedBytes }: Client): boolean {
    const { lightRecordsMax, lightRepliesBytesMax } = this.#limits;
    return sessions.size + sequences > lightRecordsMax || cachedBytes > lightRepliesBytesMax;
  }

  #grown(client: Client): void {
    if (this.#heavyByUse && this.#isHeavy(client)) this.#heavyByUse.add(client.lastMs, client);
  }

  #countEnded(session: Session): void {
    const { client } = session;
    client.ended++;
    this.#ended.set(endedKey(session), session);
    if (isFinished(client)) this.#finished?.add(client.lastMs, client);
  }

  #uncountEnded(session: Session): void {
    session.client.ended--;
    this.#ended.delete(endedKey(session));
  }

  #remove(client: Client): void {
    client.live = false;
    this.#finished?.delete(client.lastMs, client);
    this.#clients.delete(client.id);
    this.#byUse?.delete(client.lastMs, client);
    this.#heavyByUse?.delete(client.lastMs, client);
  }

  #removeSession(session: Session): void {
    for (const executed of session.executed.values()) this.#removeExecuted(executed);
    session.live = false;
    if (session.lastInstance === ENDED) this.#uncountEnded(session);
    if (session.stored) this.#deletedKeys.push(sessionKey(session));
    session.client.sessions.delete(session.number);
    this.#records--;
  }

  #removeExecuted(executed: Executed): void {
    this.#unlink(executed);
    executed.session.client.sequences--;
    this.#records--;
    executed.live = false;
    if (executed.stored) this.#deletedKeys.push(executedKey(executed));
    executed.session.executed.delete(executed.sequence);
  }

  /** Appends a reply to its client's list, which holds only non-empty cached results. */
  #link(executed: Executed): void {
    if (executed.result === null || executed.result.length === 0) return;
    const { client } = executed.session;
    executed.older = client.newest;
    if (client.newest) client.newest.newer = executed;
    else client.oldest = executed;
    client.newest = executed;
    client.cachedBytes += executed.result.length;
    this.#cachedBytes += executed.result.length;
  }

  #unlink(executed: Executed): void {
    if (executed.result === null || executed.result.length === 0) return;
    const { client } = executed.session;
    const { older, newer } = executed;
    if (older) older.newer = newer;
    else client.oldest = newer;
    if (newer) newer.older = older;
    else client.newest = older;
    executed.older = null;
    executed.newer = null;
    client.cachedBytes -= executed.result.length;
    this.#cachedBytes -= executed.result.length;
  }

  #clientChanged(client: Client): void {
    if (client.dirty) return;
    client.dirty = true;
    this.#changedClients.push(client);
  }

  #sessionChanged(session: Session): void {
    if (session.dirty) return;
    session.dirty = true;
    this.#changedSessions.push(session);
  }

  #executedChanged(executed: Executed): void {
    if (executed.dirty) return;
    executed.dirty = true;
    this.#changedExecuted.push(executed);
  }
}

function isFinished({ ended, sessions }: Client): boolean {
  return ended === sessions.size;
}

function endedKey({ number, client }: Session): string {
  return numberName(number) + client.id;
}

function rankedByUse(clients: Iterable<Client>): Ranking<Client> {
  const ranking = new Ranking<Client>();
  for (const client of clients) ranking.add(client.lastMs, client);
  return ranking;
}

/** The changed records that still exist, marked as written. */
function* taken<T extends Tracked>(changed: readonly T[]): Generator<T> {
  for (const record of changed) {
    record.dirty = false;
    if (!record.live) continue;
    record.stored = true;
    yield record;
  }
}
