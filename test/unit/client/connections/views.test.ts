// Tier: slow-unit
/** Following the chain of views (protocol section 7): adoption, pending requests, lying replicas and the view store. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { endsOf, newIdentity } from "../../../../client/connect.ts";
import type { ViewStore } from "../../../../client/connections/view-follower.ts";
import { viewFile } from "../../../../client/files/view-file.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { LINKS_PER_ANSWER_MAX } from "../../../../protocol/base/limits.ts";
import { encodeLinks } from "../../../../protocol/gateway/capabilities.ts";
import type { Change } from "../../../../protocol/membership/reconfiguration.ts";
import { encodeChain, encodeLink, followLinks, ViewChain } from "../../../../protocol/membership/view-chain.ts";
import type { View } from "../../../../protocol/ordering/view.ts";
import { addressOf } from "../../protocol/view-fixture.ts";
import { crypto, FakeClock, FakeCluster, type FakeReplica } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf, opened } from "../fixture.ts";

const replaceFirst =
  (cluster: FakeCluster) =>
  (view: View): Change =>
    cluster.world.replacing(view, view.members[0]?.id ?? 0, view.idsBelow);
const setF = (f: number) => (): Change => ({ type: "setF", f });
const ids = (view: View) => view.members.map(({ id }) => id);

/** Replaces all four members, so that none has a key from the cluster file. */
function replaceAllMembers(cluster: FakeCluster): void {
  for (let step = 0; step < 4; step++) cluster.reconfigure(replaceFirst(cluster));
}

class MemoryViewStore implements ViewStore {
  bytes: Uint8Array | null = null;
  saves = 0;

  load(): Uint8Array | null {
    return this.bytes;
  }

  save(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.saves++;
  }
}

