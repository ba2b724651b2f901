/**
 * Counts the proposals that can still be executed (protocol section 11). Reads each ballot once, and verifies no step.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { approvalIn, type BallotHead, slotOf } from "../../protocol/governance/ballot.ts";
import { statementsOf } from "../../protocol/governance/proposal.ts";
import { subjectOf } from "../../protocol/governance/record.ts";
import { decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import * as administration from "../../protocol/ordering/administration.ts";
import type { Executor } from "../service/executor.ts";
import type { BallotStore, BallotStoreOptions } from "./ballot-store.ts";

type Step = (executor: Executor) => "waiting" | "done" | "void";
type Options = Pick<BallotStoreOptions, "crypto" | "cluster" | "chain" | "nowMs">;

export function proposalCounter(ballots: BallotStore, options: Options): (executor: Executor) => Promise<number> {
  const known = new WeakMap<BallotHead, readonly Step[]>();
  return async (executor) => {
    const pending = new Set<Digest>();
    const heads = await ballots.heads();
    const withdrawals = new Set(heads.filter(({ vote }) => vote === "withdraw").map(slotOf));
    // A client's withdrawal can name any id, so only that of a key that carries the proposal counts here.
    const carriers = heads.filter(({ vote }) => vote === "approve" || vote === "submit");
    const withdrawn = new Set(
      carriers.filter((head) => withdrawals.has(slotOf({ ...head, vote: "withdraw" }))).map(({ id }) => id),
    );
    for (const head of carriers) {
      if (withdrawn.has(head.id) || head.notAfterMs < options.nowMs()) continue;
      const ballot = known.has(head) ? null : await ballots.read(head);
      const approval = ballot && approvalIn(options.crypto, options.cluster, ballot);
      const statements = approval && !isRejection(approval) ? statementsOf(approval.proposal) : [];
      const steps = decoded(() => statements.map((statement) => stepOf(statement, options)));
      if (ballot) known.set(head, isRejection(steps) ? [] : steps);
      const states = known.get(head)?.map((step) => step(executor)) ?? [];
      if (states.includes("waiting") && !states.includes("void")) pending.add(head.id);
    }
    return pending.size;
  };
}

/** The returned closure does not retain the body. An invitation has the state of its view change. @throws Malformed */
function stepOf(statement: administration.Statement, { crypto, cluster, chain }: Options): Step {
  const { type, number } = statement;
  const level = type === "upgrade" ? administration.decodeUpgrade(statement.body) : null;
  const { expected, resulting } = type === "reconfigure" ? decodeReconfiguration(statement.body) : {};
  const [subject, digest] = [subjectOf(crypto, statement), administration.statementDigest(crypto, cluster, statement)];
  return (executor) => {
    if (type === "invite" || (level !== null && level <= executor.level)) return "done";
    for (let id = 0; expected && id < chain().newest.id; id++)
      if (chain().of(id)?.digest === expected) return chain().of(id + 1)?.digest === resulting ? "done" : "void";
    const verdict = executor.governed.statements.verdictOn({ number, subject, digest: () => digest });
    if (verdict.type !== "judged") return verdict.type === "open" ? "waiting" : "void";
    return administration.decodeAdministrationResult(verdict.result).type === "executed" ? "done" : "void";
  };
}
