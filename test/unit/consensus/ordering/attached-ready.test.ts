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

test.each([
  { level: LEVEL_5, attaches: false, invalid: false },
  { level: LEVEL_5, attaches: true, invalid: true },
  { level: LEVEL_6, attaches: false, invalid: true },
  { level: LEVEL_6, attaches: true, invalid: false },
])(
  "a proposed join with an attached READY at level $level (QBT5 format: $attaches) is rejected: $invalid",
  ({ level, attaches, invalid }) => {
    const cluster = new CoreCluster({ n: 4, seed: 1, level });
    const timestampMs = Math.floor(cluster.nowUs / 1000);
    const batch = encodeBatch({ instance: 1, timestampMs, requests: [join().bytes], attaches });
    const message: Message = { type: "PROPOSE", view: 0, regency: 0, instance: 1, batch, envelopes: [ENVELOPE] };
    cluster.receive(cluster.replicas[1] as SimulatedReplica, 0, message);
    expect(cluster.suspicions).toEqual(invalid ? [{ at: 1, reason: "PROPOSE_LEVEL" }] : []);
  },
);

test.each([LEVEL_5, LEVEL_6])(
  "a correct leader at level %i proposes a valid batch for a join with an attached READY",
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

test.each([LEVEL_5, LEVEL_6])(
  "a gateway accepts a join with an attached READY only from level 6 on (level %i)",
  (level) => {
    expect(benchAt(level).executor.takes(request({ kind: "administer", commands }))).toBe(level === LEVEL_6);
  },
);
