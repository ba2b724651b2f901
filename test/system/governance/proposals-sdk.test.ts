// Tier: system
/**
 * `connectGovernance` against real replicas: from one administrator at level 0 to several, each with its own
 * connection.
 */

import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { proposalFileText, readProposalFile, withApproval } from "../../../admin/ballots/proposal-file.ts";
import type { Transport } from "../../../client/base/ports.ts";
import { connectGovernance, type Governance, type Identity, newIdentity } from "../../../client/index.ts";
import { wsTransport } from "../../../client/transports/transport-ws.ts";
import { hex, utf8 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { LEVEL_NEWEST, LEVEL_SUPPORTED_MIN } from "../../../protocol/base/levels.ts";
import { parseJoinFile } from "../../../protocol/config/member-file.ts";
import { clientIdOf, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeGatewayFrame } from "../../../protocol/gateway/client-frames.ts";
import { clusterOf } from "../../../protocol/membership/cluster.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { prepared } from "../../support/joining.ts";
import { SOAK } from "../../support/soak.ts";

if (SOAK)
  test("administrators on separate connections upgrade the cluster, grant rights and change membership by proposals", async () => {
    const cluster = await TestCluster.start({ clients: "listed", level: LEVEL_SUPPORTED_MIN });
    const viewFile = join(cluster.folder, "views");
    const connected = async (identity: string | Identity): Promise<Governance> => {
      const governance = await connectGovernance({
        cluster: cluster.clusterPath,
        identity,
        viewFile,
        timeoutMs: 30_000,
      });
      onTestFinished(() => governance.close());
      return governance;
    };
    const ballotsOf = (replica: number): string => join(cluster.home(replica), "data", "ballots");

    // With a threshold of 1 a proposal is finished at once, even one that removes its proposer.
    const keys = [newIdentity(), newIdentity(), newIdentity(), newIdentity()] as const;
    const owner = await connected(join(cluster.directory, "admin.key"));
    const handOver = { type: "administrators", keys: keys.map(({ signKey }) => signKey), threshold: 3 } as const;
    expect(await owner.propose(handOver)).toMatchObject({ state: "done" });
    await expect(owner.list()).rejects.toMatchObject({ code: "NOT_PERMITTED" });
    const [alice, bob, dave] = [await connected(keys[0]), await connected(keys[1]), await connected(keys[3])];
    const reader = await connected(join(cluster.directory, "client.key"));

    // Ballots outlast a crash of all replicas, and a replica that lost them gets them back.
    const upgrade = await alice.propose({ type: "upgrade" });
    expect(upgrade).toMatchObject({ state: "pending", needed: 3, approvals: [{ key: hex(keys[0].signKey) }] });
    await cluster.killAll("SIGKILL");
    rmSync(ballotsOf(2), { recursive: true, force: true });
    await cluster.startAll();
    expect(await dave.reject(upgrade.id.slice(0, 6))).toMatchObject({ rejections: [{ key: hex(keys[3].signKey) }] });
    await eventually(async () => (await reader.list()) && readdirSync(ballotsOf(2)).length === 2);
    await expect(reader.approve(upgrade.id)).rejects.toMatchObject({ code: "NOT_ADMINISTRATOR" });
    await expect(reader.finish(upgrade.id)).rejects.toMatchObject({ detail: { reason: "PENDING", have: 1, need: 3 } });
    await expect(alice.reject(upgrade.id)).rejects.toMatchObject({ detail: { reason: "APPROVED" } });
    await bob.approve(upgrade.id);

    // The third key stays offline. A client without an administrator's key carries the file, and finishes.
    const chain = ViewChain.of(clusterOf(nodeCrypto, cluster.file).view);
    const carried = readProposalFile(nodeCrypto, utf8(await reader.export(upgrade.id)), { name: "p.json", chain });
    const signed = proposalFileText(
      await withApproval(nodeCrypto, carried, { administrator: keys[2], nowMs: Date.now() }),
    );
    expect(await reader.import(signed.replaceAll("\n", "\r\n"))).toMatchObject({ state: "done" });
    expect((await cluster.agreement()).level).toBe(LEVEL_NEWEST);

    // Proposals wait side by side, and nothing is signed unless the approver agrees.
    const app = newIdentity();
    const grant = await bob.propose({ type: "grant", keys: publicKeysBytes(app), write: ["a/"], name: "bob/app" });
    const { folder } = await prepared(cluster, 4);
    const { member } = parseJoinFile(readFileSync(join(folder, "join.json"), "utf8"), "join.json");
    const add = { type: "add", member, name: "erin" } as const;
    const joining = await alice.propose(add);
    const confirm = (): never => {
      throw new Error("no");
    };
    await expect(bob.approve(joining.id, { confirm })).rejects.toThrow("no");
    expect((await bob.get(joining.id)).approvals).toHaveLength(1);
    await bob.approve(joining.id);
    expect(await dave.approve(joining.id, { finish: false })).toMatchObject({ state: "approved" });
    const finished = await Promise.all([alice.finish(joining.id), bob.finish(joining.id)]);
    expect(finished.map(({ state }) => state)).toEqual(["done", "done"]);
    expect(alice.view.n).toBe(5);

    // Dave's approval of the grant stops counting when he is removed.
    await dave.approve(grant.id);
    const without = await alice.propose({
      type: "administrators",
      keys: keys.slice(0, 3).map(({ signKey }) => signKey),
    });
    await bob.approve(without.id);
    expect(await dave.approve(without.id)).toMatchObject({ state: "done" });
    await expect(dave.approve(grant.id)).rejects.toMatchObject({ code: "NOT_PERMITTED" });
    expect(await alice.approve(grant.id)).toMatchObject({ state: "pending", approvals: { length: 2 } });
    expect(await (await connected(keys[2])).approve(grant.id)).toMatchObject({ state: "done" });

    const id = hex(clientIdOf(nodeCrypto, app));
    expect((await reader.clients()).clients).toContainEqual(expect.objectContaining({ id, state: "granted" }));
    expect((await reader.log({ limit: 2 })).entries.map(({ description }) => description.type)).toEqual([
      "name",
      "grant",
    ]);
    expect((await reader.list()).map(({ state }) => state)).toEqual(["done", "done", "done", "done"]);

    // A client with fewer rights reads only the names.
    const limited = await connected(app);
    expect((await limited.names()).get(id)).toBe("bob/app");
    await expect(limited.list()).rejects.toMatchObject({ code: "NOT_PERMITTED" });
    const waiting = alice.list();
    const rejected = expect(waiting).rejects.toMatchObject({ code: "CLOSED" });
    await alice.close();
    await rejected;
  }, 300_000);

test("the SDK reports a governance proposal as done although it replaces its proposer as administrator and the replies are lost", async () => {
  const cluster = await TestCluster.start({ ...ANY_SIZE, clients: "listed" });
  let lost = 0;
  const transport: Transport = {
    open: (member, events) =>
      wsTransport.open(member, {
        ...events,
        onFrame(bytes) {
          const frame = decodeGatewayFrame(bytes);
          if (!isRejection(frame) && frame.type === "REPLY" && frame.kind === "administer") lost++;
          else events.onFrame(bytes);
        },
      }),
  };
  const identity = join(cluster.directory, "admin.key");
  const options = { cluster: cluster.clusterPath, identity, transport, timeoutMs: 30_000 };
  const owner = await connectGovernance(options);
  onTestFinished(() => owner.close());
  const { signKey } = newIdentity();
  const handedOver = await owner.propose({ type: "administrators", keys: [signKey] }, { force: true });
  expect(handedOver).toMatchObject({ state: "done" });
  expect(owner.view.administrators.map(hex)).toEqual([hex(signKey)]);
  expect(lost).toBeGreaterThan(0);
}, 120_000);

test("a proposal with a star in a prefix is refused, unless the prefix is bytes or its rule is deleted", async () => {
  const cluster = await TestCluster.start({ ...ANY_SIZE, clients: "listed" });
  const identity = join(cluster.directory, "admin.key");
  await using owner = await connectGovernance({ cluster: cluster.clusterPath, identity, timeoutMs: 30_000 });
  const keys = publicKeysBytes(newIdentity());
  await expect(owner.propose({ type: "rule", prefix: "log/*", kind: "append" })).rejects.toThrow('mean "log/"');
  await expect(owner.propose({ type: "grant", keys, write: ["app/*"] })).rejects.toThrow('mean "app/"');
  const prefix = new TextEncoder().encode("log/*");
  const declined = owner.propose({ type: "rule", prefix: "other/", kind: "append" }, { confirm: async () => false });
  await expect(declined).rejects.toMatchObject({ code: "ABORTED" });
  expect(await owner.propose({ type: "rule", prefix, kind: "append" })).toMatchObject({ state: "done" });
  expect(await owner.propose({ type: "rule", prefix: "log/*", kind: null })).toMatchObject({ state: "done" });
  await expect(owner.propose({ type: "rule", prefix, kind: null })).rejects.toThrow("there is no such rule");
  await expect(owner.propose({ type: "quota", party: "*", bytes: null })).rejects.toThrow("there is no such quota");
}, 120_000);
