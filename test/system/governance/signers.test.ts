// Tier: external
/** Administrators whose keys are in a real ssh-agent or a PKCS#11 token, or behind a signer of the SDK. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { connectAdministration, connectGovernance } from "../../../client/index.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { TestCluster } from "../../support/cluster.ts";
import { HAS_SIGNERS, KeyHolder } from "../../support/key-holder.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, isRunning, Program, run } from "../../support/programs.ts";
import { LAST_RELEASE, MISSING, releasedPrograms, SKIPPED } from "../../support/released-package.ts";

const KEY = "--admin-key ~/quorate-admin.pub";
const init = (name: string, port = 7_000): string =>
  `party init ${name} --host 127.0.0.1 --base-port ${port} --dir ~/q`;
const failure = (cause: string, code = 2) => ({ code, out: "", err: expect.stringMatching(cause) });

function serve(holder: KeyHolder): Program {
  const server = new Program(compiled("server/main"), ["--config", holder.at("q/node.yaml")]);
  onTestFinished(async () => void (await server.kill("SIGKILL")));
  return server;
}

async function holderWithCluster(): Promise<KeyHolder> {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed", level: 11 });
  const holder = await new KeyHolder().useAgent();
  holder.env.KV_CLUSTER = cluster.clusterPath;
  return holder;
}

describe.skipIf(!HAS_SIGNERS)("with ssh-agent, SoftHSM and pkcs11-tool", () => {
  test.skipIf(MISSING !== null)(
    `a key file, two agents and a token found a cluster, approve a rule, and replace a party and a key${SKIPPED}`,
    { timeout: 300_000 },
    async () => {
      const agent = (): Promise<KeyHolder> => new KeyHolder().useAgent();
      const [alice, bob, carol, dave] = [new KeyHolder(), await agent(), new KeyHolder().useToken(), await agent()];
      const released = async (line: string) => {
        const { code, stdout, stderr } = await run(releasedPrograms(LAST_RELEASE).kv, `${line} -o json`.split(" "), {
          env: alice.env,
          cwd: alice.home,
        });
        expect(code, stderr).toBe(0);
        return JSON.parse(stdout);
      };
      const port = await freeBasePort(5);
      const made = [await released(init("alice", port).replace("~", alice.home))];
      for (const [name, holder] of Object.entries({ bob, carol, dave })) {
        made.push(await holder.json(`${init(name, port + 10 * made.length)} ${KEY}`));
        expect(holder.sh("ls q")).toMatch(/^admin.pub\n/);
      }
      const files = made.map(({ partyFile }) => partyFile).join(" ");
      // Alice's file is from the last release, which knows only level 12.
      const found = `party found ${files} --no-quota --level 12`;
      const { fingerprint } = await alice.json(`${found} --dir ~/q`);
      expect((await bob.kv(`${found} --dir ~/q --clients none`)).err).toContain("cannot connect");
      for (const holder of [bob, carol, dave])
        expect(await holder.json(`${found} --dir ~/q`)).toMatchObject({ fingerprint });
      await Promise.all(
        [alice, bob, carol, dave].map((holder) => serve(holder).line((line) => line.startsWith("ready"), 60_000)),
      );

      const rule = await bob.json("rule set names/ owned --shared --propose");
      expect(await dave.try(`proposal approve ${rule.id}`)).toMatchObject({ ...failure("--yes"), asked: 0 });
      expect(await dave.try(`proposal approve ${rule.id} --yes`, { declined: 2 })).toMatchObject(failure("declined"));
      expect(await dave.json(`proposal reject ${rule.id}`)).toMatchObject({ approvals: { length: 1 } });
      await carol.kv(`proposal approve ${rule.id} --yes`);
      expect(await released(`proposal approve ${rule.id} --yes`)).toMatchObject({ state: "done" });
      expect(await carol.try(`put a ${"x".repeat(5_000)} --propose`)).toMatchObject(
        failure("5\\d{3} bytes, which may be too long"),
      );
      await bob.kv(`put a ${"x".repeat(60_000)} --propose`);
      expect(await bob.try("client limit 9")).toMatchObject({ ...failure("add --propose", 4), asked: 0 });
      const quorum = `${KEY} ${bob.at("q/admin.pub")} ${carol.at("q/admin.pub")}`;
      expect(await dave.try(`party remove dave --force ${quorum}`)).toMatchObject(
        failure("revokes the client key in use"),
      );

      const erin = await agent();
      made.push(await erin.json(`${init("erin", port + 40)} ${KEY} --join --cluster ${bob.env.KV_CLUSTER}`));
      serve(erin);
      const replace = `party replace dave ${made[4].partyFile} --propose`;
      expect((await bob.kv(`${replace} --clients none --dry-run`)).err).toContain("cannot connect");
      const { id, steps } = await carol.json(replace);
      await released(`proposal approve ${id} --yes`);
      dave.sh("mv q/client.key .");
      expect(await dave.try(`proposal approve ${id} --yes`)).toMatchObject(
        failure("does not exist.*kv proposal export"),
      );
      await bob.kv(`proposal export ${id} ${dave.at("p.json")}`);
      expect(await dave.kv("sign ~/p.json --yes")).toMatchObject({ asked: steps.length + 1 });
      expect(await released(`proposal import ${dave.at("p.json")}`)).toMatchObject({ state: "done" });
      dave.sh("mv client.key q");
      expect(await dave.try("proposal list")).toMatchObject(failure("has no rights.*kv proposal export", 4));

      await alice.useAgent();
      const others = [1, 2, 4].map((at) => made[at].keys.admin).join(" ");
      const move = await alice.json(
        `view set-administrators ~/quorate-admin.pub ${others} --name alice bob carol erin --propose`,
      );
      expect((await erin.kv(`proposal approve ${move.id} --yes`)).err).toMatch(
        /alice gains: administrator.*; alice loses: administrator/,
      );
      expect(await carol.json(`proposal approve ${move.id} --yes`)).toMatchObject({ state: "done" });
      alice.sh("rm q/admin.key; cp quorate-admin.pub q/admin.pub");
      await alice.kv("client limit 500 --sign-only ~/c.json");
      await carol.kv(`sign ${alice.at("c.json")} --yes`);
      expect(await bob.json(`sign ${alice.at("c.json")} --yes`)).toEqual({ done: true });
    },
  );

  test("without a proposal, a declined last signature leaves all steps undone", async () => {
    const holder = await holderWithCluster();
    await holder.kv("view set-administrators ~/quorate-admin.pub --yes");
    const { keys } = await holder.json("client-key ~/app.key");
    const { signKey } = await holder.json("admin-key ~/second.key");
    for (const [line, asked] of [
      ["view upgrade --to 12", 1],
      [`client grant --keys ${keys} --read a --name alice/app`, 2],
      ["name set 0=alice ~/quorate-admin.pub=alice", 2],
      [`view set-administrators ~/quorate-admin.pub ${signKey} --name alice bob`, 3],
      ["retention set --seconds 86400", 1],
      ["leader move 0", 1],
    ] as const) {
      const log = await holder.json(`proposal log ${KEY}`);
      expect(await holder.try(`${line} --yes ${KEY}`, { declined: asked }), line).toMatchObject(failure("declined"));
      expect(await holder.json(`proposal log ${KEY}`), line).toEqual(log);
      expect(await holder.kv(`${line} --yes ${KEY}`), line).toMatchObject({ asked });
    }
    expect(await holder.kv(`view set-addresses 0=127.0.0.2 --dry-run ${KEY}`)).toMatchObject({ asked: 0 });
    expect(await holder.try(`client list --identity ~/app.key ${KEY}`)).toMatchObject(
      failure("may not read everything", 4),
    );
    expect(await holder.try("get a --identity ~/quorate-admin.pub")).toMatchObject(failure("cannot connect"));
    expect(await holder.try(`client revoke ${(await holder.json("id")).id} ${KEY}`)).toMatchObject(
      failure("revokes the client key in use"),
    );
  });

  test("a sole administrator cannot revoke its own connection by a proposal or a signed file", async () => {
    const holder = await holderWithCluster();
    await holder.kv("view set-administrators ~/quorate-admin.pub --yes");
    const revoke = `client revoke ${(await holder.json("id")).id}`;
    await holder.kv(`${revoke} --sign-only ~/r.json ${KEY}`);
    for (const line of [`${revoke} --propose`, "sign ~/r.json"])
      expect
        .soft(await holder.try(`${line} --yes ${KEY}`), line)
        .toMatchObject(failure("revokes the client key in use"));
    await holder.kv(`client limit 9 --propose ${KEY}`);
  });

  test("with a key file and a signer, the file connects, and a declined signature sends no ballot of either", async () => {
    const holder = await holderWithCluster();
    for (const name of ["a", "b"]) await holder.kv(`admin-key ~/${name}.key`);
    await holder.kv("view set-administrators ~/quorate-admin.pub ~/a.key ~/b.key --threshold 3 --yes");
    expect.soft(await holder.try(`name list --identity ~/missing.key ${KEY} ~/a.key`)).toMatchObject({ code: 0 });
    const { id } = await holder.json("client limit 9 --propose --admin-key ~/b.key");
    const both = "--admin-key ~/a.key ~/quorate-admin.pub";
    const before = (await holder.kv("proposal list")).out;
    for (const line of ["client limit 8 --propose", `proposal reject ${id}`, `proposal approve ${id} --yes`]) {
      expect(await holder.try(`${line} ${both}`, { declined: 1 }), line).toMatchObject(failure("declined"));
      expect.soft((await holder.kv("proposal list")).out, line).toBe(before);
    }
    expect(await holder.json(`proposal reject ${id} ${both}`)).toMatchObject({ rejections: { length: 2 } });
    expect(await holder.json(`proposal approve ${id} --yes ${both} ~/a.key ~/b.key`)).toMatchObject({ state: "done" });
  });

  test("kv party init names the cause of each failure of an agent or command, and writes nothing", async () => {
    const holder = await new KeyHolder().useAgent();
    const fails = async (cause: string, env = {}, options = KEY): Promise<void> => {
      expect(await holder.try(`${init("alice")} ${options}`, { env })).toMatchObject(failure(cause));
      expect(existsSync(holder.at("q"))).toBe(false);
    };
    await fails("is a private key", {}, "--admin-key ~/quorate-admin");
    await fails("needs --admin-key", {}, "--sign-command true");
    await fails("SSH_AUTH_SOCK is not set", { SSH_AUTH_SOCK: undefined });
    await fails("there is no agent at", { SSH_AUTH_SOCK: holder.at("gone") });
    holder.sh("ssh-add -D");
    await fails("not loaded");
    holder.sh('echo "example.test $(cat quorate-admin.pub)" > hosts; ssh-add -H hosts -h example.test quorate-admin');
    await fails("added with ssh-add -h");
    holder.agent?.signal("SIGSTOP");
    await fails("the agent did not answer", { KV_SIGN_TIMEOUT: "50ms" });
    for (const [command, cause] of [
      [holder.at("missing"), "cannot run"],
      ["sh -c 'exit 7'", "sh failed with status 7"],
      ["sh -c 'exit", "unclosed quote"],
      [`echo ; mkdir ${holder.at("q")}`, "only the signature"],
      ["yes", "only the signature"],
      [`echo ${"1".repeat(128)}`, "another key"],
      [`echo ${"B".repeat(86)}==`, "another key"],
    ] as const)
      await fails(cause, { KV_SIGN_COMMAND: command });
    await fails("another key", new KeyHolder().useToken().env);
    holder.sh(": > pid");
    await fails("command did not answer", {
      KV_SIGN_COMMAND: "sh -c 'sleep 100 & echo $! > ~/pid; wait'",
      KV_SIGN_TIMEOUT: "300ms",
    });
    expect(isRunning(Number(readFileSync(holder.at("pid"), "utf8")))).toBe(false);
  });
});

test("the SDK administers and proposes with a signer, over a client's connection", async () => {
  const { clusterPath: cluster, directory } = await TestCluster.start({ replicas: 1, clients: "listed" });
  const { signKey, signSeed } = await readIdentityFile(join(directory, "admin.key"));
  const signer = { signKey, sign: async (message: Uint8Array) => nodeCrypto.signer(signSeed)(message) };
  const administration = await connectAdministration({ cluster, administrators: [signer], timeoutMs: 60_000 });
  onTestFinished(() => administration.close());
  for (const most of [7, 8]) await administration.limitClients(most);
  const governance = await connectGovernance({
    cluster,
    identity: join(directory, "client.key"),
    signer,
    timeoutMs: 60_000,
  });
  onTestFinished(() => governance.close());
  await governance.propose({ type: "limitClients", maxClients: 9 });
  const { entries } = await governance.log({ limit: 3 });
  expect(entries.map(({ description }) => description.title)).toEqual(
    [9, 8, 7].map((most) => `allow at most ${most} clients`),
  );
});
