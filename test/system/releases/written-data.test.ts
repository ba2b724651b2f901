/** Data that each old release writes during the test. */
import { test } from "vitest";
import { MISSING, RELEASES, SKIPPED } from "../../support/released-package.ts";
import { variants } from "../../support/soak.ts";
import { writtenCluster } from "./old-data.ts";
import { checkOldData } from "./old-data-checks.ts";

const CASES = RELEASES.flatMap((release) => variants(["cft"], ["bft"]).map((mode) => ({ release, mode })));

test.skipIf(MISSING).for(CASES)(
  `$mode data that $release writes opens whole${SKIPPED}`,
  { timeout: 600_000 },
  async ({ release, mode }) => checkOldData(await writtenCluster(release, mode), release),
);
