/** The `debug` lines for the core's decisions about leaders. Each has the state of the core after the step. */
import type { Effect } from "../consensus/state/contract.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { Core } from "./core.ts";

const SUSPICIONS: Readonly<Record<Extract<Effect, { type: "suspect" }>["reason"], string>> = {
  BACKSTOP_OVERDUE: "a confirmed request was not ordered by its final deadline",
  NO_SYNC: "it did not complete the leader change in time",
  REQUEST_OVERDUE: "a request is waiting, and nothing was decided in time",
  PROPOSAL_OVERDUE: "its proposal was not decided in time",
  BATCH_OVERDUE: "a batch is due, and none was decided in time",
  INCLUSION_OVERDUE: "too many of its batches left out a confirmed request",
  REQUEST_UNPROVEN: "its proposal has a request that was not authenticated in time",
  SLOW_LEADER: "it is too slow",
  LEADER_DOWN: "its link is closed, and its client port refuses connections",
  LEADER_SILENT: "it is silent, and another replica suspects it",
  PROPOSE_INVALID: "its proposal is invalid",
  HELD_UNPROVEN: "a request in its proposal is not authenticated yet; withholding the vote",
  HELD_DRIFT: "its proposal's timestamp is too far from this replica's clock; withholding the vote",
};

export function explainEffects(logger: DriverLogger, core: Pick<Core, "state">, effects: readonly Effect[]): void {
  const explain = (detail: object, message: string): void => {
    const { state } = core;
    logger.debug?.({ ...state, lastDecided: state.lastDecided.instance, ...detail }, message);
  };
  for (const effect of effects) {
    if (effect.type === "suspect") {
      const { leader, reason } = effect;
      explain({ leader, reason }, `suspecting the leader: ${SUSPICIONS[reason]}`);
    } else if (effect.type === "broadcast" && effect.message.type === "SUSPECT") {
      explain({}, "asking whether other replicas suspect the leader too");
    } else if (effect.type === "broadcast" && effect.message.type === "STOP") explain({}, "voting for a leader change");
  }
}
