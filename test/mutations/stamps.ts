/** Planted bugs in stamps (protocol section 12, "Stamps"). */
import type { Mutation } from "./mutation.ts";

const STORE = "server/service/store/";
const KV_STORE = `${STORE}kv-store.ts`;
const AT_REPLICAS = "test/unit/service/store/stamps.test.ts";
const AT_CLIENTS = "test/unit/client/commands/stamps.test.ts";

function bug(name: string, rule: string, file: string, find: string, replace: string): Mutation {
  const tests = [file.startsWith("client/") ? AT_CLIENTS : AT_REPLICAS];
  return { name, rule: `12: ${rule}`, changes: [{ file, find, replace }], suite: "unit", tests };
}

export const STAMP_BUGS: readonly Mutation[] = [
  bug(
    "stamp-from-first-change-of-revision",
    "each change has its own stamp",
    `${STORE}versions.ts`,
    "this.content ??= this.versions.contentOf(this);\n  return readStamp(this.content);",
    "const first = this.versions.timeOf(this.modRevision);\n  const own = readStamp(this.versions.contentOf(this));\n  return own && first !== null ? { ...own, timeMs: first } : null;",
  ),
  bug(
    "stamp-only-in-first-change",
    "each change has its own stamp",
    KV_STORE,
    "const stamp = this.#level() >= HARDENING_LEVEL ?",
    "const stamp = index === 0 && this.#level() >= HARDENING_LEVEL ?",
  ),
  bug(
    "lease-deletion-gets-last-client",
    "the end of a lease has no writer",
    "server/service/kv-service.ts",
    "this.#store.stampWith(this.#batch.timestampMs, STORE_WRITER);",
    "",
  ),
  bug(
    "stamp-of-first-client-in-batch",
    "a change has the client of its request",
    `${STORE}stamps.ts`,
    "timeMs === this.#timeMs && writer === this.#writer",
    "timeMs === this.#timeMs",
  ),
  bug(
    "founding-drops-stamps",
    "founding from a snapshot keeps stamps",
    "server/snapshot/newest-entries.ts",
    "newLevel >= HARDENING_LEVEL ? version.stamp?.() : null",
    "null",
  ),
  bug(
    "stamps-below-level-6",
    "levels below 6 write no stamps",
    KV_STORE,
    "this.#level() >= HARDENING_LEVEL ? this.#stamps.bytes : null",
    "this.#stamps.bytes",
  ),
  bug(
    "first-batch-dates-nothing",
    "the first batch at level 6 dates the newest revision",
    KV_STORE,
    "this.#stamps.date({ revision: this.#revision, timeMs });",
    "",
  ),
  bug(
    "removed-revision-loses-its-time",
    "the newest revision always has a time",
    KV_STORE,
    "if (timeMs !== null) this.#stamps.date({ revision, timeMs });",
    "",
  ),
  bug(
    "raised-revision-without-time",
    "the newest revision always has a time",
    KV_STORE,
    "if (revision > this.#revision) this.#stamps.date",
    "if (false) this.#stamps.date",
  ),
  bug(
    "stamped-read-without-rights",
    "a stamped read needs the rights of its command",
    `${STORE}commands.ts`,
    "access: ({ command }, level) => accessOf(command, level),",
    "access: noKeys,",
  ),
  bug(
    "stamps-not-counted-in-page",
    "stamps count in the size of a page",
    `${STORE}reads.ts`,
    "this.#stamps ? STAMP_BYTES : 0",
    "0",
  ),
  bug(
    "stamped-watch-below-level-6",
    "below level 6 a stamped watch is no command",
    "server/requests/watches/watches.ts",
    "levelOfCommand(command) <= level",
    "true",
  ),
  bug(
    "stamped-watch-shares-plain-report",
    "watches share a report only if both have stamps or neither",
    "server/requests/watches/filter.ts",
    'stamps ? { type: "stamped", command: watch } : watch',
    "watch",
  ),
  bug(
    "old-name-stays-cached",
    "a name is the present one",
    "server/service/state.ts",
    " && !key.startsWith(NAME_SPACE)",
    "",
  ),
  bug(
    "watch-stays-without-stamps",
    "a watch has stamps from the raise of the level on",
    "client/commands/watch-source.ts",
    "this.#awaitsStamps && proven.changes.length > 0",
    "false",
  ),
  bug(
    "later-changes-of-revision-unstamped",
    "the client gives each change the stamp of its revision",
    "client/watch/proof.ts",
    "if (first?.revision !== change.revision) first = change;",
    "first = change;",
  ),
  bug(
    "any-text-as-writers-name",
    "a client shows only valid names",
    "client/commands/stamps.ts",
    "isName(result.name) ? result.name : null",
    "result.name || null",
  ),
];
