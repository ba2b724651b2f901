/** The work on requests that are not admitted yet (protocol section 8, "Before admission"). */
import { expect, test } from "vitest";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { DEBT_MS_MAX, INTAKE_REQUESTS_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Request, RequestKind } from "../../../protocol/ordering/request.ts";
import { Authenticity } from "../../../server/requests/authenticity.ts";
import { ForwardTurns } from "../../../server/requests/forward-turns.ts";
import { PacedRechecks } from "../../../server/requests/rechecks.ts";
import { PASS_US } from "../../../server/requests/turns.ts";
import { type BuiltIntake, buildIntake, EMPTY_QUEUE, IDLE_EXECUTOR } from "../../support/intake.ts";
import { identityOf } from "../archive/fixture.ts";
import { cluster, EVERYBODY_KNOWN, SELF, TestClient, TestConnection } from "./intake-requests.ts";

const HEAVY = [new Uint8Array(20_000)];
const PENDING_MAX = 200;

class Sender extends TestConnection {
  readonly signer: TestClient;

  constructor(name: string, parent?: Sender) {
    const signer = new TestClient(name);
    super(signer.id, parent?.client);
    this.signer = signer;
  }
}

/** A heavy request takes `heavyUs` to be refused, or to be read. A light one is admitted at once. */
class Bench {
  nowUs = 0;
  wakeUs = Number.POSITIVE_INFINITY;
  heavyDone = 0;
  isOrdering = false;
  readonly admitted: Request[] = [];
  readonly verifying: (() => void)[] = [];
  readonly core = { behind: false };
  readonly intake: BuiltIntake;
  readonly #heavy: Uint8Array[];

  constructor(heavyUs: number, heavy = HEAVY) {
    this.#heavy = heavy;
    const work = ({ bytes }: Request): boolean => {
      if (bytes.length < 1_000) return false;
      this.nowUs += heavyUs;
      this.heavyDone++;
      return true;
    };
    const identity = identityOf(SELF);
    this.intake = buildIntake(
      {
        cluster,
        self: SELF,
        executor: {
          ...IDLE_EXECUTOR,
          screening: { ...IDLE_EXECUTOR.screening, refusal: (request) => (work(request) ? "MEMORY_FULL" : null) },
        },
        clock: { nowUs: () => this.nowUs, wallMs: () => 0 },
        verifier: (checks, then) => this.verifying.push(() => then(checks.map(() => true))),
        observer: { clientFault: () => undefined },
        heap: { pendingRequestsMax: PENDING_MAX, inFlightBytesMax: Infinity, passed: () => undefined },
      },
      {
        authenticity: new Authenticity({ crypto: nodeCrypto, cluster, self: SELF, identity, known: EVERYBODY_KNOWN }),
        core: Object.assign(this.core, { leads: false, servesOthersThan: () => this.isOrdering, queue: EMPTY_QUEUE }),
        // Stands for any work on a read that its cost does not show.
        notary: { answer: (request) => (work(request) ? { result: EMPTY, revision: 0, cost: 0 } : null) },
        input: ({ request }) => this.admitted.push(request),
        wakeUp: { by: (atUs) => (this.wakeUs = Math.min(this.wakeUs, atUs)) },
      },
    );
  }

