/** What `kv` and the SDK say about an administrator's key files, and about prefixes that end with a star. */

import { generateKeyPairSync } from "node:crypto";
import { chmodSync, writeFileSync } from "node:fs";
import { expect, test, vi } from "vitest";
import { Route } from "../../../../admin/route/route.ts";
import { signKeyIn } from "../../../../cli/input/public-keys.ts";
import { readAdministratorKey } from "../../../../cli/signers/keys.ts";
import { connect, connectAdministration } from "../../../../client/index.ts";
import { hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { SINCE } from "../../../../protocol/base/levels.ts";
import { keyFileText, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { crypto } from "../../client/fake-replicas.ts";
import { testIo } from "../streams.ts";
import { newCluster } from "./fake-cluster.ts";

const STAR = 'the * in the prefix "app/*" is no wildcard';
const keys = publicKeysBytes(newIdentity(crypto));
const newPem = (): string => `${generateKeyPairSync("ed25519").publicKey.export({ type: "spki", format: "pem" })}`;

function started() {
  const cluster = newCluster(SINCE.rules);
  const [administrator] = cluster.network.transport.world.administrators;
  if (!administrator) throw new Error("no administrator");
  const write = (name: string, text: string, mode = 0o600): string => {
    writeFileSync(cluster.folder.in(name), text);
    chmodSync(cluster.folder.in(name), mode);
    return cluster.folder.in(name);
  };
  write("admin.key", keyFileText("admin", administrator));
  return { ...cluster, administrator, write };
}

test.each([
  ["", 0o644, "is empty"],
  ["", 0o600, "is empty"],
  ["-----BEGIN CERTIFICATE-----", 0o644, "has no key in a known form"],
  [`{"signKey":"${"ab".repeat(32)}"}`, 0o600, "has no key in a known form"],
])("--admin-key lists the accepted forms for the file %j with mode %i", async (text, mode, cause) => {
  const { kv, write } = started();
  const { code, err } = await kv(`client limit 20 --admin-key ${write("ada.pub", text, mode)}`);
  expect([code, err]).toEqual([2, expect.stringMatching(`${cause}; specify .*admin.key.*RFC 4716`)]);
});

test("--admin-key still advises chmod for a secret key that others can read, and a backup for a damaged one", async () => {
  const { kv, write, administrator } = started();
  const text = keyFileText("admin", administrator);
  expect((await kv(`client limit 20 --admin-key ${write("a.key", text, 0o644)}`)).err).toContain("chmod 600");
  expect((await kv(`client limit 20 --admin-key ${write("a.key", text.slice(0, 99))}`)).err).toContain("from a backup");
});

test("a file with two PEM keys is refused", async () => {
  const [path, io] = [started().write("two.pem", newPem() + newPem()), testIo()];
  expect(() => signKeyIn(path)).toThrow("has 2 keys");
  await expect(readAdministratorKey({ io, globals: { output: "simple" } }, path)).rejects.toThrow("has 2 keys");
});

test.each([
  `client grant --keys ${hex(keys)} --write app/*`,
  "client add ~ --name alice/app --read app/*",
  "rule set app/* owned",
])("kv refuses the star in: %s", async (line) => {
  const { kv, folder } = started();
  expect(await kv(line.replace("~", folder.in("new")))).toMatchObject({ code: 2, err: expect.stringContaining(STAR) });
});

test.each(["read", "write"])("only --%s-all grants all keys, and an empty variable does not", async (right) => {
  const { kv, folder } = started();
  const grant = `client grant --keys ${hex(keys)} --sign-only ${folder.in("new")}`;
  for (const empty of [`--${right}=`, `--${right}-hex=`])
    expect(await kv(`${grant} ${empty}`)).toMatchObject({ code: 2, err: expect.stringContaining(`--${right}-all`) });
  expect(await kv(`${grant} --${right}-all`)).toMatchObject({ code: 0 });
});

test("kv takes a star in hexadecimal literally", async () => {
  const { kv, folder } = started();
  const rights = `--keys ${hex(keys)} --read-hex ${hex(utf8("app/*"))}`;
  expect(await kv(`client grant ${rights} --sign-only ${folder.in("new")}`)).toMatchObject({ code: 0 });
});

test("Administration.grant refuses a star that ends a part of a string, but not one in bytes", async () => {
  const { cluster, network, administrator } = started();
  const { transport } = network;
  await using administration = await connectAdministration({ cluster, transport, administrators: [administrator] });
  const order = vi.spyOn(Route.prototype, "send").mockResolvedValue();
  await administration.grant({ keys, write: [utf8("app/*"), "dns/*.example/"] });
  await expect(administration.grant({ keys, write: ["app/*"] })).rejects.toThrow(STAR);
  await expect(administration.grant({ keys, read: ["users/*/mail"] })).rejects.toThrow("is no wildcard");
  expect(order).toHaveBeenCalledOnce();
  order.mockRestore();
});

test("Kv.addClient refuses a star before the cluster judges the call", async () => {
  const { cluster, network } = started();
  await using kv = await connect({ cluster, transport: network.transport });
  const added = kv.addClient({ identity: newIdentity(crypto), name: "alice/app", read: ["app/*"] });
  await expect(added).rejects.toThrow(STAR);
});
