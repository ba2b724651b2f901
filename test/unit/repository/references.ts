/**
 * Finds broken references in the docs and the code: links, anchors, paths, decisions, protocol sections and npm
 * scripts.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { BENCHMARKS } from "../../bench/benchmarks.ts";

/** The text of each file by its path from the root. Files that are not text have an empty one. */
export type Files = ReadonlyMap<string, string>;

const PROTOCOL = "docs/internals/protocol";
const FOLDERS = [
  ".ci",
  "build",
  "apps",
  "cli",
  "client",
  "admin",
  "deploy",
  "docs",
  "examples",
  "platform",
  "protocol",
  "server",
  "storage",
  "test",
];

export function filesIn(root: string): Files {
  const paths = ["", ...FOLDERS].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: folder !== "", withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => posix.relative(root, join(entry.parentPath, entry.name))),
  );
  const isText = (path: string): boolean =>
    /\.(?:md|ts|mjs|sh|yml|yaml|html|service)$|Containerfile$|^package\.json$|^\.ci\//.test(path);
  return new Map(paths.map((path) => [path, isText(path) ? readFileSync(join(root, path), "utf8") : ""]));
}

/** One line for each broken reference. */
export function brokenReferences(files: Files): string[] {
  const tree = new Tree(files);
  return [...files].flatMap(([file, text]) => {
    // In code, a reference may continue on the next line of its comment.
    const flowing = text.replace(/\s*\n\s*(?:\* +|\/\/ +)?/g, " ");
    const own = file.endsWith(".md") ? [...links(tree, file), ...quotedPaths(tree, text)] : [...pages(tree, flowing)];
    const broken = [...own, ...decisions(tree, flowing), ...sections(tree, flowing), ...commands(tree, flowing)];
    return [...new Set(broken)].map((reference) => `${file}: ${reference}`);
  });
}

class Tree {
  readonly #files: Files;
  /** Files and folders. */
  readonly #paths = new Set(["."]);
  readonly scripts: readonly string[];

  constructor(files: Files) {
    this.#files = files;
    this.scripts = Object.keys(JSON.parse(this.text("package.json")).scripts);
    for (const file of files.keys()) {
      for (let path = file; path !== "."; path = posix.dirname(path)) this.#paths.add(path);
    }
  }

  has(path: string): boolean {
    return this.#paths.has(path.replace(/\/$/, ""));
  }

