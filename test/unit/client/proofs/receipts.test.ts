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

describe("a receipt", () => {
  test("proves a key, an absent key, a prefix, a range and several ranges", async () => {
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

  test("proves an empty store, equal values and an empty value", async () => {
    const { put, verified } = await signingCluster();
    expect(await verified({ key: "a" })).toMatchObject({ revision: 0n, entries: [] });
    for (const [key, value] of Object.entries({ a: "same", b: "same", c: "" })) await put(key, value);
    expect((await verified({})).entries).toMatchObject([{ value: "same" }, { value: "same" }, { value: "" }]);
  });

  test("has the write time for a past revision, and the current time for the newest state", async () => {
    const { put, verified, clock } = await signingCluster();
    const writtenMs = clock.wallMs();
    const { revision } = await put("a", "old");
    await clock.advance(500);
    await put("a", "new");
    await clock.advance(500);
    expect(await verified({ key: "a", revision })).toMatchObject({ timeMs: writtenMs, entries: [{ value: "old" }] });
    expect(await verified({ key: "a" })).toMatchObject({ timeMs: clock.wallMs(), entries: [{ value: "new" }] });
  });

  test("proves the changes of a transaction", async () => {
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

  test("for a namespace has the full keys, and none outside the prefix", async () => {
    const { put, receipt, clock, cluster } = await signingCluster();
    for (const key of ["n/a", "o"]) await put(key, "1");
    const { text } = await awaitResult(clock, receipt({}, new Scope(textCodec).namespace("n/")));
    expect(verifyReceipt(text, { cluster: cluster.file }).entries).toMatchObject([{ key: "n/a" }]);
  });
});

describe("getting a receipt", () => {
  test("takes one round of signatures, plus one ordered request unless a revision is given", async () => {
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

  test("fetches large values from only one replica, in the same round as the signatures", async () => {
    const { put, verified, cluster } = await signingCluster();
    await put("a", LARGE);
    expect((await verified({ key: "a" })).get("a")).toMatchObject({ value: LARGE });
    expect([cluster.asked.length, cluster.sentValues.length]).toEqual([4, 1]);
  });

  test("leaves no timer behind", async () => {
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
  "MUST_SIGN forever": raw(EMPTY, "MUST_SIGN"),
  "a view that does not exist": (honest) => saying(honest, { view: 9 }),
  "an unknown-command error": raw(encodeResults([encodeStoreResult(NO_COMMAND)])),
  "a NOT_PERMITTED refusal": raw(utf8("NOT_PERMITTED"), "REFUSED"),
  ...Object.fromEntries(DECLINES.map((reason) => [reason, declining(reason)])),
};

describe("getting a receipt with lying replicas", () => {
  test.each(Object.entries(LIES))("succeeds if two of seven answer first with: %s", async (_, lie) => {
    const { put, verified, cluster } = await signingCluster({ n: 7 });
    await put("a", "true");
    for (const { id } of cluster.replicas) cluster.lies.set(id, id < 2 ? lie : late);
    expect((await verified({ key: "a" }, 200)).get("a")).toMatchObject({ value: "true" });
    expect(cluster.asked.length).toBeLessThan(20);
  });

  test.each(["silence", "false values", "no values", "NOT_READY for ever", "a note without the key", "COMPACTED"])(
    "succeeds if the replica chosen to send large values answers with: %s",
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

  test("times out if f+1 replicas lie, and the error states what each of them did", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    await put("a", "true");
    cluster.lies.set(0, hidingKeys).set(1, LIES["a false signature on the true note"] as Lie);
    expect(await errorOf(clock, receipt({ key: "a", timeoutMs: 3_000 }), 3_100)).toMatchObject({
      code: "TIMEOUT",
      message:
        "timed out: 2 of the 3 required replicas have signed; replica 0 signed a different note; replica 1 sent an invalid answer; try again",
    });
  });

  test("succeeds although a liar and a replica that has not yet seen a grant answer NOT_PERMITTED", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    await put("a", "true");
    cluster.lies.set(0, declining("NOT_PERMITTED")).set(1, declining("NOT_PERMITTED"));
    clock.after(500, () => cluster.lies.delete(1));
    expect((await awaitResult(clock, receipt({ key: "a" }), 1_100)).signers).toEqual([1, 2, 3]);
  });

  test("does not let one liar determine the oldest revision in a COMPACTED error", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    const { revision } = await put("a", "true");
    for (const { id } of cluster.replicas) cluster.lies.set(id, declining("COMPACTED", id === 0 ? 999 : 5));
    expect(await errorOf(clock, receipt({ key: "a", revision }))).toMatchObject({
      code: "COMPACTED",
      detail: { oldest: 5n },
    });
  });

  test("keeps a valid signature even if its replica later signs a different note", async () => {
    const { put, verified, cluster, clock } = await signingCluster();
    await put("a", "true");
    cluster.lies.set(3, silent);
    clock.after(500, () => cluster.lies.set(0, hidingKeys));
    expect((await verified({ key: "a", graceMs: 1_500 }, 1_600)).signers).toEqual([0, 1, 2]);
  });

  test("counts only a replica's first answer to each request", async () => {
    const { put, receipt, cluster, clock } = await signingCluster();
    await put("a", "true");
    cluster.lies.set(0, (honest, replica) => [...hidingKeys(honest, replica), ...saying(honest)]);
    expect((await awaitResult(clock, receipt({ key: "a" }))).signers).toEqual([1, 2, 3]);
  });
});

describe("getting a receipt from replicas that cannot sign yet", () => {
  test("retries only the replica that was not ready", async () => {
    const { put, verified, cluster, clock } = await signingCluster();
    await put("a", "1");
    cluster.lies.set(0, silent).set(1, () => [NOT_READY]);
    clock.after(50, () => cluster.lies.delete(1));
    expect((await verified({ key: "a" }, 100)).signers).toEqual([1, 2, 3]);
    expect(cluster.asked.filter((id) => id !== 1).length).toBe(3);
  });

  test("asks a replica again after it reconnects", async () => {
    const { put, verified, cluster, clock } = await signingCluster();
    const { revision } = await put("a", "1");
    cluster.lies.set(0, silent).set(1, silent);
    clock.after(10, () => {
      cluster.lies.delete(1);
      cluster.disconnect(cluster.replica(1));
    });
    expect((await verified({ key: "a", revision }, 900)).signers).toEqual([1, 2, 3]);
  });

  test("signs the request for a replica that answers MUST_SIGN", async () => {
    const { put, verified, cluster } = await signingCluster();
    await put("a", "1");
    const demanding: Lie = (honest, replica) =>
      replica.received.at(-1)?.envelope.authenticator.type === "signature"
        ? saying(honest)
        : raw(EMPTY, "MUST_SIGN")(honest, replica);
    cluster.lies.set(0, silent).set(1, demanding);
    expect((await verified({ key: "a" }, 100)).signers).toEqual([1, 2, 3]);
  });

  test("collects the new members' signatures and includes the view link if the view changes meanwhile", async () => {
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

  test("retries at a later revision if the current one is compacted before the replicas sign", async () => {
    const { put, verified, cluster } = await signingCluster();
    await put("a", "1");
    for (const { id } of cluster.replicas) cluster.lies.set(id, declining("COMPACTED", 2));
    cluster.onSign = () => void (cluster.asked.length > 4 && cluster.lies.clear());
    expect((await verified({ key: "a" })).get("a")).toMatchObject({ value: "1" });
    expect(cluster.executed.length).toBe(3);
  });
});

describe("a receipt request fails immediately", () => {
  test.each([{}, { revision: 1n }])("below level 6, with options %o", async (asked) => {
    const { put, receipt, clock } = await signingCluster({ level: 5 });
    await put("a", "1");
    expect(await errorOf(clock, receipt(asked))).toMatchObject({ code: "LEVEL_TOO_LOW", detail: { needed: 6 } });
  });

  test("in crash mode, before anything is sent", async () => {
    const { receipt, clock, cluster } = await signingCluster({ mode: "cft", n: 3 });
    expect(await errorOf(clock, receipt({}))).toMatchObject({ code: "REFUSED", detail: { reason: "CRASH_MODE" } });
    expect(cluster.replicas.flatMap(({ received }) => received)).toEqual([]);
  });

  test.each([{}, { revision: 1n }])("if the cluster runs another service, with options %o", async (asked) => {
    const service = () => ({ load: () => undefined, execute: () => utf8("42"), query: () => null });
    const { receipt, clock } = await signingCluster({ service });
    expect(await errorOf(clock, receipt(asked))).toMatchObject({
      message: expect.stringContaining("a service other than"),
    });
  });

  test.each([{ revision: 9n }, { changesAfter: 9n }])("for a future revision, with options %o", async (asked) => {
    const { put, receipt, clock } = await signingCluster();
    await put("a", "1");
    expect(await errorOf(clock, receipt(asked))).toMatchObject({ code: "FUTURE_REVISION" });
  });

  test("if the values exceed the size limit", async () => {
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
  ])("for the invalid options %o", async (asked) => {
    const { receipt, clock } = await signingCluster();
    expect(await errorOf(clock, receipt(asked))).toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  test("on an abort signal or when the connection is closed", async () => {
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
