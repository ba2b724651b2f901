/** Schedules in which a replica that has forgotten something could break agreement or serve a stale read (protocol section 4, "Restart rules"). */
import { expect, it } from "vitest";
import type { Mode } from "../../../../protocol/ordering/view.ts";
import { DirectedCores } from "../../../simulation/directed-cores.ts";

function afterOneDecision(n: number, mode: Mode = "cft"): DirectedCores {
  const cores = new DirectedCores(n, mode);
  cores.cluster.request();
  cores.run(2_000, () => cores.cluster.replicas.every(({ executedUpTo }) => executedUpTo === 1));
  cores.run(300);
  return cores;
}

it.each([
  ["cft", 3],
  ["bft", 4],
] as const)(
  "in %s mode, a replica that lost its disk serves no reads until it has executed what it had acknowledged",
  (mode, n) => {
    const LOST = 2;
    const cores = afterOneDecision(n, mode);
    cores.loseDisk(LOST);
    cores.holdsExecution = (id) => id === LOST;
    cores.restart(LOST);
    cores.run(3_000);
    expect(cores.core(LOST).offerFacts.newest?.instance, "it has a certificate beyond its lost votes").toBeGreaterThan(
      2,
    );
    expect(cores.core(LOST).current).toBe(false);

    cores.holdsExecution = () => false;
    cores.run(3_000);
    expect(cores.core(LOST).current).toBe(true);
  },
);