describe("a client during a membership (view) change", () => {
  test("fetches the proof of the new view after a NEWER_VIEW reply, and completes the same request", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    const view = cluster.reconfigure((now) => cluster.world.adding(now, 4));
    expect(await awaitResult(clock, kv.put("a", "2"), 2_000)).toMatchObject({ version: 2n });
    expect(kv.view.digest).toBe(view.digest);
    await clock.advance(1_000);
    expect(kv.replicas().map(({ replica, connected: up }) => [replica, up])).toEqual(
      [0, 1, 2, 3, 4].map((id) => [id, true]),
    );
    expect(await awaitResult(clock, kv.put("a", "3"))).toMatchObject({ version: 3n });
    expect(cluster.executed).toHaveLength(3);
    const [last] = cluster.replica(4).received.slice(-1);
    expect(last?.envelope.view).toBe(1);
    expect(cluster.faults).toEqual([]);
  });

  test("has a pending write executed exactly once, whether in the old or the new view", async () => {
    for (const when of ["after", "before"] as const) {
      const { clock, cluster, kv } = await connected();
      cluster.paused = true;
      const written = kv.put("a", "1");
      await clock.settle();
      if (when === "before") {
        for (const replica of cluster.replicas) replica.behaviour = () => null;
        cluster.resume();
        await clock.settle();
        for (const replica of cluster.replicas) replica.behaviour = null;
      }
      cluster.reconfigure(replaceFirst(cluster));
      if (when === "after") cluster.resume();
      expect(await awaitResult(clock, written, 10_000)).toMatchObject({ version: 1n });
      expect(kv.view.id).toBe(1);
      expect(cluster.executed).toHaveLength(1);
      const sequences = new Set(
        cluster.replicas.flatMap(({ received }) => received.map(({ request }) => request.digest)),
      );
      expect(sequences.size).toBe(1);
    }
  });

  test("resends pending writes in the new view, even if another write of the same request was aborted", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const aborted = new AbortController();
    const given = kv.put("given-up", "1", { signal: aborted.signal });
    const written = kv.put("a", "1");
    given.catch(() => undefined);
    await clock.settle();
    aborted.abort();
    await expect(given).rejects.toMatchObject({ code: "ABORTED" });
    cluster.forgetWaiting();
    cluster.reconfigure(replaceFirst(cluster));
    cluster.resume();
    await awaitResult(clock, written, 10_000);
    expect(cluster.executed).toHaveLength(1);
  });

  test("updates its connections when a replica rotates its keys, moves, joins or leaves", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.reconfigure((view) => cluster.world.rotating(view, 1));
    await awaitResult(clock, kv.put("a", "1"), 10_000);
    cluster.reconfigure(() => ({ type: "setAddress", id: 2, address: { ...addressOf(40) } }));
    await awaitResult(clock, kv.put("a", "2"), 10_000);
    cluster.reconfigure((view) => cluster.world.adding(view, 4));
    await awaitResult(clock, kv.put("a", "3"), 10_000);
    cluster.reconfigure(() => ({ type: "remove", id: 0 }));
    await awaitResult(clock, kv.put("a", "4"), 10_000);
    await clock.advance(6_000);
    expect(kv.replicas().map(({ replica, address, connected: up }) => [replica, address, up])).toEqual([
      [1, "127.0.0.1:7010", true],
      [2, "127.0.0.1:7400", true],
      [3, "127.0.0.1:7030", true],
      [4, "127.0.0.1:7040", true],
    ]);
    expect(cluster.openChannels).toBe(4);
    await awaitResult(clock, kv.close());
    expect([cluster.openChannels, clock.timers]).toEqual([0, 0]);
  });

  test("tolerates a replica that is still in the old view, and does not count replies of another view", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.reconfigure(replaceFirst(cluster), { except: [3] });
    await awaitResult(clock, kv.put("a", "1"), 10_000);
    expect([kv.view.id, cluster.replica(3).view.id]).toEqual([1, 0]);
    cluster.replica(1).behaviour = (honest) => ({ ...honest, view: 0 });
    const written = kv.put("a", "2");
    await clock.advance(1_000);
    let done = false;
    written.then(() => {
      done = true;
    });
    await clock.settle();
    // Replicas 2 and 4 replied in view 1, and replica 1 in view 0: only two votes.
    expect(done).toBe(false);
    cluster.replica(1).behaviour = null;
    expect(await awaitResult(clock, written, 10_000)).toMatchObject({ version: 2n });
  });

  test("does not combine replies from the old and the new view into one quorum", async () => {
    const { clock, cluster, kv } = await connected();
    for (const id of [2, 3]) cluster.replica(id).behaviour = () => null;
    const written = kv.put("a", "1", { timeoutMs: 60_000 });
    await clock.settle();
    expect(cluster.executed).toHaveLength(1);
    // The old view gave two of three votes. The new view, whose quorum is also three, gives one.
    cluster.reconfigure(setF(0));
    for (const id of [0, 1, 2])
      cluster.replica(id).behaviour = (honest) => (honest.status === "NEWER_VIEW" ? honest : null);
    cluster.replica(3).behaviour = null;
    let done = false;
    written.then(() => {
      done = true;
    });
    await clock.advance(5_000);
    expect([done, kv.view.id]).toEqual([false, 1]);
    for (const id of [0, 1]) cluster.replica(id).behaviour = null;
    expect(await awaitResult(clock, written, 10_000)).toMatchObject({ version: 1n });
  });

  test("does not complete a quorum read by combining replies from the old and the new view", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    // Two of the three equal answers that a read takes.
    for (const id of [2, 3]) cluster.replica(id).behaviour = () => null;
    const read = kv.get("a");
    await clock.settle();
    cluster.reconfigure(setF(0));
    for (const id of [2, 3]) cluster.replica(id).behaviour = null;
    for (const id of [0, 1]) cluster.replica(id).behaviour = () => null;
    let done = false;
    read.then(() => {
      done = true;
    });
    cluster.inject(cluster.replica(2), encodeLinks(0, cluster.links.map(encodeLink)));
    await clock.advance(90);
    expect(done).toBe(false);
    for (const id of [0, 1]) cluster.replica(id).behaviour = null;
    expect((await awaitResult(clock, read, 10_000))?.value).toBe("1");
    expect(kv.view.id).toBe(1);
  });
});

