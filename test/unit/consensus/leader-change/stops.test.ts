import { describe, expect, it } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { Stops } from "../../../../server/consensus/leader-change/synchronization.ts";
import { coreView } from "../../../simulation/core-replica.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";

const clients = ["alice", "bob", "carol"].map((name) => fastCrypto.sha256(utf8(name))).sort();
const [alice, bob, carol] = clients as [(typeof clients)[number], (typeof clients)[number], (typeof clients)[number]];

/** STOPs as [sender, regency], in order of arrival. */
function stopsOf(arrivals: readonly (readonly [number, number])[]): Stops {
  const stops = new Stops();
  for (const [sender, regency] of arrivals) stops.add(sender, { regency, named: [] });
  return stops;
}

describe("section 5: counting STOP votes for a leader change", () => {
  const { weakQuorum, quorum } = coreView(4);
  const ROWS: readonly {
    readonly rule: string;
    readonly arrivals: readonly (readonly [number, number])[];
    readonly joined: number;
    readonly installed: number;
  }[] = [
    { rule: "joins and installs no regency without STOPs", arrivals: [], joined: 0, installed: 0 },
    { rule: "ignores a single member's STOP, however high its regency", arrivals: [[3, 99]], joined: 0, installed: 0 },
    {
      rule: "joins a regency that f+1 members request",
      arrivals: [
        [0, 1],
        [1, 1],
      ],
      joined: 1,
      installed: 0,
    },
    {
      rule: "installs a regency that a quorum requests",
      arrivals: [
        [0, 1],
        [1, 1],
        [2, 1],
      ],
      joined: 1,
      installed: 1,
    },
    {
      rule: "joins the highest regency that f+1 members have reached",
      arrivals: [
        [0, 1],
        [1, 4],
        [2, 9],
      ],
      joined: 4,
      installed: 1,
    },
    {
      rule: "counts a STOP for a high regency toward a lower one",
      arrivals: [
        [3, 99],
        [1, 2],
      ],
      joined: 2,
      installed: 0,
    },
    {
      rule: "does not let one high STOP raise the regency above what the other members request",
      arrivals: [
        [3, 99],
        [1, 2],
        [0, 2],
      ],
      joined: 2,
      installed: 2,
    },
    {
      rule: "counts several STOPs from one member once",
      arrivals: [
        [1, 1],
        [1, 2],
        [1, 3],
      ],
      joined: 0,
      installed: 0,
    },
    {
      rule: "does not let a late, lower STOP replace a member's higher one",
      arrivals: [
        [1, 3],
        [2, 3],
        [1, 1],
      ],
      joined: 3,
      installed: 0,
    },
    {
      rule: "gives the same result for STOPs that arrive out of order",
      arrivals: [
        [2, 9],
        [0, 1],
        [1, 4],
        [3, 4],
      ],
      joined: 4,
      installed: 4,
    },
  ];
  for (const { rule, arrivals, joined, installed } of ROWS) {
    it(rule, () => {
      const stops = stopsOf(arrivals);
      expect(stops.reached(weakQuorum)).toBe(joined);
      expect(stops.reached(quorum)).toBe(installed);
    });
  }

  it("ignores a member's STOP unless its regency is higher than that of its previous one", () => {
    const stops = new Stops();
    expect(stops.add(1, { regency: 2, named: [] })).toBe(true);
    expect(stops.add(1, { regency: 2, named: [alice] })).toBe(false);
    expect(stops.add(1, { regency: 1, named: [alice] })).toBe(false);
    expect(stops.namedOf(1)).toEqual([]);
    expect(stops.add(1, { regency: 3, named: [alice] })).toBe(true);
    expect(stops.namedOf(1)).toEqual([alice]);
    expect(stops.namedOf(2)).toEqual([]);
  });
});

describe("section 4.2: a client named in f+1 STOPs must sign its requests", () => {
  it("counts each member once per client, using only its newest STOP", () => {
    const stops = new Stops();
    stops.add(0, { regency: 1, named: [bob, bob, alice] });
    expect(stops.namedBy(2)).toEqual([]);
    stops.add(1, { regency: 1, named: [bob] });
    expect(stops.namedBy(2)).toEqual([bob]);
    stops.add(2, { regency: 1, named: [carol, alice] });
    expect(stops.namedBy(2)).toEqual([alice, bob]);
    expect(stops.namedBy(3)).toEqual([]);
    stops.add(1, { regency: 2, named: [] });
    expect(stops.namedBy(2)).toEqual([alice]);
    expect(stops.namedBy(1)).toEqual([alice, bob, carol]);
  });
});
