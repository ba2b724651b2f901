/** The two runs of one seed of `npm run sim -- --donors`. */
import { BackupsRun } from "./backups-run.ts";
import { DonorsRun, type Outcome } from "./run.ts";

export async function runSeed(seed: number, listener?: (line: string) => void): Promise<Outcome> {
  const first = await new DonorsRun(seed, {}, listener).judge();
  if (first.failure) return first;
  const { failure, story } = await new BackupsRun(seed, {}, listener).judge();
  return { failure, story: failure ? story : [...first.story, ...new Set(story)] };
}
