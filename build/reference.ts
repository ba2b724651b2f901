/**
 * `npm run docs` writes docs/reference/: pages about everything that the package exports, made from the TSDoc comments
 * in the source files.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import * as ts from "typescript/ast";
import {
  type Declared,
  docOf,
  exportsOf,
  fileDocOf,
  find,
  headOf,
  type Member,
  membersOf,
  methodTypeOf,
  nameOf,
} from "./exports.ts";
import { wrapMarkdown } from "./wrap/prose.ts";

const ROOT = join(import.meta.dirname, "..");

/**
 * For each page, the heading of each part and the file whose exports it describes. A later part omits what an earlier
 * one has.
 */
export const PAGES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "docs/reference/client.md": {
    "# quorate/client": "client/index.ts",
    "## In browsers: what is different": "client/browser.ts",
  },
  "docs/reference/server.md": { "# quorate/server": "server/index.ts" },
  "docs/reference/testing.md": { "# quorate/testing": "cli/testing.ts" },
};

const GROUPS: readonly [string, (node: Declared) => boolean][] = [
  ["Functions", (node) => ts.isFunctionDeclaration(node) || methodTypeOf(node) !== undefined],
  ["Classes", (node) => ts.isClassDeclaration(node) && !/ extends \w*Error\b/.test(headOf(node))],
  ["Errors", ts.isClassDeclaration],
  ["Values", ts.isVariableStatement],
  ["Types", () => true],
];

/** Maps a name to the anchor of its heading. */
type Links = ReadonlyMap<string, string>;

const isMethod = (member: Member): boolean => ts.isMethodDeclaration(member) || ts.isConstructorDeclaration(member);
const isOptional = (member: Member): boolean =>
  (member as ts.PropertyDeclaration).postfixToken?.kind === ts.SyntaxKind.QuestionToken;
const methodsOf = (node: Declared): string[] => [...new Set(membersOf(node).filter(isMethod).map(nameOf))];
const anchorOf = (heading: string): string => `#${heading.toLowerCase().replace(/\W/g, "")}`;
const inOneLine = (text: string): string => text.replace(/\s+/g, " ").trim();

function code(text: string, anchor: string | undefined): string {
  const shown = `\`${inOneLine(text).replaceAll("|", "\\|")}\``;
  return anchor ? `[${shown}](${anchor})` : shown;
}

/** A comment, with links for the names and documents in it. */
function prose(text: string, links: Links): string {
  return text
    .replace(/`(\w+)(\.\w+)?(\(\))?`/g, (all, name: string, member = "") =>
      code(all.slice(1, -1), links.get(name + member) ?? links.get(name)),
    )
    .replace(/\bdocs\/([\w/-]+\.md)/g, "[$1](../$1)");
}

/** The table row for a property, or for a method of an interface. */
function row(member: Member, links: Links): string {
  const { type, parameters } = member as ts.MethodSignatureDeclaration;
  const given = ts.isMethodSignatureDeclaration(member)
    ? `(${parameters.map((each) => each.getText()).join(", ")})`
    : "";
  const types = (type && ts.isUnionTypeNode(type) ? [...type.types] : [type]).map(
    (each) => (each && ts.isParenthesizedTypeNode(each) ? each.type : each)?.getText() ?? "",
  );
  const shown = types.filter((each) => !isOptional(member) || each !== "undefined");
  const linked = shown.map((each) => code(each, links.get(each.match(/\w+/g)?.find((name) => links.has(name)) ?? "")));
  const { text, throws } = docOf(member);
  const meaning = prose(inOneLine([text, ...throws.map((each) => `Throws ${each}`)].join(" ")), links);
  const name = code(`${nameOf(member)}${isOptional(member) ? "?" : ""}${given}`, undefined);
  return `| ${name} | ${linked.join(" or ")} | ${meaning} |`;
}

/** The text below a heading. */
function described(node: Declared | Member, heads: readonly string[], links: Links): string[] {
  const { text, throws, examples } = docOf(node);
  const names = new Set(heads.join(" ").match(/\b[A-Z]\w+/g));
  const types = [...names].filter((name) => links.has(name) && name !== nameOf(node));
  const errors = throws.map((each) => `- ${prose(inOneLine(each).replace(/^(\w+Error|Malformed)\b/, "`$1`"), links)}`);
  return [
    heads.length > 0 ? `\`\`\`ts\n${heads.join("\n")}\n\`\`\`` : "",
    prose(text, links),
    types.length > 0 ? `Types: ${types.map((name) => code(name, links.get(name))).join(", ")}` : "",
    errors.length > 0 ? `Errors:\n\n${errors.join("\n")}` : "",
    ...examples,
  ];
}

/** The type under whose heading a property is described. */
type Homes = Map<Member, { readonly node: Declared; readonly anchor: string }>;

