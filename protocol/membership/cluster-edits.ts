/**
 * Builds the error text for a cluster file that was edited after founding, which is not allowed. It lists each edit
 * with the `kv` command that makes that change properly.
 */
import type { ClusterFile } from "./cluster.ts";

type Member = ClusterFile["members"][number];

const FOR_EVER =
  "changing this requires a new cluster: kv snapshot save, then kv init --from-snapshot or kv party found --from-snapshot";
const EDITS_MAX = 8;
const ADDRESS_OPTIONS = { host: "host", clientPort: "client-port", peerPort: "peer-port", adminPort: "admin-port" };

/** The edits as one line, or "" if the files are equivalent. */
export function editsOf(founded: ClusterFile, edited: ClusterFile): string {
  const edits = [...memberEdits(founded, edited), ...settingEdits(founded, edited), ...clientEdits(founded, edited)];
  const more = edits.length > EDITS_MAX ? [`and ${edits.length - EDITS_MAX} more`] : [];
  return [...edits.slice(0, EDITS_MAX), ...more].join("; ");
}

/**
 * For two files with the same genesis digest: the edit that makes them execute differently, or null if there is none.
 * The digest covers every input of execution, except that `"clients": "open"` and an empty list hash alike. So no
 * signature proves which of the two a cluster was founded with.
 */
export function findUnhashedEdit(founded: ClusterFile, edited: ClusterFile): string | null {
  if ((founded.clients === "open") === (edited.clients === "open")) return null;
  return `clients is ${edited.clients === "open" ? '"open" instead of a list' : 'a list instead of "open"'}`;
}

function* memberEdits(founded: ClusterFile, edited: ClusterFile): Generator<string> {
  for (const member of edited.members) {
    const { id, signKey, boxKey } = member;
    const before = founded.members.find((other) => other.id === id);
    if (!before) {
      yield `replica ${id} was added (kv init --join, then kv view add)`;
      continue;
    }
    const moved = Object.entries(ADDRESS_OPTIONS)
      .map(([name, option]) => ({ name, option, was: before[name as keyof Member], is: member[name as keyof Member] }))
      .filter(({ was, is }) => was !== is);
    if (moved.length > 0) {
      const what = moved.map(({ name, was, is }) => `${name} ${is} instead of ${was}`).join(", ");
      const options = moved.map(({ option, is }) => `--${option} ${is}`).join(" ");
      yield `replica ${id} has ${what} (kv view set-address ${id} ${options}, or without a quorum kv view set-addresses)`;
    }
    if (before.signKey !== signKey || before.boxKey !== boxKey) {
      yield `replica ${id} has different keys (kv init --rotate-key, then kv view rotate-key)`;
    }
  }
  for (const { id } of founded.members) {
    if (!edited.members.some((member) => member.id === id)) yield `replica ${id} was removed (kv view remove ${id})`;
  }
}

function* settingEdits(founded: ClusterFile, edited: ClusterFile): Generator<string> {
  const defaults = { administratorThreshold: 1, faultModel: "plain" };
  const [was, is] = [
    { ...defaults, ...founded },
    { ...defaults, ...edited },
  ];
  const commands = {
    f: `kv view set-f ${is.f}`,
    maxClients: `kv client limit ${is.maxClients}`,
    administratorThreshold: `kv view set-administrators KEYS --threshold ${is.administratorThreshold}`,
    mode: FOR_EVER,
    signedRequests: FOR_EVER,
    faultModel: FOR_EVER,
    rotation: FOR_EVER,
  };
  for (const name of Object.keys(commands) as (keyof typeof commands)[]) {
    if (was[name] !== is[name]) {
      yield `${name} is ${is[name] ?? "missing"} instead of ${was[name] ?? "missing"} (${commands[name]})`;
    }
  }
  if (String(was.administrators) !== String(is.administrators)) {
    yield "administrators has different keys (kv view set-administrators)";
  }
  if (JSON.stringify(was.origin) !== JSON.stringify(is.origin)) yield `origin differs (${FOR_EVER})`;
}

function* clientEdits(founded: ClusterFile, edited: ClusterFile): Generator<string> {
  const openness = findUnhashedEdit(founded, edited);
  if (openness !== null) yield `${openness} (${FOR_EVER})`;
  const [was, is] = [founded.clients, edited.clients];
  if (was === "open" || is === "open") return;
  const [before, after] = [new Set(was), new Set(is)];
  for (const id of after) if (!before.has(id)) yield `client ${id.slice(0, 8)} was added (kv client grant)`;
  for (const id of before) if (!after.has(id)) yield `client ${id.slice(0, 8)} was removed (kv client revoke ${id})`;
}
