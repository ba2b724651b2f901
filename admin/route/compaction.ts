/**
 * Waits until a compaction has taken effect. The store first only schedules it, and serves the old revisions until they
 * are 30 s old (docs/internals/store.md, "History").
 */
import { aborted, pause, type WaitOptions } from "../../client/base/cancelling.ts";
import type { Clock } from "../../client/base/ports.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import type { FinishOptions } from "../ballots/proposal-info.ts";
import { type AbsenceSources, statusIn, statusRequestOf } from "../reads/absence.ts";
import { jointWriteIn } from "../review/present.ts";

const POLL_MS = 250;
/** It takes up to 40 s of agreed time, which stands still while it is ahead of the clocks. */
const WAIT_MS_MAX = 120_000;
const NO_ANSWER: readonly string[] = ["TIMEOUT", "QUORUM_UNAVAILABLE", "BUSY"];

interface Compaction {
  /** The oldest revision that remains. */
  readonly revision: bigint | number;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
  hasTakenEffect(): Promise<boolean>;
  /** Called repeatedly, with the same text. */
  onWait(text: string): void;
}

/** @throws QuorateError TIMEOUT, ABORTED; the errors of `hasTakenEffect`, unless they are transient */
export async function awaitCompaction({ revision, clock, signal, hasTakenEffect, onWait }: Compaction): Promise<void> {
  const endMs = clock.monotonicMs() + WAIT_MS_MAX;
  const unlessTransient = (error: unknown): false => {
    if (error instanceof QuorateError && NO_ANSWER.includes(error.code)) return false;
    throw error;
  };
  while (!(await hasTakenEffect().catch(unlessTransient))) {
    if (clock.monotonicMs() >= endMs) {
      const why = `the compaction is scheduled, but the history before revision ${revision} may still be readable`;
      throw new QuorateError("TIMEOUT", `${why}; see kv status, and kv retention show`, { outcome: "executed" });
    }
    onWait(`waiting up to 40 s, until the history before revision ${revision} can no longer be read`);
    await pause(clock, POLL_MS, signal);
    if (signal?.aborted) throw aborted(signal);
  }
}

/** For steps that are done. An administrator need not be a client, so this reads the members' status. */
export async function awaitJointCompactions(
  sources: Pick<AbsenceSources, "members" | "known" | "statusTimeoutMs"> & { readonly clock: Clock },
  steps: readonly Step[],
  { signal, onProgress }: Pick<FinishOptions & WaitOptions, "signal" | "onProgress">,
): Promise<void> {
  for (const [step, write] of steps.map(jointWriteIn).entries()) {
    if (write?.type !== "compact") continue;
    const { revision } = write;
    // A read needs a quorum too, and two quorums share a correct member.
    const hasTakenEffect = async (): Promise<boolean> => {
      const { members, quorum } = reachedView(sources.known());
      const answers = await Promise.all(members.map((member) => sources.members.ask(member, statusRequestOf(sources))));
      return answers.filter((answer) => Number(statusIn(answer)?.history?.oldest) >= revision).length >= quorum;
    };
    const onWait = (text: string): void => onProgress?.({ step, text, detail: null });
    await awaitCompaction({ revision, clock: sources.clock, signal, hasTakenEffect, onWait });
  }
}
