import { describe, expect, test } from "vitest";
import { OBSERVATION_MS } from "../../../protocol/ordering/lies.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import { Observations } from "../../../server/health/observations.ts";
import type { DriverObserver } from "../../../server/ports/observer.ts";
import { LieDetector } from "../../../server/replica/lie-detector.ts";
import { Reconfigured } from "../protocol/view-fixture.ts";

const { genesis } = new Reconfigured({ n: 4 });
const vote = (type: string, digest: string, more: object = {}) =>
  ({ type, view: 0, regency: 0, instance: 5, digest, ...more }) as Message;

function witnessing(view: View = genesis) {
  const clock = { nowMs: 0 };
  const logged: string[] = [];
  const log = (_: object, line: string) => void logged.push(line);
  const observations = new Observations({ warn: log, error: log }, () => clock.nowMs);
  const observer: Partial<DriverObserver> = { fault() {}, observed: (seen) => observations.add(seen) };
  const seen = (at = view) => observations.list(at).map(({ replica, kind, leader }) => [replica, kind, leader]);
  return { witness: new LieDetector(view, 1, observer as DriverObserver), seen, clock, logged };
}

describe("a replica's observations", () => {
  test.each(["before", "after"])("include votes for another batch that arrive %s its own ACCEPT", (when) => {
    const { witness, seen } = witnessing();
    if (when === "after") witness.sent(vote("ACCEPT", "a"));
    witness.received(3, vote("WRITE", "b"));
    witness.received(2, vote("ACCEPT", "b"));
    witness.received(2, vote("ACCEPT", "a"));
    if (when === "before") witness.sent(vote("ACCEPT", "a"));
    expect(seen()).toEqual([
      [2, "vote", null],
      [3, "dispute", 0],
    ]);
  });

  test.each([{ regency: 1 }, { view: 1 }, { instance: 13 }, { type: "STATUS" }])("exclude a vote with %o", (more) => {
    const { witness, seen } = witnessing();
    witness.received(2, vote("ACCEPT", "b", more));
    witness.sent(vote("ACCEPT", "a"));
    witness.received(2, vote("ACCEPT", "b", more));
    expect(seen()).toEqual([]);
  });

  test("exclude everything in crash mode", () => {
    const { witness, seen } = witnessing({ ...genesis, mode: "cft" });
    witness.sent(vote("ACCEPT", "a"));
    witness.received(2, vote("ACCEPT", "b"));
    witness.observer.fault("message", 2, "WRITE_SIGNATURE");
    expect(seen()).toEqual([]);
  });

  test("include only accusing codes, are logged once a minute, and end with the key or after two days", () => {
    const { witness, seen, clock, logged } = witnessing();
    for (const code of ["WRITE_SIGNATURE", "WRITE_SIGNATURE", "VOTE_CONFLICT", "SLOW_LEADER"])
      witness.observer.fault("message", 2, code);
    expect(logged).toEqual(["replica 2 sent an invalid signature; see kv status"]);
    const members = genesis.members.map((member) => ({ ...member, signKey: member.boxKey }));
    expect(seen({ ...genesis, members })).toEqual([]);
    clock.nowMs = OBSERVATION_MS;
    expect(seen()).toEqual([[2, "signature", null]]);
    clock.nowMs++;
    expect(seen()).toEqual([]);
  });
});
