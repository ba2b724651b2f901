/** `kv.receipt` against replicas with real notaries, of which some lie (protocol section 12, "Signing notes"). */
import { describe, expect, test } from "vitest";
import { utf8 as textCodec } from "../../../../client/base/codecs.ts";
import { Scope } from "../../../../client/commands/scope.ts";
import { op } from "../../../../client/kv/operations.ts";
import type { ReceiptOptions } from "../../../../client/proofs/receipt-types.ts";
import { verifyReceipt } from "../../../../client/proofs/verify-receipt-node.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { DECLINES } from "../../../../protocol/proofs/sign.ts";
import { encodeResults, NO_COMMAND } from "../../../../protocol/store/commands.ts";
import { encodeStoreResult } from "../../../../protocol/store/store-commands.ts";
import { type Answer, crypto } from "../fake-replicas.ts";
import { awaitResult, errorOf, outcomeOf } from "../fixture.ts";
import { declining, hidingKeys, type Lie, NOT_READY, saying, signing, signingCluster } from "./signing-cluster.ts";

const LARGE = "v".repeat(100_000);
const silent: Lie = () => [];
const late: Lie = (honest) => saying(honest, { delayMs: 100 });
const raw =
  (result: Uint8Array, status: Answer["status"] = "OK"): Lie =>
  () => [{ status, body: "full", result }];

describe("what a receipt says", () => {
  test("a key, an absent key, a prefix, a range and several ranges", async () => {
    const { put, verified, kv } = await signingCluster();
    for (const key of ["a/1", "a/2", "b"]) await put(key, `of ${key}`);
    const keysOf = async (asked: ReceiptOptions) => (await verified(asked)).entries.map(({ key }) => key);
    expect((await verified({ key: "b" })).get("b")).toMatchObject({
      value: "of b",
      writer: kv.clientId,
      modRevision: 3n,
    });
    expect((await verified({ key: "c" })).get("c")).toBe(null);
    expect(await keysOf({ prefix: "a/" })).toEqual(["a/1", "a/2"]);
    expect(await keysOf({ from: "a/2" })).toEqual(["a/2", "b"]);
    expect(await keysOf({})).toEqual(["a/1", "a/2", "b"]);
    expect(await keysOf({ ranges: ["b", { prefix: "a/2" }, utf8("a/2")] })).toEqual(["a/2", "b"]);
  });

  test("an empty store, equal values and an empty value", async () => {
    const { put, verified } = await signingCluster();
    expect(await verified({ key: "a" })).toMatchObject({ revision: 0n, entries: [] });
    for (const [key, value] of Object.entries({ a: "same", b: "same", c: "" })) await put(key, value);
    expect((await verified({})).entries).toMatchObject([{ value: "same" }, { value: "same" }, { value: "" }]);
  });

  test("an old revision has its own time, and the newest state has the time of the call", async () => {
    const { put, verified, clock } = await signingCluster();
    const writtenMs = clock.wallMs();
    const { revision } = await put("a", "old");
    await clock.advance(500);
    await put("a", "new");
    await clock.advance(500);
    expect(await verified({ key: "a", revision })).toMatchObject({ timeMs: writtenMs, entries: [{ value: "old" }] });
    expect(await verified({ key: "a" })).toMatchObject({ timeMs: clock.wallMs(), entries: [{ value: "new" }] });
  });

  test("the changes of a transaction", async () => {
    const { put, verified, kv, clock } = await signingCluster();
    await put("b", "1");
    const { revision } = await awaitResult(
      clock,
      kv.txn().do(op.put("c", "2"), op.delete("b"), op.put("a", "3")).commit(),
    );
    await put("a", "later");
    expect((await verified({ revision, changesAfter: revision - 1n })).entries).toMatchObject([
      { type: "put", key: "a", value: "3" },
      { type: "delete", key: "b", writer: kv.clientId },
      { type: "put", key: "c", value: "2" },
    ]);
  });

  test("a namespace adds its prefix, and reaches no key outside it", async () => {
    const { put, receipt, clock, cluster } = await signingCluster();
    for (const key of ["n/a", "o"]) await put(key, "1");
    const { text } = await awaitResult(clock, receipt({}, new Scope(textCodec).namespace("n/")));
    expect(verifyReceipt(text, { cluster: cluster.file }).entries).toMatchObject([{ key: "n/a" }]);
  });
});

