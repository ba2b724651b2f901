/** Names in a replica's log lines and alarms. */
import { expect, test } from "vitest";
import { latin1 } from "../../../protocol/base/bytes.ts";
import type { ViewChain } from "../../../protocol/membership/view-chain.ts";
import { LogNames } from "../../../server/health/log-names.ts";
import { FaultLog } from "../../../server/network/base/fault-log.ts";

const keyOf = (byte: number) => new Uint8Array(32).fill(byte);
const viewOf = (id: number, ids: number[]) => ({ id, members: ids.map((id) => ({ id, signKey: keyOf(0xa0 + id) })) });
/** Replica 0 was removed, and 3 has no name. */
const VIEWS = [viewOf(0, [0, 1, 2]), viewOf(1, [1, 2, 3])];
const chain = { newest: VIEWS[1], of: (id: number) => VIEWS[id] } as unknown as ViewChain;
const NAMES = new Map(
  Object.entries({ alice: 0xa0, bob: 0xa1, carol: 0xa2, "bob/app": 0xcc }).map(([name, byte]) => [
    latin1(keyOf(byte)),
    name,
  ]),
);
const STATE = { get: (key: string) => NAMES.get(key) ?? null };

function logging() {
  const lines: Record<string, unknown>[] = [];
  const write = (detail: object, msg: string): void => void lines.push({ ...detail, msg });
  const logNames = new LogNames();
  return { lines, logNames, logger: logNames.logger({ info: write, warn: write, error: write }) };
}

test.each([
  [
    "adds the name of the replica in an entry's peer field",
    { peer: 2, up: true },
    "peer connected",
    "replica 2 is carol (a2a2a2a2)",
  ],
  [
    "adds the known names of the replicas in an entry's list of sources",
    { donor: null, sources: [0, 3, 1] },
    "catching up",
    "replica 0 is alice (a0a0a0a0), replica 1 is bob (a1a1a1a1)",
  ],
  [
    "adds the known names of the replicas mentioned in an entry's reason",
    { reason: "replicas 3, 1 have another state" },
    "repairing",
    "replica 1 is bob (a1a1a1a1)",
  ],
  [
    "adds a replica's name once if both a field and the message mention it",
    { from: 1 },
    "refused: link LINK_MAC replica 1",
    "replica 1 is bob (a1a1a1a1)",
  ],
  ["adds no name for a replica that has none", { leader: 3, regency: 1 }, "another leader", undefined],
  [
    "adds no name for an unknown replica id, or for an id in a suggested command",
    { peer: 9 },
    "run kv recover --replica 1",
    undefined,
  ],
])("the server's logger %s", (_, detail, msg, names) => {
  const { lines, logNames, logger } = logging();
  logger.info(detail, msg);
  logNames.use(STATE, { chain });
  logger.error(detail, msg);
  expect(lines).toEqual([
    { ...detail, msg },
    { ...detail, msg, names },
  ]);
});

test("the log entry for an authenticated client's fault includes the client's name", () => {
  const { lines, logNames, logger } = logging();
  logNames.use(STATE, { chain });
  const faults = new FaultLog({ logger, count: () => undefined, now: () => 0 });
  faults.report({ source: "gateway", from: null, code: "MAC", remote: "10.0.0.1:4", client: latin1(keyOf(0xcc)) });
  expect(lines).toMatchObject([{ client: "cc".repeat(32), names: "the client is bob/app (cccccccc)" }]);
});

test("the server appends replica names to an alarm's text, unless that would exceed the length that kv accepts", () => {
  const { logNames } = logging();
  logNames.use(STATE, { chain });
  const detailOf = (detail: string) => logNames.alarm({ code: "ROOT_MISMATCH", detail, sinceMs: 1 }).detail;
  expect(detailOf("replica 2 has another state")).toBe("replica 2 has another state; replica 2 is carol (a2a2a2a2)");
  expect(detailOf("replica 2 ".padEnd(990, "x"))).toHaveLength(990);
});