describe("a client that has lost its quorum because a member moved", () => {
  async function moveOneOfTwo() {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock, n: 2, f: 0 });
    const kv = await awaitResult(clock, opened(cluster, clock));
    cluster.reconfigure(() => ({ type: "setAddress", id: 1, address: addressOf(40) }));
    await clock.settle();
    return { clock, cluster, kv, other: cluster.replica(0) };
  }

  test("learns the view from a member that has never named it, and then stops asking", async () => {
    const { clock, kv, other } = await moveOneOfTwo();
    expect(await awaitResult(clock, kv.put("a", "1"), 60_000)).toMatchObject({ version: 1n });
    await clock.advance(5_000);
    expect([kv.view.id, other.fetches]).toEqual([1, 1]);
  });

  test("asks again after a pause if the other member has dropped the question", async () => {
    const { clock, kv, other } = await moveOneOfTwo();
    other.silentAboutLinks = true;
    await clock.advance(4_000);
    expect([kv.view.id, other.fetches]).toEqual([0, 1]);
    other.silentAboutLinks = false;
    expect(await awaitResult(clock, kv.put("a", "1"), 60_000)).toMatchObject({ version: 1n });
    expect(other.fetches).toBe(2);
  });

  test("asks again if the other member restarts quickly instead of sending the view proof", async () => {
    const { clock, cluster, kv, other } = await moveOneOfTwo();
    other.silentAboutLinks = true;
    cluster.disconnect(other);
    await clock.advance(150);
    expect([kv.view.id, other.fetches]).toEqual([0, 1]);
    other.silentAboutLinks = false;
    cluster.disconnect(other);
    expect(await awaitResult(clock, kv.put("a", "1"), 60_000)).toMatchObject({ version: 1n });
  });
});

