// Tier: external, soak only
import { variants } from "../../support/soak.ts";
import { testRollingUpgrade } from "./rolling-upgrade.ts";

testRollingUpgrade("ec15e44a", 5, variants(["cft"], ["bft"]));
