/** The state of a replica in one word, as `/status` and `kv status` show it. */
import { assertNever } from "../../protocol/base/errors.ts";
import type { Driver } from "../replica/driver.ts";
import type { Stage } from "./host-view.ts";

export function stateOf(stage: Stage): string {
  switch (stage.type) {
    case "replica":
      return runningState(stage.replica);
    case "transfer":
      return "transferring";
    case "full":
      return "disk full";
    case "ended":
      return "halted";
    case "opening":
      return "recovering";
    default:
      return assertNever(stage);
  }
}

function runningState(replica: Driver): string {
  const { abstainingUntil, catchingUp, synchronized, forgotten, heard } = replica.core.state;
  // A halted replica is about to be restarted by the host.
  if (replica.halted) return "recovering";
  if (replica.readiness.draining) return "draining";
  if (replica.space.diskFull) return "disk full";
  if (replica.space.diskStalled) return "disk stalled";
  if (!replica.readiness.member) return catchingUp ? "catching up" : "following";
  if (catchingUp) return "catching up";
  if (!replica.readiness.recovered) return "recovering";
  if (forgotten) return "forgotten";
  if (!heard) return "recalling";
  if (!synchronized) return "synchronizing";
  return abstainingUntil > 0 ? "abstaining" : "voting";
}
