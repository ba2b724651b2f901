/** Which peers' roots confirm or refute a transferred state (protocol section 6). */
import { describe, expect, it } from "vitest";
import { Confirmers } from "../../../server/recovery/confirmers.ts";
import { viewOfSize } from "./history.ts";

/** n = 7, f = 2; member 0 is the donor and 6 fetches. */
function confirmers(roots: Readonly<Record<number, Readonly<Record<number, string>>>>) {
  const named: number[] = [];
  const all = new Confirmers({
    view: viewOfSize(7, 2),
    self: 6,
    donor: 0,
    rootsOf: (id) => new Map(Object.entries(roots[id] ?? {}).map(([at, root]) => [Number(at), root])),
    contradictsItself: (member) => named.push(member),
  });
  return { all, named };
}

describe("checking a transferred state against peers' state hashes (f = 2)", () => {
  it("counts several matching hashes from one member once", () => {
    const { all } = confirmers({ 1: { 10: "a", 20: "b" } });
    all.add(10, "a");
    all.add(20, "b");
    expect(all.believed).toBe(false);
  });

  it("counts neither the hashes of the state's sender nor the replica's own earlier ones", () => {
    const { all } = confirmers({ 0: { 10: "a" }, 6: { 10: "a" }, 1: { 10: "a" } });
    all.add(10, "a");
    expect(all.believed).toBe(false);
    expect(all.next(0, 100)).toBe(null);
  });

  it("accepts the state when f other members have matching hashes, even at different instances", () => {
    const { all } = confirmers({ 1: { 10: "a" }, 2: { 20: "b" } });
    expect(all.next(5, 100)).toBe(10);
    all.add(10, "a");
    expect(all.next(10, 100)).toBe(20);
    all.add(20, "b");
    expect(all.believed).toBe(true);
  });

  it("rejects the state when f+1 members have different hashes, but not when f do", () => {
    const { all } = confirmers({ 1: { 10: "x" }, 2: { 10: "x" }, 3: { 20: "x" } });
    all.add(10, "a");
    expect(all.refuted).toBe(false);
    all.add(20, "b");
    expect(all.refuted).toBe(true);
  });

  it("reports a member whose hash matches at first and differs later, and counts it once", () => {
    const { all, named } = confirmers({ 1: { 10: "a", 20: "x", 30: "c" } });
    all.add(10, "a");
    all.add(20, "b");
    all.add(30, "c");
    expect(named).toEqual([1]);
    expect(all.believed).toBe(false);
  });

  it("counts a member whose hash differs at first and matches later, because the log can correct a state", () => {
    const { all, named } = confirmers({ 1: { 10: "x", 20: "b" }, 2: { 20: "b" } });
    all.add(10, "a");
    all.add(20, "b");
    expect(named).toEqual([]);
    expect(all.believed).toBe(true);
  });

  it("does not report a member whose older, different hash arrives after its matching one", () => {
    const roots: Record<number, Record<number, string>> = { 1: { 20: "b" } };
    const { all, named } = confirmers(roots);
    all.add(10, "a");
    all.add(20, "b");
    roots[1] = { 10: "x", 20: "b" };
    all.judge();
    expect([...all.differed]).toEqual([[1, 10]]);
    expect(named).toEqual([]);
  });

  it("still compares a hash that its member replaces while the local hash is being computed", () => {
    const roots: Record<number, Record<number, string>> = { 1: { 10: "x" } };
    const { all } = confirmers(roots);
    expect(all.next(10, 100)).toBe(10);
    all.headFor(10);
    roots[1] = { 11: "y" };
    all.add(10, "a");
    expect([...all.differed.keys()]).toEqual([1]);
    expect(all.next(10, 100)).toBe(null);
  });

  it("computes no more hashes for a member already compared, and ignores undecided instances", () => {
    const { all } = confirmers({ 1: { 10: "a", 30: "c", 40: "d" }, 2: { 9000: "x" } });
    all.add(10, "a");
    expect(all.next(10, 100)).toBe(null);
    expect(all.enough(10, 100)).toBe(false);
    expect(all.enough(10, 9000)).toBe(true);
  });
});
