// Tier: external
import { variants } from "../../support/soak.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade("66f96db2", 9, variants(["bft"], ["cft"]));
