// Tier: system
/**
 * An administrator whose key is behind a signer connects with its party's replica key, so no revocation locks it out.
 */
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { connectGovernance } from "../../../client/index.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { TestCluster } from "../../support/cluster.ts";

const SIGN = `const { readFileSync: read } = require("fs");
console.log(require("crypto").sign(null, read(0), read(process.argv[2])).toString("hex"));`;

test("after its last client is revoked, an administrator with a signer proposes and grants a new one", async () => {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed" });
  const at = (name: string): string => join(cluster.directory, name);
  const pem = { format: "pem" } as const;
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  writeFileSync(at("token.pub"), publicKey.export({ type: "spki", ...pem }));
  writeFileSync(at("token.pem"), privateKey.export({ type: "pkcs8", ...pem }));
  writeFileSync(at("sign.cjs"), SIGN);
  const command = `"${process.execPath}" "${at("sign.cjs")}" "${at("token.pem")}"`;
  const kv = (line: string) => cluster.kv([...line.split(" "), "--timeout", "60s", "--sign-command", command]);
  const json = async (line: string) => {
    const { code, stdout, stderr } = await kv(`${line} -o json`);
    expect(code, `${line}\n${stderr}`).toBe(0);
    return JSON.parse(stdout);
  };
  const signer = `--admin-key ${at("token.pub")}`;
  const asReplica = `${signer} --identity ${at("replica-0/replica.key")}`;
  await json(`view set-administrators ${at("token.pub")} ${at("admin.key")} --threshold 2 --yes`);
  const { id } = await json(`client revoke ${(await json("id")).id} --propose`);
  const approved = await kv(`proposal approve ${id} --yes ${signer}`);
  expect(approved.stderr).toMatch(/warning: this change revokes the client key in use.*replica\.key/);
  expect(await kv(`proposal list ${signer}`)).toMatchObject({
    code: 4,
    stderr: expect.stringContaining("replica.key"),
  });

  const { keys } = await json(`client-key ${at("new.key")}`);
  const grant = await json(`client grant --keys ${keys} --write a --propose ${asReplica}`);
  expect(await json(`proposal approve ${grant.id} --yes`)).toMatchObject({ state: "done" });
  await json(`put a 1 --identity ${at("new.key")}`);
  await json(`proposal log ${asReplica}`);
  await json(`client list ${asReplica}`);
  await json(`status --identity ${at("replica-0/replica.key")}`);
  await json(`retention set --changes 2000000 --propose ${asReplica}`);
  await json(`client limit 50 --sign-only ${at("limit.json")}`);
  expect(await json(`sign ${at("limit.json")} --yes ${asReplica}`)).toEqual({ done: true });
  expect(await kv(`get a --identity ${at("replica-0/replica.key")}`)).toMatchObject({ code: 2 });
});

test("a client that a proposal revokes halfway records the last approval, and sends no step", async () => {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed" });
  const at = (name: string): string => join(cluster.directory, name);
  const kv = (line: string) => cluster.kv([...line.split(" "), "--timeout", "60s", "-o", "json"]);
  const json = async (line: string) => JSON.parse((await kv(line)).stdout);
  const other = await json(`client-key ${at("other.key")}`);
  await json(`client grant --keys ${other.keys} --read a`);
  await json(`admin-key ${at("second.key")}`);
  await json(`view set-administrators ${at("second.key")} ${at("admin.key")} --threshold 2 --yes`);
  const governance = await connectGovernance({
    cluster: cluster.clusterPath,
    identity: at("admin.key"),
    timeoutMs: 60_000,
  });
  try {
    const { id } = await governance.propose({ type: "revoke", id: (await json("id")).id, others: [other.id] });
    writeFileSync(at("p.json"), await governance.export(id));
    await json(`sign ${at("p.json")} --admin-key ${at("second.key")} --yes`);
    for (const line of [`import ${at("p.json")}`, `finish ${id}`]) {
      const { code, stderr } = await kv(`proposal ${line} --identity ${at("client.key")}`);
      expect([code, stderr]).toEqual([4, expect.stringContaining("no step was sent")]);
      expect(await governance.get(id)).toMatchObject({ state: "approved" });
    }
    expect(await json(`proposal finish ${id}`)).toMatchObject({ state: "done" });
  } finally {
    await governance.close();
  }
});

test("in an open cluster, a replica's key finishes the proposal that removes its replica", async () => {
  const cluster = await TestCluster.start({ replicas: 2, clients: "open" });
  const at = (name: string): string => join(cluster.directory, name);
  const kv = (line: string) => cluster.kv([...line.split(" "), "--timeout", "60s", "-o", "json"]);
  await kv(`admin-key ${at("second.key")}`);
  await kv(`view set-administrators ${at("admin.key")} ${at("second.key")} --name alice bob --threshold 1 --yes`);
  const governance = await connectGovernance({
    cluster: cluster.clusterPath,
    identity: at("admin.key"),
    timeoutMs: 60_000,
  });
  try {
    const key = hex(governance.view.members[1]?.signKey ?? "");
    await governance.propose({ type: "name", names: [{ key, name: "bob" }] });
    const { id, state, steps } = await governance.propose({ type: "removeParty", name: "bob" }, { finish: false });
    expect([state, steps.length]).toEqual(["approved", 2]);
    const { code, stdout, stderr } = await kv(`proposal finish ${id} --identity ${at("replica-1/replica.key")}`);
    expect(code, stderr).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({ state: "done" });
  } finally {
    await governance.close();
  }
});
