/** The index of watched ranges, against a plain list (docs/internals/store.md, "Watches"). */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type OwnedRange, RangeIndex } from "../../../../server/requests/watches/range-index.ts";

type Named = OwnedRange<string>;

const key = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 4 });
const range = fc.tuple(key, fc.option(key)).filter(([from, to]) => to === null || to > from);

function contains({ from, to }: Named, at: string): boolean {
  return from <= at && (to === null || at < to);
}

test("the index of watched key ranges returns and removes exactly the ranges that contain a given key, in order", async () => {
  const action = fc.oneof(
    fc.record({ add: fc.array(range, { minLength: 1, maxLength: 400 }) }),
    fc.record({ take: key }),
    fc.record({ delete: fc.nat() }),
  );
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 30 }), (actions) => {
      const index = new RangeIndex<string>();
      let model: Named[] = [];
      let number = 0;
      for (const step of actions) {
        if ("add" in step) {
          for (const [from, to] of step.add) {
            const added = { from, to, number: ++number, owner: `owner ${number}` };
            index.add(added);
            model.push(added);
          }
        } else if ("take" in step) {
          const expected = model.filter((each) => contains(each, step.take));
          expected.sort((a, b) => (a.from === b.from ? a.number - b.number : a.from < b.from ? -1 : 1));
          expect(index.take(step.take)).toEqual(expected);
          model = model.filter((each) => !contains(each, step.take));
        } else {
          const gone = model[step.delete % Math.max(1, model.length)];
          if (!gone) continue;
          index.delete(gone);
          index.delete(gone);
          model = model.filter((each) => each !== gone);
        }
        expect(index.size).toBe(model.length);
      }
    }),
    { numRuns: 100 },
  );
});

test("the index of watched key ranges examines only a few of them for a key or a removal", () => {
  const index = new RangeIndex<string>();
  let examined = 0;
  const ranges = Array.from({ length: 10_000 }, (_, number) => ({
    from: `${10_000 + number}`,
    get to() {
      examined++;
      return `${10_000 + number}a`;
    },
    number,
    owner: "",
  }));
  for (const each of ranges) index.add(each);
  examined = 0;
  for (const each of ranges.slice(5_000, 5_100)) expect(index.take(`${each.from}b`)).toEqual([]);
  for (const each of ranges.slice(5_000, 5_100)) index.delete(each);
  expect(examined).toBeLessThan(100 * 60);
});
