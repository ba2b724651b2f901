/** Judges counts of instructions against earlier ones. */
import { Findings } from "../harness/findings.ts";
import { type Figures, ROLES } from "./workloads.ts";

const RATIO_MAX = 1.02;

export function compareCounts({ counts, baseline, cpuUs }: Record<"counts" | "baseline" | "cpuUs", Figures>): Findings {
  const findings = new Findings();
  for (const [workload, byRole] of Object.entries(counts)) {
    for (const role of ROLES) {
      const ratio = byRole[role] / (baseline[workload]?.[role] ?? Number.NaN);
      const us = cpuUs[workload]?.[role];
      const seen = `${ratio.toFixed(3)}: ${byRole[role]}${us === undefined ? "" : ` in ${us.toFixed(0)} us`}`;
      findings.require(`${workload}, ${role}`, `< ${RATIO_MAX}`, seen, ratio < RATIO_MAX);
    }
  }
  return findings;
}
