/** `npm run docs` fills in the blocks between the markers of the page, and leaves its prose alone. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { blocks } from "./blocks.ts";

export const PAGE: string = join(import.meta.dirname, "../../docs/reference/client-protocol.md");

/** @throws Error unless the page has a marker for each block, and no other */
export function withBlocks(page: string): string {
  const left = new Map(Object.entries(blocks()));
  const filled = page.replace(/<!-- generated: (.+?) -->\n.*?<!-- end -->/gs, (_, name: string) => {
    const block = left.get(name);
    if (!left.delete(name)) throw new Error(`there is no block "${name}"`);
    return `<!-- generated: ${name} -->\n${block}\n<!-- end -->`;
  });
  if (left.size > 0) throw new Error(`the page has no marker for: ${[...left.keys()].join(", ")}`);
  return filled;
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href)
  writeFileSync(PAGE, withBlocks(readFileSync(PAGE, "utf8")));
