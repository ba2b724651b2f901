// Tier: slow-unit
/** Offline signing by several administrators with `--sign-only` and `kv sign`, on fake replicas. */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { beforeEach, expect, test } from "vitest";
import type { Network } from "../../../../admin/members/network.ts";
import { writeOrderFile } from "../../../../cli/view/order-file.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { knownMembers } from "../../../../client/files/known-cluster.ts";
import { fromHex, hex } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { type Identity, keyFileText, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { encodeNamedGrant } from "../../../../protocol/governance/party-access.ts";
import { encodeAddressFile, signAddressList } from "../../../../protocol/membership/address-list.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import {
  decodeSignedStatement,
  encodeSignedStatement,
  signStatement,
} from "../../../../protocol/ordering/administration.ts";
import { decodeGrant } from "../../../../protocol/ordering/grants.ts";
import { crypto, FakeCluster } from "../../client/fake-replicas.ts";
import { folderPerTest, kv as run, testIo } from "../streams.ts";
import { inVirtualTime } from "../virtual-time.ts";

const folder = folderPerTest();
let cluster: FakeCluster;
let path: string;
let order: string;

beforeEach(() => {
  path = folder.in("cluster.json");
  order = folder.in("order.json");
  found(LEVEL_NEWEST);
});

/** Founds a cluster of three administrators, two of whom must sign. */
function found(level: number): void {
  cluster = new FakeCluster({ clock: systemClock(), administrators: 3, threshold: 2, level });
  writeFileSync(path, clusterFileText(cluster.file));
  const people: readonly Identity[] = [...cluster.world.administrators, newIdentity(crypto)];
  ["alice", "bob", "carol", "mallory"].forEach((name, index) => {
    writeFileSync(folder.in(`${name}.key`), keyFileText("admin", people[index] as Identity), { mode: 0o600 });
  });
}

const network: Network = { transport: { open: (member, events) => cluster.open(member, events) }, fetch };
const as = (name: string, ...argv: string[]) =>
  run(["--cluster", path, "--timeout", "20s", ...argv, "--admin-key", folder.in(`${name}.key`)], { network });

test("kv sign applies a change that needs two administrators when the second one signs it, and not before", async () => {
  const signed = await as("alice", "view", "set-f", "0", "--yes", "--force", "--sign-only", order);
  expect(signed).toMatchObject({ code: 0, out: expect.stringContaining("has 1 of the 2 signatures that it needs") });
  expect((await as("alice", "sign", order, "--yes", "--force")).out).toContain("has 1 of the 2 signatures");
  const shown = await as("bob", "sign", order, "--dry-run", "--steps");
  expect(shown).toMatchObject({ code: 0, out: expect.stringMatching(/^step 1: set f from 1 to 0: view 0 -> 1$/m) });
  const stranger = await as("mallory", "sign", order, "--yes");
  expect(stranger).toMatchObject({ code: 4, err: expect.stringContaining("[NOT_ADMINISTRATOR]") });
  expect(await as("bob", "sign", order, "--yes")).toMatchObject({
    code: 4,
    err: expect.stringContaining("add --force"),
  });
  expect(cluster.view.id).toBe(0);
  expect(await as("bob", "sign", order, "--yes", "--force")).toMatchObject({ code: 0, out: "done\n" });
  expect([cluster.view.id, cluster.view.f]).toEqual([1, 0]);
  expect(await as("carol", "sign", order, "--yes")).toMatchObject({ code: 0, out: "done\n" });
  expect(cluster.view.id).toBe(1);
});

test("kv view set-f --sign-only - writes the partly signed change to stdout and its status message to stderr", async () => {
  const { code, out, err } = await as("alice", "view", "set-f", "0", "--yes", "--force", "--sign-only", "-");
  expect({ code, err }).toEqual({ code: 0, err: expect.stringContaining("has 1 of the 2 signatures") });
  writeFileSync(order, out);
  expect(await as("bob", "sign", order, "--yes", "--force")).toMatchObject({ code: 0, out: "done\n" });
});

