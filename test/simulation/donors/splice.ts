/** Well-formed changes of a state's entries. They know the layout of no entry except the store's summary. */
import { CountedEntries } from "../../../server/service/store/counted-entries.ts";
import type { Random } from "../random.ts";

export type Entries = Map<string, Buffer>;

const word = (number: number | bigint): Buffer => Buffer.from(number.toString(16).padStart(16, "0"), "hex");
const NUMBERS = [0, 1, 99, 2 ** 32, 2 ** 53 - 1, 2n ** 64n - 1n].map(word);

/** Recombines the name and value of `name` with those of another entry in its name space, and with boundary numbers. */
export function splice(random: Random, entries: Entries, name: string): void {
  const value = entries.get(name);
  if (!value) return;
  const [otherName, otherValue] = random.pick([...entries].filter(([other]) => other[0] === name[0]));
  const changed = Buffer.from(random.pick([value, otherValue]));
  const anyWord = (): number => 8 * random.below(changed.length >> 3);
  if (random.chance(0.4)) {
    const from = anyWord();
    const source = random.chance(0.5) ? random.pick(NUMBERS) : otherValue.subarray(from, from + 8);
    source.subarray(-changed.length).copy(changed, anyWord());
  }
  const at = 1 + 8 * random.below(Math.ceil(name.length / 8));
  const crossed = otherName.slice(0, at) + name.slice(at);
  const numbered = (name.slice(0, -8) || name) + random.pick(NUMBERS).toString("latin1");
  if (random.chance(0.6)) entries.delete(name);
  if (random.chance(0.9)) entries.set(random.pick([name, name, crossed, crossed, numbered]), changed);
}

/** Adds many copies of an entry. */
export function duplicate(entries: Entries, name: string, count: number): void {
  const value = entries.get(name) as Buffer;
  for (let copy = 1; copy <= count; copy++)
    entries.set((name.slice(0, -8) || name) + word(copy).toString("latin1"), value);
}

/** Makes the store's count and sum of names fit again, so that a load does not notice the change. */
export function repairSummary(entries: Entries): void {
  const counted = new CountedEntries({ get: () => undefined, set() {}, delete() {} });
  for (const name of entries.keys()) if (/^([klot]|msince$|mcompaction$)/.test(name)) counted.include(name);
  for (const [name, value] of entries) {
    if (name[0] === "v")
      entries.set(name, Buffer.concat([value.subarray(0, 24), word(counted.count), word(counted.sum).subarray(4)]));
  }
}
