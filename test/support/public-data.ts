/** Public test data and samples of released data are kept next to the repository, so a plain clone lacks them. */
import { existsSync } from "node:fs";
import { join } from "node:path";

export interface PublicData {
  readonly path: string;
  readonly missing: boolean;
  /** For the end of a test's title. `.ci/summary.mjs` allows a skip with this text. */
  readonly skipped: string;
}

export function publicData(name: string): PublicData {
  const path = join(import.meta.dirname, "../../../shared/data", name);
  const missing = !existsSync(path);
  return { path, missing, skipped: missing ? ` (skipped: the test data "${name}" is missing)` : "" };
}
