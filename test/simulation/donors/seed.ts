/** The runs of one seed of `npm run sim -- --donors`. */
import { BackupsRun } from "./backups-run.ts";
import { LostDisksRun } from "./lost-disks-run.ts";
import { DonorsRun, type Outcome } from "./run.ts";
import { StalledRun } from "./stalled-run.ts";

const RUNS = { lies: DonorsRun, backups: BackupsRun, stalls: StalledRun, "lost-disks": LostDisksRun } as const;

type Kind = keyof typeof RUNS;
export const KINDS = Object.keys(RUNS) as readonly Kind[];

export function isKind(name: string): name is Kind {
  return name in RUNS;
}

export interface Task {
  readonly seed: number;
  readonly kinds: readonly Kind[];
}

export async function runSeed({ seed, kinds }: Task, listener?: (line: string) => void): Promise<Outcome> {
  const reached = new Set<string>();
  for (const kind of kinds) {
    const outcome = await new RUNS[kind](seed, {}, listener).judge();
    if (outcome.failure) return outcome;
    for (const event of outcome.story) reached.add(event);
  }
  return { failure: null, story: [...reached] };
}
