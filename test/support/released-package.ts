/** Importing or running this module caches all old releases, so that no build counts against a test's timeout. */
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { cacheRelease, RELEASES, type Release, releasedPrograms, whyUnavailable } from "./released-cache.ts";

export {
  LAST_RELEASE,
  LEVEL_OF,
  RELEASE,
  RELEASES,
  type Release,
  type ReleasedPrograms,
  releasedPrograms,
} from "./released-cache.ts";

/** Why tests with old releases are skipped. */
export const MISSING: string | null = RELEASES.map(whyUnavailable).find((reason) => reason !== null) ?? null;
/** For the end of a test's name. */
export const SKIPPED: string = MISSING ? ` (skipped: ${MISSING})` : "";

/** Typed as today's SDK. Vitest would transform all its modules if it were imported. */
export function releasedSdk(release: Release): typeof import("../../client/index.ts") {
  return createRequire(import.meta.url)(fileURLToPath(releasedPrograms(release).sdk));
}

if (MISSING) console.warn(`Tests with old releases are skipped: ${MISSING}`);
else await Promise.all(RELEASES.map(cacheRelease));
