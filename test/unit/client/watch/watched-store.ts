/**
 * A small store with a history that fake replicas serve to watches. The test controls how far each replica has executed
 * and where its reports end. It supports only the commands that `Kv.watch` needs.
 */
import { EMPTY, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import {
  decodeStoreCommand,
  encodeStoreResult,
  type StoreCommandOf,
  type StoreResult,
  type WireChange,
} from "../../../../protocol/store/store-commands.ts";
import type { FakeCluster, FakeReplica, Unordered } from "../fake-replicas.ts";

interface Cursor extends Unordered {
  readonly command: StoreCommandOf<"watch">;
  told: number;
  /** It is answered even if nothing happened. */
  owed: boolean;
}

export class WatchedStore {
  readonly changes: WireChange[] = [];
  revision = 0;
  compacted = 0;
  permitted = true;
  /** Watches on a range that contains this key are not permitted. */
  secret: string | null = null;
  /** How many ranges the watches of a connection may have at a replica. */
  rangesMax = Number.POSITIVE_INFINITY;
  /** The newest revision that a replica has executed, by its id, if it is not the newest of all. */
  readonly executed = new Map<number, number>();
  /** Replicas that send no watch reports. */
  readonly mute = new Set<number>();
  /** The revision at which a replica's next report ends. */
  cut: (replica: FakeReplica, after: number, newest: number) => number = (_, __, newest) => newest;
  cursors: Cursor[] = [];
  /** Watches that were begun and ended, at all replicas together. */
  readonly counts = { watch: 0, unwatch: 0 };
  readonly #cluster: FakeCluster;

  constructor(cluster: FakeCluster) {
    this.#cluster = cluster;
    cluster.onUnordered = (unordered) => this.#take(unordered);
  }

  /**
   * Writes these keys at one revision. A value of null deletes. The keys in `deleted` are deleted after that, at the
   * same revision.
   */
  write(writes: Readonly<Record<string, string | null>>, deleted: readonly string[] = []): number {
    this.revision++;
    for (const [name, text] of [...Object.entries(writes), ...deleted.map((name) => [name, null] as const)]) {
      const key = utf8(name);
      const last = this.#before(key, this.revision);
      const version = text === null ? 0 : (last?.version ?? 0) + 1;
      const createRevision = version === 0 ? 0 : version === 1 ? this.revision : (last?.createRevision ?? 0);
      const value = text === null ? null : utf8(text);
      this.changes.push({ key, revision: this.revision, value, createRevision, version, lease: EMPTY });
    }
    this.tell();
    return this.revision;
  }

  /** Each replica sends its watches their unreported changes. With `progress` it reports even if there are none. */
  tell({ progress = false } = {}): void {
    for (const cursor of this.cursors) cursor.owed ||= progress;
    for (const cursor of [...this.cursors]) while (this.#tellOne(cursor));
  }

  #tellOne(cursor: Cursor): boolean {
    const { replica, command, told } = cursor;
    const newest = this.executed.get(replica.id) ?? this.revision;
    if (this.mute.has(replica.id) || told > newest || (told === newest && !cursor.owed)) return false;
    const secret = this.secret !== null && inRanges(command, this.secret);
    if (!this.permitted || secret)
      return this.#end(cursor, { type: "refused", code: "NOT_PERMITTED", message: "no right" });
    if (told < Math.min(this.compacted, newest))
      return this.#end(cursor, { type: "compacted", oldest: this.compacted });
    const upTo = this.cut(replica, told, newest);
    const changes = this.changes.filter((change) => change.revision > told && change.revision <= upTo);
    const matching = changes.filter((change) => matches(command, change)).map((change) => shown(command, change));
    // Like a real replica, it sends no report if nothing matched.
    if (matching.length === 0 && !cursor.owed && upTo === newest) return false;
    cursor.told = upTo;
    cursor.owed = false;
    const open = this.#say(cursor, upTo, { type: "changes", after: told, upTo, changes: matching });
    if (!open) this.cursors = this.cursors.filter((other) => other !== cursor);
    return open;
  }

  #end(cursor: Cursor, result: StoreResult): false {
    this.cursors = this.cursors.filter((other) => other !== cursor);
    this.#say(cursor, this.revision, result);
    return false;
  }

  #say({ answer }: Unordered, position: number, result: StoreResult): boolean {
    return answer({ status: "OK", body: "full", position, result: encodeResults([encodeStoreResult(result)]) });
  }

  #take(unordered: Unordered): boolean {
    const { replica, request } = unordered;
    const commands = request.commands.map(decodeStoreCommand);
    const [first] = commands;
    if (first?.type === "watch") {
      this.counts.watch++;
      const cursor = { ...unordered, command: first, told: first.after, owed: true };
      const others = this.cursors.filter(({ connection }) => connection === unordered.connection);
      if ([cursor, ...others].reduce((sum, { command }) => sum + command.ranges.length, 0) > this.rangesMax) {
        this.#end(cursor, { type: "refused", code: "REFUSED", message: "too many ranges" });
        return true;
      }
      this.cursors.push(cursor);
      this.#cluster.clock.turnEnd(() => {
        while (this.cursors.includes(cursor) && this.#tellOne(cursor));
      });
      return true;
    }
    if (first?.type === "unwatch") {
      this.counts.unwatch++;
      const { sequence } = first;
      const ended = (other: Cursor) => other.replica === replica && other.request.sequence === sequence;
      this.cursors = this.cursors.filter((other) => !ended(other));
      this.#say(unordered, this.revision, { type: "noop", payload: EMPTY });
      return true;
    }
    const results = commands.map((command) => encodeStoreResult(this.#read(command)));
    return unordered.answer({ status: "OK", body: "full", position: this.revision, result: encodeResults(results) });
  }

  #read(command: ReturnType<typeof decodeStoreCommand>): StoreResult {
    const { revision, compacted: oldest } = this;
    if (command.type === "range") return { type: "page", revision, more: false, entries: [] };
    if (command.type === "history") return { type: "history", revision, oldest, seconds: 0, changes: 0, bytes: 0 };
    if (command.type !== "getAt") throw new Error(`the model has no ${command.type}`);
    if (command.revision < oldest) return { type: "compacted", oldest };
    const last = this.#before(command.key, command.revision + 1);
    const entry = last && last.version > 0 ? { ...last, modRevision: last.revision } : null;
    return { type: "entryAt", revision: command.revision, entry };
  }

  /** The last change of a key below this revision. */
  #before(key: Uint8Array, below: number): WireChange | undefined {
    return this.changes.findLast((change) => change.revision < below && latin1(change.key) === latin1(key));
  }
}

function inRanges({ ranges }: StoreCommandOf<"watch">, key: string): boolean {
  return ranges.some(({ from, to }) => key >= latin1(from) && (to === null || key < latin1(to)));
}

function matches(command: StoreCommandOf<"watch">, { key, version }: WireChange): boolean {
  return inRanges(command, latin1(key)) && (version === 0 ? command.deletes : command.puts);
}

function shown({ keysOnly }: StoreCommandOf<"watch">, change: WireChange): WireChange {
  return keysOnly ? { ...change, value: null } : change;
}
