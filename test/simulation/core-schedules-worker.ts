/** One process of a run over many core schedules: runs the seeds it is given. */
import { runCoreSchedule } from "./core-schedules.ts";
import { type Failure, tried } from "./failures.ts";
import { serveTasks } from "./pool.ts";

export interface ScheduleFailure extends Failure {
  readonly name: string;
}

export interface ScheduleTask {
  readonly seeds: readonly number[];
  readonly randomPolicy: boolean;
}

serveTasks(({ seeds, randomPolicy }: ScheduleTask): ScheduleFailure[] =>
  seeds.flatMap((seed) => {
    const failure = tried(() => runCoreSchedule(seed, { randomPolicy }));
    return failure ? [{ ...failure, name: String(seed) }] : [];
  }),
);
