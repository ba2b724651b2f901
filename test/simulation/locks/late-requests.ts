/** Two ways in which a request arrives long after its caller has given up. */
import { copyOf } from "../../../protocol/base/bytes.ts";
import { glance } from "../../../protocol/ordering/request.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import type { Scene } from "./scene.ts";

/** Long enough for a call that reads before it writes. */
const KEEPING_US = 15_000;

/** Makes the first leader keep some ordered requests, and propose them much later. Call it once the replicas run. */
export function keepRequests(scene: Scene): void {
  const { world, random } = scene;
  const [leader] = world.machines;
  if (!leader?.replica) throw new Error("the leader does not run");
  const { replica } = leader;
  const receive = replica.onRequest.bind(replica);
  const shares = { release: random.pick([0.3, 0.6]), other: random.pick([0.05, 0.25]) };
  const kept = new Set<() => void>();
  let keepsUntilUs = 0;
  leader.trusted = false;
  scene.onWrite = (kind) => {
    if (!scene.isEnding && random.chance(shares[kind])) keepsUntilUs = world.nowUs + KEEPING_US;
    return world.nowUs < keepsUntilUs;
  };
  // A late request does most harm while somebody holds the lock.
  scene.onAcquired = () => {
    for (const propose of kept) if (random.chance(0.35)) propose();
  };
  replica.onRequest = (connection, envelope, request) => {
    const keeps = world.nowUs < keepsUntilUs && glance(request)?.kind === "ordered" && random.chance(0.7);
    if (!keeps) return receive(connection, envelope, request);
    const copies = [copyOf(envelope), copyOf(request)] as const;
    const keptAt = (world.nowUs / SECOND_US).toFixed(4);
    const propose = (): void => {
      if (!kept.delete(propose)) return;
      scene.note(`the leader proposes what it has kept since ${keptAt}`);
      receive(connection, ...copies);
    };
    scene.reach("the leader keeps a request");
    kept.add(propose);
    world.scheduler.after(random.next() * random.pick([0.3, 20, 20, 20]) * SECOND_US, propose);
  };
}

/** Cuts processes off for up to twice the timeout of their requests, which is long enough for some leases to expire. */
export async function cutLines(scene: Scene): Promise<void> {
  for (await scene.pause(6); !scene.isEnding; await scene.pause(6)) {
    const line = scene.random.pick(scene.lines);
    const durationUs = (1 + 6 * scene.random.next()) * SECOND_US;
    scene.reach("a line is cut", `${line.number}, for ${(durationUs / SECOND_US).toFixed(1)} s`);
    scene.cut(line, durationUs);
  }
}
