/**
 * Compares the declarations of two versions of an entry point, and lists what a program for the older one could no
 * longer compile with. The compiler's own assignability does not answer that: classes with private fields never match,
 * and a result may gain members and cases.
 */
import ts from "@typescript/typescript6";

/**
 * Which side creates a value. Values from the library may gain properties; values from a program must not need more.
 */
type Maker = "library" | "program";

interface Pair {
  readonly old: ts.Type;
  readonly now: ts.Type;
  readonly maker: Maker;
  readonly path: string;
}

const { SymbolFlags, TypeFlags, SignatureKind } = ts;
const OTHER: Readonly<Record<Maker, Maker>> = { library: "program", program: "library" };
const UNCHECKED = TypeFlags.Any | TypeFlags.Unknown | TypeFlags.Instantiable;
/** Generic types can unfold for ever. */
const DEPTH_MAX = 12;

export function programOf(entries: readonly string[]): ts.Program {
  return ts.createProgram(entries, {
    strict: true,
    exactOptionalPropertyTypes: true,
    target: ts.ScriptTarget.ES2023,
    module: ts.ModuleKind.NodeNext,
    types: ["node"],
  });
}

export function exportsIn(program: ts.Program, entry: string): Map<string, ts.Symbol> {
  const checker = program.getTypeChecker();
  const file = program.getSourceFile(entry);
  const module = file && checker.getSymbolAtLocation(file);
  if (!module) throw new Error(`${entry} is no module`);
  return new Map(checker.getExportsOfModule(module).map((symbol) => [symbol.name, symbol]));
}

/** The entries are paths of declaration files in `program`. */
export function typeBreaks(program: ts.Program, oldEntry: string, newEntry: string): string[] {
  const checker = program.getTypeChecker();
  const comparison = new Comparison(program);
  const today = exportsIn(program, newEntry);
  const meanings = (symbol: ts.Symbol | undefined): Map<string, ts.Type> => {
    const found = new Map<string, ts.Type>();
    const meant = symbol && symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    const typeOnly = symbol?.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration);
    if (meant && meant.flags & SymbolFlags.Type) found.set("type", checker.getDeclaredTypeOfSymbol(meant));
    if (meant && meant.flags & SymbolFlags.Value && !typeOnly) found.set("value", checker.getTypeOfSymbol(meant));
    return found;
  };
  const breaks = [...exportsIn(program, oldEntry)].flatMap(([path, symbol]) =>
    [...meanings(symbol)].flatMap(([meaning, old]) => {
      const now = meanings(today.get(path)).get(meaning);
      return now ? comparison.breaks({ old, now, maker: "library", path }) : [`${path} is gone`];
    }),
  );
  return [...new Set(breaks)].sort();
}

class Comparison {
  readonly #program: ts.Program;
  readonly #checker: ts.TypeChecker;
  readonly #known = { library: new Map<ts.Type, Map<ts.Type, string[]>>(), program: new Map() };
  #depth = 0;

  constructor(program: ts.Program) {
    this.#program = program;
    this.#checker = program.getTypeChecker();
  }

  breaks(pair: Pair): string[] {
    const { old, now, maker } = pair;
    if (old === now || (old.flags | now.flags) & UNCHECKED || this.#depth === DEPTH_MAX) return [];
    const ofOld: Map<ts.Type, string[]> = this.#known[maker].get(old) ?? new Map();
    this.#known[maker].set(old, ofOld);
    const known = ofOld.get(now);
    if (known) return known;
    ofOld.set(now, []);
    const name = this.#isOurs(old) && old.isClassOrInterface() ? old.symbol.name : pair.path;
    this.#depth++;
    const found = this.#compared({ ...pair, path: name });
    this.#depth--;
    // Primitive types are shared objects, so their breaks are reported again at each place.
    if (old.flags & TypeFlags.Object) ofOld.set(now, found);
    else ofOld.delete(now);
    return found;
  }

  #compared(pair: Pair): string[] {
    const { old, now } = pair;
    const changed = (): string[] => [`${pair.path} was ${this.#text(old)}, is ${this.#text(now)}`];
    if (old.isUnion() || now.isUnion()) return this.#ofUnions(pair) ?? changed();
    if (this.#isBranded(old) || this.#isBranded(now)) return this.#text(old) === this.#text(now) ? [] : changed();
    if (!(old.flags & now.flags & (TypeFlags.Object | TypeFlags.Intersection)) && !this.#areShapes(pair)) {
      const [from, to] = pair.maker === "library" ? [now, old] : [old, now];
      return this.#checker.isTypeAssignableTo(from, to) ? [] : changed();
    }
    // A program passes an object of a class only after it got it, and there the class is compared.
    if (pair.maker === "program" && old.isClass()) return old.symbol.name === now.symbol?.name ? [] : changed();
    if (this.#isOurs(old)) return [...this.#ofProperties(pair), ...this.#ofSignatures(pair)];
    if (old.symbol !== now.symbol) return changed();
    const [before, after] = [this.#argumentsOf(old), this.#argumentsOf(now)];
    return before.flatMap((type, at) => this.breaks({ ...pair, old: type, now: after[at] ?? type }));
  }

  /** Every old union member must remain. A result may gain members, but must not become nullable. */
  #ofUnions(pair: Pair): string[] | null {
    const casesOf = (type: ts.Type): ts.Type[] => (type.isUnion() ? type.types : [type]);
    const [before, after] = [casesOf(pair.old), casesOf(pair.now)];
    const isNothing = ({ flags }: ts.Type): boolean => (flags & (TypeFlags.Null | TypeFlags.Undefined)) !== 0;
    if (pair.maker === "library" && after.some(isNothing) && !before.some(isNothing)) return null;
    const breaks: string[] = [];
    for (const old of before) {
      if (isNothing(old) && (pair.maker === "library" || after.some(({ flags }) => flags === old.flags))) continue;
      const isShape = (type: ts.Type): boolean => this.#areShapes({ ...pair, old, now: type });
      const tries = (isShape(old) ? after.filter(isShape) : after)
        .map((now) => this.breaks({ ...pair, old, now }))
        .sort((a, b) => a.length - b.length);
      if (tries[0]?.length === 0) continue;
      if (!isShape(old) || !tries[0]) return null;
      breaks.push(...tries[0]);
    }
    return breaks;
  }

  #ofProperties({ old, now, maker, path }: Pair): string[] {
    const [before, after] = [this.#propertiesOf(old), this.#propertiesOf(now)];
    const isOptional = (symbol: ts.Symbol): boolean => (symbol.flags & SymbolFlags.Optional) !== 0;
    const kept = [...before].flatMap(([name, was]) => {
      const is = after.get(name);
      if (!is) return [`${path}.${name} is gone`];
      if (maker === "library" && isOptional(is) && !isOptional(was)) return [`${path}.${name} may be absent`];
      if (maker === "program" && isOptional(was) && !isOptional(is)) return [`${path}.${name} is required`];
      const types = { old: this.#checker.getTypeOfSymbol(was), now: this.#checker.getTypeOfSymbol(is) };
      return this.breaks({ ...types, maker, path: `${path}.${name}` });
    });
    const added = [...after].filter(([name, is]) => maker === "program" && !before.has(name) && !isOptional(is));
    return [...kept, ...added.map(([name]) => `${path}.${name} is required`)];
  }

  #ofSignatures(pair: Pair): string[] {
    return [SignatureKind.Call, SignatureKind.Construct].flatMap((kind) =>
      this.#checker.getSignaturesOfType(pair.old, kind).flatMap((old) => {
        const tries = this.#checker.getSignaturesOfType(pair.now, kind).map((now) => this.#ofCall(old, now, pair));
        return tries.sort((a, b) => a.length - b.length)[0] ?? [`${pair.path} cannot be called`];
      }),
    );
  }

