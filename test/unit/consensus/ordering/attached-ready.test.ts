/** The batch of a join by proposal (protocol section 11, "Joining by proposal"). */

import { expect, test } from "vitest";
import { type Digest, EMPTY } from "../../../../protocol/base/bytes.ts";
import { READY_AGE_MS_MAX, STATEMENT_BATCH_AGE_MS_MAX } from "../../../../protocol/base/limits.ts";
import { datedRoot } from "../../../../protocol/membership/ready-age.ts";
import { encodeReconfiguration, withReady } from "../../../../protocol/membership/reconfiguration.ts";
import { decodeSignedStatement, encodeSignedStatement } from "../../../../protocol/ordering/administration.ts";
import { decodeBatch, encodeBatch } from "../../../../protocol/ordering/batch.ts";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { decodeRequest, encodeRequest, type Request } from "../../../../protocol/ordering/request.ts";
import { CoreCluster, ENVELOPE, type SimulatedReplica } from "../../../simulation/core-cluster.ts";
import { CLIENT, CLUSTER } from "../../../simulation/core-replica.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { addressOf } from "../../protocol/view-fixture.ts";
import { request } from "../../service/fixtures.ts";
import { benchAt, statement } from "../../service/upgrade-fixture.ts";

const signed = decodeSignedStatement(statement("reconfigure", EMPTY).commands[0] as Uint8Array);
const commands = [encodeSignedStatement({ ...signed, attached: new Uint8Array(104) })];

function join(given = commands): Request {
  const numbers = { session: 99, sequence: 1, ackedBelow: 0, deadlineMs: 0 };
  const fields = { cluster: CLUSTER, client: CLIENT, ...numbers, kind: "administer", commands: given } as const;
  return decodeRequest(fastCrypto, encodeRequest(fields));
}

const PROPOSALS = [
  { level: LEVEL_5, attaches: false, invalid: false },
  { level: LEVEL_5, attaches: true, invalid: true },
  { level: LEVEL_6, attaches: false, invalid: true },
  { level: LEVEL_6, attaches: true, invalid: false },
];
for (const { level, attaches, invalid } of PROPOSALS) {
  const verdict = invalid ? "rejects" : "accepts";
  const format = attaches ? "the level 6 batch format (QBT5)" : "an older batch format";
  test(`at protocol level ${level}, a follower ${verdict} a join request with the new replica's signed READY in ${format}`, () => {
    const cluster = new CoreCluster({ n: 4, seed: 1, level });
    const timestampMs = Math.floor(cluster.nowUs / 1000);
    const batch = encodeBatch({ instance: 1, timestampMs, requests: [join().bytes], attaches });
    const message: Message = { type: "PROPOSE", view: 0, regency: 0, instance: 1, batch, envelopes: [ENVELOPE] };
    cluster.receive(cluster.replicas[1] as SimulatedReplica, 0, message);
    expect(cluster.suspicions).toEqual(invalid ? [{ at: 1, reason: "PROPOSE_INVALID" }] : []);
    expect(cluster.misbehaviour.map(({ code }) => code)).toEqual(invalid ? ["PROPOSE_LEVEL"] : []);
  });
}

test.each([LEVEL_5, LEVEL_6])(
  "at protocol level %i, followers accept the leader's batch for a join request with the new replica's signed READY",
  (level) => {
    const cluster = new CoreCluster({ n: 4, seed: 1, level });
    for (const each of cluster.replicas) {
      cluster.input(each, { type: "request", request: join(), envelope: ENVELOPE, replier: 0 });
    }
    cluster.settle();
    expect(cluster.suspicions).toEqual([]);
    const journaled = [...(cluster.replicas[1] as SimulatedReplica).disk.instances.values()];
    const marks = journaled.map(({ batch }) => decodeBatch(fastCrypto, batch).attaches ?? false);
    expect(marks).toEqual([level === LEVEL_6]);
  },
);

for (const level of [LEVEL_5, LEVEL_6]) {
  const verdict = level === LEVEL_6 ? "admits" : "refuses";
  test(`at protocol level ${level}, a replica ${verdict} a client's join request with the new replica's signed READY`, () => {
    expect(benchAt(level).executor.screening.takes(request({ kind: "administer", commands }))).toBe(level === LEVEL_6);
  });
}

function joinWith(root: Digest, form: "signed" | "attached"): Request {
  const member = { id: 4, signKey: new Uint8Array(32), boxKey: new Uint8Array(32), ...addressOf(4) };
  const ready = { instance: 0, root, signature: new Uint8Array(64) };
  const change = { type: "add", member, ready: form === "signed" ? ready : null } as const;
  const whole = { ...signed, body: encodeReconfiguration({ expected: CLUSTER, resulting: CLUSTER, change }) };
  return join([encodeSignedStatement(form === "signed" ? whole : withReady(whole, ready))]);
}

/** Replica 1 of a cluster that has been quiet for a day gets this proposal. */
function proposed(level: number, of: (nowMs: number) => { request: Request; timestampMs: number; attaches: boolean }) {
  const cluster = new CoreCluster({ n: 4, seed: 1, level });
  cluster.nowUs += 86_400_000_000;
  cluster.input(cluster.replicas[1] as SimulatedReplica, {
    type: "tick",
    nowUs: cluster.nowUs,
    wallMs: cluster.nowUs / 1000,
  });
  const { request, ...header } = of(Math.floor(cluster.nowUs / 1000));
  const batch = encodeBatch({ instance: 1, requests: [request.bytes], ...header });
  const message: Message = { type: "PROPOSE", view: 0, regency: 0, instance: 1, batch, envelopes: [ENVELOPE] };
  cluster.receive(cluster.replicas[1] as SimulatedReplica, 0, message);
  return cluster.suspicions.map(({ reason }) => reason);
}

test.each([
  [12, "attached", READY_AGE_MS_MAX, []],
  [12, "attached", READY_AGE_MS_MAX + 1, ["PROPOSE_INVALID"]],
  [12, "signed", READY_AGE_MS_MAX + 1, ["PROPOSE_INVALID"]],
  [12, "attached", null, ["PROPOSE_INVALID"]],
  [11, "attached", null, []],
] as const)(
  "at level %i, a batch whose READY is %s and %s ms old (null: undated) draws %j",
  (level, form, ageMs, found) => {
    const batchAt = (nowMs: number) => ({
      request: joinWith(ageMs === null ? CLUSTER : datedRoot(CLUSTER, nowMs - ageMs), form),
      timestampMs: nowMs,
      attaches: form === "attached",
    });
    expect(proposed(level, batchAt)).toEqual(found);
  },
);

test.each([
  [STATEMENT_BATCH_AGE_MS_MAX, []],
  [STATEMENT_BATCH_AGE_MS_MAX + 1, ["HELD_DRIFT"]],
])("in a quiet cluster, a batch with a statement that is dated %i ms back draws %j", (ageMs, found) => {
  const batchAt = (nowMs: number) => ({
    request: joinWith(datedRoot(CLUSTER, nowMs - ageMs), "attached"),
    timestampMs: nowMs - ageMs,
    attaches: true,
  });
  expect(proposed(12, batchAt)).toEqual(found);
});
