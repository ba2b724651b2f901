/**
 * Compiles calls whose options are typed or spread, against two versions of an entry point. Comparing declarations
 * misses their breaks: a new option changes every type that extends its interface, and with it overloads and
 * conditional result types.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import ts from "@typescript/typescript6";
import { exportsIn, programOf, typeBreaks } from "./type-breaks.ts";

const { SignatureKind, SymbolFlags, TypeFlags } = ts;

interface Callable {
  /** An expression for the function or method. */
  readonly callee: string;
  readonly signatures: readonly ts.Signature[];
}

/**
 * Lists the calls that compile with `oldEntry`, but fail with `newEntry` or have an incompatible result. Writes two
 * programs to `folder`.
 */
export function optionBreaks(folder: string, oldEntry: string, newEntry: string): { calls: number; breaks: string[] } {
  const calls = callsOf(oldEntry);
  const [old, now] = [oldEntry, newEntry].map((entry, at) => {
    const path = join(folder, `calls-${at}.mts`);
    const head = `import * as sdk from ${JSON.stringify(entry.replace(/\.d\.ts$/, ".js"))}; declare function a<T = never>(): NoInfer<T>;`;
    writeFileSync(path, [head, ...calls.map((call, line) => `export const call${line} = ${call};`)].join("\n"));
    return path;
  }) as [string, string];
  const program = programOf([old, now]);
  const [failedBefore, failing] = [failingCalls(program, old), failingCalls(program, now)];
  const changed = typeBreaks(program, old, now).flatMap((text) => {
    const [, line, rest] = /^call(\d+)(.*)/s.exec(text) ?? [];
    // Breaks of named types are those of the declarations.
    return line === undefined || failing.has(Number(line)) ? [] : [[Number(line), rest] as const];
  });
  const breaks = [...[...failing].map((line) => [line, " does not compile"] as const), ...changed]
    .filter(([line]) => !failedBefore.has(line))
    .map(([line, what]) => `${calls[line]}${what}`);
  return { calls: calls.length - failedBefore.size, breaks };
}

function failingCalls(program: ts.Program, path: string): Set<number> {
  const file = program.getSourceFile(path) as ts.SourceFile;
  const errors = [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)];
  return new Set(errors.map(({ start = 0 }) => file.getLineAndCharacterOfPosition(start).line - 1));
}

/**
 * Passes each exported type of options to each parameter `options` that accepts it. `a<T>()` stands for a value of type
 * `T`.
 */
function callsOf(entry: string): string[] {
  const program = programOf([entry]);
  const checker = program.getTypeChecker();
  const optionTypes = new Map<string, ts.Type>();
  const callables: Callable[] = [];
  const addCallable = (callee: string, symbol: ts.Symbol): number =>
    callables.push({
      callee,
      signatures: checker.getSignaturesOfType(checker.getTypeOfSymbol(symbol), SignatureKind.Call),
    });
  for (const [name, exported] of exportsIn(program, entry)) {
    const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    if (symbol.flags & SymbolFlags.Function) addCallable(`sdk.${name}`, symbol);
    if (!(symbol.flags & SymbolFlags.Type)) continue;
    const type = checker.getDeclaredTypeOfSymbol(symbol);
    const parameters = (type.isClassOrInterface() ? type.localTypeParameters : type.aliasTypeArguments) ?? [];
    const text = `sdk.${name}${parameters.length > 0 ? `<${parameters.map(() => "string").join(", ")}>` : ""}`;
    if (name.endsWith("Options")) optionTypes.set(text, type);
    else if (type.isClassOrInterface()) {
      const methods = type.getProperties().filter((each) => /^[a-z]\w*$/.test(each.name));
      for (const method of methods) addCallable(`a<${text}>().${method.name}`, method);
    }
  }
  const calls = callables.flatMap(({ callee, signatures }) =>
    signatures.flatMap((signature) => {
      const at = signature.parameters.findIndex(({ name }) => name === "options");
      if (at < 0) return [];
      const declared = checker.getNonNullableType(signature.getTypeParameterAtPosition(at));
      const wanted = checker.getBaseConstraintOfType(declared) ?? declared;
      const choosesResult = signatures.length > 1 || signature.typeParameters !== undefined;
      return [...optionTypes]
        .filter(([, type]) => type.symbol === wanted.symbol || checker.isTypeAssignableTo(type, wanted))
        .flatMap(([text]) => argumentsOf(text, choosesResult ? flagsOf(checker, wanted) : []))
        .map((options) => `${callee}(${"a(), ".repeat(at)}${options})`);
    }),
  );
  return [...new Set(calls)];
}

function flagsOf(checker: ts.TypeChecker, options: ts.Type): string[] {
  const isFlag = (symbol: ts.Symbol): boolean =>
    (checker.getNonNullableType(checker.getTypeOfSymbol(symbol)).flags & TypeFlags.BooleanLike) !== 0;
  return options.getProperties().flatMap((symbol) => (isFlag(symbol) ? [symbol.name] : []));
}

function argumentsOf(type: string, flags: readonly string[]): string[] {
  const settings = flags.flatMap((flag) => [`${flag}: true`, `${flag}: false`]);
  return [
    `a<${type}>()`,
    `{ ...a<${type}>() }`,
    ...settings.flatMap((setting) => [`a<${type} & { ${setting} }>()`, `{ ...a<${type}>(), ${setting} }`]),
  ];
}
