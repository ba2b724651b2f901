/**
 * What a package offers to programs and scripts, apart from types: one line for each export, flag, JSON field, route
 * and metric.
 */

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished } from "vitest";
import type { TestCluster } from "../../../support/cluster.ts";
import { freeBasePort } from "../../../support/ports.ts";
import { Program, run } from "../../../support/programs.ts";
import { clusterMadeBy } from "../../../support/released.ts";
import type { ReleasedPrograms } from "../../../support/released-package.ts";
import { type Help, helpsOf, sectionOf } from "./help.ts";
import { exportsIn, programOf } from "./type-breaks.ts";

/**
 * Run with `-o json`, in this order, if the package has the verb. LEASE and CLIENT stand for the last such id that was
 * printed.
 */
const COMMANDS = [
  "put k v",
  "cas c v --expect absent",
  "get k",
  "range",
  "count",
  "history k",
  "txn",
  "lease grant 600",
  "lease keep LEASE --once",
  "lease list",
  "lease revoke LEASE",
  "delete k",
  "export",
  "import records.jsonl",
  "compact 1",
  "retention show",
  "retention set --seconds 600 --changes 100000 --bytes 100000000",
  "id",
  "admin-key other-admin.key",
  "client-key alice.key",
  "client grant --key-file alice.pub --read a/ --expires 1d",
  "client list",
  "client revoke CLIENT",
  "client limit 20000",
  "view show",
  "view set-f 0 --dry-run",
  "view set-addresses 0=127.0.0.2 --dry-run",
  "snapshot save saved.qsnap",
  "snapshot verify saved.qsnap",
  "bench --clients 2 --seconds 1 --warmup 0 --rounds 1 --limit --timeline",
  "status",
];

export async function surfaceOf(programs: ReleasedPrograms, skipped: readonly string[] = []): Promise<string[]> {
  const basePort = await freeBasePort(4);
  const cluster = await clusterMadeBy(programs, {
    mode: "bft",
    replicas: 4,
    basePort,
    checkpointPeriod: 128,
    clients: "listed",
  });
  await Promise.all(cluster.ids.map((id) => cluster.startOne(id, { program: programs.server })));
  const helps = [...(await helpsOf("kv", programs.kv)), ...(await helpsOf("kv-server", programs.server))];
  const lines = [
    ...exportsOf(programs),
    ...helps.flatMap(flagsOf),
    ...(await jsonOf(programs, cluster, helps, skipped)),
    ...(await routesOf(programs, cluster, helps)),
    ...metricsOf((await cluster.http(1, "/metrics")).text),
    ...fieldsOf("field GET /status ", JSON.parse((await cluster.http(1, "/status")).text)),
  ];
  return [...new Set(lines)].sort();
}

function exportsOf({ sdk }: ReleasedPrograms): string[] {
  const pathOf = (entry: string): string => fileURLToPath(new URL(`../${entry}.d.ts`, sdk));
  const entries = ["client/index", "client/browser", "server/index"];
  const program = programOf(entries.map(pathOf));
  const checker = program.getTypeChecker();
  return entries.flatMap((entry) =>
    [...exportsIn(program, pathOf(entry))].flatMap(([name, symbol]) => {
      const type = checker.getDeclaredTypeOfSymbol(symbol);
      const members =
        type.isClass() && entry !== "client/browser" ? type.getProperties().map((member) => member.name) : [];
      const named = members.filter((member) => /^[a-z]/i.test(member));
      return [name, ...named.map((member) => `${name}.${member}`)].map((each) => `export ${entry} ${each}`);
    }),
  );
}

