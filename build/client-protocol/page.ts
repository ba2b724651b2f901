/** `npm run docs` fills in the blocks between the markers of the pages, and leaves their prose alone. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { wrapMarkdown } from "../wrap/prose.ts";
import { blocks } from "./blocks.ts";
import { describeFiles } from "./file-blocks.ts";
import { describeSessions } from "./session-blocks.ts";
import { describeStore } from "./store-blocks.ts";

type Blocks = Readonly<Record<string, string>>;

export const PROTOCOL_PAGES: Readonly<Record<string, () => Blocks>> = {
  "docs/reference/client-protocol.md": () => ({ ...blocks(), ...describeSessions(), ...describeFiles() }),
  "docs/reference/store-protocol.md": describeStore,
};

/** @throws Error unless the page has a marker for each block, and no other */
export function fillBlocks(page: string, generated: Blocks): string {
  const left = new Map(Object.entries(generated));
  const filled = page.replace(/<!-- generated: (.+?) -->\n.*?<!-- end -->/gs, (_, name: string) => {
    const block = left.get(name);
    if (!left.delete(name)) throw new Error(`there is no block "${name}"`);
    return `<!-- generated: ${name} -->\n${block}\n<!-- end -->`;
  });
  if (left.size > 0) throw new Error(`the page has no marker for: ${[...left.keys()].join(", ")}`);
  return wrapMarkdown(filled);
}

if (import.meta.main) {
  for (const [page, generate] of Object.entries(PROTOCOL_PAGES)) {
    const path = join(import.meta.dirname, "../..", page);
    writeFileSync(path, fillBlocks(readFileSync(path, "utf8"), generate()));
  }
}
