import { describe, expect, it } from "vitest";
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import {
  type Certificate,
  type StopData,
  stopDataStatement,
  writeStatement,
} from "../../../../protocol/ordering/messages.ts";
import type { View } from "../../../../protocol/ordering/view.ts";
import {
  checkable,
  isNewer,
  selected,
  stopDataChecks,
  synchronizerOf,
} from "../../../../server/consensus/agreement/selection.ts";
import { signerOf } from "../../../simulation/core-cluster.ts";
import { coreView } from "../../../simulation/core-replica.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";

/** "r0 i1 a": the batch called a, accepted in instance 1 and regency 0; or "none". */
function recordOf(text: string, view: View = coreView(4), voters = view.quorum): Certificate | null {
  const match = /^r(\d+) i(\d+) (\w+)$/.exec(text);
  if (!match) return null;
  const place = {
    view: view.id,
    regency: Number(match[1]),
    instance: Number(match[2]),
    digest: fastCrypto.sha256(utf8(match[3] as string)),
  };
  const votes = Array.from({ length: voters }, (_, replica) => ({
    replica,
    signature: signerOf(replica)(writeStatement(view.cluster, place)),
  }));
  return { ...place, votes };
}

function reportOf(replica: number, record: Certificate | null): StopData {
  return { replica, record, signature: new Uint8Array(64) };
}

const NAMES = new Map(["a", "b", "c"].map((name) => [fastCrypto.sha256(utf8(name)), name]));

function textOf(record: Certificate | null): string {
  return record ? `r${record.regency} i${record.instance} ${NAMES.get(record.digest)}` : "none";
}

/** By cluster size: the records that n-f members report, the one that must be selected, and why. */
const TABLES: Record<number, readonly (readonly [readonly string[], string, string])[]> = {
  4: [
    [["none", "none", "none"], "none", "picks no batch if no member has accepted one"],
    [["none", "none", "r0 i1 a"], "r0 i1 a", "picks a batch that only one member has accepted, reported last"],
    [["r0 i1 a", "none", "none"], "r0 i1 a", "picks a batch that only one member has accepted, reported first"],
    [
      ["r0 i1 a", "r0 i1 a", "r1 i1 b"],
      "r1 i1 b",
      "prefers a newer leader term to an older one that more members report",
    ],
    [["r2 i1 c", "r1 i1 b", "r0 i1 a"], "r2 i1 c", "picks the newest of three leader terms in one instance"],
    [
      ["r5 i1 a", "r5 i1 a", "r0 i2 b"],
      "r0 i2 b",
      "prefers a higher instance to a newer leader term that more members report",
    ],
    [["r0 i2 b", "r9 i1 a", "none"], "r0 i2 b", "prefers a higher instance to a much newer leader term"],
    [["r0 i10 a", "r0 i9 b", "r0 i9 b"], "r0 i10 a", "compares instances as numbers, so 10 beats 9"],
    [["r10 i1 a", "r9 i1 b", "none"], "r10 i1 a", "compares leader terms as numbers, so 10 beats 9"],
  ],
  5: [
    [["none", "none", "none", "none"], "none", "picks no batch if no member has accepted one"],
    [["none", "r0 i1 a", "none", "none"], "r0 i1 a", "picks a batch that only one member has accepted"],
    [
      ["r1 i1 b", "r0 i1 a", "r0 i1 a", "r0 i1 a"],
      "r1 i1 b",
      "prefers a newer leader term to an older one that three members report",
    ],
    [
      ["r3 i4 a", "r0 i5 b", "r3 i4 a", "r3 i4 a"],
      "r0 i5 b",
      "prefers a higher instance to a newer leader term that three members report",
    ],
  ],
  6: [
    [["none", "none", "none", "none", "none"], "none", "picks no batch if no member has accepted one"],
    [["none", "none", "none", "none", "r0 i1 a"], "r0 i1 a", "picks a batch that only one member has accepted"],
    [
      ["r0 i7 a", "r2 i7 b", "r1 i7 c", "r0 i7 a", "none"],
      "r2 i7 b",
      "picks the newest of three leader terms in one instance",
    ],
    [
      ["r4 i6 a", "r4 i6 a", "r0 i7 b", "r4 i6 a", "r4 i6 a"],
      "r0 i7 b",
      "prefers a higher instance to a newer leader term that four members report",
    ],
  ],
  7: [
    [["none", "none", "none", "none", "none"], "none", "picks no batch if no member has accepted one"],
    [["none", "none", "r0 i1 a", "none", "none"], "r0 i1 a", "picks a batch that only one member has accepted"],
    [
      ["r0 i1 a", "r0 i1 a", "r0 i1 a", "r0 i1 a", "r1 i1 b"],
      "r1 i1 b",
      "prefers a newer leader term to an older one that four members report",
    ],
    [
      ["r1 i2 b", "r0 i2 a", "r6 i1 c", "none", "r1 i2 b"],
      "r1 i2 b",
      "picks the highest instance, and within it the newest leader term",
    ],
  ],
};

