// Tier: slow-unit
/**
 * What a replica signs, and what it refuses (protocol section 12, "Signing notes"). The store and the executor are the
 * real ones.
 */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { bytesOf, EMPTY, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { LEVEL_ENTRY } from "../../../protocol/base/levels.ts";
import { KEY_COST, READ_BYTES_PER_COST, REQUEST_COST } from "../../../protocol/base/limits.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { decodeGatewayFrame } from "../../../protocol/gateway/client-frames.ts";
import { ALL_RIGHTS, type Rights } from "../../../protocol/ordering/grants.ts";
import { EVERYBODY } from "../../../protocol/ordering/request.ts";
import { entriesOf, type Note, parseNote } from "../../../protocol/proofs/note.ts";
import {
  decodeSign,
  decodeSignAnswer,
  encodeSign,
  NOTE_SCANNED_MAX,
  type Question,
} from "../../../protocol/proofs/sign.ts";
import { decodeResults, NO_COMMAND } from "../../../protocol/store/commands.ts";
import { EVERY_KEY, rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import {
  decodeStoreCommand,
  decodeStoreResult,
  encodeStoreCommand,
  type StoreCommand,
} from "../../../protocol/store/store-commands.ts";
import { type Heads, Notary } from "../../../server/proofs/notary.ts";
import { Authenticity } from "../../../server/requests/authenticity.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import { buildIntake } from "../../support/intake.ts";
import { LEVEL_6 } from "../../support/levels.ts";
import { searched } from "../../support/soak.ts";
import { identityOf } from "../archive/fixture.ts";
import { cluster, EVERYBODY_KNOWN, SELF, TestClient, TestConnection } from "../requests/intake-requests.ts";
import { ALICE, Bench, request } from "../service/fixtures.ts";

const START_MS = 1_790_000_000_000;
const ROOT = crypto.sha256(utf8("a root"));

const put = (key: string, value = "v"): StoreCommand => ({
  type: "put",
  key: bytesOf(key),
  value: bytesOf(value),
  ifRevision: null,
});
const remove = (key: string): StoreCommand => ({ type: "delete", key: bytesOf(key), ifRevision: null });
const txn = (...operations: StoreCommand[]): StoreCommand => ({
  type: "txn",
  conditions: [],
  success: operations.map(encodeStoreCommand),
  failure: [],
});

const keys = (revision: number, timeMs: number | null = null, ranges = [EVERY_KEY]): Question => ({
  kind: "keys",
  ranges,
  revision,
  timeMs,
});
const changes = (after: number, revision: number, ranges = [EVERY_KEY]): Question => ({
  kind: "changes",
  ranges,
  after,
  revision,
  timeMs: null,
});
const head = (timeMs: number, range = { from: "p", to: "q" }): Question => ({ kind: "tree", ranges: [range], timeMs });

/** A replica whose conditions the test controls. */
class Replica {
  level = LEVEL_6;
  rights: Rights | null = ALL_RIGHTS;
  view = cluster.view;
  executedView = cluster.view;
  self = SELF;
  readiness = { answersReads: true };
  keepsOtherHistory = false;
  readonly core = { otherHistory: null as object | null, time: { clockCorrectionMs: 0 } };
  /** How far its clock is behind agreed time. */
  clockBehindMs = 0;
  heads: Heads = { head: () => ({ revision: 1, root: ROOT }) };
  readonly bench = new Bench({
    store: new Map([[LEVEL_ENTRY, new Writer(4).u32(LEVEL_6).finish()]]),
    service: (state) => new KvService(state, () => this.level),
  });
  #sequence = 0;

  /** Executes one batch at `afterMs` after the start. */
  at(afterMs: number, ...commands: (StoreCommand | Uint8Array)[]): readonly Uint8Array[] {
    const encoded = [...commands, { type: "level" } as const].map((one) =>
      ArrayBuffer.isView(one) ? one : encodeStoreCommand(one),
    );
    const sequence = ++this.#sequence;
    const sent = request({ session: START_MS * 1_000, sequence, ackedBelow: sequence, commands: encoded });
    return decodeResults(this.bench.one(sent, START_MS + afterMs).result ?? EMPTY);
  }

  get notary(): Notary {
    const { applied, history } = this.bench.executor;
    return new Notary(
      {
        crypto,
        cluster: { genesis: cluster.genesis, view: this.view },
        self: this.self,
        signer: () => new Uint8Array(64),
        executor: { applied, history, level: this.level, view: this.executedView, rightsOf: () => this.rights },
        clock: { wallMs: () => applied.timestampMs - this.clockBehindMs },
        heads: this.heads,
        keepsOtherHistory: () => this.keepsOtherHistory,
      },
      this,
    );
  }

  signed(question: Question, replier = EVERYBODY) {
    return this.notary.answer({ client: ALICE, commands: [encodeSign(question)] }, replier);
  }

  /** The strictly parsed note, or the reason for the refusal. */
  ask(question: Question): Note | string {
    const signed = this.signed(question);
    if (!signed?.result) return signed ? "NOT_READY" : "NO_COMMAND";
    const answer = decodeSignAnswer(decodeResults(signed.result)[0] ?? EMPTY);
    return answer.type === "declined" ? answer.reason : parseNote(latin1(answer.text));
  }

  /** The note's time relative to the start, or the reason for the refusal. */
  timeOf(revision: number, afterMs: number | null): number | string {
    const note = this.ask(keys(revision, afterMs === null ? null : START_MS + afterMs));
    return typeof note === "string" ? note : note.timeMs - START_MS;
  }
}

/** Revision 1 is written at 100 ms and revision 2 at 200 ms after the start. Agreed time is 300 ms. */
function replicaWithHistory(): Replica {
  const replica = new Replica();
  replica.at(100, put("a", "old"));
  replica.at(200, put("a", "new"));
  replica.at(300);
  return replica;
}

describe("a replica asked to sign a receipt for a revision and time", () => {
  test("refuses a time before the revision was written", () => {
    expect([99, 100, null].map((ms) => replicaWithHistory().timeOf(1, ms))).toEqual(["WRONG_TIME", 100, 100]);
    expect(replicaWithHistory().timeOf(2, 199)).toBe("WRONG_TIME");
  });

  test("refuses a time after the next revision was written", () => {
    expect([200, 201].map((ms) => replicaWithHistory().timeOf(1, ms))).toEqual([200, "WRONG_TIME"]);
  });

  test("answers NOT_READY if the time is after the cluster's time or the revision does not exist yet", () => {
    expect([300, 301].map((ms) => replicaWithHistory().timeOf(2, ms))).toEqual([300, "NOT_READY"]);
    expect(replicaWithHistory().timeOf(3, null)).toBe("NOT_READY");
  });

  test("refuses a time more than 10 s ahead of its own corrected clock", () => {
    const replica = replicaWithHistory();
    replica.clockBehindMs = 10_001;
    expect([replica.timeOf(2, 299), replica.timeOf(2, 300), replica.ask(head(START_MS + 300))]).toEqual([
      299,
      "TIME_AHEAD",
      "TIME_AHEAD",
    ]);
    replica.clockBehindMs = 3_600_000;
    expect(replica.timeOf(2, null)).toBe("TIME_AHEAD");
    replica.core.time.clockCorrectionMs = 3_600_000;
    expect(replica.timeOf(2, null)).toBe(200);
  });

  test("says with TIME_AHEAD how far agreed time is ahead, whatever time was asked for", () => {
    const replica = replicaWithHistory();
    replica.clockBehindMs = 3_600_000;
    const [result = EMPTY] = decodeResults(replica.signed(keys(2, START_MS + 10 ** 9))?.result ?? EMPTY);
    expect(decodeSignAnswer(result)).toEqual({ type: "declined", reason: "TIME_AHEAD", figure: 3_600_000 });
  });

  test("signs only the last of the revisions written below protocol level 6, which have no timestamps", () => {
    const replica = new Replica();
    replica.level = LEVEL_6 - 1;
    replica.at(100, put("a"));
    replica.at(200, put("b"));
    expect(replica.timeOf(2, null)).toBe("NO_COMMAND");
    replica.level = LEVEL_6;
    replica.at(900);
    expect([null, 150, 500].map((ms) => replica.timeOf(1, ms))).toEqual(Array(3).fill("BEFORE_STAMPS"));
    expect([null, 500].map((ms) => replica.timeOf(2, ms))).toEqual([900, "WRONG_TIME"]);
    expect(replica.ask(changes(0, 2))).toMatchObject({ entries: [{ timeMs: 0, writer: null }, { timeMs: 0 }] });
  });

  test("refuses compacted revisions, but still knows the writer and time of a key's newest version", () => {
    const replica = replicaWithHistory();
    replica.at(400, put("b"), remove("b"), { type: "compact", revision: 4 });
    replica.at(60_000);
    expect([replica.ask(keys(3)), replica.ask(changes(3, 4))]).toEqual(["COMPACTED", "COMPACTED"]);
    expect(replica.ask(keys(4, START_MS + 60_000))).toMatchObject({
      entries: [{ timeMs: START_MS + 200, writer: ALICE }],
    });
  });

  const key = fc.constantFrom("a", "b", "c");
  const step = fc.record({
    passMs: fc.constantFrom(0, 0, 1, 2, 40_000),
    writes: fc.array(fc.tuple(key, fc.boolean()), { maxLength: 3 }),
    more: fc.constantFrom("", "", "", "compact", "compact all", "raise", "restart"),
  });

  test("signs only true keys and times in random histories, and can always sign the current revision", async () => {
    const property = fc.property(fc.nat(3), fc.array(step, { minLength: 1, maxLength: 12 }), (upgradeAt, steps) => {
      const replica = new Replica();
      const made: { revision: number; timeMs: number; key: string; exists: boolean }[] = [];
      const notes: Note[] = [];
      let afterMs = 0;
      for (const [index, { passMs, writes, more }] of steps.entries()) {
        replica.level = index < upgradeAt ? LEVEL_6 - 1 : LEVEL_6;
        afterMs += passMs;
        const timeMs = START_MS + afterMs;
        for (const [key, exists] of writes) {
          const before = replica.bench.executor.revision;
          replica.at(afterMs, exists ? put(key) : remove(key));
          if (replica.bench.executor.revision > before) made.push({ revision: before + 1, timeMs, key, exists });
        }
        const newest = replica.bench.executor.revision;
        if (more.startsWith("compact"))
          replica.at(afterMs, { type: "compact", revision: Math.max(0, newest - Number(more === "compact")) });
        if (more === "raise") replica.at(afterMs, { type: "raiseRevision", revision: newest + 2 });
        replica.at(afterMs);
        if (replica.level < LEVEL_6) continue;
        if (more === "restart") replica.bench.restart();
        const { revision } = replica.bench.executor;
        expect(replica.timeOf(revision, afterMs)).toBe(afterMs);
        const times = new Set([timeMs + 1, ...made.flatMap((change) => [-1, 0, 1].map((ms) => change.timeMs + ms))]);
        for (let asked = 0; asked <= revision + 1; asked++) {
          const answers = [null, ...times].map((ms) => replica.ask(keys(asked, ms)));
          notes.push(...answers.filter((answer) => typeof answer !== "string"));
        }
      }
      for (const note of notes) {
        const isFalse = ({ revision, timeMs }: (typeof made)[number]) =>
          revision <= note.revision ? timeMs > note.timeMs : timeMs < note.timeMs;
        const existing = [..."abc"].filter(
          (key) => made.findLast((one) => one.key === key && one.revision <= note.revision)?.exists,
        );
        expect([made.filter(isFalse), entriesOf(note).map(({ key }) => key)]).toEqual([[], existing]);
      }
    });
    await fc.assert(property, { numRuns: searched(150, 15), seed: 12 });
  });
});

describe("a replica refuses to sign receipts", () => {
  const QUESTIONS = [keys(2), changes(0, 2), head(START_MS)];

  test.each<[string, Partial<Replica>, string]>([
    [
      "while it does not serve reads, such as with an unverified state",
      { readiness: { answersReads: false } },
      "NOT_READY",
    ],
    [
      "for its old view after it has executed a membership change",
      { executedView: { ...cluster.view, id: 1 } },
      "NOT_READY",
    ],
    ["if it is not a member", { self: 9 }, "NOT_READY"],
    [
      "while other members report a different history",
      { core: { otherHistory: {}, time: { clockCorrectionMs: 0 } } },
      "OTHER_HISTORY",
    ],
    [
      "while it keeps quarantined data from a history that conflicts with the cluster's",
      { keepsOtherHistory: true },
      "OTHER_HISTORY",
    ],
    ["in crash mode", { view: { ...cluster.view, mode: "cft" } }, "CRASH_MODE"],
    ["for a client whose rights were revoked", { rights: null }, "NOT_PERMITTED"],
    ["for a client that may only write", { rights: { read: [], write: [""] } }, "NOT_PERMITTED"],
  ])("%s", (_, circumstances, reason) => {
    const replica = replicaWithHistory();
    expect(QUESTIONS.map((question) => replica.ask(question))).toMatchObject([
      { kind: "keys" },
      { kind: "changes" },
      { kind: "tree" },
    ]);
    Object.assign(replica, circumstances);
    expect(QUESTIONS.map((question) => replica.ask(question))).toEqual([reason, reason, reason]);
  });
});

describe("a replica's access control for signing receipts", () => {
  test("requires read access to every range, and the error reveals nothing about the keys", () => {
    const replica = replicaWithHistory();
    replica.at(400, ...Array.from({ length: 1_001 }, (_, at) => put(`secret/${at}`)));
    replica.rights = { read: ["a"], write: [] };
    const [own, secret] = [rangeOfKey("a"), { from: "s", to: "t" }];
    expect(replica.ask(changes(0, 1_003, [own]))).toMatchObject({ entries: [{ key: "a" }, { key: "a" }] });
    const forbidden = [
      keys(1_003, null, [own, secret]),
      keys(1_003, null, [rangeOfKey("none")]),
      changes(0, 9_999, [secret]),
    ];
    expect(new Set(forbidden.map((question) => latin1(replica.signed(question)?.result ?? EMPTY))).size).toBe(1);
    expect(replica.ask(forbidden[0] as Question)).toBe("NOT_PERMITTED");
  });

  test("requires read access to the whole prefix for a signed Merkle tree head", () => {
    const replica = replicaWithHistory();
    replica.rights = { read: ["p/1"], write: [] };
    expect(replica.ask(head(START_MS))).toBe("NOT_PERMITTED");
    replica.rights = { read: ["p"], write: [] };
    expect(replica.ask(head(START_MS))).toMatchObject({ kind: "tree", revision: 1, root: ROOT, timeMs: START_MS });
    expect(replica.ask(head(START_MS + 1_000))).toBe("NOT_READY");
  });
});

describe("a replica's signed answer to a receipt request", () => {
  test("lists changes by revision and key, with one entry for a key that a transaction puts and deletes", () => {
    const replica = replicaWithHistory();
    const deleteRange: StoreCommand = { type: "deleteRange", from: utf8("z"), to: null };
    replica.at(400, txn(put("c"), remove("a"), txn(put("z")), put("b"), txn(deleteRange)), put("later"));
    const note = replica.ask(changes(1, 3)) as Note;
    expect(entriesOf(note).map(({ type, key, modRevision }) => `${modRevision} ${type} ${key}`)).toEqual([
      "2 put a",
      "3 delete a",
      "3 put b",
      "3 put c",
      "3 delete z",
    ]);
  });

  test("includes large values only if the client chose this replica, or all, to send them", () => {
    const replica = replicaWithHistory();
    replica.at(400, put("large", "v".repeat(20_000)));
    const hasValues = (revision: number, replier: number) =>
      (replica.signed(keys(revision), replier)?.result?.length ?? 0) > 20_000;
    expect([hasValues(3, SELF), hasValues(3, EVERYBODY), hasValues(3, SELF + 1)]).toEqual([true, true, false]);
  });
});

describe("a replica's size limits for receipts", () => {
  const puts = (count: number, keyOf: (at: number) => string) =>
    Array.from({ length: count }, (_, at) => put(keyOf(at)));

  test("refuse a receipt with more than 1,000 entries", () => {
    const replica = new Replica();
    replica.at(0, ...puts(1_001, String));
    expect(
      [replica.ask(keys(1_000)), replica.ask(changes(1, 1_001))].map((note) => entriesOf(note as Note).length),
    ).toEqual([1_000, 1_000]);
    expect([replica.ask(keys(1_001)), replica.ask(changes(0, 1_001))]).toEqual(["NOTE_TOO_LARGE", "NOTE_TOO_LARGE"]);
  });

  test("refuse a receipt with more than 256 KiB of text after keys are escaped", () => {
    const replica = new Replica();
    replica.at(0, ...puts(22, (at) => `${at}`.padEnd(4_096, "\0")));
    expect([replica.ask(keys(21)), replica.ask(keys(22))]).toMatchObject([{ revision: 21 }, "NOTE_TOO_LARGE"]);
  });

  test("refuse a receipt with more than 4 MiB of values, and still charge the client for the bytes read", () => {
    const replica = new Replica();
    for (const key of "abcd") replica.at(0, put(key, "v".repeat(2 ** 20)));
    for (const key of "efghij") replica.at(0, put(key, "v".repeat(key === "e" ? 1 : 2 ** 20)));
    expect([replica.ask(keys(4)), replica.ask(keys(5)), replica.ask(changes(0, 5))]).toMatchObject([
      { revision: 4 },
      "NOTE_TOO_LARGE",
      "NOTE_TOO_LARGE",
    ]);
    const mibs = ((replica.signed(keys(10))?.cost ?? 0) * READ_BYTES_PER_COST) / 2 ** 20;
    expect(Math.round(mibs)).toBe(2 * 4);
  });

  test("refuse a receipt that needs a scan of more than 100,000 keys or changes", () => {
    const replica = new Replica();
    replica.at(0, put("first"));
    for (let batch = 0; batch < 100; batch++) replica.at(0, txn(...puts(1_000, (at) => `k${batch}.${at}`)));
    const absent = [rangeOfKey("none")];
    expect(replica.signed(changes(1, 101, absent))?.cost).toBe(NOTE_SCANNED_MAX * KEY_COST + 2 * REQUEST_COST);
    expect([replica.ask(changes(0, 101, absent)), replica.ask(keys(1))]).toEqual(["NOTE_TOO_LARGE", "NOTE_TOO_LARGE"]);
  });

  test("charge more for a scan of long keys, which are slow to compare", () => {
    const replica = new Replica();
    replica.at(0, put("first"));
    replica.at(0, txn(...puts(10, (at) => `${at}`.padStart(4_096, "k"))));
    const cost = replica.signed(changes(1, 2, [rangeOfKey("none")]))?.cost;
    expect(cost).toBe(10 * 65 * KEY_COST + 2 * REQUEST_COST);
  });
});

describe("a request to sign a receipt (SIGN)", () => {
  test("is not a store command, so it has no effect if it goes through consensus", () => {
    const replica = replicaWithHistory();
    const command = encodeSign(keys(2));
    expect(isRejection(decoded(() => decodeStoreCommand(command)))).toBe(true);
    expect(decodeStoreResult(replica.at(400, command)[0] ?? EMPTY)).toEqual(NO_COMMAND);
    expect(replica.notary.answer({ client: ALICE, commands: [command, command] }, EVERYBODY)).toBe(null);
  });

  test.each<[string, Question]>([
    ["no key range", keys(1, null, [])],
    ["an empty key range", keys(1, null, [{ from: "b", to: "b" }])],
    ["key ranges out of order", keys(1, null, [rangeOfKey("b"), rangeOfKey("a")])],
    ["overlapping key ranges", keys(1, null, [EVERY_KEY, rangeOfKey("a")])],
    ["more than 16 key ranges", keys(1, null, [..."abcdefghijklmnopq"].map(rangeOfKey))],
    ["a revision interval that ends before it starts", changes(2, 1)],
    [
      "two key ranges for one Merkle tree head",
      { kind: "tree", ranges: [rangeOfKey("a"), rangeOfKey("b")], timeMs: 0 },
    ],
  ])("is rejected as malformed if it has %s", (_, question) => {
    expect(replicaWithHistory().ask(question)).toBe("NO_COMMAND");
  });

  test("with any single bit flipped gets either a refusal or a well-formed signed text", () => {
    const replica = replicaWithHistory();
    let notes = 0;
    for (const question of [
      keys(1, START_MS + 150, [rangeOfKey("a"), { from: "b", to: null }]),
      changes(1, 2),
      head(START_MS),
    ]) {
      const command = encodeSign(question);
      for (let at = 0; at < 8 * command.length; at++) {
        const changed = command.map((byte, index) => (index === at >> 3 ? byte ^ (1 << (at & 7)) : byte));
        const asked = decoded(() => decodeSign(changed));
        if (isRejection(asked))
          expect(replica.notary.answer({ client: ALICE, commands: [changed] }, EVERYBODY)).toBe(null);
        else notes += Number(typeof replica.ask(asked) !== "string");
      }
    }
    expect(notes).toBeGreaterThan(10);
  });

  test("gets a full reply rather than a digest, and is throttled like a read of the same cost", () => {
    const replica = new Replica();
    replica.at(0, put("a", "v".repeat(1_500_000)));
    replica.at(0, ...Array.from({ length: 20 }, (_, at) => put(`k${at}`)));
    const client = new TestClient("a client");
    const connection = new TestConnection(client.id);
    const authenticity = new Authenticity({
      crypto,
      cluster,
      self: SELF,
      identity: identityOf(SELF),
      known: EVERYBODY_KNOWN,
    });
    authenticity.keysOf(client.id, client.keys);
    const intake = buildIntake(
      { crypto, cluster, self: SELF, executor: replica.bench.executor },
      { authenticity, notary: replica.notary },
    );
    for (let count = 0; count < 10; count++) {
      const sent = client.send({ replier: SELF + 1, fields: { kind: "unordered", commands: [encodeSign(keys(21))] } });
      intake.receive(connection, sent.envelope, sent.request);
    }
    expect([connection.frames.length, intake.reads.size]).toEqual([2, 8]);
    expect(decodeGatewayFrame(connection.frames[0] ?? EMPTY)).toMatchObject({ status: "OK", body: "full" });
  });
});
