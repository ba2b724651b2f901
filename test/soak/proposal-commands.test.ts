// Tier: system, soak only
/** A cluster of `kv init` with a threshold gets to the newest level and to named parties, through `kv` alone. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { proposalFileText, withApproval } from "../../admin/ballots/proposal-file.ts";
import { readIdentityFile } from "../../client/files/identity-file.ts";
import { knownChain } from "../../client/files/known-cluster.ts";
import type { ProposalInfo } from "../../client/index.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type Proposal, proposalId } from "../../protocol/governance/proposal.ts";
import { encodeClientLimit } from "../../protocol/ordering/settings.ts";
import { TestCluster } from "../support/cluster.ts";
import { prepared } from "../support/joining.ts";
import { freeBasePort } from "../support/ports.ts";
import { type Ran, kv as run } from "../unit/cli/streams.ts";

/** Finds two proposals whose ids share their first 4 digits, as an attacker could. */
function collidingProposals(cluster: string): Proposal[] {
  const seen = new Map<string, Proposal>();
  const times = { number: Date.now() * 1_000, notAfterMs: Date.now() + 3_600_000 };
  for (let limit = 100; ; limit++) {
    const steps = [{ type: "limit", body: encodeClientLimit(limit) } as const];
    const proposal = { ...times, note: "", dropsOldClients: false, steps };
    const short = hex(proposalId(nodeCrypto, cluster, proposal)).slice(0, 4);
    const twin = seen.get(short);
    if (twin) return [twin, proposal];
    seen.set(short, proposal);
  }
}