function flagsOf({ command, text }: Help): string[] {
  const options = sectionOf(text, "Options").flatMap((option) => {
    const [head = ""] = option.split("  ");
    // A flag with an optional value offers both forms.
    const values = head.includes("<") ? [" VALUE"] : head.includes("[") ? ["", " VALUE"] : [""];
    const names = head.match(/(?<![\w<[])--?[a-z][\w-]*/g) ?? [];
    const choices = /choices: ((?:"\w+"(?:, )?)+)/.exec(option.replace(/\s+/g, " "))?.[1]?.match(/\w+/g) ?? [];
    return names.flatMap((name) => [
      ...values.map((value) => `${name}${value}`),
      ...choices.map((choice) => `${name} ${choice}`),
    ]);
  });
  const documented = /^With -o json.*/m.exec(text)?.[0].match(/(?<=[{,]")[a-z]\w*(?=")/gi) ?? [];
  return [
    `verb ${command}`,
    ...options.map((option) => `flag ${command} ${option}`),
    ...(text.match(/\b(?:KV|QUORATE)_[A-Z_]+/g) ?? []).map((name) => `variable ${name}`),
    ...documented.map((name) => `documented ${command} ${name}`),
  ];
}

/** A field that is null now may have a value at another time, so it counts only by its name. */
function fieldsOf(path: string, value: unknown): string[] {
  if (value === null) return [path];
  if (Array.isArray(value)) return [path, ...value.flatMap((each) => fieldsOf(`${path}[]`, each))];
  if (typeof value !== "object") return [path, `${path}: ${typeof value}`];
  return [path, ...Object.entries(value).flatMap(([name, each]) => fieldsOf(`${path}.${name}`, each))];
}

async function jsonOf(
  { kv }: ReleasedPrograms,
  cluster: TestCluster,
  helps: readonly Help[],
  skipped: readonly string[],
): Promise<string[]> {
  const lines: string[] = [];
  let [lease, client] = ["", ""];
  for (const line of COMMANDS) {
    const words = line
      .replace("LEASE", lease)
      .replace("CLIENT", client)
      .split(" ")
      .filter((word) => !skipped.includes(word));
    const help = helps.findLast(({ command }) => `kv ${line} `.startsWith(`${command} `));
    if (!help?.text.includes("With -o json") && help?.command !== "kv export") continue;
    const args = ["--cluster", cluster.clusterPath, "--timeout", "60s", "-o", "json", ...words];
    const stdin = "put t v\nget t\n";
    const { code, stdout, stderr } = await run(kv, args, { cwd: cluster.folder, stdin, timeoutMs: 120_000 });
    expect(code, `kv ${line}: ${stderr}`).toBe(0);
    const printed = stdout
      .trim()
      .split("\n")
      .map((text) => JSON.parse(text) as { id?: string });
    lines.push(...printed.flatMap((value) => fieldsOf(`field ${help.command} `, value)));
    if (line.startsWith("lease grant")) lease = printed[0]?.id ?? "";
    if (line.startsWith("client-key")) client = printed[0]?.id ?? "";
    const file = { export: "records.jsonl", "client-key": "alice.pub" }[words[0] ?? ""];
    if (file) writeFileSync(join(cluster.folder, file), stdout);
  }
  return lines;
}

/** Asks for every path that the package's own code names, and keeps those that are served. */
async function routesOf({ kv }: ReleasedPrograms, cluster: TestCluster, helps: readonly Help[]): Promise<string[]> {
  const dist = fileURLToPath(new URL("..", kv));
  const files = readdirSync(dist, { recursive: true, encoding: "utf8" }).filter((file) => /\.c?js$/.test(file));
  const named = files.flatMap(
    (file) => readFileSync(join(dist, file), "utf8").match(/(?<=")(?:\/[a-z][a-z\d-]*)+(?=")/g) ?? [],
  );
  const { host, adminPort } = cluster.member(1);
  const servers = new Map([["admin", `http://${host}:${adminPort}`]]);
  if (helps.some(({ command }) => command === "kv etcd")) {
    const etcd = new Program(kv, ["--cluster", cluster.clusterPath, "etcd", "--listen", "127.0.0.1:0"]);
    onTestFinished(async () => void (await etcd.kill("SIGKILL")));
    servers.set("etcd", (await etcd.line((line) => line.startsWith("ready http"), 60_000)).slice("ready ".length));
  }
  const lines: string[] = [];
  for (const [name, url] of servers) {
    for (const path of new Set(named)) {
      for (const method of ["GET", "POST"]) {
        // A body that is no request: a route refuses it, and nothing is changed.
        const response = await fetch(new URL(path, url), { method, ...(method === "POST" ? { body: "?" } : {}) });
        await response.body?.cancel();
        if (response.status !== 404 && response.status !== 405) lines.push(`route ${name} ${method} ${path}`);
      }
    }
  }
  return lines;
}

/** Those of Node.js depend on its version and on the system. */
function metricsOf(text: string): string[] {
  const types = [...text.matchAll(/^# TYPE (quorate_\w+) (\w+)/gm)].map(([, name, type]) => `metric ${name}: ${type}`);
  const labels = [...text.matchAll(/^(quorate_\w+)\{(.*)\}/gm)].flatMap(([, name, all = ""]) =>
    (all.match(/\w+(?==")/g) ?? []).map((label) => `metric ${name} {${label}}`),
  );
  return [...types, ...labels];
}