describe("what a receipt costs", () => {
  test("one ordered request and one round of signatures; for a write, that write", async () => {
    const { put, verified, cluster } = await signingCluster();
    const { revision } = await put("a", "1");
    await verified({ key: "a", revision });
    expect([cluster.executed.length, cluster.asked.toSorted()]).toEqual([1, [0, 1, 2, 3]]);
    await verified({ key: "a" });
    expect([cluster.executed.length, cluster.asked.length]).toEqual([2, 8]);
    expect(
      cluster.replicas.map(({ received }) => received.filter(({ request }) => request.kind === "unordered").length),
    ).toEqual([2, 2, 2, 2]);
  });

  test("large values come from one replica, in the same round", async () => {
    const { put, verified, cluster } = await signingCluster();
    await put("a", LARGE);
    expect((await verified({ key: "a" })).get("a")).toMatchObject({ value: LARGE });
    expect([cluster.asked.length, cluster.sentValues.length]).toEqual([4, 1]);
  });

  test("no timer is left", async () => {
    const { put, verified, cluster, clock } = await signingCluster();
    const { revision } = await put("a", "1");
    await clock.advance(100);
    const { timers } = clock;
    cluster.lies.set(0, () => [NOT_READY]);
    await verified({ key: "a", revision });
    expect(clock.timers).toBe(timers);
  });
});

const LIES: Record<string, Lie> = {
  silence: silent,
  "a note without the key": hidingKeys,
  "a note of another time": signing((note) => ({ ...note, timeMs: note.timeMs + 1 })),
  "a note of another view": signing((note) => ({ ...note, view: 7 })),
  "a false signature on the true note": (honest) => saying({ ...honest, signature: new Uint8Array(64).fill(7) }),
  "a signature of another key": (honest) =>
    saying({ ...honest, signature: crypto.signer(new Uint8Array(32))(honest.text) }),
  "a signed text that is no note": (honest, { identity }) =>
    saying({ ...honest, text: utf8("no"), signature: crypto.signer(identity.signSeed)(utf8("no")) }),
  "its answer many times": (honest) => [...saying(honest), ...saying(honest), ...saying(honest)],
  "false values": (honest) => saying({ ...honest, values: [utf8("false")] }),
  "no values": (honest) => saying({ ...honest, values: null }),
  "too many values": (honest) => saying({ ...honest, values: [...(honest.values ?? []), EMPTY] }),
  "a huge note": (honest) => saying({ ...honest, text: new Uint8Array(7_000_000) }),
  "a huge refusal": raw(new Uint8Array(7_000_000), "REFUSED"),
  "bytes that are no answer": raw(utf8("nonsense")),
  "NOT_READY for ever": () => [NOT_READY],
  "MUST_SIGN for ever": raw(EMPTY, "MUST_SIGN"),
  "a view that does not exist": (honest) => saying(honest, { view: 9 }),
  "that it knows no such command": raw(encodeResults([encodeStoreResult(NO_COMMAND)])),
  "that the client has no rights": raw(utf8("NOT_PERMITTED"), "REFUSED"),
  ...Object.fromEntries(DECLINES.map((reason) => [reason, declining(reason)])),
};

