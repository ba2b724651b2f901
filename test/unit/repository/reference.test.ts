/** The generated pages in docs/reference/ match the sources. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { PAGES, reference } from "../../../build/reference.ts";

const root = join(import.meta.dirname, "../../..");

it.each(Object.entries(PAGES))("%s matches the output of `npm run docs`", (page, parts) => {
  expect(readFileSync(join(root, page), "utf8"), "run `npm run docs`, and commit what it writes").toBe(
    reference(parts),
  );
});
