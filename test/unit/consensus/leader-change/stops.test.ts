import { describe, expect, it } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { Stops } from "../../../../server/consensus/agreement/synchronization.ts";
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

describe("counting STOP votes for a new regency (leader term)", () => {
  const { weakQuorum, quorum } = coreView(4);
  const ROWS: readonly {
    readonly rule: string;
    readonly arrivals: readonly (readonly [number, number])[];
    readonly joined: number;
    readonly installed: number;
  }[] = [
    {
      rule: "a replica neither votes for nor enters a new regency without STOPs",
      arrivals: [],
      joined: 0,
      installed: 0,
    },
    {
      rule: "a replica ignores a single member's STOP, however high its regency",
      arrivals: [[3, 99]],
      joined: 0,
      installed: 0,
    },
    {
      rule: "a replica joins the vote for a regency that f+1 members request",
      arrivals: [
        [0, 1],
        [1, 1],
      ],
      joined: 1,
      installed: 0,
    },
    {
      rule: "a replica enters a regency that a quorum requests",
      arrivals: [
        [0, 1],
        [1, 1],
        [2, 1],
      ],
      joined: 1,
      installed: 1,
    },
    {
      rule: "a replica joins the vote for the highest regency that f+1 members request or exceed",
      arrivals: [
        [0, 1],
        [1, 4],
        [2, 9],
      ],
      joined: 4,
      installed: 1,
    },
    {
      rule: "a STOP for a high regency also counts toward a lower one",
      arrivals: [
        [3, 99],
        [1, 2],
      ],
      joined: 2,
      installed: 0,
    },
    {
      rule: "one high STOP does not raise the regency above what the other members request",
      arrivals: [
        [3, 99],
        [1, 2],
        [0, 2],
      ],
      joined: 2,
      installed: 2,
    },
    {
      rule: "several STOPs from one member count once",
      arrivals: [
        [1, 1],
        [1, 2],
        [1, 3],
      ],
      joined: 0,
      installed: 0,
    },
    {
      rule: "a late, lower STOP does not replace a member's higher one",
      arrivals: [
        [1, 3],
        [2, 3],
        [1, 1],
      ],
      joined: 3,
      installed: 0,
    },
    {
      rule: "STOPs that arrive out of order give the same result",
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

  it("a member's STOP is ignored unless its regency is higher than that of its previous one", () => {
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

describe("the tally of clients that leader change votes (STOP) accuse of unverifiable requests", () => {
  it("counts each member once per client, using only its newest STOP", () => {
    const stops = new Stops();
    stops.add(0, { regency: 1, named: [bob, bob, alice] });
    expect(stops.namedBy(2)).toEqual([]);
    stops.add(1, { regency: 1, named: [bob] });
    expect(stops.namedBy(2)).toEqual([bob]);
    stops.add(2, { regency: 1, named: [carol, alice] });
    expect(stops.namedBy(2)).toEqual([alice, bob]);
    expect(stops.namedBy(3)).toEqual([]);
    expect(stops.namedBy(2, { above: 1 }), "in STOPs for an installed regency").toEqual([]);
    stops.add(1, { regency: 2, named: [] });
    expect(stops.namedBy(2)).toEqual([alice]);
    expect(stops.namedBy(1)).toEqual([alice, bob, carol]);
  });
});
