/** An intake on a stub replica that is ready, has room, and has executed nothing. */
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { threadPoolVerifier } from "../../server/ports/verifier.ts";
import { type Answering, buildAnswering } from "../../server/requests/answering.ts";
import { Intake } from "../../server/requests/intake.ts";
import type { IntakeParts, ServingReplica } from "../../server/requests/intake-contract.ts";
import { inThreadStage } from "../../server/requests/intake-stage/in-thread.ts";
import { Revocations } from "../../server/requests/revocations.ts";

export const IDLE_EXECUTOR: IntakeParts["executor"] = {
  applied: { instance: 0, digest: "\0".repeat(32), timestampMs: 0 },
  screening: { lookup: () => null, takes: () => true, refusal: () => null, isRepetition: () => false },
  query: () => null,
  queryCost: 0,
  history: null,
  level: 6,
  nameOf: () => null,
  rightsOf: () => null,
};

export const EMPTY_QUEUE: ServingReplica["core"]["queue"] = {
  room: () => true,
  askedAgain: () => false,
  receivedDirectly: () => false,
  find: () => undefined,
  capacity: 0,
  eligibleOf: () => 0,
  pendingRequests: () => [],
  forget: () => undefined,
};

function fail(what: unknown): never {
  throw new Error(`unexpected in the intake: ${what}`);
}

/** With the parts that the driver builds beside it. */
export type BuiltIntake = Intake & Answering & { readonly revocations: Revocations; runAllPasses(): void };

export function buildIntake(
  parts: Pick<IntakeParts, "cluster" | "self"> & Partial<IntakeParts>,
  replica: Pick<ServingReplica, "authenticity"> & Partial<ServingReplica>,
): BuiltIntake {
  const allParts: IntakeParts = {
    crypto: nodeCrypto,
    executor: IDLE_EXECUTOR,
    settledFrom: 0,
    logger: {},
    hooks: { judgesReplies: false, maySend: () => true, refusal: () => null },
    clock: { nowUs: () => 0, wallMs: () => 0 },
    verifier: threadPoolVerifier,
    openIntakeStage: inThreadStage,
    observer: { clientFault: (_client, code) => fail(code) },
    ...parts,
  };
  const serving: ServingReplica = {
    notary: { answer: () => null },
    space: { diskFull: false, refusesGrowth: () => null },
    core: { behind: false, leads: false, servesOthersThan: () => false, queue: EMPTY_QUEUE },
    readiness: { draining: false, answersReads: true, answersLocalReads: false, admits: () => true },
    wakeUp: { by: () => undefined },
    input: () => fail("an ordered request"),
    schedule: () => undefined,
    guard: (work) => work(),
    failed: fail,
    ...replica,
  };
  const answering = buildAnswering(allParts, serving);
  const intake = new Intake(allParts, serving, answering);
  const revocations = new Revocations(allParts.clock, serving);
  const runAllPasses = (): void => {
    for (const part of [answering.watches, revocations, intake, answering.reads]) part.runPass();
  };
  return Object.assign(intake, answering, { revocations, runAllPasses });
}
