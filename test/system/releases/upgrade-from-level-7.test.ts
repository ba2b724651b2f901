// Tier: external
import { variants } from "../../support/soak.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade("c5c64f63", 7, variants(["bft"], ["cft"]));
