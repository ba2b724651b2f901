// Tier: external
/**
 * Every example of every `--help` runs in a shell, and succeeds. It runs as it is printed, except that its addresses,
 * ports and ids are replaced by some of this test, and that `CASES` may add options that confirm it or shorten it. The
 * gate runs only one example of each top-level command, and none that needs its own cluster.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../support/cluster.ts";
import { eventually } from "../../../support/eventually.ts";
import { freeBasePort } from "../../../support/ports.ts";
import { compiled } from "../../../support/programs.ts";
import { SOAK } from "../../../support/soak.ts";
import { type Help, helpsOf, sectionOf } from "./help.ts";

const TIMEOUT_MS = 900_000;
/** On Linux, loopback addresses other than 127.0.0.1 need no setup. */
const RUNS_HERE = process.platform === "linux";

interface Case {
  /** Shell commands that make what the example needs. `$PORT` and the next 98 ports are free. */
  readonly before?: string;
  readonly options?: string;
  /** The example runs until Ctrl-C; it works when it has printed this. */
  readonly until?: RegExp;
  /** Shell commands that run while the example does, again and again. */
  readonly beside?: string;
  /** In an empty folder, or with a cluster of its own; by default in the folder of a cluster that examples share. */
  readonly place?: "empty" | "alone";
  /** The replica that is not running. */
  readonly stopped?: number;
}

const LEASE = "LEASE=$(kv lease grant 600 -o raw)";
const ALICE = "rm -f alice.*; kv client-key alice.key -o json >alice.pub";
const field = (name: string): string => `$(node -p 'JSON.parse(fs.readFileSync("alice.pub")).${name}')`;
const joining = (...ids: number[]): string =>
  ids
    .map((id, at) => `kv init --join --dir replica-${id} --id ${id} --base-port $((PORT + ${10 * at})); serve ${id}`)
    .join("; ");
const added = (...ids: number[]): string => ids.map((id) => `kv view add replica-${id}/join.json --yes`).join("; ");
const ADMINISTRATORS =
  "rm -f alice*; for name in alice bob carol; do kv admin-key $name-admin.key -o json >$name.pub; done";
const PARTIES = `kv party init alice --host alice.example --dir q
  for name in bob carol dave; do kv party init $name --host $name.example --dir $name; cp $name/*.party.json .; done`;
const PROPOSED = (options = ""): string =>
  `PROPOSAL=$(kv client limit 50000 --propose -o json ${options} | cut -d'"' -f4)`;
const ERIN = `kv party init erin --host 127.0.0.1 --base-port $PORT --dir replica-4 --join; cp replica-4/erin.party.json .; serve 4`;
const MIRROR = `REVISION=$(kv put pub/alice v -o raw); kv mirror --prefix pub/ --listen 127.0.0.1:$PORT --every 1s >mirror.out &
  until grep -q ^mirror mirror.out; do sleep 0.2; done; rm mirror.out`;
const MAIN_CLIENT = `${ALICE}; kv admin-key bob-admin.key -o json >bob.pub
  kv view set-administrators admin.key bob.pub --threshold 1 --yes; kv name set admin.key=alice bob.pub=bob --force
  kv client grant --key-file alice.pub --read-all --write-all --name alice`;
const AS_ALICE = "--identity alice.key";
const SHOP = `${MAIN_CLIENT}; kv client add shop.key --name alice/shop --read-all ${AS_ALICE}`;
const OWNED = `${MAIN_CLIENT}; kv rule set names/ owned; kv put names/elm v ${AS_ALICE}`;
const CHANGE = { options: "--yes", place: "alone" } as const;

