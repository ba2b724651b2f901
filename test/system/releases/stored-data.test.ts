// Tier: external
/** The samples that were stored when each release was made. They are optional, and not in the repository. */

import { test } from "vitest";
import { SAMPLES } from "../../support/released-cache.ts";
import { MISSING, SKIPPED } from "../../support/released-package.ts";
import { variants } from "../../support/soak.ts";
import { CHECKED_RELEASES, storedCluster } from "./old-data.ts";
import { checkOldData } from "./old-data-checks.ts";

const CASES = CHECKED_RELEASES.flatMap((release) => variants(["bft"], ["cft"]).map((mode) => ({ release, mode })));

test.skipIf(MISSING || SAMPLES.missing).for(CASES)(
  `replicas open archived $mode-mode data directories of release $release with all data intact${SKIPPED}${SAMPLES.skipped}`,
  { timeout: 600_000 },
  async ({ release, mode }) => checkOldData(await storedCluster(release, mode), release),
);
