/**
 * Executes an APPLY as a command of the service, with all rights and the joint writer (docs/internals/rules.md, "Joint
 * writes").
 */

import { latin1 } from "../../../protocol/base/bytes.ts";
import { decoded, type ErrorCode, isRejection } from "../../../protocol/base/errors.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { commandOfJointWrite, decodeJointWrite } from "../../../protocol/governance/joint-write.ts";
import { isPolicyOrSuccessorKey } from "../../../protocol/governance/rules.ts";
import {
  type AdministrationResult,
  administrationRefused,
  type Statement,
} from "../../../protocol/ordering/administration.ts";
import { isOneKey } from "../../../protocol/store/key-ranges.ts";
import { JOINT_WRITER } from "../../../protocol/store/stamp.ts";
import {
  type Comparison,
  decodeStoreResult,
  encodeStoreCommand,
  RELATIONS,
  TARGETS,
} from "../../../protocol/store/store-commands.ts";
import type { BatchPlace } from "../clients/client-records.ts";
import type { Service } from "../contract.ts";

export type JointService = Pick<Service, "execute" | "history">;

export const NO_JOINT_WRITES = administrationRefused("REFUSED", "only the key-value service takes joint writes");

/**
 * Whether the comparison says that a rule, quota or successor is absent, and only a client has written its key. Clients
 * can do that until there is a policy, and must not void the first one by it.
 */
function expectsNoPolicy({ history }: JointService, { from, to, target, relation, number }: Comparison): boolean {
  const range = { from: latin1(from), to: to && latin1(to) };
  const expectsAbsence = TARGETS[target] === "modRevision" && RELATIONS[relation] === "=" && number === 0;
  if (!expectsAbsence || !isOneKey(range) || !isPolicyOrSuccessorKey(range.from)) return false;
  const author = history?.authorOf?.(range.from);
  return !!author && author.writer !== JOINT_WRITER;
}

/** Agreed time may be this far ahead of the clock that numbered a statement. */
const CLOCK_DRIFT_MS = 5_000;

function isMadeAfter({ history }: JointService, revision: number, statementUs: number): boolean {
  if (!history || revision <= history.compacted || revision > history.revision) return false;
  return (history.timeOf?.(revision) ?? 0) > statementUs / 1_000 + CLOCK_DRIFT_MS;
}

export function executeJointWrite(
  service: JointService,
  { body, number }: Statement,
  place: BatchPlace,
  level: number,
): AdministrationResult {
  const write = decoded(() => decodeJointWrite(body));
  if (isRejection(write))
    return administrationRefused("INVALID_ARGUMENT", `the joint write is malformed (${write.code})`);
  if (write.type === "compact" && level >= SINCE.datedCompactions && isMadeAfter(service, write.revision, number))
    return administrationRefused("REFUSED", "the revision is newer than this statement; propose the compaction again");
  const { instance, timestampMs } = place;
  const judged =
    write.type === "txn" && level >= SINCE.unvetoedRules
      ? { ...write, conditions: write.conditions.filter((each) => !expectsNoPolicy(service, each)) }
      : write;
  const command = new Uint8Array(encodeStoreCommand(commandOfJointWrite(judged)));
  const context = { instance, timestampMs, client: JOINT_WRITER, allRights: true, replyFull: false };
  const bytes = service.execute(command, context);
  const result = decoded(() => decodeStoreResult(bytes));
  if (isRejection(result)) return NO_JOINT_WRITES;
  if (result.type === "refused") return administrationRefused(result.code as ErrorCode, result.message);
  if (result.type !== "txn" || result.succeeded) return { type: "executed" };
  return administrationRefused("CONFLICT", "a comparison is false, so nothing was written; propose the write again");
}
