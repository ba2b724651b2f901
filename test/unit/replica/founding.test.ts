/** When a new cluster's UPGRADEs still apply (protocol section 9, rule 7). */
import { expect, test } from "vitest";
import { encodeUpgrade } from "../../../protocol/ordering/administration.ts";
import { followFounding } from "../../../server/replica/founding.ts";
import { LEVEL_8 } from "../../support/levels.ts";
import { Shared } from "../service/rules/fixture.ts";
import { put } from "../service/store/fixture.ts";

test.each([0, LEVEL_8])("a cluster at level %i stays used after its only client has been dropped as idle", (level) => {
  const cluster = new Shared({ level, grants: [], names: [] }, { clients: "open" });
  const upgrade = cluster.signed("upgrade", encodeUpgrade(level + 1));
  const next = followFounding([upgrade], cluster.executor);
  cluster.batch([], cluster.nowMs);
  expect(next()).toBe(upgrade);
  cluster.run("alice", put("k", "v"));
  expect(next()).toBeNull();
  cluster.batch([], cluster.nowMs + 400 * 86_400_000);
  expect([cluster.executor.governed.clients, next()]).toEqual([0, null]);
});
