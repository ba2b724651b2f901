/** What `kv` and the SDK say about an administrator's key files, and about prefixes that end with a star. */
import { generateKeyPairSync } from "node:crypto";
import { chmodSync, writeFileSync } from "node:fs";
import { expect, onTestFinished, test, vi } from "vitest";
import { signKeyIn } from "../../../../cli/input/public-keys.ts";
import { readAdministratorKey } from "../../../../cli/signers/keys.ts";
import { connect, connectAdministration } from "../../../../client/connect.ts";
import { hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { SINCE } from "../../../../protocol/base/levels.ts";
import { keyFileText, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { crypto } from "../../client/fake-replicas.ts";
import { testIo } from "../streams.ts";
import { newCluster } from "./fake-cluster.ts";

const STAR = 'the * at the end of the prefix "app/*" is an ordinary character, not a wildcard';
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
  const emitted = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => emitted.mockRestore());
  return { ...cluster, administrator, write, emitted };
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

test("a command uses the first of two PEM keys, and warns once however often it reads them", async () => {
  const { write } = started();
  const first = newPem();
  const [path, io] = [write("two.pem", first + newPem()), testIo()];
  const key = signKeyIn(io, write("one.pem", first));
  expect(signKeyIn(io, path)).toEqual(key);
  expect((await readAdministratorKey({ io, globals: { output: "simple" } }, path)).signKey).toEqual(key);
  const used = hex(key).slice(0, 8);
  expect(io.err()).toBe(`kv: warning: ${path} has 2 keys, and only ${used} is used; give each key its own file\n`);
});

test.each([
  `client grant --keys ${hex(keys)} --write app/*`,
  `client grant --keys ${hex(keys)} --read-hex ${hex(utf8("app/*"))} --sign-only ~`,
  "client add ~ --name alice/app --read app/*",
])("kv warns once of the star in: %s", async (line) => {
  const { kv, folder, emitted } = started();
  const { err } = await kv(line.replace("~", folder.in("new")));
  expect(err.split(`warning: ${STAR}`)).toHaveLength(2);
  expect(emitted).not.toHaveBeenCalled();
});

test("Administration.grant warns of a star in a string, but not in bytes", async () => {
  const { cluster, network, administrator, emitted } = started();
  const { transport } = network;
  await using administration = await connectAdministration({ cluster, transport, administrators: [administrator] });
  vi.spyOn(administration, "order").mockResolvedValue();
  await administration.grant({ keys, write: [utf8("app/*")] });
  await administration.grant({ keys, write: ["app/*"] });
  expect(emitted.mock.calls).toEqual([[expect.stringContaining(STAR), "QuorateWarning"]]);
});

test("Kv.addClient warns of a star before the cluster judges the call", async () => {
  const { cluster, network, emitted } = started();
  await using kv = await connect({ cluster, transport: network.transport });
  const added = kv.addClient({ identity: newIdentity(crypto), name: "alice/app", read: ["app/*"] });
  await expect(added).rejects.toThrow(QuorateError);
  expect(emitted.mock.calls).toEqual([[expect.stringContaining(STAR), "QuorateWarning"]]);
});
