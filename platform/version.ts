/** The version of the package, and the commit from which it was built. */
import { readFileSync } from "node:fs";

export interface Build {
  readonly version: string;
  /**
   * Abbreviated; ends in ".dirty" if files had uncommitted changes. Null without a build, and for a build outside a git
   * checkout.
   */
  readonly commit: string | null;
}

/** Defined by build/bundle.ts. */
declare const QUORATE_BUILD: Build | undefined;

function ofSources(): Build {
  const { version } = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8")) as Build;
  return { version, commit: null };
}

export const BUILD: Build = typeof QUORATE_BUILD === "undefined" ? ofSources() : QUORATE_BUILD;

/**
 * Formats the version with the commit as SemVer build metadata, as in `0.2.0+1a2b3c4d`, so scripts can still parse it.
 */
export function versionText({ version, commit }: Build): string {
  return commit === null ? version : `${version}+${commit}`;
}
