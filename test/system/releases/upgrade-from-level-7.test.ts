// Tier: external, soak only

import { RELEASE } from "../../support/released-cache.ts";
import { variants } from "../../support/soak.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade(RELEASE.v0_3_0, 7, variants(["bft"], ["cft"]));