describe("a client that missed several membership (view) changes", () => {
  test("learns the newest view after all original members were replaced, as long as their addresses still answer", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    replaceAllMembers(cluster);
    const kv = await awaitResult(clock, opened(cluster, clock), 10_000);
    expect(ids(kv.view)).toEqual([4, 5, 6, 7]);
    expect(await awaitResult(clock, kv.put("a", "1"), 1_000)).toMatchObject({ version: 1n });
    for (const id of [0, 1, 2, 3]) expect(cluster.replica(id).received).toEqual([]);
  });

  test("needs only a quorum of the newest view, which may be smaller than that of its cluster file", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock, n: 4, f: 1, mode: "cft" });
    cluster.reconfigure(() => ({ type: "remove", id: 3 }));
    for (const id of [0, 3]) cluster.replica(id).down = true;
    const kv = await awaitResult(clock, opened(cluster, clock), 10_000);
    expect(ids(kv.view)).toEqual([0, 1, 2]);
    expect(await awaitResult(clock, kv.put("a", "1"), 1_000)).toMatchObject({ version: 1n });
  });

  test("learns the new views from replacement replicas at the old members' addresses", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    const { world } = cluster;
    for (const id of [0, 1, 2, 3]) {
      cluster.reconfigure((view) => {
        const member = { ...world.newMember(view.idsBelow), ...addressOf(id) };
        return { type: "replace", id, member, ready: world.ready(view, member) };
      });
    }
    const kv = await awaitResult(clock, opened(cluster, clock), 10_000);
    expect(ids(kv.view)).toEqual([4, 5, 6, 7]);
    expect(kv.replicas().map(({ faults }) => faults)).toEqual([0, 0, 0, 0]);
    await awaitResult(clock, kv.put("a", "1"), 1_000);
  });

  test("fetches a long chain of view proofs in several requests", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    for (let step = 0; step < 2 * LINKS_PER_ANSWER_MAX + 3; step++) cluster.reconfigure(setF(step % 2));
    const kv = await awaitResult(clock, opened(cluster, clock), 10_000);
    await awaitResult(clock, kv.put("a", "1"), 10_000);
    expect(kv.view.id).toBe(2 * LINKS_PER_ANSWER_MAX + 3);
  });

  test("saves the chain of view proofs, resumes from it, and ignores a corrupt one or another cluster's", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    replaceAllMembers(cluster);
    const views = new MemoryViewStore();
    const first = await awaitResult(clock, opened(cluster, clock, { views }), 10_000);
    await awaitResult(clock, first.close());
    expect(views.saves).toBeGreaterThan(0);
    // The members of the first view are down for good.
    for (const id of [0, 1, 2, 3]) cluster.replica(id).down = true;
    const second = await awaitResult(clock, opened(cluster, clock, { views }), 10_000);
    expect(ids(second.view)).toEqual([4, 5, 6, 7]);
    await awaitResult(clock, second.put("a", "1"), 1_000);
    const saved = views.bytes as Uint8Array;
    const other = new FakeCluster({ clock: new FakeClock() });
    replaceAllMembers(other);
    for (const bytes of [
      utf8("nonsense"),
      EMPTY,
      saved.subarray(1),
      saved.map((byte, at) => (at === 900 ? byte ^ 1 : byte)),
    ]) {
      views.bytes = bytes;
      const kv = opened(cluster, clock, { views, timeoutMs: 500 });
      await expect(awaitResult(clock, kv, 2_000)).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
    }
    views.bytes = saved;
    const elsewhere = await awaitResult(
      other.clock as FakeClock,
      opened(other, other.clock as FakeClock, { views }),
      5_000,
    );
    expect(elsewhere.view.cluster).toBe(other.cluster.id);
  });

  test("connects even if loading and saving the chain of view proofs fail", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    replaceAllMembers(cluster);
    const fails = () => Promise.reject(new Error("no disk"));
    const kv = await awaitResult(clock, opened(cluster, clock, { views: { load: fails, save: fails } }), 10_000);
    expect(kv.view.id).toBe(4);
    await awaitResult(clock, kv.close());
  });
});

