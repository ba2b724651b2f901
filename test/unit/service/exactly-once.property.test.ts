// Tier: slow-unit
/**
 * Random request streams compared with the reference model, with restarts and state writes at random points (protocol
 * section 3; section 6, "The state root"). Limits are small, so evictions, full windows and dropped replies are
 * frequent.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { type Request, SESSION_END } from "../../../protocol/ordering/request.ts";
import { type Command, encodeCommand } from "../../../protocol/store/commands.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { searched } from "../../support/soak.ts";
import { ALICE, Bench, BOB, CAROL, dump, request, resolutionOf, resolve } from "./fixtures.ts";
import { Model, type ModelAnswer } from "./model.ts";

const limits = {
  sessionsMax: 2,
  sessionWindow: 3,
  sessionAheadMsMax: 20,
  clientIdleMsMax: 30,
  cachedReplyBytesMax: 30,
  cachedRepliesBytesMax: 40,
  sessionAheadFullMsMax: 10,
  clientRepliesBytesMax: 40,
  clientRecordsMax: 6,
  repliesBytesMax: 40,
  recordsMax: 2,
  lightRecordsMax: 2,
  lightRepliesBytesMax: 12,
  formerClientsMax: 2,
  regularClientsMax: 1,
  regularAfterMs: 3,
  regularIdleMsMax: 8,
};
/** By level. */
const MAX_CLIENTS = { 0: 2, 1: 4, 6: 4 } as const;
const LEVELS = [0, 1] as const;
const DAVE = nodeCrypto.sha256(utf8("dave"));
const ERIN = nodeCrypto.sha256(utf8("erin"));
const FRANK = nodeCrypto.sha256(utf8("frank"));

const key = fc.constantFrom("a", "b", "bb").map(utf8);
const value = fc.integer({ min: 0, max: 60 }).map((length) => new Uint8Array(length).fill(length));
const condition = fc.option(fc.integer({ min: 0, max: 9 }), { freq: 2 });
const commandOf: fc.Arbitrary<Command> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ type: fc.constant("put" as const), key, value, ifRevision: condition }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant("get" as const), key }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("delete" as const), key, ifRevision: condition }) },
  {
    weight: 1,
    arbitrary: fc.record({ type: fc.constant("cas" as const), key, value, expect: fc.integer({ min: 0, max: 9 }) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      type: fc.constant("range" as const),
      from: fc.oneof(key, fc.constant(EMPTY)),
      to: fc.option(key),
      limit: fc.integer({ min: 0, max: 3 }),
      reverse: fc.boolean(),
      keysOnly: fc.boolean(),
    }),
  },
);

/** A request that is built once its batch's time is known, because sessions and deadlines are relative to it. */
const specOf = fc.record({
  client: fc.constantFrom(ALICE, ALICE, ALICE, ALICE, ALICE, BOB, BOB, CAROL),
  /** Extra clients from level 1 on, where clients are evicted. */
  another: fc.constantFrom(null, null, null, DAVE, ERIN, FRANK),
  slot: fc.constantFrom(0, 0, 0, 0, 0, 0, 1, 1, 2, 3),
  sequence: fc.constantFrom(1, 1, 2, 2, 3, 3, 4, 5, 6, 7),
  ackedBelow: fc.constantFrom(0, 0, 0, 0, 1, 2, 3, 4),
  deadlineInMs: fc.constantFrom(null, null, null, null, null, null, null, null, null, -1, 0, 1),
  commands: fc.array(commandOf.map(encodeCommand), { minLength: 1, maxLength: 3 }),
  ends: fc.constantFrom(false, false, true),
  resolves: fc.oneof(
    { weight: 5, arbitrary: fc.constant(null) },
    {
      weight: 1,
      arbitrary: fc.record({
        slot: fc.constantFrom(0, 0, 0, 0, 1, 2),
        sequence: fc.constantFrom(1, 1, 1, 2, 2, 2, 3, 4, 5, 7, 9),
      }),
    },
  ),
});
type Spec = typeof specOf extends fc.Arbitrary<infer T> ? T : never;

