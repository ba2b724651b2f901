// Tier: external
import { variants } from "../../support/soak.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade("57dc4726", 8, variants(["cft"], ["bft"]));
