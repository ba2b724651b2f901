// Tier: external

import { RELEASE } from "../../support/released-cache.ts";
import { variants } from "../../support/soak.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade(RELEASE.v0_8_0_level11, 11, variants(["bft"], ["cft"]));
