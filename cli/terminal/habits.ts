/** Commands and options that users know from etcdctl and redis-cli, each with its equivalent in `kv`. */

const DELETE = "kv delete KEY";
const RANGE = "kv range --prefix PREFIX";
const IDENTITY = "--identity FILE";

const VERBS: Readonly<Record<string, string>> = {
  del: DELETE,
  rm: DELETE,
  remove: DELETE,
  unlink: DELETE,
  set: "kv put KEY VALUE",
  setnx: "kv put KEY VALUE --if-absent",
  exists: "kv get KEY",
  ls: RANGE,
  list: RANGE,
  keys: RANGE,
  scan: RANGE,
  member: "kv view",
  endpoint: "kv status",
  info: "kv status",
  ping: "kv status",
  user: "kv client",
  role: "kv client",
  auth: "kv client",
  acl: "kv client",
  backup: "kv snapshot save FILE",
  save: "kv snapshot save FILE",
  restore: "kv init --from-snapshot FILE",
  compaction: "kv compact REVISION",
  elect: "kv lock NAME -- COMMAND",
  "keep-alive": "kv lease keep ID",
  timetolive: "kv lease list",
  expire: "kv put KEY VALUE --lease ID",
  setex: "kv put KEY VALUE --lease ID",
  subscribe: "kv watch --prefix PREFIX",
  multi: "kv txn",
  dbsize: "kv count",
  propose: "--propose on a command of an administrator, such as kv client grant",
  proposals: "kv proposal list",
  approve: "kv proposal approve ID",
  vote: "kv proposal approve ID, or kv proposal reject ID",
  reject: "kv proposal reject ID",
  audit: "kv proposal log",
  parties: "kv name list",
  rename: "kv name set WHO=NAME",
};

const OPTIONS: Readonly<Record<string, string>> = {
  "-w": "-o FORMAT",
  "--write-out": "-o FORMAT",
  "--print-value-only": "-o raw",
  "--endpoints": "--cluster FILE",
  "--command-timeout": "--timeout 5s",
  "--dial-timeout": "--timeout 5s",
  "--from-key": "kv range --from KEY",
  "--prefix": RANGE,
  "--user": IDENTITY,
  "--cert": IDENTITY,
  "--key": IDENTITY,
  "--rev": "--revision REVISION, or --from-revision REVISION for kv watch",
  "--count-only": "kv count --prefix PREFIX",
  "--ttl": "kv lease grant SECONDS, and then kv put KEY VALUE --lease ID",
};

/** The equivalent of the unknown word in commander's error message, or null. */
export function rightWord(complaint: string): string | null {
  const [, kind, word = ""] = /unknown (command|option) '([^'=]*)/.exec(complaint) ?? [];
  const words = kind === "command" ? VERBS : OPTIONS;
  return Object.hasOwn(words, word) ? (words[word] ?? null) : null;
}
