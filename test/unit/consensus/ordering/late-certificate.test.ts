/** Protocol section 4.3, without any faulty replica: only messages are late or lost. */
import { expect, it } from "vitest";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { DirectedCores } from "../../../simulation/directed-cores.ts";

const [Y, X] = [5, 6];

it("a certificate that is verified after its instance was decided otherwise does not replace the decided record", () => {
  const cores = new DirectedCores(7, "bft");
  const { cluster } = cores;
  const x = cores.replica(X);
  cores.run(500);
  cluster.request();
  cores.run(300);
  const i = cores.core(X).lastDecided + 1;
  const isVote = (m: Message, regency: number) => m.type === "WRITE" && m.instance === i && m.regency === regency;

  // Regency 0: only X and Y get a certificate for b.
  cores.drops = (_from, to, m) => isVote(m, 0) && to < Y;
  cluster.request();
  cores.run(100);
  const b = x.disk.instances.get(i)?.digest;
  expect(b).toBeDefined();

  // Regency 1: their STOPDATAs are late, so b' is proposed. Only X gets WRITEs for it, and the fifth is still under
  // way.
  let late: Message | undefined;
  cores.drops = (from, to, m) => {
    if (m.type === "STOPDATA") return from >= Y;
    if (!isVote(m, 1)) return isVote(m, 0);
    if (to === X && from === 4) late = m;
    return to !== X || from === 4 || from === 0 || from === Y;
  };
  cores.suspectLeader(1, 2, 3, 4, 5, 6);
  expect(cores.run(3_000, () => late !== undefined)).toBe(true);
  cores.run(50);
  expect(cores.core(X).regency).toBe(1);

  // Regency 2, without X and 4: Y's record is selected, so b is decided, and one more batch.
  cores.drops = (_from, _to, m) => isVote(m, 1) || isVote(m, 0);
  cores.connect([0, 1, 2, 3, Y]);
  cores.suspectLeader(0, 2, 3, Y);
  expect(cores.run(10_000, () => cluster.decided.has(i))).toBe(true);
  expect(cluster.decided.get(i)).toBe(b);
  cluster.request({ to: [0, 1, 2, 3, Y] });
  cores.run(300);

  // X reaches one member, and fetches the log. While it verifies the proof, the fifth WRITE for b' arrives.
  let history = false;
  cores.drops = (_from, to, m) => {
    history ||= to === X && m.type === "HISTORY";
    return isVote(m, 1) || isVote(m, 0);
  };
  cores.connect([0, 1, 2, 3, Y], [3, X]);
  expect(cores.run(5_000, () => history)).toBe(true);
  expect(x.verifying).toHaveLength(1);
  cluster.receive(x, 4, late as Message);
  expect(x.verifying).toHaveLength(2);
  cores.run(100);

  expect(cores.core(X).lastDecided).toBeGreaterThanOrEqual(i);
  // Everything heals, and the cluster goes on.
  cores.drops = () => false;
  cores.connect([0, 1, 2, 3, 4, Y, X]);
  cluster.request();
  cores.run(3_000);
  expect(x.executedUpTo).toBeGreaterThan(i);
  expect(x.disk.instances.get(i)?.digest === b, "X's journal holds the decided batch").toBe(true);
});
