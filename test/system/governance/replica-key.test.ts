// Tier: system
/** An administrator whose key is behind a signer connects with its party's replica key, so no revocation locks it out. */
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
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
