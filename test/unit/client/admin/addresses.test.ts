/** A client and lists of addresses (protocol section 7, "Addresses without a quorum"). */
import { expect, test } from "vitest";
import { ViewFollower, type ViewStore } from "../../../../client/connections/view-follower.ts";
import { encodeAddressFile, encodeAddressList, signAddressList } from "../../../../protocol/membership/address-list.ts";
import { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { addressOf } from "../../protocol/view-fixture.ts";
import { crypto, FakeClock, FakeCluster } from "../fake-replicas.ts";
import { answerOf, opened } from "../fixture.ts";

/** The list of a cluster whose replicas have the ports of others now; those in `moved` are there. */
function listOf(cluster: FakeCluster, moved: readonly number[], number = 1) {
  const { genesis, administrators } = cluster.world;
  const addresses = moved.map((id) => ({ id, ...addressOf(id + 10) }));
  const signers = administrators.map(({ signKey, signSeed }) => ({ signKey, sign: crypto.signer(signSeed) }));
  return signAddressList(genesis.cluster, { view: 0, viewDigest: genesis.digest, number, addresses }, signers);
}

function move(cluster: FakeCluster, ids: readonly number[]): void {
  for (const id of ids) cluster.replica(id).member = { ...cluster.replica(id).member, ...addressOf(id + 10) };
}

test("a client that reaches one replica is handed the list, finds the others, and keeps it", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock });
  const moved = [1, 2, 3];
  move(cluster, moved);
  const list = listOf(cluster, moved);
  cluster.replica(0).addresses = encodeAddressList(list);
  const saved: Uint8Array[] = [];
  const views: ViewStore = {
    load: () => null,
    save: () => undefined,
    saveAddresses: (bytes) => void saved.push(bytes),
  };
  const kv = await answerOf(clock, opened(cluster, clock, { views }), 4_000);
  expect(await answerOf(clock, kv.put("a", "1"), 4_000)).toMatchObject({ version: 1n });
  expect([kv.view.digest, kv.view.members]).toEqual([cluster.world.genesis.digest, cluster.world.genesis.members]);
  expect(saved).toEqual([encodeAddressFile(ViewChain.of(cluster.world.genesis), list)]);
  expect(cluster.faults).toEqual([]);
  await answerOf(clock, kv.close());
});

test("a client with the list beside its cluster file reaches everybody at once; a wrong list is no obstacle", async () => {
  for (const moved of [[0, 1, 2, 3], []]) {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    move(cluster, moved);
    const file = encodeAddressFile(ViewChain.of(cluster.world.genesis), listOf(cluster, [0, 1, 2, 3]));
    const views: ViewStore = { load: () => null, save: () => undefined, loadAddresses: () => file };
    const kv = await answerOf(clock, opened(cluster, clock, { views }), 4_000);
    await clock.advance(1_000);
    expect(kv.replicas().map(({ connected }) => connected)).toEqual([true, true, true, true]);
    await answerOf(clock, kv.close());
  }
});

test("a list is no view: nothing is adopted, and an older one is no news", () => {
  const cluster = new FakeCluster({ clock: new FakeClock() });
  const chain = ViewChain.of(cluster.world.genesis);
  const adopted: number[] = [];
  const follower = new ViewFollower({ crypto, chain, store: null, onAdopted: ({ id }) => void adopted.push(id) });
  const take = (number: number) => {
    follower.takeAddresses(encodeAddressList(listOf(cluster, [0], number)));
    return follower.known.list?.number;
  };
  expect([take(2), take(1), take(2), take(3)]).toEqual([2, 2, 2, 3]);
  expect([adopted, follower.chain]).toEqual([[], chain]);
  expect(follower.known.list?.number).toBe(3);
});