  find(matches: (path: string) => boolean): string | undefined {
    return [...this.#paths].find(matches);
  }

  text(file: string): string {
    return this.#files.get(file) ?? "";
  }
}

const withoutBlocks = (markdown: string): string => markdown.replace(/^ *```.*?^ *```$/gms, "");
const headingsOf = (markdown: string): string[] => withoutBlocks(markdown).match(/(?<=^#+ ).+/gm) ?? [];

/** GitHub's anchors: a repeated heading gets -1, -2 and so on. */
function anchorsOf(markdown: string): string[] {
  const slugs = headingsOf(markdown).map((heading) =>
    heading
      .toLowerCase()
      .replace(/\]\([^)]*\)|[^\p{L}\p{N}_ -]/gu, "")
      .replaceAll(" ", "-"),
  );
  return slugs.map((slug, at) => {
    const earlier = slugs.slice(0, at).filter((other) => other === slug).length;
    return earlier === 0 ? slug : `${slug}-${earlier}`;
  });
}

/** Code cites a heading, or the bold words with which a rule begins. */
function hasTitle(markdown: string, title: string): boolean {
  const bold = markdown.match(/(?<=\*\*)[^*]+/g) ?? [];
  return [...headingsOf(markdown), ...bold].some((text) => text.toLowerCase().includes(title.toLowerCase()));
}

function* links(tree: Tree, file: string): Generator<string> {
  const prose = withoutBlocks(tree.text(file)).replace(/`[^`\n]*`/g, "");
  for (const [link] of prose.matchAll(/(?<=\]\()[^)\s]+|(?<=^\[[^\]]+\]: )\S+|(?<=<img [^>]*src=")[^"]+/gm)) {
    if (/^[a-z]+:/.test(link)) continue;
    const [path, anchor] = link.split("#");
    const target = path ? posix.join(posix.dirname(file), path) : file;
    if (!tree.has(target) || (anchor !== undefined && !anchorsOf(tree.text(target)).includes(anchor))) yield link;
  }
}

/** A path that starts with a top-level folder must be complete. For other source files, a suffix is enough. */
function* quotedPaths(tree: Tree, markdown: string): Generator<string> {
  for (const [, path = ""] of withoutBlocks(markdown).matchAll(/`([^`]+)`/g)) {
    if (!/^\.?[a-z][a-z\d./-]*$/.test(path) || tree.has(path)) continue;
    const isRooted = FOLDERS.some((folder) => path.startsWith(`${folder}/`));
    const isEnd = tree.find((known) => known.endsWith(`/${path.replace(/\/$/, "")}`)) !== undefined;
    if ((isRooted || /^\w.*\.(?:ts|md)$/.test(path)) && !isEnd) yield path;
  }
}

function* pages(tree: Tree, code: string): Generator<string> {
  for (const [cited, path = "", title] of code.matchAll(/\b(docs\/[\w./-]*\w)(?:, "([A-Z][^"]*)")?/g)) {
    if (!tree.has(path) || (title !== undefined && !hasTitle(tree.text(path), title))) yield cited;
  }
}

function* decisions(tree: Tree, text: string): Generator<string> {
  for (const [cited] of text.matchAll(/\bdecisions? \d{3}\b(?:(?:, | and )\d{3}\b)*/gi)) {
    for (const number of cited.match(/\d+/g) ?? []) {
      if (!tree.find((path) => path.startsWith(`docs/internals/decisions/${number}-`))) yield `decision ${number}`;
    }
  }
}

/** Empty if the index of the protocol has no such section. */
function sectionText(tree: Tree, number: string): string {
  const link = new RegExp(`\\[${number}\\. [^\\]]*\\]\\(([^)]*)`).exec(tree.text(`${PROTOCOL}/README.md`));
  return link?.[1] === undefined ? "" : tree.text(posix.join(PROTOCOL, link[1]));
}

/** "protocol sections 4.2 and 5, "Deadlines"" cites step 2 of section 4, and a title in section 5. */
function* sections(tree: Tree, text: string): Generator<string> {
  const part = String.raw`\d+(?:\.\d+)?|"[A-Z][^"]*"`;
  const citation = new RegExp(
    `protocol sections? \\d+(?:\\.\\d+)?(?:(?:[,;]| and|, and| to) (?:section )?(?:${part}))*`,
    "gi",
  );
  for (const [cited] of text.matchAll(citation)) {
    let section = "";
    for (const [word] of cited.matchAll(new RegExp(part, "g"))) {
      const isTitle = word.startsWith('"');
      const [number = "", step] = isTitle ? [section] : word.split(".");
      section = number;
      const page = sectionText(tree, number);
      const isThere = isTitle
        ? hasTitle(page, word.slice(1, -1))
        : page !== "" && (!step || page.includes(`\n${step}. `));
      if (!isThere) yield `protocol section ${isTitle ? `${number}, ` : ""}${word}`;
    }
  }
}

function* commands(tree: Tree, text: string): Generator<string> {
  for (const [, script = "", name] of text.matchAll(/npm run (?:-s )?([a-z][a-z:-]*[a-z])(?: -- ([a-z][a-z-]*))?/g)) {
    if (!tree.scripts.includes(script)) yield `npm run ${script}`;
    else if (script === "bench" && name !== undefined && !BENCHMARKS.has(name)) yield `npm run bench -- ${name}`;
  }
}
