// Tier: external, soak only

import { RELEASE } from "../../support/released-cache.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade(RELEASE.v0_2_0, 6, ["bft"]);