/** The first matching pattern applies. An example without a case needs no setup. */
const CASES: readonly (readonly [RegExp, Case])[] = [
  [/^kv dev.*--base-port/, { place: "empty", until: /Ctrl-C stops/ }],
  [/^kv dev/, { place: "empty", options: "--base-port $PORT", until: /Ctrl-C stops/ }],
  [
    /^kv verify/,
    {
      before:
        "rm -f *.receipt; kv put greeting v; for name in greeting mine theirs; do kv receipt greeting >$name.receipt; done",
    },
  ],
  [
    /^kv restore/,
    {
      before: "REVISION=$(kv put shop/a v -o raw); rm -f backup.qsnap; kv snapshot save backup.qsnap",
      options: "--yes",
    },
  ],
  [/^kv increment stock/, { before: "kv put stock/lamp 5" }],
  [/--key-file new\.pub/, { place: "alone", before: `${MAIN_CLIENT}; kv client-key new.key -o json >new.pub` }],
  [/^kv get names/, { before: "kv put names/elm v" }],
  [/^kv party found.*--from-snapshot/, { place: "alone", before: `${PARTIES}; kv snapshot save backup.qsnap` }],
  [/^kv party found/, { place: "empty", before: PARTIES }],
  [/^kv party init.*--join/, { place: "alone" }],
  [/^kv party init/, { place: "empty" }],
  [/^kv party remove/, { ...CHANGE, before: "kv name set 3=dave admin.key=alice", options: "--yes --force" }],
  [
    /^kv party (add|replace)/,
    { ...CHANGE, before: `kv name set 3=dave $(kv id client.key -o raw)=alice; ${ERIN}`, options: "--yes" },
  ],
  [/^kv name set alice/, { before: ALICE }],
  [/^kv client add/, { place: "alone", before: MAIN_CLIENT, options: AS_ALICE }],
  [/^kv client revoke alice/, { place: "alone", before: SHOP, options: AS_ALICE }],
  [/^kv client revoke bob/, { before: `${ALICE}; kv client grant --key-file alice.pub --read a --name bob/app` }],
  [/^kv client grant ops/, { before: `${ALICE}; kv client grant --key-file alice.pub --read a --name ops/contractor` }],
  [/^kv client grant alice/, { place: "alone", before: MAIN_CLIENT }],
  [/--identity shop/, { place: "alone", before: SHOP }],
  [
    /^kv offer.*--cancel/,
    { place: "alone", before: `${OWNED}; kv offer names/elm bob ${AS_ALICE}`, options: AS_ALICE },
  ],
  [/^kv offer/, { place: "alone", before: OWNED, options: AS_ALICE }],
  [/^kv rule delete/, { place: "alone", before: OWNED }],
  [/^kv rule (set|quota)/, { place: "alone", before: MAIN_CLIENT }],
  [
    /^kv proposal reject/,
    {
      place: "alone",
      before: `${ADMINISTRATORS}; kv view set-administrators admin.key bob.pub --threshold 2 --yes; ${PROPOSED("--admin-key bob-admin.key")}`,
    },
  ],
  [
    /^kv proposal withdraw/,
    {
      place: "alone",
      before: `${ADMINISTRATORS}; kv view set-administrators admin.key bob.pub --threshold 2 --yes; ${PROPOSED()}`,
    },
  ],
  [/^kv proposal approve/, { before: PROPOSED(), options: "--yes" }],
  [/\$PROPOSAL/, { before: PROPOSED() }],
  [/^kv proposal import/, { before: `${PROPOSED()}; kv proposal export $PROPOSAL p.json` }],
  [/^kv sign p\.json/, { before: `${PROPOSED()}; kv proposal export $PROPOSAL p.json`, options: "--yes" }],
  [/^kv init.*--from-snapshot/, { place: "alone", before: "kv snapshot save backup.qsnap" }],
  [/^kv init --(join|rotate-key)/, { place: "alone" }],
  [/^kv init/, { place: "empty" }],
  [/--file README/, { before: "echo text >README.md; kv delete readme || true" }],
  [/^kv put -- /, { before: "key=k value=@v" }],
  [/--prefix session/, { before: "kv put session/1 v" }],
  [/\$LEASE --once|(--lease|revoke) \$LEASE/, { before: LEASE }],
  [/^kv lease keep/, { before: LEASE, until: /./ }],
  [/^kv (delete|cas) lock.*\$REVISION/, { before: "REVISION=$(kv put lock v -o raw)" }],
  [/^kv cas lock/, { before: "kv delete lock || true" }],
  [
    /^kv watch greeting/,
    { before: "REVISION=$(kv put greeting v -o raw)", beside: "kv put greeting w", until: /"put"/ },
  ],
  [/^kv watch/, { beside: "kv put user/1 v; kv put config/1 v", until: /(user|config)\/1/ }],
  [/^kv mirror/, { options: "--listen 127.0.0.1:$PORT", until: /^mirror/m }],
  [/--mirror /, { before: MIRROR, options: "--min-revision $REVISION" }],
  [/\$REVISION/, { before: "REVISION=$(kv put greeting v -o raw)" }],
  [/--identity alice/, { before: `${ALICE}; kv client grant --key-file alice.pub --read-all; kv put greeting v` }],
  [/^kv (get|history|delete) (greeting|readme)/, { before: "kv put greeting v; kv put readme v" }],
  [
    /\.\/[\w-]+\.sh/,
    { before: "for name in make-reports nightly; do printf '#!/bin/sh\\n' >$name.sh; chmod +x $name.sh; done" },
  ],
  [/^kv etcd$/, { options: "--listen 127.0.0.1:$PORT", until: /^ready/m }],
  [/^kv etcd/, { until: /^ready/m }],
  [/^kv export .*--format/, { before: "kv put config/color red" }],
  [/^kv import settings/, { before: "echo 'color: red' >settings.yaml" }],
  // Other examples leave keys with a TTL, which stop an import.
  [/^kv import/, { place: "alone", before: "kv put user/1 v; kv export >users.jsonl" }],
  [/old\/cluster/, { place: "alone", before: "ln -s . old; ln -s . new" }],
  [/^kv status --watch$/, { until: /voting/ }],
  [/^kv ui$/, { options: "--no-open", until: /http:/ }],
  [/^kv ui/, { until: /http:/ }],
  [/^kv snapshot salvage.*--base/, { place: "alone", stopped: 3, before: "kv snapshot save backup.qsnap" }],
  [/^kv snapshot salvage/, { place: "alone", stopped: 3 }],
  [/^kv snapshot (verify|dump)/, { before: "[ -f backup.qsnap ] || kv snapshot save backup.qsnap" }],
  [/^kv audit follow archive$/, { until: /^following/m }],
  [
    /^kv audit (check|log)/,
    { before: "rm -f greeting.receipt; kv put greeting v --receipt greeting.receipt; kv audit follow archive --once" },
  ],
  [/^kv snapshot save/, { before: "rm -f backup.qsnap" }],
  [
    /^kv recover.*--wait/,
    { place: "alone", stopped: 3, beside: "[ ! -d replica-3/data/aside ] || { serve 3; wait; }" },
  ],
  [/^kv recover/, { ...CHANGE, stopped: 3 }],
  [/\$ID/, { before: `${ALICE}; kv client grant --key-file alice.pub --read a; ID=${field("id")}` }],
  [/^kv client grant/, { before: `${ALICE}; HEX=${field("keys")}` }],
  [/^kv view (add|replace)/, { ...CHANGE, before: joining(4) }],
  [/^kv view remove/, { ...CHANGE, before: `${joining(4)}; ${added(4)}` }],
  [/^kv view set-f/, { place: "alone", before: `${joining(4, 5, 6)}; ${added(4, 5, 6)}` }],
  [/^kv view set-address /, CHANGE],
  [/^kv view set-addresses/, { place: "alone" }],
  [/^kv view rotate-key/, { ...CHANGE, before: "kv init --rotate-key replica-2/node.yaml" }],
  [/^kv view upgrade --without/, { ...CHANGE, stopped: 3 }],
  [/^kv view set-administrators/, { ...CHANGE, before: `${ADMINISTRATORS}; kv admin-key new-admin.key` }],
  [
    /^kv sign/,
    {
      ...CHANGE,
      before: `${ADMINISTRATORS}; kv view set-administrators alice.pub bob.pub --threshold 2 --yes
        kv client limit 50000 --admin-key alice-admin.key --sign-only change.json`,
    },
  ],
  [/^kv bench/, { options: "--seconds 1 --warmup 0 --rounds 1 --keys 100 --timeout 60s" }],
  [/^kv id alice/, { before: ALICE }],
  [/^kv client-key/, { before: "rm -f alice.key" }],
  [/^kv-server --config/, { place: "alone", stopped: 0, until: /^ready/m }],
];