/** A new request, a repeat of the nth most recent one, or a RESOLVE of that one. */
const step = fc.oneof(
  { weight: 6, arbitrary: specOf },
  { weight: 2, arbitrary: fc.integer({ min: 1, max: 12 }) },
  { weight: 1, arbitrary: fc.record({ resolvesRecent: fc.integer({ min: 1, max: 4 }) }) },
);
const batchOf = fc.record({
  elapsedMs: fc.constantFrom(0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 3, 30, 31),
  steps: fc.array(step, { maxLength: 6, size: "max" }),
  afterwards: fc.constantFrom("nothing", "nothing", "take", "write", "restart"),
});
type Script = (typeof batchOf extends fc.Arbitrary<infer T> ? T : never)[];
const scripts = fc.array(batchOf, { minLength: 1, maxLength: 40, size: "max" });

function built(spec: Spec, now: number, level: number): Request {
  const numberOf = (slot: number): number => (Math.floor(now / 50) * 50 + slot * 15) * 1000;
  const fields = {
    client: (level > 0 && spec.another) || spec.client,
    session: numberOf(spec.slot),
    sequence: spec.sequence,
    ackedBelow: Math.min(spec.ackedBelow, spec.sequence),
    deadlineMs: spec.deadlineInMs === null ? 0 : now + spec.deadlineInMs,
  };
  if (spec.ends && level >= 6) return resolve({ session: fields.session, sequence: SESSION_END }, fields);
  if (spec.resolves === null) return request({ ...fields, commands: spec.commands });
  return resolve({ session: numberOf(spec.resolves.slot), sequence: spec.resolves.sequence }, fields);
}

function buildResolve(earlier: Request | undefined): Request | undefined {
  if (!earlier) return undefined;
  const { client, session, sequence } = earlier;
  return resolve({ session, sequence }, { client, session, sequence: sequence + 1, ackedBelow: 0 });
}

/** Time and requests per batch: repeats filled in, and no (client, session, sequence) twice in a batch. */
function batchesOf(script: Script, level: number): { now: number; requests: Request[]; afterwards: string }[] {
  const sent: Request[] = [];
  let now = 100;
  return script.map(({ elapsedMs, steps, afterwards }) => {
    now += elapsedMs;
    const keys = new Set<string>();
    const requests: Request[] = [];
    for (const one of steps) {
      const value =
        typeof one === "number"
          ? sent.at(-one)
          : "resolvesRecent" in one
            ? buildResolve(sent.at(-one.resolvesRecent))
            : built(one, now, level);
      if (!value || keys.has(value.key)) continue;
      keys.add(value.key);
      requests.push(value);
      sent.push(value);
    }
    return { now, requests, afterwards };
  });
}

function shape(reply: OrderedReply | ModelAnswer | null): string | null {
  if (!reply) return null;
  const result = reply.result === null ? "gone" : Buffer.from(reply.result).toString("hex");
  return `${reply.status} in instance ${reply.instance}: ${result}`;
}

function newBench(level: 0 | 1 | 6): Bench {
  const store = new Map(level === 0 ? [] : [["mlevel", Uint8Array.of(0, 0, 0, level)]]);
  return new Bench({ maxClients: MAX_CLIENTS[level], limits, store });
}

