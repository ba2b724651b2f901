/** Serves watches for fake replicas. All replicas send the same reports. */
import { bytesOf, EMPTY, latin1 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { encodeResults } from "../../../protocol/store/commands.ts";
import {
  decodeStoreCommand,
  encodeStoreResult,
  type StoreCommandOf,
  type StoreResult,
} from "../../../protocol/store/store-commands.ts";
import { filterOf } from "../../../server/requests/watches/filter.ts";
import { Reports } from "../../../server/requests/watches/reports.ts";
import type { StoreHistory } from "../../../server/service/store/contract.ts";
import type { FakeCluster, Unordered } from "./fake-replicas.ts";

interface Cursor extends Unordered {
  readonly command: StoreCommandOf<"watch">;
  readonly stamps: boolean;
  told: number;
}

/** Returns a function that sends each watch its unreported changes. */
export function serveWatches(cluster: FakeCluster, history: () => StoreHistory): () => void {
  let cursors: Cursor[] = [];
  const say = ({ answer }: Unordered, position: number, result: StoreResult): boolean =>
    answer({ status: "OK", body: "full", position, result: encodeResults([encodeStoreResult(result)]) });
  const tell = (cursor: Cursor): void => {
    const { command, told } = cursor;
    const { revision: upTo, compacted } = history();
    if (told < compacted) {
      cursors = cursors.filter((other) => other !== cursor);
      say(cursor, upTo, { type: "compacted", oldest: compacted });
      return;
    }
    // The watch begins in the future.
    if (told > upTo) return;
    if (cursor.stamps) {
      const filter = filterOf(nodeCrypto, { ...command, stamps: true });
      const report = new Reports(nodeCrypto).next(history(), filter, { told, clean: told });
      if (report.size === 0) return;
      cursor.told = report.upTo;
      cursor.answer({ status: "OK", body: "full", position: report.upTo, result: report.answer.result });
      return;
    }
    const changes = [...history().changes(told)].flatMap(({ key, revision, version }) => {
      const isWatched = command.ranges.some(({ from, to }) => key >= latin1(from) && (!to || key < latin1(to)));
      if (!isWatched || !(version ? command.puts : command.deletes)) return [];
      const { createRevision = 0, version: count = 0, lease = "" } = version ?? {};
      const value = command.keysOnly ? null : (version?.value() ?? null);
      return [{ key: bytesOf(key), revision, value, createRevision, version: count, lease: bytesOf(lease) }];
    });
    if (changes.length === 0) return;
    cursor.told = upTo;
    if (!say(cursor, upTo, { type: "changes", after: told, upTo, changes })) {
      cursors = cursors.filter((other) => other !== cursor);
    }
  };
  cluster.onUnordered = (unordered) => {
    const { replica, request } = unordered;
    const [sent] = request.commands.map(decodeStoreCommand);
    const stamps = sent?.type === "stamped";
    const command = stamps ? sent.command : sent;
    if (command?.type === "watch") {
      const cursor = { ...unordered, command, stamps, told: command.after };
      cursors.push(cursor);
      cluster.clock.turnEnd(() => tell(cursor));
      return true;
    }
    if (command?.type !== "unwatch") return false;
    const ended = (other: Cursor) => other.replica === replica && other.request.sequence === command.sequence;
    cursors = cursors.filter((other) => !ended(other));
    say(unordered, history().revision, { type: "noop", payload: EMPTY });
    return true;
  };
  return () => cursors.forEach(tell);
}
