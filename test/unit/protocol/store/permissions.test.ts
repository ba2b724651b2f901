import * as fc from "fast-check";
import { expect, it } from "vitest";
import { hasRights, permissionsOf } from "../../../../protocol/governance/permissions.ts";
import { canonicalPrefixes } from "../../../../protocol/store/key-ranges.ts";

const prefixes = fc.array(fc.constantFrom("", "a", "a/", "a/b", "ab", "b", "b/c", "c", "d"), { maxLength: 2 });
const canonical = prefixes.map(canonicalPrefixes);
const client = (names: string[], parent: fc.Arbitrary<string | null>) =>
  fc.record({
    name: fc.option(fc.constantFrom(...names), { freq: 20 }),
    grant: fc.option(fc.record({ read: canonical, write: canonical }), { freq: 20 }),
    parent,
  });

it("hasRights agrees with permissionsOf, for main and added clients of any party", async () => {
  const clients = fc.record({
    main: client(["alice", "alice", "alice", "alice/app", "gone"], fc.constantFrom(null, null, null, null, "added")),
    added: client(["alice/app", "alice/app", "alice/app", "bob/app", "gone/app"], fc.constant("main")),
  });
  const verdicts = new Set<string>();
  const agrees = fc.property(clients, canonical, (table, sharedPrefixes) => {
    const sources = {
      parties: ["alice", "bob"],
      sharedPrefixes,
      nameOf: (id: keyof typeof table) => table[id].name,
      parentOf: (id: keyof typeof table) => table[id].parent,
      grantOf: (id: keyof typeof table) => table[id].grant,
    };
    for (const id of ["main", "added"]) {
      expect(hasRights(sources, id)).toBe(permissionsOf(sources, id).rights !== null);
      verdicts.add(`${id} ${hasRights(sources, id)}`);
    }
  });
  await fc.assert(agrees, { numRuns: 5_000, seed: 1 });
  expect(verdicts.size).toBe(4);
});
