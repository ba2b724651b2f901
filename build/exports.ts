/** Finds what a file exports, with its comments. It reads only syntax, so it is fast and needs no build. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as ts from "typescript/ast";
import { parse } from "./syntax.ts";

export type Declared =
  | ts.FunctionDeclaration
  | ts.ClassDeclaration
  | ts.InterfaceDeclaration
  | ts.TypeAliasDeclaration
  | ts.VariableStatement;
export type Member = ts.ClassElement | ts.TypeElement;

const files = new Map<string, ts.SourceFile>();

function statementsOf(path: string): readonly ts.Statement[] {
  return files.getOrInsertComputed(path, () => parse(path, readFileSync(path, "utf8"))).statements;
}

function isDeclared(node: ts.Node): node is Declared {
  if (ts.isFunctionDeclaration(node) || ts.isClassDeclaration(node) || ts.isVariableStatement(node)) return true;
  return ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node);
}

export function nameOf(node: Declared | Member): string {
  if (ts.isConstructorDeclaration(node)) return "constructor";
  const named = ts.isVariableStatement(node) ? node.declarationList.declarations[0] : node;
  return (named as { name?: ts.Node } | undefined)?.name?.getText() ?? "";
}

/** What a statement imports or exports from another file of the repository. Without `names`, it takes everything. */
function taken(statement: ts.Statement) {
  if (!ts.isImportDeclaration(statement) && !ts.isExportDeclaration(statement)) return null;
  const from = /from "(\..*)"/.exec(statement.getText())?.[1];
  if (from === undefined) return null;
  const named = ts.isExportDeclaration(statement) ? statement.exportClause : statement.importClause?.namedBindings;
  const elements = named && (ts.isNamedExports(named) || ts.isNamedImports(named)) ? [...named.elements] : undefined;
  const names = elements?.map(({ name, propertyName }) => ({ name: name.text, original: (propertyName ?? name).text }));
  return { path: join(statement.getSourceFile().fileName, "..", from), names };
}

export function exportsOf(path: string): string[] {
  return statementsOf(path).flatMap((statement) => {
    if (isDeclared(statement)) return statement.getText().startsWith("export ") ? [nameOf(statement)] : [];
    if (!ts.isExportDeclaration(statement)) return [];
    const listed = statement.exportClause;
    if (listed && ts.isNamedExports(listed)) return [...listed.elements].map(({ name }) => name.text);
    const from = taken(statement);
    return from ? exportsOf(from.path) : [];
  });
}

/** The declaration of a name that a file declares, imports or exports. */
export function find(path: string, name: string): Declared | undefined {
  for (const statement of statementsOf(path)) {
    if (isDeclared(statement) && nameOf(statement) === name) return statement;
    const from = taken(statement);
    const original = from?.names ? from.names.find((each) => each.name === name)?.original : name;
    const found = from && original ? find(from.path, original) : undefined;
    if (found) return found;
  }
  return undefined;
}

/** Their members would hide the three that a `Service` needs. */
const DESCRIBED_APART = ["ServiceHooks", "StoreExtension"];

/** For an interface, also the inherited members. For a class, only the public ones that it adds. */
export function membersOf(node: Declared): readonly Member[] {
  if (!ts.isInterfaceDeclaration(node) && !ts.isClassDeclaration(node)) return [];
  const bases = (node.heritageClauses ?? []).flatMap(({ types }) => [...types]);
  const inherited = bases.flatMap((type) => {
    const [, picks, name = "", keys = ""] = /^(?:(Pick|Omit)<)?(\w+)(.*)/s.exec(type.getText()) ?? [];
    const base = DESCRIBED_APART.includes(name) ? undefined : find(node.getSourceFile().fileName, name);
    const members = base ? membersOf(base) : [];
    return members.filter((each) => !picks || keys.includes(`"${nameOf(each)}"`) === (picks === "Pick"));
  });
  if (ts.isInterfaceDeclaration(node)) return [...node.members.filter((each) => !docOf(each).internal), ...inherited];
  const hidden = new Set(inherited.map(nameOf));
  const isPublic = (each: Member) => !/^[#[]/.test(nameOf(each)) && !/^(?:private|override) /.test(each.getText());
  return node.members.filter((each) => isPublic(each) && !hidden.has(nameOf(each)) && !docOf(each).internal);
}

/** The signature of a function that is declared as a constant with the type of a method: `{ call(): void }["call"]`. */
export function methodTypeOf(node: Declared | Member): ts.MethodSignatureDeclaration | undefined {
  const type = ts.isVariableStatement(node) ? node.declarationList.declarations[0]?.type : undefined;
  if (!type || !ts.isIndexedAccessTypeNode(type) || !ts.isTypeLiteralNode(type.objectType)) return undefined;
  return type.objectType.members.find(ts.isMethodSignatureDeclaration);
}

/** A declaration without its body or value. */
export function headOf(node: Declared | Member): string {
  const method = methodTypeOf(node);
  if (method) return headOf(method).replace(/^\w+/, `function ${nameOf(node)}`);
  const file = node.getSourceFile();
  const start = node.getStart();
  const indent = " ".repeat(file.getLineAndCharacterOfPosition(start).character);
  const head = file.text.slice(start, endOfHead(node)).replaceAll(`\n${indent}`, "\n").trim();
  return head
    .replace(/^ *\/\/ biome-ignore .*\n/gm, "")
    .replace(/^export /, "")
    .replace(/\basync \*?/, "")
    .replace(/;$/, "");
}

function endOfHead(node: Declared | Member): number {
  if (ts.isClassDeclaration(node)) return node.members.pos - 1;
  if (ts.isVariableStatement(node)) return node.declarationList.declarations[0]?.type?.end ?? node.end;
  return "body" in node && node.body ? node.body.getStart() : node.end;
}

/** A comment before a node. At the top of a file, the first one describes the file. */
export function docOf(node: ts.Node, which: "first" | "last" = "last") {
  const doc = ts
    .getJSDocCommentsAndTags(node)
    .filter(ts.isJSDoc)
    .at(which === "first" ? 0 : -1);
  const tagged = (tag: string): string[] => {
    const tags = doc?.tags?.filter(({ tagName }) => tagName.text === tag) ?? [];
    return tags.map(({ comment }) => ts.getTextOfJSDocComment(comment) ?? "");
  };
  const text = ts.getTextOfJSDocComment(doc?.comment) ?? "";
  return { text, throws: tagged("throws"), examples: tagged("example"), internal: tagged("internal").length > 0 };
}

export function fileDocOf(path: string) {
  const [first] = statementsOf(path);
  if (!first) throw new Error(`${path} is empty`);
  return docOf(first, "first");
}