/** The home of a property is the type that declares it or, if that is not exported, the smallest one that has it. */
function addHomes(homes: Homes, nodes: readonly Declared[], anchors: ReadonlyMap<Declared, string>): void {
  const smallestFirst = nodes.toSorted((a, b) => membersOf(a).length - membersOf(b).length);
  for (const node of smallestFirst) {
    for (const member of membersOf(node))
      if (member.parent === node || !homes.has(member)) homes.set(member, { node, anchor: anchors.get(node) ?? "" });
  }
}

/** Names these members, with one link for each type that describes some. */
function inheritance(members: readonly Member[], homes: Homes): string {
  const names = new Map<string, string[]>();
  for (const member of members) {
    const home = homes.get(member);
    const link = home ? code(nameOf(home.node), home.anchor) : "";
    names.getOrInsert(link, []).push(`\`${nameOf(member)}\``);
  }
  return [...names].map(([link, each]) => `- As in ${link}: ${each.join(", ")}`).join("\n");
}

function section(node: Declared, page: Links, homes: Homes): string[] {
  const name = nameOf(node);
  const links = new Map([...page, ...methodsOf(node).map((each) => [each, anchorOf(name + each)] as const)]);
  const members = membersOf(node);
  const properties = members.filter((each) => !isMethod(each));
  const others = properties.filter((each) => homes.get(each)?.node === node);
  // A member that is declared again hides the inherited one.
  const inherited = properties.filter(
    (each) => !others.includes(each) && properties.find((first) => nameOf(first) === nameOf(each)) === each,
  );
  const optional = others.filter(isOptional);
  const rows = [...others.filter((each) => !optional.includes(each)), ...optional].map((each) => row(each, links));
  // Readers do not see the schema behind `z.infer<typeof schema>`, so such code is left out.
  const head = ts.isInterfaceDeclaration(node) || /infer<|typeof /i.test(headOf(node)) ? [] : [headOf(node)];
  return [
    `### ${name}`,
    ...described(node, head, links),
    rows.length > 0 ? ["| member | type | meaning |", "|---|---|---|", ...rows].join("\n") : "",
    inheritance(inherited, homes),
    ...methodsOf(node).flatMap((method) => {
      const variants = members.filter((each) => isMethod(each) && nameOf(each) === method);
      // The last variant of an overloaded method is its implementation, which callers do not see.
      const heads = variants.slice(0, Math.max(1, variants.length - 1)).map(headOf);
      return [`#### ${name}.${method}`, ...described(variants[0] as Member, heads, links)];
    }),
  ];
}

/** @throws Error if an exported name has no comment */
export function reference(parts: Readonly<Record<string, string>>): string {
  const anchors = new Map<Declared, string>();
  const homes: Homes = new Map();
  const blocks = Object.entries(parts).flatMap(([heading, file]) => {
    const path = join(ROOT, file);
    const exported = exportsOf(path).flatMap((name) => find(path, name) ?? []);
    const silent = exported.filter((node) => docOf(node).text === "").map(nameOf);
    if (silent.length > 0) throw new Error(`no comment says what these exports of ${file} are: ${silent.join(", ")}`);
    const own = exported.filter((node) => !anchors.has(node)).sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
    const groups = GROUPS.map(([title, belongs], at) => {
      const nodes = own.filter((node) => belongs(node) && !GROUPS.slice(0, at).some(([, earlier]) => earlier(node)));
      for (const node of nodes) {
        // GitHub adds a number to the link if several headings have the same text.
        const equal = [...anchors.keys()].filter((each) => anchorOf(nameOf(each)) === anchorOf(nameOf(node))).length;
        anchors.set(node, `${anchorOf(nameOf(node))}${equal > 0 ? `-${equal}` : ""}`);
      }
      return { title, nodes };
    });
    addHomes(homes, own, anchors);
    const links = new Map(exported.map((node) => [nameOf(node), anchors.get(node) ?? ""]));
    for (const node of exported)
      for (const each of methodsOf(node)) links.set(`${nameOf(node)}.${each}`, anchorOf(nameOf(node) + each));
    const { text, examples } = fileDocOf(path);
    const lists = groups.filter(({ nodes }) => nodes.length > 0);
    const contents = lists.map(
      ({ title, nodes }) => `- **${title}:** ${nodes.map((node) => code(nameOf(node), anchors.get(node))).join(", ")}`,
    );
    return [
      heading,
      prose(text, links),
      ...examples,
      contents.join("\n"),
      ...groups.flatMap(({ nodes }) => nodes.flatMap((node) => section(node, links, homes))),
    ];
  });
  return wrapMarkdown(`${blocks.filter((block) => block !== "").join("\n\n")}\n`);
}

if (import.meta.main) {
  for (const [page, parts] of Object.entries(PAGES)) {
    mkdirSync(dirname(join(ROOT, page)), { recursive: true });
    writeFileSync(join(ROOT, page), reference(parts));
  }
}