test("two of three administrators use kv proposals to upgrade the cluster, name the parties and replace a party", {
  timeout: 600_000,
}, async () => {
  const cluster = await TestCluster.start({ clients: "listed", level: 11 });
  const at = (name: string): string => join(cluster.folder, name);
  const global = ["--cluster", cluster.clusterPath, "--timeout", "30s"];
  const kv = (...argv: string[]): Promise<Ran> => run([...global, ...argv]);
  const keysOf = (who: string): string[] => ["--admin-key", ...who.split("+").map((name) => at(`${name}.key`))];
  const as = (who: string, ...argv: string[]): Promise<Ran> => kv(...argv, ...keysOf(who));
  const good = async (running: Promise<Ran>): Promise<Ran> => {
    const ran = await running;
    expect(ran.code, ran.err).toBe(0);
    return ran;
  };
  const json = async <T = ProposalInfo>(who: string, ...argv: string[]): Promise<T> =>
    JSON.parse((await good(as(who, ...argv, "-o", "json"))).out) as T;
  const refused = async (running: Promise<Ran>, cause: string): Promise<void> =>
    expect(await running).toMatchObject({
      code: expect.toSatisfy((code) => code > 0),
      err: expect.stringContaining(cause),
    });
  const agreed = async (...argv: string[]): Promise<void> => {
    const { id } = await json("alice", ...argv, "--propose");
    expect(await json("bob", "proposal", "approve", id, "--yes")).toMatchObject({ state: "done" });
  };

  const people = ["alice", "bob", "carol"];
  for (const name of people)
    writeFileSync(at(`${name}.pub`), (await kv("admin-key", at(`${name}.key`), "-o", "json")).out);
  writeFileSync(at("app.pub"), (await kv("client-key", at("app.key"), "-o", "json")).out);
  await good(kv("view", "set-administrators", ...people.map((name) => at(`${name}.pub`)), "--threshold", "2", "--yes"));
  await refused(as("alice", "client", "limit", "500"), "add --propose");

  // A replica joins by a file.
  const joiner = join((await prepared(cluster, 4)).folder, "join.json");
  await good(as("alice", "view", "add", joiner, "--name", "zoe", "--yes", "--sign-only", at("add.json")));
  expect((await good(as("bob", "sign", at("add.json"), "--yes"))).out).toContain("done");
  await agreed("view", "remove", "4");

  // kv warns before it voids a proposal, and each approver checks the releases.
  const early = await json("carol", "retention", "set", "--seconds", "7200", "--propose", "--valid-for", "2d");
  expect(
    (
      await good(
        as("alice+bob", "retention", "set", "--seconds", "9000", "--changes", "200000", "--bytes", "268435456"),
      )
    ).err,
  ).toContain(`voids the pending proposal ${early.id.slice(0, 12)}`);
  expect(await json("carol", "proposal", "show", early.id)).toMatchObject({ state: "void" });
  const upgrade = await json("alice", "view", "upgrade", "--propose");
  await cluster.kill(3, "SIGTERM");
  await refused(as("bob", "proposal", "approve", upgrade.id, "--yes"), "replica 3 is not responding");
  expect(await json("bob", "proposal", "approve", upgrade.id, "--yes", "--without", "3")).toMatchObject({
    state: "done",
  });
  await cluster.startOne(3);

  // Name the existing members and administrators, and a new client. Then propose to revoke that client by name.
  await agreed(
    "name",
    "set",
    "3=dave",
    ...people.flatMap((name, id) => [`${id}=${name}`, `${at(`${name}.pub`)}=${name}`]),
  );
  await agreed("client", "grant", "--key-file", at("app.pub"), "--read", "a/", "--name", "bob/app");
  await good(as("alice+bob", "name", "set", "bob/app=dave/app"));
  await refused(as("alice", "name", "set", "0=bob", "--propose"), "add --force");
  expect((await json("alice", "client", "revoke", "dave/app", "--propose")).review.title).toMatch(
    /^revoke client dave\/app /,
  );

  // Two proposals with the same short id.
  const chain = await knownChain({ path: cluster.clusterPath, file: cluster.file });
  const liar = { administrator: await readIdentityFile(at("carol.key")), nowMs: Date.now() };
  let id = "";
  for (const proposal of collidingProposals(chain.newest.cluster)) {
    id = hex(proposalId(nodeCrypto, chain.newest.cluster, proposal));
    const file = { id, proposal, chain, names: new Map(), ballots: [], approvers: [] };
    writeFileSync(at("p.json"), proposalFileText(await withApproval(nodeCrypto, file, liar)));
    await good(kv("proposal", "import", at("p.json")));
  }
  const atTerminal = (word: string, stdin: string): Promise<Ran> =>
    run([...global, "proposal", "approve", word, ...keysOf("bob")], { terminal: true, stdin });
  expect(await atTerminal(id.slice(0, 4), "y\n")).toMatchObject({ code: 2, err: expect.not.stringContaining("[y/N]") });
  await refused(atTerminal(id, "n\n"), "nothing was changed");
  // The first key has approved already, and the second is not used without a question.
  await refused(as("carol+bob", "proposal", "approve", id), "without a terminal");
  expect((await json("bob", "proposal", "reject", id)).approvals).toHaveLength(1);
  expect((await good(atTerminal(id, "y\n"))).out).toContain("is done");

  const init = ["--host", "127.0.0.1", "--base-port", `${await freeBasePort(1)}`, "--dir", at("erin"), "--join"];
  await good(kv("party", "init", "erin", ...init));
  cluster.launch(5, { home: at("erin") });
  const replace = ["party", "replace", "dave", at("erin/erin.party.json")];
  await refused(as("alice", ...replace, "--propose"), `which keep their rights: ${cluster.file.clients[0]}`);
  replace.push("--force");
  await refused(as("alice", ...replace), "add --propose");
  const waiting = await json("alice", ...replace, "--propose");
  const made = await good(as("alice+bob", ...replace, "--yes"));
  expect(made.err).toContain(`voids the pending proposal ${waiting.id.slice(0, 12)}`);

  type Log = { entries: { title: string; signers: { name: string }[]; fields: { label: string; value: string }[] }[] };
  const { entries } = await json<Log>("erin/admin", "proposal", "log");
  const replaced = entries.find(({ title }) => title.startsWith("replace replica 3 of dave"));
  expect(replaced?.signers.map(({ name }) => name).sort()).toEqual(["alice", "bob"]);
  expect(replaced?.fields).toContainEqual({ label: "new replica", value: "5" });
  const app = JSON.parse(readFileSync(at("app.pub"), "utf8")) as { id: string };
  expect((await json<{ names: object[] }>("carol", "name", "list")).names).toContainEqual({
    key: app.id,
    role: "none",
    replica: null,
    name: "dave/app",
  });
});
