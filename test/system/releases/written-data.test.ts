// Tier: external
import { test } from "vitest";
import { SAMPLES } from "../../support/released-cache.ts";
import { MISSING, RELEASES, SKIPPED } from "../../support/released-package.ts";
import { SOAK, variants } from "../../support/soak.ts";
import { CHECKED_RELEASES, writtenCluster } from "./old-data.ts";
import { checkOldData } from "./old-data-checks.ts";

/**
 * With the samples, the gate opens the oldest and the newest data in stored-data.test.ts, and another release's here.
 */
const WRITERS = SOAK || SAMPLES.missing ? CHECKED_RELEASES : RELEASES.slice(1, 2);
const CASES = WRITERS.flatMap((release) => variants(["cft"], ["bft"]).map((mode) => ({ release, mode })));

test.skipIf(MISSING).for(CASES)(
  `replicas open data directories that release $release has just written in $mode mode, with all data intact${SKIPPED}`,
  { timeout: 600_000 },
  async ({ release, mode }) => checkOldData(await writtenCluster(release, mode), release),
);