describe("a client whose replicas lie about membership (view) changes", () => {
  /** A client of an old view whose replica 0 serves these links instead. */
  async function servedBy(lie: (cluster: FakeCluster) => FakeReplica["links"], changes = 2) {
    const { clock, cluster, kv } = await connected();
    for (let step = 0; step < changes; step++) cluster.reconfigure(setF(step % 2));
    for (const replica of cluster.replicas) replica.view = cluster.world.genesis;
    const liar = cluster.replica(0);
    liar.links = lie(cluster);
    liar.hello = { view: 5 };
    cluster.disconnect(liar);
    await clock.advance(400);
    return { clock, cluster, kv, liar };
  }

  /** Flips a bit in the last signature. */
  function forged(bytes: Uint8Array): Uint8Array {
    return bytes.map((byte, at) => (at === bytes.length - 1 ? byte ^ 1 : byte));
  }

  test.each<[string, (cluster: FakeCluster) => FakeReplica["links"]]>([
    [
      "a view proof with a forged signature",
      ({ links }) =>
        () =>
          links.map(encodeLink).map(forged),
    ],
    [
      "a chain of view proofs that skips a view",
      ({ links }) =>
        () =>
          links.slice(1).map(encodeLink),
    ],
    [
      "the same view proof twice",
      ({ links }) =>
        () =>
          [links[0], links[0]].flatMap((link) => (link ? [encodeLink(link)] : [])),
    ],
    ["garbage instead of a view proof", () => () => [utf8("garbage")]],
    [
      "a view proof of another cluster",
      () => {
        const other = new FakeCluster({ clock: new FakeClock() });
        other.reconfigure(setF(0));
        return () => other.links.map(encodeLink);
      },
    ],
    [
      "a view proof with too few signatures",
      ({ links }) =>
        () =>
          links.map((link) => encodeLink({ ...link, votes: link.votes.slice(1) })),
    ],
    [
      "a view proof signed by non-members",
      ({ world, links }) =>
        () => {
          const [first] = links;
          const strangers = new FakeCluster({ clock: new FakeClock() }).world.identities;
          return first
            ? [encodeLink(world.link(world.genesis, first.batch, { instance: 1_000, identities: strangers }))]
            : [];
        },
    ],
  ])("keeps its view and marks a replica as faulty if it sends %s", async (_, lie) => {
    const { clock, cluster, kv, liar } = await servedBy(lie);
    expect(liar.fetches).toBeGreaterThan(0);
    expect(kv.view.id).toBe(0);
    expect(kv.replicas()[0]?.faults).toBeGreaterThan(0);
    expect(await awaitResult(clock, kv.put("a", "1"), 1_000)).toMatchObject({ version: 1n });
    expect(cluster.executed).toHaveLength(1);
  });

  test("keeps its view if all four replicas claim a newer one but send no proof of it", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) {
      replica.links = () => [];
      replica.behaviour = () => ({ status: "NEWER_VIEW", body: "full", result: EMPTY, view: 7 });
    }
    const other = kv.put("b", "1", { timeoutMs: 60_000 });
    await clock.advance(20_000);
    expect([kv.view.id, cluster.executed.length]).toEqual([0, 1]);
    for (const { fetches } of cluster.replicas) expect(fetches).toBeGreaterThan(0);
    for (const replica of cluster.replicas) replica.behaviour = null;
    await awaitResult(clock, other, 10_000);
  });

  test("fetches view proofs at most twice a second during a flood of NEWER_VIEW replies, and still completes requests", async () => {
    const { clock, cluster, kv } = await connected();
    const liar = cluster.replica(0);
    liar.links = () => [];
    liar.behaviour = () =>
      Array.from({ length: 50 }, (_, at) => ({ status: "NEWER_VIEW", body: "full", result: EMPTY, view: at }));
    for (let round = 0; round < 20; round++) {
      await awaitResult(clock, kv.put("a", `${round}`), 1_000);
      await clock.advance(100);
    }
    expect(liar.fetches).toBeGreaterThan(0);
    expect(liar.fetches).toBeLessThanOrEqual(6);
    expect([kv.view.id, cluster.executed.length]).toEqual([0, 20]);
  });

  test("does not mark a slow replica as faulty if it answers a repeated question for view proofs", async () => {
    const { clock, cluster, kv } = await connected();
    const slow = cluster.replica(0);
    slow.silentAboutLinks = true;
    slow.behaviour = () => [{ status: "NEWER_VIEW", body: "full", result: EMPTY, view: 1 }];
    for (const value of ["1", "2"]) {
      await awaitResult(clock, kv.put("a", value), 1_000);
      await clock.advance(600);
    }
    const answer = async (): Promise<void> => {
      cluster.inject(slow, encodeLinks(0, []));
      await clock.settle();
    };
    expect(slow.fetches).toBeGreaterThan(1);
    for (let answered = 0; answered < slow.fetches; answered++) await answer();
    expect(kv.replicas()[0]?.faults).toBe(0);
    await answer();
    expect(kv.replicas()[0]?.faults).toBe(1);
  });

  test("does not mark a replica as faulty if it stalls without a quorum, and then answers every question", async () => {
    let held: (() => void)[] | null = null;
    const { clock, cluster, kv } = await connected({
      prepare(cluster) {
        const open = cluster.open.bind(cluster);
        cluster.open = (member, events) =>
          open(member, {
            ...events,
            onFrame: (bytes) =>
              held && member.id === 0 ? void held.push(() => events.onFrame(bytes)) : events.onFrame(bytes),
          });
      },
    });
    held = [];
    for (const id of [2, 3]) cluster.disconnect(Object.assign(cluster.replica(id), { down: true }));
    await clock.advance(6_000);
    const frames = held;
    held = null;
    for (const deliver of frames) deliver();
    await clock.settle();
    expect(kv.replicas()[0]).toMatchObject({ connected: true, faults: 0 });
  });

  test("marks a replica as faulty if it sends unsolicited view proofs, or too many in one answer", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.reconfigure(setF(0));
    for (const replica of cluster.replicas) replica.view = cluster.world.genesis;
    cluster.inject(cluster.replica(1), encodeLinks(0, cluster.links.map(encodeLink)));
    await clock.settle();
    expect([kv.view.id, kv.replicas()[1]?.faults]).toEqual([0, 1]);
    const many = new Uint8Array(6 + 4 * (LINKS_PER_ANSWER_MAX + 1));
    many.set([4, 0, 0, 0, 0, LINKS_PER_ANSWER_MAX + 1]);
    cluster.inject(cluster.replica(2), many);
    await clock.settle();
    expect(kv.replicas()[2]?.fault?.message).toContain("FRAME_LINKS");
  });

  test("records CLUSTER_MISMATCH for an unknown replica at a member's address that has no proof of a newer view", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    cluster.replica(0).hello = { replica: 9, view: 3 };
    const kv = await awaitResult(clock, opened(cluster, clock), 5_000);
    expect(kv.replicas()[0]?.fault).toMatchObject({ code: "CLUSTER_MISMATCH", definite: true });
    expect(cluster.replica(0).fetches).toBe(1);
  });

  test("records TIMEOUT for an unknown replica at a member's address that ignores the request for view proofs", async () => {
    const { clock, cluster, kv } = await connected();
    const replica = cluster.replica(0);
    replica.hello = { replica: 9, view: 3 };
    replica.silentAboutLinks = true;
    cluster.disconnect(replica);
    await clock.advance(200);
    expect(kv.replicas()[0]?.fault?.code).not.toBe("TIMEOUT");
    await clock.advance(6_000);
    expect(kv.replicas()[0]?.fault?.code).toBe("TIMEOUT");
  });
});