/** No example may reach another machine, or a port that this test does not hold. */
function localized(example: string): string {
  return example
    .replace(/\b10\.\d+\.\d+\.(\d+)/g, "127.0.0.$1")
    .replace(/(--base-port |--port |127\.0\.0\.1:)\d+/g, "$1$PORT")
    .replace("/etc/quorate/", "replica-3/")
    .replace("00000000075bcd15", "$LEASE")
    .replace(" 7f3a", " $PROPOSAL")
    .replace(/ 12\b/, " $REVISION")
    .replace(/ (ID|HEX)\b/, " $$$1");
}

function examplesOf({ text }: Help): string[] {
  const examples = [...sectionOf(text, "Examples"), ...sectionOf(text, "More examples")];
  return examples.map((example) => localized(example.replace(/^\$ /, "")));
}

function caseOf(example: string): Case {
  return CASES.find(([pattern]) => pattern.test(example))?.[1] ?? {};
}

/** `ssh` runs its command here. */
const FUNCTIONS = `set -eo pipefail
ssh() { shift; sh -c "$*"; }
serve() { kv-server --config replica-$1/node.yaml >/dev/null 2>&1 & }`;

/** Runs a script as a process group, which ends with the script. */
async function shell(script: string, at: { cwd: string; env: NodeJS.ProcessEnv; until?: RegExp | undefined }) {
  const { cwd, env } = at;
  const child = spawn("bash", ["-c", `${FUNCTIONS}\n${script}`], {
    cwd,
    env,
    detached: true,
    stdio: ["ignore", "pipe", "pipe"],
  });
  const signal = (name: NodeJS.Signals): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, name);
    } catch {
      // The whole group has ended.
    }
  };
  onTestFinished(() => signal("SIGKILL"));
  const said = { stdout: "", stderr: "" };
  for (const stream of ["stdout", "stderr"] as const) {
    child[stream].on("data", (chunk: Buffer) => {
      said[stream] += chunk.toString();
    });
  }
  const closed = once(child, "close");
  const printed = (): boolean => at.until?.test(said.stdout) ?? false;
  const what = (): string => `${script}\n${said.stdout}${said.stderr}`;
  await eventually(() => child.exitCode !== null || printed() || null, { what, timeoutMs: 240_000, everyMs: 20 });
  signal("SIGTERM");
  await closed;
  return { works: at.until ? printed() : child.exitCode === 0, report: what() };
}