test("kv sign needs --force for a statement that kv does not write alone", async () => {
  found(LEVEL_NEWEST);
  const keys = hex(publicKeysBytes(newIdentity(crypto)));
  await as("alice", "client", "grant", "--keys", keys, "--read", "a/", "--sign-only", order);
  const file = JSON.parse(readFileSync(order, "utf8"));
  const grant = decodeSignedStatement(fromHex(file.signed));
  const { signKey, signSeed } = cluster.world.administrators[0] as Identity;
  const named = signStatement(cluster.view.cluster, { ...grant, body: encodeNamedGrant(grant.body, "bob") }, [
    { signKey, sign: crypto.signer(signSeed) },
  ]);
  writeFileSync(order, JSON.stringify({ ...file, signed: hex(encodeSignedStatement(named)) }));
  expect(await as("alice", "sign", order, "--yes")).toMatchObject({
    code: 4,
    err: expect.stringContaining("kv does not write these steps"),
  });
  expect(await as("alice", "sign", order, "--yes", "--force")).toMatchObject({ code: 0 });
});

test("kv client grant and revoke can be signed offline, and kv sign --dry-run shows their content", async () => {
  const keys = hex(publicKeysBytes(newIdentity(crypto)));
  const granted = await as("alice", "client", "grant", "--keys", keys, "--read", "a/", "--sign-only", order);
  expect(granted.code).toBe(0);
  const again = await as("alice", "sign", order, "--yes", "-o", "json");
  expect(JSON.parse(again.out)).toEqual({ file: order, signatures: 1, needed: 2 });
  const shown = (await as("carol", "sign", order, "--dry-run", "--steps")).out;
  expect(shown).toContain(`  keys:    ${keys}\n  read:    "a/"\n  write:   nothing\n  expires: never\n`);
  const id = /client: +(\w{64})/.exec(shown)?.[1] as string;
  expect((await as("alice", "client", "revoke", id, "--sign-only", order)).code).toBe(0);
  expect((await as("carol", "sign", order, "--dry-run", "--steps")).out).toContain(
    `revoke client ${id.slice(0, 8)}\n  client: ${id}\n`,
  );
  const stranger = await as("mallory", "client", "revoke", id, "--sign-only", order);
  expect(stranger).toMatchObject({ code: 4, err: expect.stringContaining("[NOT_ADMINISTRATOR]") });
});

test.each([
  ["the cluster's time", false, 6],
  ["the local clock only if the cluster is unreachable", true, 1],
])("kv client grant --expires counts from %s", async (_, down, hours) => {
  cluster.tellsTime = true;
  cluster.aheadMs = 5 * 3_600_000;
  for (const replica of cluster.replicas) replica.down = down;
  const grant = ["client", "grant", "--keys", hex(publicKeysBytes(newIdentity(crypto))), "--read", "a/"];
  await inVirtualTime(() => as("alice", ...grant, "--expires", "1h", "--sign-only", order, "--timeout", "2s"));
  const { body } = decodeSignedStatement(fromHex(JSON.parse(readFileSync(order, "utf8")).signed));
  expect((decodeGrant(body).expiresMs - Date.now()) / 3_600_000).toBeCloseTo(hours, 0);
});

test("kv client grant --sign-only --expires does not wait for the timeout of an unreachable cluster", async () => {
  for (const replica of cluster.replicas) replica.down = true;
  const grant = ["client", "grant", "--keys", hex(publicKeysBytes(newIdentity(crypto))), "--read", "a/"];
  const virtualMs = await inVirtualTime(async () => {
    const startMs = performance.now();
    expect((await as("alice", ...grant, "--expires", "1h", "--sign-only", order, "--timeout", "30s")).code).toBe(0);
    return performance.now() - startMs;
  });
  expect(virtualMs).toBeLessThan(30_000);
});