  send(from: Sender, options: { heavy?: boolean; signed?: boolean; kind?: RequestKind; spoil?: "mac" } = {}): void {
    const { heavy = false, kind = "ordered", ...rest } = options;
    const fields = { kind, ...(heavy && { commands: this.#heavy }) };
    const { envelope, request } = from.signer.send({ keys: true, fields, ...rest });
    this.intake.receive(from, envelope, request);
  }

  /** Returns its duration. */
  pass(): number {
    const sinceUs = this.nowUs;
    this.intake.runAllPasses();
    return this.nowUs - sinceUs;
  }
}

test.each([
  ["MACs", false],
  ["signatures", true],
])("refused requests with %s are screened a few in each pass, and another client's goes first", (_, signed) => {
  const bench = new Bench(PASS_US / 2);
  const flooder = new Sender("flooder");
  for (let left = 60; left > 0; left--) bench.send(flooder, { heavy: true, signed });
  for (const verified of bench.verifying.splice(0)) verified();
  expect(bench.heavyDone).toBe(2);
  bench.send(new Sender("writer"));
  expect([bench.pass(), bench.admitted.length]).toEqual([PASS_US, 1]);
  while (bench.intake.waiting > 0) expect(bench.pass()).toBeLessThanOrEqual(PASS_US);
  expect(bench.heavyDone).toBe(60);
});

test("a light request is admitted in the next pass, although dozens of clients flood with heavy ones", () => {
  const bench = new Bench(PASS_US);
  for (let at = 0; at < 48; at++) {
    const flooder = new Sender(`flooder ${at}`);
    for (let left = 5; left > 0; left--) bench.send(flooder, { heavy: true });
  }
  const writer = new Sender("writer");
  for (let sent = 1; sent <= 60; sent++) {
    bench.send(writer);
    expect([bench.pass(), bench.admitted.length]).toEqual([PASS_US, sent]);
  }
});

test("after a request that took longer than a pass, its client pauses, and is then served without new input", () => {
  const bench = new Bench(4 * PASS_US);
  const flooder = new Sender("flooder");
  bench.send(flooder, { heavy: true });
  bench.send(flooder, { heavy: true });
  bench.send(new Sender("writer"));
  expect([bench.pass(), bench.pass(), bench.admitted.length, bench.heavyDone]).toEqual([0, 0, 1, 1]);
  bench.nowUs = bench.wakeUs;
  bench.pass();
  expect(bench.heavyDone).toBe(2);
});

test("a lone client pauses only while requests are being ordered", () => {
  const bench = new Bench(4 * PASS_US);
  const lone = new Sender("lone");
  for (let left = 3; left > 0; left--) bench.send(lone, { heavy: true });
  expect(bench.pass()).toBe(4 * PASS_US);
  bench.isOrdering = true;
  expect(bench.pass()).toBe(0);
  bench.isOrdering = false;
  expect(bench.pass()).toBe(4 * PASS_US);
});

test("a process that stood still during a request makes its client pause no longer than a debt", () => {
  const bench = new Bench(60_000_000, [new Uint8Array(1_000_000)]);
  const writer = new Sender("writer");
  bench.isOrdering = true;
  bench.send(writer, { heavy: true });
  bench.send(writer);
  bench.pass();
  expect(bench.wakeUs - bench.nowUs).toBe(DEBT_MS_MAX * 1_000);
});

test("an added client whose waiting requests have used up their room does not keep its parent out", () => {
  const bench = new Bench(PASS_US);
  const parent = new Sender("parent");
  const added = new Sender("added", parent);
  for (let left = PENDING_MAX; left > 0; left--) bench.send(added, { heavy: true });
  expect([bench.intake.waiting, added.away > 0]).toEqual([PENDING_MAX / 2, true]);
  bench.send(parent);
  bench.pass();
  expect([bench.admitted.length, parent.away]).toEqual([1, 0]);
});

test("a connection's waiting requests are admitted in order, up to one with a wrong MAC", () => {
  const bench = new Bench(PASS_US);
  const writer = new Sender("writer");
  bench.send(writer, { heavy: true });
  for (const options of [{}, {}, { spoil: "mac" } as const, {}]) bench.send(writer, options);
  bench.pass();
  expect([bench.admitted.map(({ sequence }) => sequence), writer.closed]).toEqual([[2, 3], "REQUEST_MAC"]);
});

test("a replica that is catching up notices a flood among the requests that it drops", () => {
  const bench = new Bench(0);
  const flooder = new Sender("flooder");
  bench.core.behind = true;
  for (let left = 100; left > 0; left--) bench.send(flooder, { heavy: true });
  expect(flooder.away).toBe(0);
  for (let left = 400; left > 0; left--) bench.send(flooder, { heavy: true });
  expect(flooder.away).toBeGreaterThan(0);
});

test("waiting reads that take longer than their cost says use up a pass by their time", () => {
  const bench = new Bench(PASS_US);
  const reader = new Sender("reader");
  for (let left = 40; left > 0; left--) bench.send(reader, { kind: "unordered" });
  for (let left = 200; left > 0; left--) bench.send(new Sender("other"), { kind: "unordered" });
  for (let left = 20; left > 0; left--) bench.send(reader, { kind: "unordered", heavy: true });
  expect(bench.intake.reads.size).toBeGreaterThan(20);
  while (bench.heavyDone < 20) expect(bench.pass()).toBeLessThanOrEqual(3 * PASS_US);
});

test("a member that floods with costly FORWARDs delays and loses only its own", () => {
  let nowUs = 0;
  const got: number[] = [];
  const forwards = new ForwardTurns({ nowUs: () => nowUs }, 3, {
    input({ from }) {
      got.push(from);
      if (from === 1) nowUs += PASS_US;
    },
    schedule: () => undefined,
    wakeUp: { by: () => undefined },
  });
  const message = { type: "FORWARD", view: 0, regency: 0, request: new Uint8Array(100), envelope: EMPTY } as const;
  for (let left = INTAKE_REQUESTS_MAX; left > 0; left--) forwards.receive(1, message);
  forwards.receive(2, message);
  for (let left = 2; left > 0; left--) forwards.runPass();
  expect(got).toEqual([1, 1, 2, 1]);
  for (let left = INTAKE_REQUESTS_MAX; left > 0; left--) forwards.runPass();
  expect(got.length).toBeLessThan(INTAKE_REQUESTS_MAX / 2);
});

test("repeated checks of pending requests take a tenth of the time, and reach every request", () => {
  const CHECK_US = 30_000;
  const requests = Array.from({ length: 96 }, () => ({}) as Request);
  const checked: Request[] = [];
  let nowUs = 0;
  const rechecks = new PacedRechecks({ nowUs: () => nowUs }, (request) => {
    nowUs += CHECK_US;
    return checked.push(request) === 0;
  });
  for (let scans = 0; checked.length < 2 * requests.length && scans < 10_000; scans++, nowUs += 50_000) {
    const sinceUs = nowUs;
    for (const request of requests) rechecks.settled(request);
    expect([nowUs - sinceUs <= CHECK_US, rechecks.endScan()]).toEqual([true, false]);
  }
  expect(checked.map((request) => requests.indexOf(request))).toEqual([...requests.keys(), ...requests.keys()]);
  expect((checked.length * CHECK_US) / nowUs).toBeLessThan(0.11);
});
