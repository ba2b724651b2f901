/** The batch of a join by proposal (protocol section 11, "Joining by proposal"). */
import { expect, test } from "vitest";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { decodeSignedStatement, encodeSignedStatement } from "../../../../protocol/ordering/administration.ts";
import { decodeBatch, encodeBatch } from "../../../../protocol/ordering/batch.ts";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { decodeRequest, encodeRequest, type Request } from "../../../../protocol/ordering/request.ts";
import { CoreCluster, ENVELOPE, type SimulatedReplica } from "../../../simulation/core-cluster.ts";
import { CLIENT, CLUSTER } from "../../../simulation/core-replica.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { request } from "../../service/fixtures.ts";
import { benchAt, statement } from "../../service/upgrade-fixture.ts";

const signed = decodeSignedStatement(statement("reconfigure", EMPTY).commands[0] as Uint8Array);
const commands = [encodeSignedStatement({ ...signed, attached: new Uint8Array(104) })];

function join(): Request {
  const numbers = { session: 99, sequence: 1, ackedBelow: 0, deadlineMs: 0 };
  const fields = { cluster: CLUSTER, client: CLIENT, ...numbers, kind: "administer", commands } as const;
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
