/** The SDK counts the answers that no correct replica gives, and no others (protocol section 3, "Wrong answers"). */
import { describe, expect, test } from "vitest";
import { openService } from "../../../../client/open.ts";
import type { WrongAnswer } from "../../../../client/requests/wrong-answers.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { EARLIER_DECODED_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import { encodeStoreCommand, encodeStoreResult, type StoreResult } from "../../../../protocol/store/store-commands.ts";
import { type Answer, type Behaviour, behaviours, crypto } from "../fake-replicas.ts";
import { awaitResult, connected, type Fixture } from "../fixture.ts";

const NOOP = encodeStoreCommand({ type: "noop", payload: EMPTY, replyBytes: 8 });
const GET = encodeStoreCommand({ type: "get", key: utf8("k") });
const REFUSED = { type: "refused", code: "NOT_PERMITTED", message: "no" } as const;
const NOBODY = [0, 0, 0, 0];

function found(value: string, modRevision: number): StoreResult {
  return { type: "found", value: utf8(value), createRevision: 1, modRevision, version: 1 };
}

function entryAt(value: string, revision: number): StoreResult {
  const entry = { key: utf8("k"), value: utf8(value), createRevision: 1, modRevision: 1, version: 1, lease: EMPTY };
  return { type: "entryAt", revision, entry };
}

function says(given: StoreResult, more: Partial<Answer> = {}): Behaviour {
  const result = encodeResults([encodeStoreResult(given)]);
  return () => ({ status: "OK", body: "full", result, ...more });
}

const counts = ({ kv }: Fixture) => kv.replicas().map(({ wrongAnswers }) => wrongAnswers);

/** Replica 0 answers first, and replica 3 after the quorum. */
describe.for([0, 3])("replica %i", (odd) => {
  async function answered(ask: (fixture: Fixture) => Promise<unknown>, own: Behaviour, others: Behaviour | null) {
    const fixture = await connected();
    for (const replica of fixture.cluster.replicas) replica.behaviour = replica.id === odd ? own : others;
    await awaitResult(fixture.clock, ask(fixture));
    await fixture.clock.advance(100);
    return counts(fixture);
  }
  const expected = (count: number) => NOBODY.map((_, id) => (id === odd ? count : 0));
  const lie = behaviours.wrongResult;

  test.for<[string, number, Behaviour]>([
    ["another result", 1, lie],
    ["another result, 50 ms late", 1, (honest) => ({ ...lie(honest), delayMs: 50 })],
    ["another result twice", 1, (honest) => [lie(honest), lie(honest)]],
    ["another result that it retracts", 1, (honest) => [lie(honest), honest]],
    ["another digest", 1, (honest) => ({ ...lie(honest), body: "digest" })],
    ["another result in the name of another replica", 0, (honest) => ({ ...lie(honest), replica: 1 })],
    ["a result that is gone", 0, behaviours.gone],
    ["a body that was altered", 0, behaviours.wrongBody],
    ["another status", 0, behaviours.says("ACKED")],
  ])("answers a write with %s, which counts %i times", async ([, count, own]) => {
    expect(await answered(({ kv }) => kv.put("k", "v"), own, null)).toEqual(expected(count));
  });

  test.for<[string, number, Behaviour]>([
    ["another value at the quorum's position", 1, says(found("lie", 1), { position: 7 })],
    ["absence at the quorum's position", 1, says({ type: "absent", revision: 7 }, { position: 7 })],
    ["another value for the same modRevision", 1, says(found("lie", 5), { position: 9 })],
    ["an older value", 0, says(found("old", 2), { position: 4 })],
    ["a newer absence", 0, says({ type: "absent", revision: 8 }, { position: 8 })],
    ["a refusal", 0, says(REFUSED, { position: 7 })],
    ["a digest alone", 0, says(REFUSED, { position: 7, body: "digest" })],
    [
      "a refusal whose body was replaced",
      0,
      says(found("lie", 5), { position: 7, resultDigest: crypto.sha256(encodeResults([encodeStoreResult(REFUSED)])) }),
    ],
  ])("answers a get with %s, which counts %i times", async ([, count, own]) => {
    const others = says(found("v", 5), { position: 7 });
    expect(await answered(({ kv }) => kv.get("k"), own, others)).toEqual(expected(count));
  });

  test.for<[string, number, StoreResult]>([
    ["another value", 1, entryAt("lie", 3)],
    ["a later revision", 0, entryAt("new", 4)],
    ["a compaction", 0, { type: "compacted", oldest: 4 }],
  ])("answers a read at a revision with %s, which counts %i times", async ([, count, given]) => {
    const [own, others] = [says(given, { position: 4 }), says(entryAt("v", 3), { position: 3 })];
    expect(await answered(({ kv }) => kv.service.invokeUnordered(GET), own, others)).toEqual(expected(count));
  });

  test.for<[string, number, Behaviour]>([
    ["a value", 1, says(found("lie", 1))],
    ["garbage", 1, lie],
    ["a refusal", 0, says(REFUSED)],
  ])("answers a noop with %s, which counts %i times", async ([, count, own]) => {
    expect(await answered(({ kv }) => kv.service.invokeUnordered(NOOP), own, null)).toEqual(expected(count));
  });

  test("refuses an ordered read that the quorum answers with a large value", async () => {
    const large = says({ type: "noop", payload: new Uint8Array(EARLIER_DECODED_BYTES_MAX + 1) });
    const ask = ({ kv }: Fixture) => kv.service.invokeOrdered(GET);
    // The client keeps no large result to compare late replies with.
    expect(await answered(ask, says(REFUSED), large)).toEqual(expected(odd === 0 ? 1 : 0));
  });
});