describe("a new leader's choice among the accepted batches that members report", () => {
  for (const [n, rows] of Object.entries(TABLES)) {
    const view = coreView(Number(n));
    for (const [reports, expected, rule] of rows) {
      it(`n = ${n}: ${rule}`, () => {
        expect(reports).toHaveLength(view.reachable);
        const stopData = reports.map((text, replica) => reportOf(replica, recordOf(text, view)));
        expect(textOf(selected(stopData))).toBe(expected);
        // The order of the reports does not matter.
        for (let shift = 1; shift < stopData.length; shift++) {
          const turned = [...stopData.slice(shift), ...stopData.slice(0, shift)];
          expect(textOf(selected(turned))).toBe(expected);
          expect(textOf(selected(turned.toReversed()))).toBe(expected);
        }
      });
    }
  }

  it("ranks accepted batches strictly by instance, then by leader term", () => {
    const order = [
      { instance: 1, regency: 0 },
      { instance: 1, regency: 7 },
      { instance: 2, regency: 0 },
      { instance: 2, regency: 1 },
    ];
    order.forEach((a, i) => {
      expect(isNewer(a, null)).toBe(true);
      order.forEach((b, j) => {
        expect(isNewer(a, b)).toBe(i > j);
      });
    });
  });
});

/** All subsets of 0..n-1 with `size` members. */
function subsets(n: number, size: number): number[][] {
  if (size === 0) return [[]];
  if (n < size) return [];
  const without = subsets(n - 1, size);
  const including = subsets(n - 1, size - 1).map((rest) => [...rest, n - 1]);
  return [...without, ...including];
}

/**
 * Instance 1 was decided as b in regency 1, so `holders` have its accept record; the others accepted a in regency 0 at
 * most. Liars among them may report an older record, or none. Is b selected whoever reports?
 */
function decidedSurvives(n: number, sizes: { holders: number; reports: number }, lie: string): boolean {
  const view = coreView(n);
  const decided = recordOf("r1 i1 b", view);
  const older = recordOf("r0 i1 a", view);
  const lied = recordOf(lie, view);
  const holderSets = subsets(n, sizes.holders);
  for (const holders of holderSets) {
    for (const liars of subsets(n, view.f)) {
      const reports = Array.from({ length: n }, (_, id) => {
        if (liars.includes(id)) return reportOf(id, lied);
        return reportOf(id, holders.includes(id) ? decided : older);
      });
      for (const heard of subsets(n, sizes.reports)) {
        const selection = selected(heard.map((id) => reports[id] as StopData));
        if (selection?.digest !== decided?.digest) return false;
      }
    }
  }
  return true;
}

describe("a decided batch in a leader change", () => {
  for (const n of [4, 5, 6, 7]) {
    const { quorum, reachable, f } = coreView(n);
    it(`n = ${n}: survives whichever ${quorum} members accepted it, whichever ${f} lie, and whichever ${reachable} report to the new leader`, () => {
      expect(decidedSurvives(n, { holders: quorum, reports: reachable }, "none")).toBe(true);
      expect(decidedSurvives(n, { holders: quorum, reports: reachable }, "r0 i1 c")).toBe(true);
    });
  }

  for (const n of [4, 7]) {
    it(`n = ${n}: could be lost with one accepting or one reporting member fewer than the protocol requires`, () => {
      const { quorum, reachable } = coreView(n);
      expect(decidedSurvives(n, { holders: quorum - 1, reports: reachable }, "none")).toBe(false);
      expect(decidedSurvives(n, { holders: quorum, reports: reachable - 1 }, "none")).toBe(false);
    });
  }
});

describe("the member that coordinates a leader change", () => {
  it("rotates through the view's members in order, one per leader term", () => {
    const view = coreView(4);
    expect([0, 1, 2, 3, 4, 5, 11].map((regency) => synchronizerOf(view, regency))).toEqual([0, 1, 2, 3, 0, 1, 3]);
  });
});