describe("a store of views that other programs write too", () => {
  /** A chain of changes of f that the first members have signed, whatever the cluster has decided. */
  function signedChain({ world }: FakeCluster, fs: readonly number[]): Uint8Array {
    let chain = ViewChain.of(world.genesis);
    for (const f of fs) {
      const { link } = world.step(chain.newest, setF(f), 1_000 * (chain.newest.id + 1));
      chain = chain.extended(crypto, link) as ViewChain;
    }
    return encodeChain(chain);
  }
  function chainOf({ world, links }: FakeCluster): Uint8Array {
    return encodeChain(followLinks(crypto, ViewChain.of(world.genesis), links.map(encodeLink)) as ViewChain);
  }
  const cutOff = (cluster: FakeCluster): void => {
    for (const id of [0, 1, 2, 3]) cluster.disconnect(Object.assign(cluster.replica(id), { down: true }));
  };

  test.each([
    ["keeps a longer chain", (own: FakeCluster) => signedChain(own, [0, 1, 0]), false],
    ["keeps another cluster's", () => signedChain(new FakeCluster({ clock: new FakeClock() }), [0]), false],
    ["replaces a shorter one", (own: FakeCluster) => signedChain(own, [0]), true],
    ["replaces a damaged one", (own: FakeCluster) => signedChain(own, [0, 1, 0]).fill(0, 500), true],
  ])("%s", async (_, stored, isReplaced) => {
    const views = new MemoryViewStore();
    const { clock, cluster, kv } = await connected({ views });
    const before = stored(cluster);
    views.bytes = before;
    for (const f of [0, 1]) cluster.reconfigure(setF(f));
    await awaitResult(clock, kv.put("a", "1"), 10_000);
    expect([kv.view.id, views.bytes]).toEqual([2, isReplaced ? chainOf(cluster) : before]);
  });

  test("leads a client that reaches nobody to the new members, as its error says", async () => {
    const views = new MemoryViewStore();
    const { clock, cluster, kv } = await connected({ views });
    replaceAllMembers(cluster);
    cutOff(cluster);
    const error = await errorOf(clock, kv.put("a", "1"), 10_000);
    expect(error).toMatchObject({ code: "QUORUM_UNAVAILABLE", message: expect.stringContaining("cluster.json.views") });
    views.bytes = chainOf(cluster);
    expect(await awaitResult(clock, kv.put("a", "1"), 5_000)).toMatchObject({ version: 1n });
    expect(kv.view.id).toBe(4);
  });

  test("cannot lead a client onto a longer chain that forks from its own", async () => {
    const views = new MemoryViewStore();
    const { clock, cluster, kv } = await connected({ views });
    const { digest } = cluster.reconfigure((view) => cluster.world.adding(view, 4));
    await awaitResult(clock, kv.put("a", "1"), 10_000);
    cutOff(cluster);
    views.bytes = signedChain(cluster, [0, 1, 0]);
    await clock.advance(5_000);
    expect(kv.view.digest).toBe(digest);
  });

  test("opens no connection if the client is closed while it is read", async () => {
    const views: ViewStore = { load: () => null, save: () => undefined };
    const { clock, cluster, kv } = await connected({ views });
    replaceAllMembers(cluster);
    cutOff(cluster);
    const reading = Promise.withResolvers<Uint8Array>();
    views.load = () => reading.promise;
    await clock.advance(2_000);
    await awaitResult(clock, kv.close());
    reading.resolve(chainOf(cluster));
    await clock.settle();
    expect([kv.view.id, cluster.openChannels]).toEqual([0, 0]);
  });
});

