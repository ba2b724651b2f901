// Tier: external, soak only
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade("b39d6f0e", 6, ["bft"]);
