// Tier: external

import { RELEASE } from "../../support/released-cache.ts";
import { variants } from "../../support/soak.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

for (const release of variants([RELEASE.v0_8_0], [RELEASE.v0_6_0, RELEASE.v0_7_0]))
  testRollingUpgrade(release, 10, variants(["bft"], ["cft"]));
