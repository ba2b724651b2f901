/**
 * Two changes that make the bundles of the programs faster without changing what they do (decision 075). The libraries do not get
 * them: users bundle them again, and their programs must not see or print private members.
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
 * it.
 */
export function withPlainMembers(source: string): string {
  if (!source.includes("#")) return source;
  const file = ts.createSourceFile("source.ts", source, ts.ScriptTarget.ESNext);
  const edits: Edit[] = [];
  const visit = (node: ts.Node, suffix: string): void => {
    if (ts.isPrivateIdentifier(node)) {
      edits.push({ start: node.getStart(file), end: node.end, text: `$${node.text.slice(1)}${suffix}` });
    }
    // A class and its base class may have private members of the same name.
    const inner = ts.isClassLike(node) && isDerived(node) ? `$${node.name?.text ?? node.pos}` : suffix;
    ts.forEachChild(node, (child) => visit(child, inner));
  };
  visit(file, "");
  return edited(source, edits);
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
