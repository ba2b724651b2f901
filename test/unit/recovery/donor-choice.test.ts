/** Choosing the donor of a checkpoint (protocol section 6). */
import { describe, expect, it } from "vitest";
import { chooseDonor, type DonorOffer, isStale, sizeBound } from "../../../server/recovery/donor-choice.ts";
import { viewOfSize } from "./history.ts";

const MIB = 1024 * 1024;

const view = viewOfSize(4, 1);

function offer(instance: number, bytes = 100, logFirst = 1): DonorOffer {
  const header = { instance, digest: "d", timestampMs: 0, chunks: 1, bytes, manifest: "m" };
  return { logFirst, checkpoints: [header] };
}

interface Case {
  readonly name: string;
  readonly offers: Readonly<Record<number, DonorOffer>>;
  readonly roots?: Readonly<Record<number, readonly number[]>>;
  readonly position?: number;
  readonly lackLog?: readonly number[];
  readonly excluded?: readonly number[];
  readonly tried?: readonly number[];
  readonly expected: readonly [donor: number, instance: number] | null;
}

const cases: readonly Case[] = [
  { name: "chooses no donor if no peer offers a checkpoint", offers: {}, expected: null },
  {
    name: "chooses no donor from a single offer, whose size cannot be cross-checked",
    offers: { 0: offer(50) },
    expected: null,
  },
  { name: "prefers the newest checkpoint", offers: { 0: offer(50), 1: offer(60), 2: offer(55) }, expected: [1, 60] },
  { name: "breaks ties by the lowest replica id", offers: { 2: offer(60), 1: offer(60) }, expected: [1, 60] },
  {
    name: "prefers a checkpoint that f other members' state hashes can confirm to a newer one",
    offers: { 0: offer(50), 1: offer(60), 2: offer(55) },
    roots: { 2: [55] },
    expected: [0, 50],
  },
  {
    name: "counts another member's state hash at exactly the checkpoint's instance as confirmation",
    offers: { 0: offer(60), 1: offer(55) },
    roots: { 1: [60] },
    expected: [0, 60],
  },
  {
    name: "does not count the donor's own state hash as confirmation",
    offers: { 0: offer(60), 1: offer(55) },
    roots: { 0: [60], 2: [55] },
    expected: [1, 55],
  },
  {
    name: "does not count a state hash beyond the last decided instance as confirmation",
    offers: { 0: offer(60), 1: offer(55) },
    roots: { 1: [5000], 2: [55] },
    expected: [1, 55],
  },
  {
    name: "skips a checkpoint that is much larger than the others",
    offers: { 0: offer(90, 900 * MIB), 1: offer(50, 100 * MIB), 2: offer(40, 90 * MIB) },
    expected: [1, 50],
  },
  {
    name: "allows a checkpoint that is 25% larger than the others",
    offers: { 0: offer(90, 125 * MIB), 1: offer(50, 100 * MIB), 2: offer(40, 100 * MIB) },
    expected: [0, 90],
  },
  {
    name: "allows any size difference between small checkpoints",
    offers: { 0: offer(90, 900), 1: offer(50), 2: offer(40) },
    expected: [0, 90],
  },
  {
    name: "does not let one tiny claimed size exclude the other checkpoints",
    offers: { 0: offer(90, 1), 1: offer(95), 2: offer(40) },
    expected: [1, 95],
  },
  {
    name: "skips checkpoints that are not newer than the local state",
    offers: { 0: offer(50), 1: offer(60) },
    position: 60,
    expected: null,
  },
  {
    name: "skips a checkpoint if no member has the log after it",
    offers: { 0: offer(50, 100, 56), 1: offer(60, 100, 56), 2: offer(55, 100, 56) },
    expected: [1, 60],
  },
  {
    name: "skips a checkpoint if the only member that claims the log after it does not serve it",
    offers: { 0: offer(50, 100, 1), 1: offer(60, 100, 99), 2: offer(55, 100, 99) },
    lackLog: [0],
    expected: null,
  },
  { name: "skips an excluded donor", offers: { 0: offer(50), 1: offer(60) }, excluded: [1], expected: [0, 50] },
  {
    name: "prefers an untried donor to one that was tried before",
    offers: { 0: offer(50), 1: offer(60) },
    tried: [1],
    expected: [0, 50],
  },
  {
    name: "retries a donor if all have been tried",
    offers: { 0: offer(50), 1: offer(60) },
    tried: [1, 0],
    expected: [1, 60],
  },
  {
    name: "retries the donor that was tried longest ago, whatever the others offer",
    offers: { 0: offer(50), 1: offer(60) },
    tried: [0, 1],
    expected: [0, 50],
  },
  {
    name: "ignores the fetching replica's own offer",
    offers: { 0: offer(50), 1: offer(60), 3: offer(99) },
    expected: [1, 60],
  },
];

describe("choosing the peer (donor) to fetch a checkpoint from", () => {
  for (const { name, offers, roots, position = 0, lackLog, excluded, tried, expected } of cases) {
    it(name, () => {
      const choice = chooseDonor({
        view,
        self: 3,
        offers: new Map(Object.entries(offers).map(([id, value]) => [Number(id), value])),
        rootsOf: (member) => new Map((roots?.[member] ?? []).map((instance) => [instance, "r"])),
        position,
        target: 1000,
        servesLog: (member) => !lackLog?.includes(member),
        excluded: (member) => excluded?.includes(member) ?? false,
        tried: new Set(tried),
      });
      expect(choice && [choice.donor, choice.header.instance]).toEqual(expected);
    });
  }

  it.each([
    [
      "limits the size to 25% above the second largest claim if f = 1",
      1,
      [100 * MIB, 110 * MIB, 120 * MIB],
      137.5 * MIB,
    ],
    ["does not raise the size limit for one inflated claim if f = 1", 1, [100 * MIB, 110 * MIB, 1e12], 137.5 * MIB],
    [
      "does not raise the size limit for two inflated claims if f = 2",
      2,
      [100 * MIB, 110 * MIB, 1e12, 1e12, 120 * MIB],
      150 * MIB,
    ],
    ["sets a size limit of 8 MiB if all claimed sizes are tiny", 1, [100, 110, 120], 8 * MIB],
    [
      "keeps the size limit at 8 MiB if all claimed sizes but one inflated claim are tiny",
      1,
      [100, 110, 1e12],
      8 * MIB,
    ],
    ["cannot set a size limit from the claims of only f peers", 2, [100, 110], null],
  ])("%s", (_, f, claims, expected) => {
    expect(sizeBound(viewOfSize(3 * f + 1, f), claims)).toBe(expected);
  });
});

describe("a checkpoint that a peer offers for state transfer", () => {
  const header = { instance: 100, digest: "", timestampMs: 0, chunks: 1, bytes: 20 * MIB, manifest: "" };
  const offer = { logFirst: 1, logBytes: 200 * MIB, decided: 200 };

  it.each([
    ["is stale if the log after it is large and exceeds half of the checkpoint's size", header, offer, 200, true],
    ["is not stale if little log follows it", { ...header, instance: 190 }, offer, 200, false],
    ["is not stale if it is much larger than the log after it", { ...header, bytes: 300 * MIB }, offer, 200, false],
    ["is not stale if no log follows it", header, offer, 100, false],
    [
      "is not stale if that peer has no log from which to estimate the replay work",
      header,
      { ...offer, logFirst: 0 },
      200,
      false,
    ],
  ])("%s", (_name, at, of, target, stale) => {
    expect(isStale(at, of, target)).toBe(stale);
  });
});