async function folderOfCluster(stopped?: number): Promise<TestCluster> {
  const cluster = await TestCluster.start({ clients: "listed", settings: { mirrored: ["pub/"] } });
  symlinkSync(".", join(cluster.directory, ".kv"));
  if (stopped === undefined) return cluster;
  await eventually(async () => (await cluster.status(stopped)).executed > 0 || null);
  await cluster.agreement();
  await cluster.kill(stopped, "SIGTERM");
  // One of the others may still wait for batches that it has asked of the stopped replica.
  for (const id of cluster.ids.filter((other) => other !== stopped))
    await eventually(async () => (await cluster.status(id)).state === "voting" || null);
  return cluster;
}

test.skipIf(!RUNS_HERE)(
  "every command's --help has examples, and the examples run successfully",
  { timeout: TIMEOUT_MS },
  async () => {
    const programs = { kv: compiled("cli/main"), "kv-server": compiled("server/main") };
    const helps = [...(await helpsOf("kv", programs.kv)), ...(await helpsOf("kv-server", programs["kv-server"]))];
    expect(helps.filter(({ text }) => sectionOf(text, "Examples").length === 0)).toEqual([]);
    const examples = [...new Set(helps.flatMap(examplesOf))];
    const used = new Set(examples.map(caseOf));
    expect(
      CASES.filter(([, each]) => !used.has(each)),
      "cases without an example",
    ).toEqual([]);

    const shared = await folderOfCluster();
    const bin = join(shared.folder, "bin");
    mkdirSync(bin);
    for (const [name, program] of Object.entries(programs)) {
      writeFileSync(join(bin, name), `#!/bin/sh\nexec "${process.execPath}" "${fileURLToPath(program)}" "$@"\n`, {
        mode: 0o755,
      });
    }
    const port = await freeBasePort(7);
    const env = { ...process.env, PATH: `${bin}:${process.env.PATH}`, PORT: `${port}`, KV_TIMEOUT: "60s" };
    const topLevel = helps.filter(({ command }) => command.split(" ").length === 2);
    const inGate = topLevel.flatMap((help) => examplesOf(help).find((each) => caseOf(each).place !== "alone") ?? []);
    for (const example of SOAK ? examples : inGate) {
      const { before = ":", options = "", beside, place, stopped, until: sign } = caseOf(example);
      const own = place === "alone" ? await folderOfCluster(stopped) : null;
      const cwd = place === "empty" ? mkdtempSync(join(shared.folder, "empty-")) : (own ?? shared).directory;
      const lines = [
        `{ ${before}\n} >&2`,
        beside ? `while sleep 0.5; do ${beside}; done >&2 &` : "",
        // The case's options replace the example's, because kv refuses a repeated one.
        `${example.replace(/ (--[\w-]+) [^-\s]\S*/g, (given, name) => (options.includes(`${name} `) ? "" : given))} ${options}`,
      ];
      const { works, report } = await shell(lines.join("\n"), { cwd, env, until: sign });
      expect.soft(works, report).toBe(true);
      await own?.close();
    }
  },
);