describe("liars: f replicas can delay a receipt, but neither prevent nor falsify it", () => {
  test.each(Object.entries(LIES))("two of seven send %s, before the others answer", async (_, lie) => {
    const { put, verified, cluster } = await signingCluster({ n: 7 });
    await put("a", "true");
    for (const { id } of cluster.replicas) cluster.lies.set(id, id < 2 ? lie : late);
    expect((await verified({ key: "a" }, 200)).get("a")).toMatchObject({ value: "true" });
    expect(cluster.asked.length).toBeLessThan(20);
  });

  test.each(["silence", "false values", "no values", "NOT_READY for ever", "a note without the key", "COMPACTED"])(
    "the replica that is asked for large values sends %s",
    async (name) => {
      const { put, verified, cluster } = await signingCluster();
      await put("a", LARGE);
      let liar: number | undefined;
      const lie: Lie = (honest, replica) => {
        if (honest.values) liar ??= replica.id;
        return replica.id === liar ? (LIES[name] as Lie)(honest, replica) : saying(honest);
      };
      for (const { id } of cluster.replicas) cluster.lies.set(id, lie);
      expect((await verified({ key: "a" }, name === "silence" ? 1_100 : 0)).get("a")).toMatchObject({ value: LARGE });
    },
  );

  test("f + 1 replicas prevent it, and the error says what each one did", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    await put("a", "true");
    cluster.lies.set(0, hidingKeys).set(1, LIES["a false signature on the true note"] as Lie);
    expect(await errorOf(clock, receipt({ key: "a", timeoutMs: 3_000 }), 3_100)).toMatchObject({
      code: "TIMEOUT",
      message:
        "timed out: 2 of the 3 required replicas have signed; replica 0 signed a different note; replica 1 sent an invalid answer; try again",
    });
  });

  test("a liar and a replica that does not know of a grant yet do not end the call", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    await put("a", "true");
    cluster.lies.set(0, declining("NOT_PERMITTED")).set(1, declining("NOT_PERMITTED"));
    clock.after(500, () => cluster.lies.delete(1));
    expect((await awaitResult(clock, receipt({ key: "a" }), 1_100)).signers).toEqual([1, 2, 3]);
  });

  test("a liar does not choose the oldest revision of an error", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    const { revision } = await put("a", "true");
    for (const { id } of cluster.replicas) cluster.lies.set(id, declining("COMPACTED", id === 0 ? 999 : 5));
    expect(await errorOf(clock, receipt({ key: "a", revision }))).toMatchObject({
      code: "COMPACTED",
      detail: { oldest: 5n },
    });
  });

  test("a liar cannot take back its signature while the client waits for a further replica", async () => {
    const { put, verified, cluster, clock } = await signingCluster();
    await put("a", "true");
    cluster.lies.set(3, silent);
    clock.after(500, () => cluster.lies.set(0, hidingKeys));
    expect((await verified({ key: "a", graceMs: 1_500 }, 1_600)).signers).toEqual([0, 1, 2]);
  });

  test("a replica is heard once for each request", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    await put("a", "true");
    cluster.lies.set(0, (honest, replica) => [...hidingKeys(honest, replica), ...saying(honest)]);
    expect((await awaitResult(clock, receipt({ key: "a" }))).signers).toEqual([1, 2, 3]);
  });
});

describe("replicas that cannot sign yet", () => {
  test("are asked again, and the others are not", async () => {
    const { put, verified, cluster, clock } = await signingCluster();
    await put("a", "1");
    cluster.lies.set(0, silent).set(1, () => [NOT_READY]);
    clock.after(50, () => cluster.lies.delete(1));
    expect((await verified({ key: "a" }, 100)).signers).toEqual([1, 2, 3]);
    expect(cluster.asked.filter((id) => id !== 1).length).toBe(3);
  });

  test("a replica is asked when its connection is back", async () => {
    const { put, verified, cluster, clock } = await signingCluster();
    const { revision } = await put("a", "1");
    cluster.lies.set(0, silent).set(1, silent);
    clock.after(10, () => {
      cluster.lies.delete(1);
      cluster.disconnect(cluster.replica(1));
    });
    expect((await verified({ key: "a", revision }, 900)).signers).toEqual([1, 2, 3]);
  });

  test("a request is signed for a replica that demands it", async () => {
    const { put, verified, cluster } = await signingCluster();
    await put("a", "1");
    const demanding: Lie = (honest, replica) =>
      replica.received.at(-1)?.envelope.authenticator.type === "signature"
        ? saying(honest)
        : raw(EMPTY, "MUST_SIGN")(honest, replica);
    cluster.lies.set(0, silent).set(1, demanding);
    expect((await verified({ key: "a" }, 100)).signers).toEqual([1, 2, 3]);
  });

  test("if the view changes in between, the new members sign, and the receipt has the view link", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    const { revision } = await put("a", "1");
    cluster.lies.set(2, () => [NOT_READY]).set(3, () => [NOT_READY]);
    const pending = receipt({ key: "a", revision });
    await clock.advance(50);
    cluster.reconfigure((view) => cluster.world.replacing(view, 0, 4));
    cluster.lies.clear();
    const { text } = await awaitResult(clock, pending, 900);
    const proven = verifyReceipt(text, { cluster: cluster.file });
    expect(proven).toMatchObject({ view: 1, current: true, entries: [{ value: "1" }] });
    expect(proven.signers).not.toContain(0);
  });

  test("if the history of the present is removed before the replicas sign, a later revision is taken", async () => {
    const { put, verified, cluster } = await signingCluster();
    await put("a", "1");
    for (const { id } of cluster.replicas) cluster.lies.set(id, declining("COMPACTED", 2));
    cluster.onSign = () => void (cluster.asked.length > 4 && cluster.lies.clear());
    expect((await verified({ key: "a" })).get("a")).toMatchObject({ value: "1" });
    expect(cluster.executed.length).toBe(3);
  });
});

