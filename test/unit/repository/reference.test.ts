/** The generated pages in docs/reference/ match the sources. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { layout, u8, u32, u53 } from "../../../build/client-protocol/layouts.ts";
import { fillBlocks, PROTOCOL_PAGES } from "../../../build/client-protocol/page.ts";
import { PAGES, reference } from "../../../build/reference.ts";
import { encodeFetchLinks } from "../../../protocol/gateway/capabilities.ts";

const root = join(import.meta.dirname, "../../..");

it.each(Object.entries(PAGES))("%s matches the output of `npm run docs`", (page, parts) => {
  expect(readFileSync(join(root, page), "utf8"), "run `npm run docs`, and commit what it writes").toBe(
    reference(parts),
  );
});

it.each(Object.entries(PROTOCOL_PAGES))("the tables and test vectors of %s match the encoders", (path, generate) => {
  const page = readFileSync(join(root, path), "utf8");
  expect(page, "run `npm run docs`, and commit what it writes").toBe(fillBlocks(page, generate()));
});

it("the docs generator fails if a documented message layout differs from the encoded bytes", () => {
  expect(layout([u8(19), u32(7, "view id")], encodeFetchLinks(7))).toContain("| u32 | view id |");
  expect(() => layout([u8(19), u53(7, "view id")], encodeFetchLinks(7))).toThrow(/but the code produces/);
});
