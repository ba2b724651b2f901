/** Verification of log segments, and the buffer of verified ones (protocol section 6). */
import { describe, expect, it } from "vitest";
import { isVerified } from "../../../protocol/ordering/certificate.ts";
import type { Certificate, HistoryProof, MessageOf } from "../../../protocol/ordering/messages.ts";
import { ProvenLog } from "../../../server/recovery/proven-log.ts";
import {
  type Evidence,
  judgeSegment,
  prefix,
  provenCount,
  type Segment,
  segmentOf,
} from "../../../server/recovery/segments.ts";
import { crypto, History, signedStatus, viewOfSize } from "./history.ts";

const view = viewOfSize(4, 1);
const history = new History(view, 60);

function segment(from: number, to: number): Segment {
  const batches = Array.from({ length: to - from + 1 }, (_, index) => history.batch(from + index));
  const previous = history.digest(from - 1);
  return segmentOf(crypto, view, { type: "HISTORY", view: 0, regency: 0, from, previous, batches, proof: null });
}

function proof(certificateAt: number, linksFrom = certificateAt + 1): HistoryProof {
  const links: string[] = [];
  for (let at = linksFrom; at <= certificateAt; at++) links.push(crypto.sha256(history.batch(at)));
  return { links, certificate: history.certificate(certificateAt) };
}

describe("verifying a fetched log segment against a quorum certificate", () => {
  it.each([
    ["a certificate for the instance just after the segment proves all its batches", 10, 20, proof(21, 21), 11],
    ["a later certificate with a chain of digests proves all batches", 10, 20, proof(25, 21), 11],
    ["a certificate for the segment's last instance proves all batches but the last", 10, 20, proof(20), 10],
    ["a certificate in the middle proves the batches before it", 10, 20, proof(15), 5],
    ["a certificate for the segment's first instance proves no batch", 10, 20, proof(10), 0],
    ["a certificate for an instance before the segment proves no batch", 10, 20, proof(5), 0],
    ["rejects a proof with a gap in its chain of digests", 10, 20, proof(25, 22), "false"],
    [
      "rejects a proof with the digest of a different batch",
      10,
      20,
      { ...proof(21, 21), links: [crypto.sha256(history.batch(1))] },
      "false",
    ],
  ] satisfies [string, number, number, HistoryProof, number | "false"][])("%s", (_name, from, to, given, expected) => {
    expect(provenCount(crypto, view, segment(from, to), given)).toBe(expected);
  });

  it("rejects a segment with a wrong previous digest or reordered batches", () => {
    const honest = segment(10, 20);
    const base = { type: "HISTORY", view: 0, regency: 0, from: 10, proof: null } as const;
    const batches = honest.batches.map((batch) => batch.bytes);
    const shifted = segmentOf(crypto, view, { ...base, previous: history.digest(8), batches });
    expect(provenCount(crypto, view, shifted, proof(21, 21))).toBe("false");
    const altered = segmentOf(crypto, view, { ...base, previous: honest.previous, batches: batches.toReversed() });
    expect(provenCount(crypto, view, altered, proof(15))).toBe("false");
  });
});

