/** `Administration` on fake replicas: results and error messages. */

import { describe, expect, test, vi } from "vitest";
import { Administration } from "../../../../admin/administration.ts";
import { Route } from "../../../../admin/route/route.ts";
import type { SignContext } from "../../../../admin/signers/signer.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { CLOSE_CODES } from "../../../../protocol/gateway/client-frames.ts";
import { DEFAULT_RETENTION } from "../../../../protocol/ordering/settings.ts";
import { LEVEL_2 } from "../../../support/levels.ts";
import { behaviours, crypto, FakeClock, FakeCluster } from "../../client/fake-replicas.ts";
import { awaitResult, errorOf, opened } from "../../client/fixture.ts";

test("an admin call with too few administrator keys fails, and states how many were given and how many must sign", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock, administrators: 3, threshold: 2 });
  for (const replica of cluster.replicas) {
    replica.behaviour = behaviours.says("REFUSED", utf8("NOT_ADMINISTRATOR"));
  }
  const administrators = cluster.world.administrators.slice(0, 1);
  const options = {
    cluster: cluster.file,
    identity: administrators[0] as Identity,
    voters: administrators,
    crypto,
    clock,
    transport: cluster,
  };
  const administration = await awaitResult(clock, Administration.open(options));
  expect(await errorOf(clock, administration.limitClients(7), 1_000)).toMatchObject({
    code: "NOT_ADMINISTRATOR",
    message: expect.stringMatching(/^2 of the cluster's administrators must sign; keys given: 1; .*--admin-key/),
    detail: { have: 1, need: 2 },
  });
  await awaitResult(clock, administration.close());
});

test("the admin client checks administrator keys against the current view, even if it starts with only the first view", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock });
  const [before] = cluster.world.administrators;
  const after = newIdentity(crypto);
  cluster.reconfigure(() => ({ type: "administrators", keys: [after.signKey], threshold: 1 }));
  const open = (administrators: readonly (typeof after)[]) =>
    Administration.open({
      cluster: cluster.file,
      identity: administrators[0] as Identity,
      voters: administrators,
      crypto,
      clock,
      transport: cluster,
    });
  const administration = await awaitResult(clock, open([after]), 10_000);
  await awaitResult(clock, administration.close());
  const refused = errorOf(clock, open([before as typeof after]), 10_000);
  expect(await refused).toMatchObject({ code: "NOT_ADMINISTRATOR" });
});

test("the admin client reports an unknown outcome if the replicas reject its key after a change was sent", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock });
  const { administrators } = cluster.world;
  const options = {
    cluster: cluster.file,
    identity: administrators[0] as Identity,
    voters: administrators,
    crypto,
    clock,
    transport: cluster,
  };
  const administration = await awaitResult(clock, Administration.open(options));
  for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
  const failure = administration.limitClients(7).catch((error) => error);
  await clock.advance(100);
  for (const replica of cluster.replicas) {
    replica.closeCode = CLOSE_CODES.NOT_A_CLIENT;
    cluster.disconnect(replica);
  }
  expect(await awaitResult(clock, failure, 1_000)).toMatchObject({
    code: "REFUSED",
    message: expect.stringContaining("the change may still take effect"),
    detail: { outcome: "unknown" },
  });
  await awaitResult(clock, administration.close());
});

test("close() ends a call that waits for its signer, and tells the signer", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock, level: LEVEL_NEWEST });
  const sign = vi.fn((_: Uint8Array, _context: SignContext) => new Promise<Uint8Array>(() => {}));
  const administrators = cluster.world.administrators.map(({ signKey }) => ({ signKey, sign }));
  const options = {
    cluster: cluster.file,
    voters: administrators,
    crypto,
    clock,
    transport: cluster,
  };
  const administration = await awaitResult(clock, Administration.open({ ...options, identity: newIdentity(crypto) }));
  const failure = administration.limitClients(7).catch((error) => error);
  await clock.advance(100);
  await awaitResult(clock, administration.close());
  expect(await awaitResult(clock, failure)).toMatchObject({ code: "CLOSED", detail: { outcome: "not-executed" } });
  expect(await errorOf(clock, administration.list())).toMatchObject({ code: "CLOSED" });
  expect(sign.mock.calls.map(([, { signal }]) => signal?.aborted)).toEqual([true]);
});

