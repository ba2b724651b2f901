// Tier: system
/**
 * What scripts and people rely on, for each kind of administrative change on each route: the exit code, the prompt and
 * the JSON fields.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { connectAdministration, connectGovernance } from "../../../client/index.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { TestCluster } from "../../support/cluster.ts";
import { freeBasePort } from "../../support/ports.ts";
import { kv as run } from "../../unit/cli/streams.ts";

const MANNERS = {
  declined: { flags: "", io: { terminal: true, stdin: "no\n" } },
  script: { flags: "", io: {} },
  yes: { flags: " --yes", io: {} },
};
type Manner = keyof typeof MANNERS;

function fieldsOf(out: string): string {
  if (!out.startsWith("{")) return out === "" ? "" : "text";
  const json = JSON.parse(out);
  return "approvals" in json ? `proposal, ${json.state}` : `{${Object.keys(json).join(" ")}}`;
}

test("every route keeps its exit codes, prompts and JSON for every kind of change", { timeout: 600_000 }, async () => {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed", level: 11 });
  const at = (name: string): string => `${cluster.directory}/${name}`;
  const kv = (line: string, io = {}) => {
    return run(["--cluster", cluster.clusterPath, "--timeout", "60s", ...line.split(" "), "-o", "json"], io);
  };
  const done = async (line: string) => {
    const { code, out, err } = await kv(line);
    expect(code, `${line}\n${err}`).toBe(0);
    return JSON.parse(out);
  };
  const [alice, bob, file] = [at("admin.key"), at("bob.key"), at("change.json")];
  await done(`admin-key ${bob}`);
  await done(`view set-administrators ${alice} ${bob} --threshold 2 --name alice bob --yes`);
  await done(`name set 0=alice --admin-key ${alice} ${bob}`);
  const { keys, id: client } = await done(`client-key ${at("app.key")}`);
  const port = await freeBasePort(2);
  await done(`init --join --dir ${at("joiner")} --host 127.0.0.1 --base-port ${port}`);
  await done(`party init carol --join --dir ${at("carol")} --host 127.0.0.1 --base-port ${port}`);

  let count = 0;
  const adminPort = async (): Promise<number> =>
    (await done("view show")).members[0].adminPort === port + 10 ? port + 11 : port + 10;
  const third = async (): Promise<string> => (await done(`admin-key ${at(`third-${++count}.key`)}`)).signKey;
  /**
   * Each call gives a change that is not yet in force. Those in `onlyReviewed` cannot be repeated, or need another
   * replica.
   */
  const kinds: Record<string, () => string | Promise<string>> = {
    "a setting": () => `client limit ${100 + ++count}`,
    "a grant with a name": () => `client grant --keys ${keys} --read a/${++count} --name bob/app`,
    "a revocation": () =>
      done(`client grant --keys ${keys} --read a --admin-key ${alice} ${bob}`).then(() => `client revoke ${client}`),
    "a move of the leader": () => "leader move 0",
    "a client's name": () => `name set ${client}=bob/app${++count}`,
    "a seat's name": () => `name set 0=alice/r${++count}`,
    "a joint write": () => `put joint ${++count}`,
    "an address": async () => `view set-address 0 --admin-port ${await adminPort()}`,
    administrators: async () => `view set-administrators ${alice} ${bob} ${await third()} --name alice bob erin`,
  };
  const onlyReviewed: typeof kinds = {
    "a level": () => "view upgrade --to 12",
    "a new replica": () => `view add ${at("joiner/join.json")} --name alice/second --force`,
    "a new party": () => `party add ${at("carol/carol.party.json")} --force`,
  };

  const both = `--admin-key ${alice} ${bob}`;
  /** Null if an earlier command does not support the change. */
  const after = async (line: string, next: (json: { id: string }) => string | Promise<string>) => {
    const { code, out } = await kv(`${line} --yes`);
    return code === 0 ? await next(JSON.parse(out)) : null;
  };
  const exported = async ({ id }: { id: string }): Promise<string> => {
    await done(`proposal export ${id} ${at("proposal.json")}`);
    return `sign ${at("proposal.json")} --admin-key ${bob}`;
  };
  const routes: Record<string, (change: string) => string | Promise<string | null>> = {
    "at once": (change) => `${change} ${both}`,
    "at once, one key": (change) => change,
    "--dry-run": (change) => `${change} ${both} --dry-run`,
    "--sign-only": (change) => `${change} --sign-only ${file}`,
    "kv sign": (change) => after(`${change} --sign-only ${file}`, () => `sign ${file} --admin-key ${bob}`),
    "--propose": (change) => `${change} --propose`,
    "--propose, all keys": (change) => `${change} --propose ${both}`,
    "--propose --dry-run": (change) => `${change} --propose --dry-run`,
    approve: (change) => after(`${change} --propose`, ({ id }) => `proposal approve ${id} --admin-key ${bob}`),
    "kv sign, exported": (change) => after(`${change} --propose`, exported),
  };

  const lines: string[] = [];
  const record = async (label: string, line: string | null, manner: Manner): Promise<void> => {
    if (line === null) return;
    const { code, out, err } = await kv(line + MANNERS[manner].flags, MANNERS[manner].io);
    const prompt = /([a-z][^\n]*?) \[y\/N\]/.exec(err.replaceAll(/\p{Cc}\[\d*[A-Z]/gu, "\n"))?.[1];
    const refusal = /\[([A-Z_]+)\]|(without a terminal|unknown option)/
      .exec(code === 0 ? "" : err)
      ?.find((s, i) => i && s);
    lines.push(
      `  ${label.padEnd(21)}${manner.padEnd(9)}${[code, prompt, refusal, fieldsOf(out)].filter((s) => s || s === 0).join("  ")}`,
    );
  };
  for (const [kind, change] of Object.entries({ ...kinds, ...onlyReviewed })) {
    lines.push(kind);
    const manners: Manner[] = kind in kinds ? ["declined", "script", "yes"] : ["declined"];
    for (const [route, lineOf] of Object.entries(routes)) {
      if (kind in onlyReviewed && route === "kv sign") continue;
      for (const manner of /--dry-run|one key/.test(route) ? (["script"] as const) : manners)
        await record(route, await lineOf(await change()), manner);
    }
    const signed = kind in kinds && (await after(`${await change()} --propose`, exported));
    if (signed) await record("import", await after(signed, () => `proposal import ${at("proposal.json")}`), "script");
  }
  await expect(`${lines.join("\n")}\n`).toMatchFileSnapshot("routes.txt");
});