describe("the verdict on a segment of instances 10 to 20", () => {
  /** A proof whose certificate is altered. */
  const altered = (at: number, change: Partial<Certificate>): Evidence => ({
    proof: { links: [], certificate: { ...history.certificate(at), ...change } },
  });
  const votesAt = (at: number): Certificate["votes"] => history.certificate(at).votes;
  const status = (member: number, at: number): MessageOf<"STATUS"> => signedStatus(member, at, history.digest(at));
  const heard = (known: number, ...statuses: MessageOf<"STATUS">[]): Evidence => ({
    statuses: new Map(statuses.entries()),
    known,
  });

  it.each<[string, Evidence, string]>([
    ["no proof", { proof: null }, "unproven"],
    ["a certificate below it, even without votes", altered(9, { votes: [] }), "unproven"],
    ["a certificate of a view that is not known yet", altered(15, { view: 1 }), "unproven"],
    ["a certificate for another digest", altered(15, { digest: history.digest(14) }), "contradicted"],
    ["a contradiction in an unknown view", altered(15, { view: 1, digest: history.digest(14) }), "contradicted"],
    ["too few votes", altered(15, { votes: votesAt(15).slice(1) }), "noQuorum 5"],
    ["too few votes for its first batch", altered(10, { votes: [] }), "noQuorum 0"],
    ["a certificate above it", { proof: proof(21, 21) }, "proven 11"],
    ["a certificate for its first batch", { proof: proof(10) }, "proven 0"],
    ["votes for another instance", altered(15, { votes: votesAt(14) }), "forged 5"],
    ["W STATUS for its last batch", heard(0, status(0, 20), status(1, 20)), "proven 11"],
    ["one STATUS for its last batch", heard(0, status(0, 20)), "unproven"],
    ["W STATUS only for a lower batch", heard(0, status(0, 20), status(1, 15), status(2, 15)), "proven 6"],
    ["W STATUS only for a known batch", heard(6, status(0, 15), status(1, 15)), "unproven"],
    ["W STATUS with different digests", heard(0, status(0, 20), signedStatus(1, 20, history.digest(19))), "unproven"],
    ["W STATUS, one of them forged", heard(0, status(0, 20), status(0, 20)), "forged 11"],
    ["W STATUS and a forged one", heard(0, status(0, 20), status(1, 20), status(0, 20)), "proven 11"],
  ])("judges %s", (_name, evidence, expected) => {
    const verdict = judgeSegment({ crypto, view, viewAt: () => view }, segment(10, 20), evidence);
    if (verdict.type === "signed") {
      const holds = verdict.holds(verdict.checks.map((check) => isVerified(crypto, check)));
      expect(`${holds ? "proven" : "forged"} ${verdict.count}`).toBe(expected);
    } else expect(Object.values(verdict).join(" ")).toBe(expected);
  });
});

describe("the buffer of verified log segments", () => {
  it("merges overlapping segments in any order, and returns their batches in order", () => {
    const log = new ProvenLog(1_000_000);
    log.rebase(9);
    expect(log.add(segment(20, 30))).toBe(true);
    expect(log.through).toBe(9);
    expect(log.add(segment(5, 25))).toBe(true);
    expect(log.add(segment(12, 28))).toBe(false);
    expect(log.through).toBe(30);
    expect(log.baseDigest).toBe(history.digest(9));
    const taken = log.take(15, 1_000_000);
    expect(taken.map((batch) => batch.instance)).toEqual([10, 11, 12, 13, 14, 15]);
    expect(taken.every((batch) => batch.digest === history.digest(batch.instance))).toBe(true);
    expect(log.base).toBe(15);
    expect(log.take(30, 1).map((batch) => batch.instance)).toEqual([16]);
  });

  it("learns the history digest at its start, even from an empty segment, and forgets it if the start moves back", () => {
    const log = new ProvenLog(1_000_000);
    log.rebase(9);
    expect(log.add(prefix(segment(10, 12), 0))).toBe(true);
    expect(log.baseDigest).toBe(history.digest(9));
    log.add(segment(20, 22));
    log.rebase(19);
    expect(log.baseDigest).toBe(history.digest(19));
    log.rebase(4);
    expect(log.baseDigest).toBe(null);
  });

  it("reports the next range of instances that is neither buffered nor requested", () => {
    const log = new ProvenLog(1_000_000);
    log.rebase(9);
    log.add(segment(20, 25));
    expect(log.gap(40, 256, [])).toEqual({ from: 10, to: 19 });
    expect(log.gap(40, 4, [])).toEqual({ from: 10, to: 13 });
    expect(log.gap(40, 256, [{ from: 10, to: 19 }])).toEqual({ from: 26, to: 40 });
    expect(log.gap(25, 256, [{ from: 10, to: 19 }])).toBe(null);
  });

  it("when full, accepts only the segment that execution is waiting for", () => {
    const log = new ProvenLog(1000);
    log.rebase(9);
    log.add(segment(20, 30));
    expect(log.full).toBe(true);
    expect(log.add(segment(31, 40))).toBe(false);
    expect(log.add(segment(10, 12))).toBe(true);
    expect(log.through).toBe(12);
    // Execution has something to do now: what follows on it can wait.
    expect(log.add(segment(13, 19))).toBe(false);
  });
});
