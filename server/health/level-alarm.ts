/**
 * The alarm LEVEL_LOW: the cluster lacks the repairs of a level that this replica supports (protocol section 9). A
 * replica passes through lower levels while a new cluster is founded, and while it catches up. That raises no alarm.
 */
import { type Alarm, LEVEL_ALARM } from "../../protocol/status.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { Stage } from "./host-view.ts";

/** `behind` does not show a lag of a few instances, which these checks outlast. */
const CHECKS_BEFORE_ALARM = 3;

export class LevelAlarm {
  readonly #logger: Pick<DriverLogger, "warn">;
  /** Consecutive checks that have found a low level. */
  #checks = 0;
  #sinceMs: number | null = null;

  constructor(logger: Pick<DriverLogger, "warn">) {
    this.#logger = logger;
  }

  /** Null as soon as the level is raised, without waiting for a check. */
  alarmIn(stage: Stage): Alarm | null {
    if (stage.type !== "replica" || this.#sinceMs === null) return null;
    const { level, levelNewest } = stage.executor;
    if (level >= levelNewest) return null;
    const detail = `the cluster is at level ${level}, and lacks the repairs of level ${levelNewest}; once all members run this release, run kv view upgrade`;
    return { code: LEVEL_ALARM, detail, sinceMs: this.#sinceMs };
  }

  /** Call once a second. */
  check(stage: Stage, wallMs: number): void {
    if (this.#sinceMs !== null) return;
    this.#checks = isLow(stage) ? this.#checks + 1 : 0;
    if (this.#checks < CHECKS_BEFORE_ALARM) return;
    this.#sinceMs = wallMs;
    const alarm = this.alarmIn(stage);
    if (alarm) this.#logger.warn({ code: alarm.code }, alarm.detail);
  }
}

/** A replica answers no reads while founding upgrades are pending, or before it has recovered. */
function isLow(stage: Stage): boolean {
  if (stage.type !== "replica") return false;
  const { readiness, core } = stage.replica;
  const knowsLevel = readiness.member && readiness.answersReads && !core.behind;
  return knowsLevel && stage.executor.level < stage.executor.levelNewest;
}