describe("the client's cache file of membership views", () => {
  const directories: string[] = [];
  afterEach(() => {
    for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
  });

  function freshFile(): string {
    const directory = mkdtempSync(join(tmpdir(), "quorate-views-"));
    directories.push(directory);
    return join(directory, "cluster.json.views");
  }

  test("returns the last saved bytes and leaves no temporary file", async () => {
    const path = freshFile();
    const store = viewFile(path);
    await expect(store.load()).rejects.toThrow("ENOENT");
    await Promise.all([store.save(utf8("one")), store.save(utf8("one"))]);
    await store.save(utf8("another"));
    expect(Buffer.from((await store.load()) as Uint8Array).toString()).toBe("another");
    expect(readdirSync(join(path, "..")).length).toBe(1);
    expect(readFileSync(path, "utf8")).toBe("another");
  });

  test("is by default the one next to the cluster file", async () => {
    const path = freshFile();
    const cluster = new FakeCluster({ clock: new FakeClock() });
    const clusterPath = path.replace(/\.views$/, "");
    writeFileSync(clusterPath, JSON.stringify(cluster.file));
    const { views } = await endsOf({ cluster: clusterPath, identity: newIdentity() });
    await views?.save(utf8("views"));
    await views?.saveAddresses?.(utf8("list"));
    expect([readFileSync(path, "utf8"), readFileSync(`${clusterPath}.addresses`, "utf8")]).toEqual(["views", "list"]);
  });

  test("is ignored and overwritten if it is invalid, and rejects a save to an unusable path", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    replaceAllMembers(cluster);
    const path = freshFile();
    writeFileSync(path, "no views");
    const views = viewFile(path);
    const opening = opened(cluster, clock, { views });
    // Reading the file takes real time.
    while (cluster.openChannels === 0) await new Promise((resolve) => setImmediate(resolve));
    const kv = await awaitResult(clock, opening, 10_000);
    expect(kv.view.id).toBe(4);
    const closing = kv.close();
    await clock.settle();
    await closing;
    // Closing waits for what is being saved.
    expect(readFileSync(path).length).toBeGreaterThan(1_000);
    const nowhere = viewFile(join(path, "no-directory"));
    await expect(nowhere.save(EMPTY)).rejects.toThrow("ENOTDIR");
  });
});
