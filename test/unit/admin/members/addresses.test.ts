/** A client and lists of addresses (protocol section 7, "Addresses without a quorum"). */
import { expect, test } from "vitest";
import type { Transport } from "../../../../client/base/ports.ts";
import { ViewFollower, type ViewStore } from "../../../../client/connections/view-follower.ts";
import { encodeAddressFile, encodeAddressList, signAddressList } from "../../../../protocol/membership/address-list.ts";
import { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { crypto, FakeClock, FakeCluster } from "../../client/fake-replicas.ts";
import { awaitResult, errorOf, opened } from "../../client/fixture.ts";
import { addressOf } from "../../protocol/view-fixture.ts";

/** A signed address list that gives the replicas in `moved` new ports. */
function listOf(cluster: FakeCluster, moved: readonly number[], number = 1) {
  const { genesis, administrators } = cluster.world;
  const addresses = moved.map((id) => ({ id, ...addressOf(id + 10) }));
  const signers = administrators.map(({ signKey, signSeed }) => ({ signKey, sign: crypto.signer(signSeed) }));
  return signAddressList(genesis.cluster, { view: 0, viewDigest: genesis.digest, number, addresses }, signers);
}

function move(cluster: FakeCluster, ids: readonly number[]): void {
  for (const id of ids) cluster.replica(id).member = { ...cluster.replica(id).member, ...addressOf(id + 10) };
}

test("a client that reaches only one replica gets the signed list of new addresses from it, connects and saves it", async () => {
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
  const kv = await awaitResult(clock, opened(cluster, clock, { views }), 4_000);
  expect(await awaitResult(clock, kv.put("a", "1"), 4_000)).toMatchObject({ version: 1n });
  expect([kv.view.digest, kv.view.members]).toEqual([cluster.world.genesis.digest, cluster.world.genesis.members]);
  expect(saved).toEqual([encodeAddressFile(ViewChain.of(cluster.world.genesis), list)]);
  expect(cluster.faults).toEqual([]);
  await awaitResult(clock, kv.close());
});

test("a client with a saved list of new replica addresses connects to all replicas, whether they have moved or not", async () => {
  for (const moved of [[0, 1, 2, 3], []]) {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    move(cluster, moved);
    const file = encodeAddressFile(ViewChain.of(cluster.world.genesis), listOf(cluster, [0, 1, 2, 3]));
    const views: ViewStore = { load: () => null, save: () => undefined, loadAddresses: () => file };
    const kv = await awaitResult(clock, opened(cluster, clock, { views }), 4_000);
    await clock.advance(1_000);
    expect(kv.replicas().map(({ connected }) => connected)).toEqual([true, true, true, true]);
    await awaitResult(clock, kv.close());
  }
});

test("a client that is cut off finds the replicas when the list of their new addresses is stored", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock });
  let file: Uint8Array | null = null;
  const views: ViewStore = { load: () => null, save: () => undefined, loadAddresses: () => file };
  const kv = await awaitResult(clock, opened(cluster, clock, { views }), 4_000);
  move(cluster, [0, 1, 2, 3]);
  for (const replica of cluster.replicas) cluster.disconnect(replica);
  expect(await errorOf(clock, kv.put("a", "1"), 10_000)).toMatchObject({ code: "QUORUM_UNAVAILABLE" });
  file = encodeAddressFile(ViewChain.of(cluster.world.genesis), listOf(cluster, [0, 1, 2, 3]));
  expect(await awaitResult(clock, kv.put("a", "1"), 4_000)).toMatchObject({ version: 1n });
});

test.each([
  ["replaces an older one", false, 1, 1],
  ["keeps a newer one", false, 3, 0],
  ["keeps another cluster's", true, 1, 0],
])("a client that saves its list of addresses %s", async (_, isForeign, number, expected) => {
  const cluster = new FakeCluster({ clock: new FakeClock() });
  const other = isForeign ? new FakeCluster({ clock: new FakeClock() }) : cluster;
  const file = encodeAddressFile(ViewChain.of(other.world.genesis), listOf(other, [0], number));
  let saves = 0;
  const store = { load: () => null, save() {}, loadAddresses: () => file, saveAddresses: () => void saves++ };
  const follower = new ViewFollower({ crypto, chain: ViewChain.of(cluster.world.genesis), store, onAdopted() {} });
  expect(follower.takeAddresses(encodeAddressList(listOf(cluster, [0], 2)))).toBe(true);
  await follower.saved;
  expect(saves).toBe(expected);
});

/** Another cluster answers immediately at the original addresses of `taken`. The real members answer after 500 ms. */
function withForeign(cluster: FakeCluster, clock: FakeClock, taken: readonly number[]): Transport {
  const foreign = new FakeCluster({ clock });
  for (const replica of foreign.replicas) replica.hello = { cluster: "\x01".repeat(32) };
  return {
    open(member, events) {
      if (taken.some((id) => addressOf(id).clientPort === member.clientPort)) return foreign.open(member, events);
      let delayMs = 500;
      const onFrame = (bytes: Uint8Array) => {
        clock.after(delayMs, () => events.onFrame(bytes));
        delayMs = 0;
      };
      return cluster.open(member, { ...events, onFrame });
    },
  };
}

const MOVES = {
  "a signed address list": (cluster: FakeCluster, ids: readonly number[]) => {
    move(cluster, ids);
    cluster.replica(0).addresses = encodeAddressList(listOf(cluster, ids));
  },
  "newer views": (cluster: FakeCluster, ids: readonly number[]) => {
    for (const id of ids) cluster.reconfigure(() => ({ type: "setAddress", id, address: addressOf(id + 10) }));
  },
};

test.each(Object.entries(MOVES))(
  "a client finds moved replicas through %s from one slow member, although another cluster has their old addresses",
  async (_, moveAway) => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    moveAway(cluster, [1, 2, 3]);
    const kv = await awaitResult(
      clock,
      opened(cluster, clock, { transport: withForeign(cluster, clock, [1, 2, 3]) }),
      2_000,
    );
    expect(await awaitResult(clock, kv.put("a", "1"), 1_000)).toMatchObject({ version: 1n });
  },
);

test("connect() fails with CLUSTER_MISMATCH if another cluster has three addresses and the last member gives no new ones", async () => {
  for (const [silentAboutLinks, waitMs] of [
    [false, 600],
    [true, 5_000],
  ] as const) {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    Object.assign(cluster.replica(0), { silentAboutLinks });
    const opening = opened(cluster, clock, { transport: withForeign(cluster, clock, [1, 2, 3]) });
    expect(await errorOf(clock, opening, waitMs)).toMatchObject({ code: "CLUSTER_MISMATCH" });
  }
});

test("a signed list of new replica addresses does not change the client's view, and an older list is ignored", () => {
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
