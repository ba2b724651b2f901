/** A plan as a command line has it: JSON, without the parts of the policy that are honest. */
import type { Plan } from "./plan.ts";
import { HONEST, type Policy } from "./policy.ts";

export function formatPlan(plan: Plan): string {
  if (plan.type === "healthy") return JSON.stringify(plan);
  const faults = Object.entries(plan.policy).filter(
    ([field, value]) => JSON.stringify(value) !== JSON.stringify(HONEST[field as keyof Policy]),
  );
  return JSON.stringify({ ...plan, policy: Object.fromEntries(faults) });
}

export function parsePlan(text: string): Plan {
  const plan = JSON.parse(text) as Plan;
  return plan.type === "healthy" ? plan : { ...plan, policy: { ...HONEST, ...plan.policy } };
}
