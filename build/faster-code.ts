/**
 * Two changes that make the bundles of the programs faster without changing what they do (decision 075). The libraries
 * do not get them: users bundle them again, and their programs must not see or print private members.
 */
import ts from "@typescript/typescript6";

interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/** The edits are in the order of their positions. */
export function edited(source: string, edits: readonly Edit[]): string {
  const parts = edits.map(({ start, text }, index) => source.slice(edits[index - 1]?.end ?? 0, start) + text);
  return parts.join("") + source.slice(edits.at(-1)?.end ?? 0);
}

/**
 * Replaces each `#name` by the property `$name`. For a private member V8 first loads its key, and checks the object's
 * class at each call. Only the optimizing compiler removes this work, and much of a replica's code runs too rarely for
 * it. For the same reason, a getter that only returns a private field is removed, and the field gets its name.
 */
export function withPlainMembers(source: string): string {
  if (!source.includes("#")) return source;
  const file = ts.createSourceFile("source.ts", source, ts.ScriptTarget.ESNext);
  const edits: Edit[] = [];
  const replace = (node: ts.Node, text: string): void => {
    edits.push({ start: node.getStart(file), end: node.end, text });
  };
  /** `names` has the new names of the private members that `node` can use. */
  const visit = (node: ts.Node, names: ReadonlyMap<string, string>): void => {
    if (ts.isPrivateIdentifier(node)) replace(node, names.get(node.text) ?? node.text);
    if (ts.isBinaryExpression(node) && ts.isPrivateIdentifier(node.left)) {
      replace(node.left, JSON.stringify(names.get(node.left.text)));
      visit(node.right, names);
      return;
    }
    const getters = ts.isClassLike(node) ? plainGetters(node) : NO_GETTERS;
    const inner = ts.isClassLike(node) ? new Map([...names, ...plainNames(node, getters)]) : names;
    const removed = new Set<ts.Node>(getters.values());
    ts.forEachChild(node, (child) => (removed.has(child) ? replace(child, "") : visit(child, inner)));
  };
  visit(file, new Map());
  return edited(source, edits);
}

/** Getters, by the private field that each returns. */
type Getters = ReadonlyMap<string, ts.GetAccessorDeclaration>;
const NO_GETTERS: Getters = new Map();

/** Returns none for a derived class, where a getter of the base class could interfere. */
function plainGetters(node: ts.ClassLikeDeclaration): Getters {
  if (isDerived(node)) return NO_GETTERS;
  const fields = node.members.filter(ts.isPropertyDeclaration).map(nameOf);
  const setters = node.members.filter(ts.isSetAccessor).map(nameOf);
  const getters = new Map<string, ts.GetAccessorDeclaration>();
  for (const getter of node.members.filter(ts.isGetAccessor)) {
    const field = returnedMember(getter);
    const replaceable = ts.isIdentifier(getter.name) && !getter.modifiers && !setters.includes(nameOf(getter));
    if (field !== null && fields.includes(field) && replaceable) getters.set(field, getter);
  }
  return getters;
}

/** `#name` if the getter begins with `return this.#name`. */
function returnedMember({ body }: ts.GetAccessorDeclaration): string | null {
  const first = body?.statements[0];
  const value = first && ts.isReturnStatement(first) ? first.expression : undefined;
  if (!value || !ts.isPropertyAccessExpression(value) || value.expression.kind !== ts.SyntaxKind.ThisKeyword)
    return null;
  return ts.isPrivateIdentifier(value.name) ? value.name.text : null;
}

function plainNames(node: ts.ClassLikeDeclaration, getters: Getters): [string, string][] {
  // A class and its base class may have private members of the same name.
  const suffix = isDerived(node) ? `$${node.name?.text ?? node.pos}` : "";
  const privates = node.members.map(nameOf).filter((name) => name.startsWith("#"));
  return privates.map((name) => {
    const getter = getters.get(name);
    return [name, getter ? nameOf(getter) : `$${name.slice(1)}${suffix}`];
  });
}

function nameOf({ name }: ts.ClassElement): string {
  return name && ts.isMemberName(name) ? name.text : "";
}

function isDerived({ heritageClauses }: ts.ClassLikeDeclaration): boolean {
  return heritageClauses?.some(({ token }) => token === ts.SyntaxKind.ExtendsKeyword) ?? false;
}

/**
 * esbuild declares all classes and constants with `var`, which V8 must read and check at each use. Those that nothing
 * changes become `const`.
 */
export function withConstants(bundle: string): string {
  const file = ts.createSourceFile("bundle.js", bundle, ts.ScriptTarget.ESNext);
  const changed = changedNames(file);
  const isConstant = ({ name, initializer }: ts.VariableDeclaration): boolean =>
    initializer !== undefined && ts.isIdentifier(name) && !changed.has(name.text);
  const edits: Edit[] = [];
  for (const statement of file.statements.filter(ts.isVariableStatement)) {
    const { flags, declarations } = statement.declarationList;
    if (flags & ts.NodeFlags.BlockScoped) continue;
    const texts = declarations.map((one) => `${isConstant(one) ? "const" : "var"} ${one.getText(file)};`);
    edits.push({ start: statement.getStart(file), end: statement.end, text: texts.join("") });
  }
  return edited(bundle, edits);
}

function changedNames(file: ts.SourceFile): ReadonlySet<string> {
  const names = new Set<string>();
  const add = (target: ts.Node): void => {
    if (ts.isIdentifier(target)) names.add(target.text);
    else if (!ts.isPropertyAccessExpression(target) && !ts.isElementAccessExpression(target)) {
      ts.forEachChild(target, add);
    }
  };
  const visit = (node: ts.Node): void => {
    const target = targetOf(node);
    if (target) add(target);
    ts.forEachChild(node, visit);
  };
  visit(file);
  return names;
}

function targetOf(node: ts.Node): ts.Node | null {
  const { FirstAssignment, LastAssignment, PlusPlusToken, MinusMinusToken } = ts.SyntaxKind;
  if (ts.isBinaryExpression(node)) {
    const { kind } = node.operatorToken;
    return kind >= FirstAssignment && kind <= LastAssignment ? node.left : null;
  }
  if (ts.isPrefixUnaryExpression(node) || ts.isPostfixUnaryExpression(node)) {
    return node.operator === PlusPlusToken || node.operator === MinusMinusToken ? node.operand : null;
  }
  if (!ts.isForInStatement(node) && !ts.isForOfStatement(node)) return null;
  return ts.isVariableDeclarationList(node.initializer) ? null : node.initializer;
}