test.each(LEVELS)(
  "exactly-once execution matches a reference model for random requests and restarts, at protocol level %i",
  async (level) => {
    const seen = new Map<string, number>();
    await fc.assert(
      fc.property(scripts, (script) => {
        const bench = newBench(level);
        const model = new Model({ ...limits, maxClients: MAX_CLIENTS[level] }, level);
        const sent: Request[] = [];
        let inFlight = 0;
        for (const { now, requests, afterwards } of batchesOf(script, level)) {
          const replies = bench.batch(requests, now);
          expect(replies.map(shape)).toEqual(model.execute(requests, now).map(shape));
          for (const reply of replies) {
            const kind =
              reply.request.kind === "resolve" && reply.status === "OK" ? resolutionOf(reply).type : reply.status;
            const met = reply.result === null ? "GONE" : kind;
            seen.set(met, (seen.get(met) ?? 0) + 1);
            if (reply.result) expect(reply.resultDigest).toBe(nodeCrypto.sha256(reply.result));
          }
          sent.push(...requests);
          if (afterwards === "write" && bench.write()) inFlight += 1;
          if (afterwards === "take" && inFlight > 0) {
            bench.executor.groupDurable();
            inFlight -= 1;
          }
          if (afterwards === "restart") {
            bench.restart();
            inFlight = 0;
          }
          const lookUp = (at: Bench["executor"] | Model) =>
            sent
              .slice(-20)
              .map((one) => one.kind === "ordered" && shape(("screening" in at ? at.screening : at).lookup(one)));
          expect(lookUp(bench.executor)).toEqual(lookUp(model));
          expect([bench.executor.revision, bench.executor.governed.clients]).toEqual([
            model.revision,
            model.clients.length,
          ]);
        }
      }),
      { numRuns: searched(300, 120) },
    );
    // Checks that the random streams reached every outcome.
    const rules =
      "OK GONE SEQUENCE_CONFLICT DEADLINE WINDOW_FULL ACKED CANCELLED SESSION_EXPIRED REFUSED replied executed cancelled unknown";
    for (const rule of rules.split(" ")) expect([rule, (seen.get(rule) ?? 0) > 3]).toEqual([rule, true]);
  },
);

test.each([...LEVELS, 6] as const)(
  "the stored client sessions and keys do not depend on when the replica flushes or restarts, at protocol level %i",
  async (level) => {
    await fc.assert(
      fc.property(scripts, (script) => {
        const steady = newBench(level);
        const interrupted = newBench(level);
        const executedIn = new Map<string, number>();
        for (const { now, requests, afterwards } of batchesOf(script, level)) {
          const replies = steady.batch(requests, now);
          expect(interrupted.batch(requests, now).map(shape)).toEqual(replies.map(shape));
          for (const { request: one, status, instance } of replies) {
            if (one.kind !== "ordered" || status !== "OK") continue;
            expect(instance).toBe(executedIn.get(one.key) ?? instance);
            executedIn.set(one.key, instance);
          }
          if (afterwards === "write" || afterwards === "take") interrupted.write();
          if (afterwards === "restart") interrupted.restart();
        }
        steady.write();
        interrupted.write();
        expect(dump(interrupted.store)).toEqual(dump(steady.store));
      }),
      { numRuns: searched(300, 30) },
    );
  },
);

test("with random requests and client eviction, none is executed twice and a new client with a correct clock is served", async () => {
  await fc.assert(
    fc.property(scripts, (script) => {
      const bench = newBench(1);
      const executed = new Map<string, number>();
      batchesOf(script, 1).forEach(({ now, requests, afterwards }, index) => {
        for (const {
          request: { kind, key },
          status,
          instance,
        } of bench.batch(requests, now)) {
          if (kind !== "ordered" || status !== "OK") continue;
          // A reply names the instance in which its request was executed.
          expect([key, executed.get(key) ?? instance]).toEqual([key, instance]);
          executed.set(key, instance);
        }
        const honest = nodeCrypto.sha256(utf8(`honest ${index}`));
        const served = bench.one(request({ client: honest, session: now * 1000 + 1 }), now);
        expect(served.status).toBe("OK");
        if (afterwards === "restart") bench.restart();
        expect(bench.executor.governed.clients).toBeLessThanOrEqual(MAX_CLIENTS[1]);
      });
    }),
    { numRuns: searched(300, 30) },
  );
});