describe("refusals come at once", () => {
  test.each([{}, { revision: 1n }])("below level 6, %o", async (asked) => {
    const { put, receipt, clock } = await signingCluster({ level: 5 });
    await put("a", "1");
    expect(await errorOf(clock, receipt(asked))).toMatchObject({ code: "LEVEL_TOO_LOW", detail: { needed: 6 } });
  });

  test("in crash mode, before anything is sent", async () => {
    const { receipt, clock, cluster } = await signingCluster({ mode: "cft", n: 3 });
    expect(await errorOf(clock, receipt({}))).toMatchObject({ code: "REFUSED", detail: { reason: "CRASH_MODE" } });
    expect(cluster.replicas.flatMap(({ received }) => received)).toEqual([]);
  });

  test.each([{}, { revision: 1n }])("with another service, %o", async (asked) => {
    const service = () => ({ load: () => undefined, execute: () => utf8("42"), query: () => null });
    const { receipt, clock } = await signingCluster({ service });
    expect(await errorOf(clock, receipt(asked))).toMatchObject({
      message: expect.stringContaining("a service other than"),
    });
  });

  test.each([{ revision: 9n }, { changesAfter: 9n }])("for a revision that does not exist, %o", async (asked) => {
    const { put, receipt, clock } = await signingCluster();
    await put("a", "1");
    expect(await errorOf(clock, receipt(asked))).toMatchObject({ code: "FUTURE_REVISION" });
  });

  test("for too many values", async () => {
    const { put, receipt, clock } = await signingCluster();
    for (const key of "abc") await put(key, "v".repeat(1_500_000));
    expect(await errorOf(clock, receipt({}))).toMatchObject({ code: "NOTE_TOO_LARGE" });
  });

  test.each<ReceiptOptions>([
    { key: "a", prefix: "a" },
    { ranges: ["a"], to: "b" },
    { key: undefined },
    { key: null as never },
    { ranges: [{ key: "a" } as never] },
    { ranges: [] },
    { ranges: "a" as never },
    { ranges: [null as never] },
    { ranges: [..."abcdefghijklmnopq"] },
    { from: "b", to: "a" },
    { revision: 0n },
    { revision: 1 as never },
    { revision: 1n, changesAfter: 2n },
    { graceMs: -1 },
  ])("for %o", async (asked) => {
    const { receipt, clock } = await signingCluster();
    expect(await errorOf(clock, receipt(asked))).toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  test("after a signal, and after close", async () => {
    const { put, receipt, clock, cluster, kv } = await signingCluster();
    const { revision } = await put("a", "1");
    for (const { id } of cluster.replicas) cluster.lies.set(id, silent);
    expect(await errorOf(clock, receipt({ revision, signal: AbortSignal.abort() }))).toMatchObject({ code: "ABORTED" });
    const controller = new AbortController();
    const [first, second] = [receipt({ revision, signal: controller.signal }), receipt({ revision })];
    controller.abort();
    expect(await errorOf(clock, first)).toMatchObject({ code: "ABORTED" });
    const closed = kv.close();
    expect(await errorOf(clock, second)).toMatchObject({ code: "CLOSED" });
    expect(await errorOf(clock, receipt({ revision }))).toMatchObject({ code: "CLOSED" });
    await outcomeOf(clock, closed);
  });
});
