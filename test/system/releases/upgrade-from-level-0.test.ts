// Tier: external, soak only
import { variants } from "../../support/soak.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade("3b6550c", 0, variants(["bft"], ["cft"]));
