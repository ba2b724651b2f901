/** No request or statement halts execution (run.ts). `npm run fuzz -- 0 SEED` replays a seed. */
import { expect, test } from "vitest";
import { searched } from "../../../long.ts";
import { fuzz } from "./run.ts";

test.each(Array.from({ length: searched(30) }, (_, at) => at + 1))("inputs at their boundaries, seed %i", (seed) => {
  expect(fuzz(seed)).toBeGreaterThan(0);
});