  #ofCall(old: ts.Signature, now: ts.Signature, { maker, path }: Pair): string[] {
    const declared = ({ parameters }: ts.Signature) =>
      parameters.map(({ valueDeclaration }) => valueDeclaration as ts.ParameterDeclaration | undefined);
    const needed = (signature: ts.Signature): number =>
      declared(signature).filter((each) => each && !each.questionToken && !each.dotDotDotToken).length;
    const takes = (signature: ts.Signature): number =>
      declared(signature).at(-1)?.dotDotDotToken ? Number.POSITIVE_INFINITY : signature.parameters.length;
    if (maker === "library" && needed(now) > needed(old)) return [`${path}() needs more arguments`];
    if (takes(now) < old.parameters.length) return [`${path}() has fewer parameters`];
    const parameters = old.parameters.flatMap(({ name }, at) => {
      const types = { old: old.getTypeParameterAtPosition(at), now: now.getTypeParameterAtPosition(at) };
      const pair = { ...types, maker: OTHER[maker], path: `${path}(${name})` };
      return [...this.breaks(pair), ...(name === "options" ? this.#unreadable(pair) : [])];
    });
    return [
      ...parameters,
      ...this.breaks({ old: old.getReturnType(), now: now.getReturnType(), maker, path: `${path}()` }),
    ];
  }

  /** A wrapper or test double reads its options, and sees only the properties that all members of a union have. */
  #unreadable({ old, now, path }: Pair): string[] {
    const [before, after] = [this.#checker.getNonNullableType(old), this.#checker.getNonNullableType(now)];
    const hidden = after.isUnion() ? before.getProperties().filter(({ name }) => !after.getProperty(name)) : [];
    return hidden.map(({ name }) => `${path}.${name} cannot be read`);
  }

  #propertiesOf(type: ts.Type): Map<string, ts.Symbol> {
    const visible = type.getProperties().filter(({ name }) => !name.startsWith("#") && name !== "prototype");
    return new Map(visible.map((symbol) => [symbol.name.replace(/@\d+$/, ""), symbol]));
  }

  #argumentsOf(type: ts.Type): readonly ts.Type[] {
    return "target" in type ? this.#checker.getTypeArguments(type as ts.TypeReference) : [];
  }

  #areShapes({ old, now }: Pair): boolean {
    return [old, now].every(({ flags }) => flags & (TypeFlags.Object | TypeFlags.Intersection));
  }

  /** A branded string or number, such as `Digest`. */
  #isBranded(type: ts.Type): boolean {
    return type.isIntersection() && type.types.some(({ flags }) => !(flags & (TypeFlags.Object | UNCHECKED)));
  }

  /** Not a type of the language or of Node.js, such as `Promise` or a tuple. */
  #isOurs(type: ts.Type): boolean {
    if (this.#checker.isTupleType(type)) return false;
    const file = type.symbol?.declarations?.[0]?.getSourceFile();
    if (!file || type.symbol.name === "__type") return true;
    return !this.#program.isSourceFileDefaultLibrary(file) && !file.fileName.includes("/@types/");
  }

  #text(type: ts.Type): string {
    return this.#checker.typeToString(type);
  }
}
