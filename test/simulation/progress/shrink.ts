/** Simplifies a failing plan one part at a time, for as long as it fails in the same way. */
import { judge } from "./judge.ts";
import type { FaultyPlan } from "./plan.ts";
import { HONEST, type Policy } from "./policy.ts";

type Step = (plan: FaultyPlan) => FaultyPlan;

function listSteps({ policy, calls }: FaultyPlan): Step[] {
  const inPolicy = (change: (policy: Policy) => Partial<Policy>): Step => {
    return (plan) => ({ ...plan, policy: { ...plan.policy, ...change(plan.policy) } });
  };
  const items = (["rules", "noise", "forgeries", "accusations"] as const).flatMap((list) =>
    policy[list].map((item) => inPolicy((now) => ({ [list]: now[list].filter((each) => each !== item) }))),
  );
  return [
    ...calls
      .map(
        (_, at): Step =>
          (plan) => ({ ...plan, calls: plan.calls.toSpliced(at, 1) }),
      )
      .reverse(),
    (plan) => ({ ...plan, callers: 1 }),
    (plan) => ({ ...plan, deadlinesOnly: false }),
    (plan) => ({ ...plan, cautious: false }),
    (plan) => ({ ...plan, abandoned: null }),
    (plan) => ({ ...plan, inFlightBytesMax: null }),
    ...items,
    ...Object.entries(HONEST).map(([field, value]) => inPolicy(() => ({ [field]: value }))),
  ];
}

/** The failure's text up to its first figure. */
async function findSymptom(plan: FaultyPlan): Promise<string | undefined> {
  return (await judge(plan)).failure?.text.split(/ \d/)[0];
}

export async function shrink(failing: FaultyPlan): Promise<FaultyPlan> {
  const symptom = await findSymptom(failing);
  let plan = failing;
  for (const step of symptom === undefined ? [] : listSteps(failing)) {
    const simpler = step(plan);
    if (JSON.stringify(simpler) !== JSON.stringify(plan) && (await findSymptom(simpler)) === symptom) plan = simpler;
  }
  return plan;
}
