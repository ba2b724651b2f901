/**
 * Writes the package's type declarations. Users do not have the bundled packages, so types that depend on one are
 * written out in full. What only the source files can use is left out.
 */
import { basename, join, relative } from "node:path";
import ts from "@typescript/typescript6";

/** Writes only the declarations that have changed. @throws Error with the messages of the compiler */
export function writeDeclarations(options: {
  root: string;
  entries: readonly string[];
  installed: readonly string[];
}): void {
  const { root, entries, installed } = options;
  const program = programOf(root, entries);
  const checker = program.getProgram().getTypeChecker();
  const transform: ts.TransformerFactory<ts.SourceFile | ts.Bundle> = () => (file) =>
    ts.isSourceFile(file) ? selfContained(file, checker, installed) : file;
  const { diagnostics } = program.emit(undefined, undefined, undefined, true, { afterDeclarations: [transform] });
  const errors = [...program.getOptionsDiagnostics(), ...diagnostics];
  if (errors.length > 0) throw new Error(ts.formatDiagnostics(errors, host(root)));
  for (const entry of entries) writeForCommonJs(join(root, "dist", entry.replace(/\.ts$/, "")));
}

/** A copy of the declarations would make each class a second, incompatible type, so this file only refers to them. */
function writeForCommonJs(module: string): void {
  const ignore = '// @ts-ignore "module": "node16" assumes that require() cannot load this module, but it can.';
  ts.sys.writeFile(`${module}.d.cts`, `${ignore}\nexport * from "./${basename(module)}.js";\n`);
}

function programOf(root: string, entries: readonly string[]): ts.EmitAndSemanticDiagnosticsBuilderProgram {
  const { config } = ts.readConfigFile(join(root, "tsconfig.json"), ts.sys.readFile) as { config: object };
  const { options } = ts.parseJsonConfigFileContent({ ...config, include: [], files: entries }, ts.sys, root);
  const outDir = join(root, "dist");
  // `npm run check` checks the types, in a fraction of the time that this compiler would need.
  const emitted = { noEmit: false, noCheck: true, sourceMap: false, emitDeclarationOnly: true, rootDir: root, outDir };
  return ts.createIncrementalProgram({
    rootNames: entries.map((entry) => join(root, entry)),
    options: { ...options, ...emitted, incremental: true, tsBuildInfoFile: join(outDir, ".tsbuildinfo") },
  });
}

const host = (root: string): ts.FormatDiagnosticsHost => ({
  getCurrentDirectory: () => root,
  getCanonicalFileName: (name) => relative(root, name),
  getNewLine: () => "\n",
});

function selfContained(file: ts.SourceFile, checker: ts.TypeChecker, installed: readonly string[]): ts.SourceFile {
  const foreign = new Set<string>();
  const isForeign = (statement: ts.Statement): boolean => {
    if (!ts.isImportDeclaration(statement) || !ts.isStringLiteral(statement.moduleSpecifier)) return false;
    const { text } = statement.moduleSpecifier;
    if (text.startsWith(".") || text.startsWith("node:") || installed.includes(text)) return false;
    const { name, namedBindings } = statement.importClause ?? {};
    if (name) foreign.add(name.text);
    if (namedBindings && ts.isNamespaceImport(namedBindings)) foreign.add(namedBindings.name.text);
    if (namedBindings && ts.isNamedImports(namedBindings)) {
      for (const element of namedBindings.elements) foreign.add(element.name.text);
    }
    return true;
  };
  const own = file.statements.filter((statement) => !isForeign(statement));
  if (foreign.size === 0) return file;
  const mentions = (node: ts.Node): boolean =>
    (ts.isIdentifier(node) && foreign.has(node.text)) || (ts.forEachChild(node, mentions) ?? false);
  const { factory } = ts;
  const kept = own.flatMap((statement): ts.Statement[] => {
    if (!mentions(statement)) return [statement];
    if (ts.isTypeAliasDeclaration(statement)) {
      const { modifiers, name, typeParameters } = statement;
      const type = checker.getTypeAtLocation(ts.getOriginalNode(statement));
      const written = checker.typeToTypeNode(
        type,
        undefined,
        ts.NodeBuilderFlags.InTypeAlias | ts.NodeBuilderFlags.NoTruncation,
      );
      if (!written) throw new Error(`${file.fileName}: the type ${name.text} cannot be written out`);
      return [factory.updateTypeAliasDeclaration(statement, modifiers, name, typeParameters, written)];
    }
    if (ts.isClassDeclaration(statement)) {
      const { modifiers, name, typeParameters, heritageClauses, members } = statement;
      const others = members.filter((member) => !mentions(member));
      return [factory.updateClassDeclaration(statement, modifiers, name, typeParameters, heritageClauses, others)];
    }
    if (ts.isInterfaceDeclaration(statement) && !statement.heritageClauses?.some(mentions)) {
      const { modifiers, name, typeParameters, heritageClauses, members } = statement;
      const others = members.filter((member) => !mentions(member));
      return [factory.updateInterfaceDeclaration(statement, modifiers, name, typeParameters, heritageClauses, others)];
    }
    return [];
  });
  return factory.updateSourceFile(file, kept);
}