test("kv retention set can be signed by two administrators, offline or in one command", async () => {
  const history = { oldest: "1", changes: 0, bytes: 0, most: { seconds: 3_600, changes: 1_000_000, bytes: 2 ** 30 } };
  cluster.statusOf = () => ({ level: LEVEL_NEWEST, levelNewest: LEVEL_NEWEST, revision: "1", history });
  const limits = ["--seconds", "86400", "--changes", "5000000", "--bytes", "4294967296"];
  expect((await as("alice", "retention", "set", ...limits, "--sign-only", order)).code).toBe(0);
  const text = "keep at most 86400 seconds of history, 5000000 changes, 4294967296 bytes\n";
  expect((await as("bob", "sign", order, "--dry-run", "--steps")).out).toContain(text);
  expect(await as("bob", "sign", order, "--yes")).toMatchObject({ code: 0, out: "done\n" });
  const both = ["--admin-key", folder.in("alice.key")];
  expect(await as("bob", "retention", "set", ...limits, ...both)).toEqual({ code: 0, out: text, err: "" });
  const json = await as("bob", "retention", "set", ...limits, ...both, "-o", "json");
  expect(json.out).toBe('{"seconds":86400,"changes":5000000,"bytes":4294967296}\n');
  const missing = await as("bob", "retention", "set");
  expect(missing).toMatchObject({ code: 2, err: expect.stringContaining("--seconds") });
});

test("kv view set-addresses writes its address list once enough administrators sign, even with all replicas down", async () => {
  for (const replica of cluster.replicas) replica.down = true;
  expect((await as("alice", "view", "set-addresses", "0=10.1.0.1")).code).toBe(4);
  expect((await as("alice", "view", "set-addresses", "0=10.1.0.1", "--sign-only", order)).code).toBe(0);
  expect(existsSync(`${path}.addresses`)).toBe(false);
  expect((await as("mallory", "sign", order, "--yes")).code).toBe(4);
  const written = await as("bob", "sign", order, "--yes");
  expect(written).toMatchObject({ code: 0, out: expect.stringContaining(`wrote ${path}.addresses\n`) });
  expect((await knownMembers({ path, file: cluster.file }))[0]?.host).toBe("10.1.0.1");
});

test("kv sign rejects an invalid file, a missing file and a file for another cluster", async () => {
  writeFileSync(order, "{}");
  expect(await as("bob", "sign", order)).toMatchObject({ code: 2, err: expect.stringContaining("--sign-only") });
  expect(await as("bob", "sign", folder.in("missing"))).toMatchObject({ code: 2 });
  const other = new FakeCluster({ clock: systemClock() });
  writeFileSync(order, "");
  await as("alice", "view", "set-f", "0", "--yes", "--force", "--sign-only", order);
  writeFileSync(path, clusterFileText(other.file));
  expect(await as("bob", "sign", order)).toMatchObject({ code: 2, err: expect.stringContaining("another cluster") });
});

test("kv sign refuses an address list that is dated ahead, unless it directly follows the installed one", async () => {
  const { view, world } = cluster;
  const signers = world.administrators.map(({ signKey, signSeed }) => ({ signKey, sign: crypto.signer(signSeed) }));
  const list = (number: number, count: number) =>
    signAddressList(view.cluster, { view: 0, viewDigest: view.digest, number, addresses: [] }, signers.slice(0, count));
  const sign = (number: number) => {
    writeOrderFile(testIo(), order, view.cluster, { type: "addresses", list: list(number, 1) });
    return as("bob", "sign", order, "--yes");
  };
  const ahead = (Date.now() + 3_600_000) * 1_000;
  const refused = { code: 4, err: expect.stringContaining("more than 10 minutes ahead") };
  expect(await sign(ahead)).toMatchObject(refused);
  expect(existsSync(`${path}.addresses`)).toBe(false);
  writeFileSync(`${path}.addresses`, encodeAddressFile(ViewChain.of(view), list(ahead, 2)));
  expect(await sign(ahead + 2)).toMatchObject(refused);
  expect(await sign(ahead + 1)).toMatchObject({ code: 0 });
});
