/** docs/monitoring/alerts.yml agrees with the classification of rejections. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { REJECTIONS } from "../../../protocol/ordering/lies.ts";

test("the alert QuorateReplicaMisbehaves fires at once for exactly the codes that no correct replica earns", () => {
  const rules = readFileSync(new URL("../../../docs/monitoring/alerts.yml", import.meta.url), "utf8");
  const [, listed = ""] = /and quorate_rejected_total\{code=~"(.*)"\}/.exec(rules) ?? [];
  const accusing = Object.keys(REJECTIONS).filter((code) => REJECTIONS[code] !== null);
  expect(listed.split("|").sort()).toEqual(accusing.sort());
});
