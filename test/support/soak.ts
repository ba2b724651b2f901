/** `npm test` runs a fifth of each random search and leaves out `*.long.test.ts`. `npm run test:long` and CI run everything. */
export const LONG: boolean = process.env.QUORATE_LONG === "1";

/** How many of so many cases of a search to run. */
export function searched(cases: number): number {
  return LONG ? cases : Math.ceil(cases / 5);
}

/** For a test that runs a whole search, also on a slow or busy machine. */
export const SEARCH_MS_MAX = 1_800_000;