test.for([1, 2, 3])("replica %i cannot frame one that is ahead by naming its position", async (faulty) => {
  const fixture = await connected();
  for (const replica of fixture.cluster.replicas)
    replica.behaviour = says(found("old", 1), { position: replica.id === faulty ? 2 : 1 });
  fixture.cluster.replica(0).behaviour = says(found("new", 2), { position: 2 });
  await awaitResult(fixture.clock, fixture.kv.get("k"));
  expect(counts(fixture)).toEqual(NOBODY);
});

test("a leader that forges a collected reply is counted, and the followers whose MACs it attaches are not", async () => {
  const fixture = await connected({ prepare: (cluster) => cluster.lead(0) });
  const { clock, cluster, kv } = fixture;
  await awaitResult(clock, kv.put("k", "first"));
  await awaitResult(clock, kv.put("k", "sample"));
  cluster.leader.collecting = ({ own, others }) => ({ own: behaviours.wrongResult(own), others });
  await awaitResult(clock, kv.put("k", "v"), 1_000);
  expect(counts(fixture)).toEqual([1, 0, 0, 0]);
});

test.for<[string, number]>([
  ["secret", 0],
  ["forged", 1],
])(
  "a late reply with the value %s counts %i times after the program has wiped its own copy",
  async ([value, count]) => {
    const fixture = await connected();
    for (const replica of fixture.cluster.replicas) replica.behaviour = says(found("secret", 5));
    // The version makes the digest differ, as the result for another key in the same request would.
    fixture.cluster.replica(3).behaviour = says({ ...found(value, 5), version: 2 } as StoreResult, { delayMs: 50 });
    const raw = { name: "raw", encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes };
    (await awaitResult(fixture.clock, fixture.kv.withCodec(raw).get("k")))?.value.fill(0);
    await fixture.clock.advance(100);
    expect(counts(fixture)).toEqual([0, 0, 0, count]);
  },
);

test("a late reply is judged only while its request is among the last 128", async () => {
  const fixture = await connected();
  fixture.cluster.replica(3).behaviour = (honest) => ({ ...behaviours.wrongResult(honest), delayMs: 10 });
  for (let write = 0; write < 140; write++) await awaitResult(fixture.clock, fixture.kv.put("k", "v"));
  await fixture.clock.advance(10);
  expect(counts(fixture)).toEqual([0, 0, 0, 128]);
});

test("the listener gets each wrong answer, and its errors harm no call", async () => {
  const heard: WrongAnswer[] = [];
  const onWrongAnswer = (answer: WrongAnswer) => {
    if (heard.push(answer) === 1) throw new Error("thrown");
    return Promise.reject(new Error("rejected"));
  };
  const { clock, cluster, kv } = await connected({ onWrongAnswer });
  cluster.replica(1).behaviour = behaviours.wrongResult;
  for (const value of ["a", "b"]) await awaitResult(clock, kv.put("k", value));
  expect(heard).toEqual(Array(2).fill({ replica: 1, timeMs: clock.wallMs() }));
  expect(kv.replicas()[1]).toMatchObject({ connected: true, wrongAnswers: 2, lastWrongAnswerMs: clock.wallMs() });
  expect(kv.replicas()[0]).not.toHaveProperty("lastWrongAnswerMs");
});

test("another service's queries never count, but its ordered commands do", async () => {
  const { clock, cluster } = await connected();
  const ends = { cluster: cluster.file, identity: newIdentity(crypto), crypto, transport: cluster, clock };
  const service = await awaitResult(clock, openService(ends));
  cluster.replica(0).behaviour = behaviours.wrongResult;
  await awaitResult(clock, service.invokeUnordered(NOOP));
  expect(service.replicas()[0]?.wrongAnswers).toBe(0);
  await awaitResult(clock, service.invokeOrdered(NOOP));
  expect(service.replicas()[0]?.wrongAnswers).toBe(1);
});

test("nothing counts in crash mode", async () => {
  const fixture = await connected({ n: 3, mode: "cft" });
  fixture.cluster.replica(0).behaviour = behaviours.wrongResult;
  await awaitResult(fixture.clock, fixture.kv.put("k", "v"));
  expect(counts(fixture)).toEqual([0, 0, 0]);
});

test("an onReply that wipes its bytes neither spoils the result nor hides a liar", async () => {
  const fixture = await connected();
  for (const replica of fixture.cluster.replicas) replica.behaviour = says(found(replica.id ? "secret" : "forged", 5));
  const read = fixture.kv.service.invokeUnordered(GET, { onReply: ({ result }) => void result?.fill(0) });
  expect([...(await awaitResult(fixture.clock, read))]).toEqual([...encodeStoreResult(found("secret", 5))]);
  expect(counts(fixture)).toEqual([1, 0, 0, 0]);
});