test("an export proves its names, and an import with other names posts nothing until it is confirmed", async () => {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed" });
  const [alice, bob, file] = ["admin.key", "bob.key", "p.json"].map((name) => `${cluster.directory}/${name}`) as [
    string,
    string,
    string,
  ];
  const kv = (line: string) => run(["--cluster", cluster.clusterPath, "--timeout", "60s", ...line.split(" ")]);
  await kv(`admin-key ${bob}`);
  await kv(`view set-administrators ${alice} ${bob} --threshold 2 --name alice bob --yes`);
  await kv(`name set 0=alice --admin-key ${alice} ${bob}`);
  const { id } = JSON.parse((await kv("client limit 99 --propose -o json")).out);
  await kv(`proposal export ${id} ${file}`);
  writeFileSync(file, readFileSync(file, "utf8").replace('"bob"', '"mallory"'));
  const { err } = await kv(`sign ${file} --admin-key ${bob} --yes`);
  // Only the replica's name has the signatures of both administrators.
  expect(err).toMatch(/^named on \S+: alice \(\w{8}\)\n/);
  expect(err).not.toContain("mallory");
  const refused = await kv(`proposal import ${file}`);
  expect(refused).toMatchObject({ code: 4, err: expect.stringMatching(/at most 99 clients.*other names .* bob /s) });
  await using governance = await connectGovernance({ cluster: cluster.clusterPath, identity: alice });
  await expect(governance.import(readFileSync(file))).rejects.toMatchObject({ detail: { reason: "NAMES_DIFFER" } });
  expect(await kv(`proposal import ${file} --force`)).toMatchObject({ code: 2 });
  expect((await kv(`proposal show ${id}`)).out).toContain("1 of 2 approvals");
  expect((await kv(`proposal import ${file} --yes --force`)).out).toContain("is done");
}, 120_000);

test("a risk needs force on every route, and a file does not undo a later change of the retention", async () => {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed" });
  const at = (name: string): string => `${cluster.directory}/${name}`;
  const [alice, bob, file] = [at("admin.key"), at("bob.key"), at("change.json")];
  const kv = (line: string) => run(["--cluster", cluster.clusterPath, "--timeout", "60s", ...line.split(" ")]);
  const { signKey } = JSON.parse((await kv(`admin-key ${bob} -o json`)).out);
  await kv(`view set-administrators ${alice} ${bob} --threshold 2 --name alice bob --yes`);
  const both = `--admin-key ${alice} ${bob}`;
  const refused = { code: 4, err: expect.stringMatching(/alice would have 2 administrators' keys.*add --force/s) };
  const theft = `view set-administrators ${alice} ${bob} --name alice alice --threshold 1 --yes`;
  for (const route of [both, "--propose", `--sign-only ${file}`])
    expect(await kv(`${theft} ${route}`)).toMatchObject(refused);
  expect(await kv(`${theft} --sign-only ${file} --force`)).toMatchObject({ code: 0 });
  expect(await kv(`sign ${file} --yes --admin-key ${bob}`)).toMatchObject(refused);
  await using administration = await connectAdministration({
    cluster: cluster.clusterPath,
    administrators: [alice, bob],
  });
  await expect(administration.name(signKey, "alice")).rejects.toMatchObject({ code: "REFUSED" });

  await kv(`retention set --seconds 7200 --sign-only ${at("retention.json")}`);
  expect(await kv(`retention set --changes 2000000 ${both}`)).toMatchObject({ code: 0 });
  expect(await kv(`sign ${at("retention.json")} --yes --admin-key ${bob}`)).toMatchObject({ code: 4 });
  expect((await kv("retention show")).out).toContain("2000000 changes");

  expect(await kv(`sign ${file} --yes --force --admin-key ${bob}`)).toMatchObject({ code: 0, out: "done\n" });
  expect((await kv("view show")).out).toContain("1 of 2 administrators sign");
}, 120_000);

test("with an application's key in KV_IDENTITY, a new cluster's administrator can preview, upgrade and set a limit", async () => {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed", level: 11 });
  const app = `${cluster.directory}/app.key`;
  const kv = async (line: string, env = {}) => {
    const ran = await run(["--cluster", cluster.clusterPath, "--timeout", "60s", ...line.split(" ")], { env });
    expect(ran.code, `${line}\n${ran.err}`).toBe(0);
    return ran.out;
  };
  // No statement has a recent number yet.
  await kv("retention set --seconds 86400");
  await kv(`client grant --keys ${JSON.parse(await kv(`client-key ${app} -o json`)).keys} --read a`);
  expect(await kv("view upgrade --dry-run", { KV_IDENTITY: app })).toContain(`level 11 -> ${LEVEL_NEWEST}`);
  expect(await kv("view upgrade --yes", { KV_IDENTITY: app })).toContain(`level ${LEVEL_NEWEST}`);
});