test("kv.level() returns protocol level 0 for a new cluster, and the new level after an upgrade", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock });
  const { administrators } = cluster.world;
  const kv = await awaitResult(clock, opened(cluster, clock));
  const options = {
    cluster: cluster.file,
    identity: administrators[0] as Identity,
    voters: administrators,
    crypto,
    clock,
    transport: cluster,
  };
  const administration = await awaitResult(clock, Administration.open(options));
  expect(await awaitResult(clock, kv.level(), 1_000)).toBe(0);
  await awaitResult(clock, administration.upgrade(1), 1_000);
  expect(await awaitResult(clock, kv.level(), 1_000)).toBe(1);
  await awaitResult(clock, administration.limitClients(7), 1_000);
  await awaitResult(clock, administration.close());
  await awaitResult(clock, kv.close());
});

describe("the cluster's history retention setting", () => {
  const LIMITS = { seconds: 86_400, changes: 10_000, bytes: 2 ** 32 };

  async function connected(level: number) {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock, level });
    const { administrators } = cluster.world;
    const options = {
      cluster: cluster.file,
      identity: administrators[0] as Identity,
      voters: administrators,
      crypto,
      clock,
      transport: cluster,
    };
    return { clock, cluster, administration: await awaitResult(clock, Administration.open(options)) };
  }

  test("starts with the default limits, and changes to those that the administrators set", async () => {
    const { clock, cluster, administration } = await connected(LEVEL_2);
    const kv = await awaitResult(clock, opened(cluster, clock));
    expect(await awaitResult(clock, kv.historyState())).toMatchObject(DEFAULT_RETENTION);
    await awaitResult(clock, administration.limitHistory(LIMITS), 1_000);
    expect(await awaitResult(clock, kv.historyState())).toEqual({ revision: 0n, oldest: 0n, ...LIMITS });
    await awaitResult(clock, administration.close());
    await awaitResult(clock, kv.close());
  });

  test("cannot be set below protocol level 2 or to limits outside the allowed range", async () => {
    const { clock, administration } = await connected(LEVEL_2 - 1);
    expect(await errorOf(clock, administration.limitHistory(LIMITS), 1_000)).toMatchObject({ code: "LEVEL_TOO_LOW" });
    for (const wrong of [{ seconds: 59 }, { changes: 9_999 }, { changes: 1e9 }, { bytes: 1.5 }, { bytes: undefined }]) {
      const limits = { ...LIMITS, ...wrong } as typeof LIMITS;
      expect(await errorOf(clock, administration.limitHistory(limits))).toMatchObject({ code: "INVALID_ARGUMENT" });
    }
    await awaitResult(clock, administration.close());
  });
});

test.each([0, 1, 2, 3])(
  "an admin client that was connected before the cluster's time jumped dates by the new time, although replica %d lies",
  async (liar) => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock, level: LEVEL_NEWEST });
    cluster.tellsTime = true;
    const dial = cluster.open.bind(cluster);
    vi.spyOn(cluster, "open").mockImplementation((member, events) => {
      const { aheadMs } = cluster;
      if (member.id === liar) cluster.aheadMs += (liar % 2 === 0 ? 1 : -1) * 50 * 60_000;
      const channel = dial(member, events);
      cluster.aheadMs = aheadMs;
      return channel;
    });
    const identity = cluster.world.administrators[0] as Identity;
    const options = { cluster: cluster.file, identity, crypto, clock, transport: cluster };
    const administration = await awaitResult(clock, Administration.open(options));
    cluster.aheadMs = 9 * 3_600_000;
    await clock.advance(60_000);
    await awaitResult(clock, administration.limitClients(7), 5_000);
    expect(Math.abs(administration.nowMs - clock.wallMs() - cluster.aheadMs)).toBeLessThan(5_000);
    await awaitResult(clock, administration.close());
  },
);

test("an admin call that fails for an expiry names the cause if the cluster's time is ahead", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock });
  cluster.tellsTime = true;
  cluster.aheadMs = 9 * 3_600_000;
  const identity = cluster.world.administrators[0] as Identity;
  const options = { cluster: cluster.file, identity, crypto, clock, transport: cluster };
  const route = await awaitResult(clock, Route.open(options), 5_000);
  const refusal = new QuorateError("INVALID_ARGUMENT", "it would have expired already");
  const call = route.call({}, () => Promise.reject(refusal));
  expect(await errorOf(clock, call)).toMatchObject({
    code: "INVALID_ARGUMENT",
    message: expect.stringMatching(/expired already; the cluster's time is 9 h ahead of this machine's clock/),
  });
  await awaitResult(clock, route.close());
});
