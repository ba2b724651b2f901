/** One seed of `npm run sim -- --locks`: programs compete amid trouble, and then the remaining waiters must wake. */
import Long from "long";
import { type Failure, failureOf } from "../failures.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import { ETCD, startApiServer } from "./api-server.ts";
import { EtcdProgram } from "./etcd-program.ts";
import { cutLines, keepRequests } from "./late-requests.ts";
import { Operator } from "./operator.ts";
import { Rules } from "./rules.ts";
import { OPERATOR, Scene } from "./scene.ts";
import { SdkProcess } from "./sdk-process.ts";

const TROUBLE_S = 20;
/** Outlasts the lease of a crashed SDK and the judge's patience. */
const ENDING_S_MAX = 50;
const CHECK_US = SECOND_US / 2;
/** Some are the names of ordinary keys. No two give the same key, in either base. */
const SMALL_IDS = [7, 0x42, 0xcafe, 1_000, 123, -5];

export interface Outcome {
  /** By kind. */
  readonly failures: Readonly<Record<string, Failure>>;
  readonly reached: readonly string[];
}

export async function runLocks(seed: number, listener?: (line: string) => void): Promise<Outcome> {
  const scene = new Scene(seed, listener);
  scene.note(JSON.stringify(scene.plan));
  const failures: Record<string, Failure> = {};
  await scene.world
    .play(2 * (TROUBLE_S + ENDING_S_MAX), () => play(scene))
    .catch((error: unknown) => {
      failures["the run breaks off"] = failureOf(error);
    });
  for (const [fault, text] of scene.judge.faults)
    failures[fault] = { exit: fault === "a waiter sleeps" ? 128 : 129, text };
  return { failures, reached: [...scene.reached] };
}

async function play(scene: Scene): Promise<void> {
  const { plan, world, judge, random } = scene;
  const servers = [await startApiServer(scene), await startApiServer(scene)];
  new Operator(scene, await scene.connect(OPERATOR, scene.newLine()), servers).start();
  const sdkClients = Array.from({ length: plan.sdkProcesses }, (_, at) => `sdk${at}`);
  for (const client of sdkClients) scene.spawn(new SdkProcess(scene, client).run());
  const chooseId = idChooser(scene);
  for (const [at, styles] of plan.etcdPrograms.entries()) {
    const newId = random.chance(plan.chosenShare) ? chooseId : () => Long.ZERO;
    scene.spawn(new EtcdProgram(scene, { who: `program${at}`, styles, servers, newId }).run());
  }
  if (plan.rules) scene.spawn(new Rules(scene).run([ETCD, OPERATOR, ...sdkClients]));
  if (plan.faultyLeader) keepRequests(scene);
  if (plan.cutLines) scene.spawn(cutLines(scene));

  const watch = async (seconds: number, goesOn: () => boolean): Promise<void> => {
    for (const endUs = world.nowUs + seconds * SECOND_US; world.nowUs < endUs && goesOn();) {
      await world.scheduler.sleep(CHECK_US);
      judge.checkWaiters(world.nowUs);
    }
  };
  await watch(TROUBLE_S, () => true);
  scene.isEnding = true;
  await watch(ENDING_S_MAX, () => judge.waiters > 0);
}

function idChooser({ random }: Scene): () => Long {
  const unused = [...SMALL_IDS];
  return () => {
    const [small] = random.chance(0.7) ? unused.splice(random.below(unused.length), 1) : [];
    return small ? Long.fromNumber(small) : Long.fromBits(random.below(2 ** 32), 1 + random.below(2 ** 30));
  };
}