describe("validation of leader change reports (STOPDATA)", () => {
  const view = coreView(4);

  function signedReport(replica: number, regency: number, record: Certificate | null): StopData {
    const statement = stopDataStatement(view.cluster, { view: view.id, regency, replica }, record);
    return { replica, record, signature: signerOf(replica)(statement) };
  }

  /** Shape and signatures. */
  function isValid(regency: number, data: StopData): boolean {
    const checks = stopDataChecks(view, regency, data);
    return checks?.every((check) => fastCrypto.verify(check.publicKey, check.statement, check.signature)) ?? false;
  }

  const accepted = recordOf("r0 i1 a") as Certificate;
  const votes = accepted.votes;
  const stranger = { replica: 9, signature: signerOf(9)(writeStatement(view.cluster, accepted)) };

  const ROWS: readonly (readonly [string, boolean, Certificate | null])[] = [
    ["no accepted batch", true, null],
    ["a valid certificate", true, accepted],
    ["a certificate from more voters than a quorum", true, recordOf("r0 i1 a", view, 4)],
    ["a certificate from too few voters", false, { ...accepted, votes: votes.slice(1) }],
    ["a certificate that has no voters", false, { ...accepted, votes: [] }],
    [
      "a certificate that needs a duplicate voter to reach a quorum",
      false,
      { ...accepted, votes: [...votes.slice(1), votes[1] as (typeof votes)[number]] },
    ],
    [
      "a certificate that lists a quorum plus a duplicate voter",
      false,
      { ...accepted, votes: [...votes, votes[1] as (typeof votes)[number]] },
    ],
    ["a certificate that counts a non-member's vote", false, { ...accepted, votes: [...votes.slice(1), stranger] }],
    ["votes that were signed for another instance", false, { ...accepted, instance: 2 }],
    ["votes that were signed for another batch", false, { ...accepted, digest: fastCrypto.sha256(utf8("b")) }],
    ["votes that were signed for another leader term", false, { ...accepted, regency: 1 }],
    ["votes that were signed for another view", false, { ...accepted, view: 1 }],
    ["a batch accepted in the leader term that is only just starting", false, recordOf("r2 i1 a")],
    ["a batch accepted in a future leader term", false, recordOf("r3 i1 a")],
  ];

  for (const [what, valid, record] of ROWS) {
    it(`${valid ? "accepts" : "rejects"} a STOPDATA with ${what}`, () => {
      expect(isValid(2, signedReport(3, 2, record))).toBe(valid);
    });
  }

  it("rejects a STOPDATA whose term, sender or batch differs from what was signed, or from a non-member", () => {
    const report = signedReport(3, 2, accepted);
    expect(isValid(2, report)).toBe(true);
    expect(isValid(3, report)).toBe(false);
    expect(isValid(2, { ...report, replica: 2 })).toBe(false);
    expect(isValid(2, { ...report, record: null })).toBe(false);
    expect(isValid(2, { ...signedReport(3, 2, null), record: accepted })).toBe(false);
    expect(isValid(2, signedReport(9, 2, null))).toBe(false);
  });

  it("the sender's signature covers every field of the reported certificate", () => {
    const [first, ...others] = votes;
    const place = { view: view.id, regency: 2, replica: 3 };
    const digest = fastCrypto.sha256(utf8("b"));
    const records = [
      null,
      accepted,
      { ...accepted, view: 1 },
      { ...accepted, regency: 1 },
      { ...accepted, instance: 2 },
      { ...accepted, digest },
      { ...accepted, votes: others },
      { ...accepted, votes: [{ ...(first as (typeof votes)[number]), replica: 3 }, ...others] },
      { ...accepted, votes: [{ ...(first as (typeof votes)[number]), signature: new Uint8Array(64) }, ...others] },
    ];
    const statements = records.map((record) => latin1(stopDataStatement(view.cluster, place, record)));
    expect(new Set(statements).size).toBe(records.length);
  });

  it("skips malformed STOPDATAs, and keeps the first well-formed one from each member", () => {
    const poison = signedReport(3, 2, { ...accepted, votes: [] });
    const good = [signedReport(0, 2, null), signedReport(3, 2, accepted), signedReport(1, 2, null)];
    const found = checkable(view, 2, [poison, ...good, signedReport(0, 2, accepted), signedReport(9, 2, null)]);
    expect(found.map(({ data }) => data)).toEqual(good);
    expect(found.map(({ checks }) => checks.length)).toEqual([1, 1 + view.quorum, 1]);
  });
});
