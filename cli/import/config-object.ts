/**
 * Reads the settings of a JSON or YAML object. Nested names are joined with a slash. YAML's failsafe schema parses both
 * formats, because it converts no scalar: `1.10`, `007` and `no` stay as written.
 */
import { type Document, isScalar, LineCounter, type Node, parseDocument, visit } from "yaml";
import { jsonFaults, quoted } from "../../protocol/config/json-text.ts";
import { LineError } from "../input/jsonl.ts";
import type { Setting } from "./config-formats.ts";

const ALIASES_MAX = 10_000;
const DEPTH_MAX = 100;

/** @throws LineError */
export function parseJsonSettings(text: string): Iterable<Setting> {
  const { syntax } = jsonFaults(text);
  if (syntax !== null) {
    const advice = /(^|\s)\/[/*]|,\s*\}/.test(text) ? "; JSON allows no comments or trailing commas" : "";
    throw new LineError(`not JSON (${syntax})${advice}`);
  }
  // In valid JSON, a tab is always whitespace; YAML forbids it in some places.
  return parseYamlSettings(text.replaceAll("\t", " "));
}

/** @throws LineError, also during the iteration */
export function parseYamlSettings(text: string): Iterable<Setting> {
  const root = parseRoot(text);
  if (root instanceof Map) return flatten(root, []);
  // The file has only comments or document markers.
  if (root === null || root === "") return [];
  throw new LineError("the file is not an object of names and values");
}

function parseRoot(text: string): unknown {
  const lineCounter = new LineCounter();
  const refuse = (offset: number, why: string): never => {
    throw new LineError(`line ${lineCounter.linePos(offset).line}: ${why}`);
  };
  try {
    // Pretty errors quote lines, which may hold secrets. The library's check for unique keys takes quadratic time.
    const document = parseDocument(text, {
      schema: "failsafe",
      merge: true,
      prettyErrors: false,
      uniqueKeys: false,
      lineCounter,
    });
    visit(document, {
      Scalar(role, { type, source = "", range }) {
        // Text from a web page. YAML takes such indentation as part of the name, and such a colon as no separator.
        if (role !== "value" && type === "PLAIN" && /(^|:)\u00a0/.test(source))
          refuse(range?.[0] ?? 0, "a no-break space (U+00A0) is next to a name; replace it with an ordinary space");
      },
    });
    for (const { code, pos, message } of document.errors)
      refuse(
        pos[0],
        code === "MULTIPLE_DOCS" ? "a second document begins; import each one separately" : `not YAML (${message})`,
      );
    checkNodes(document, (node, why) => refuse(node.range?.[0] ?? 0, why));
    return document.toJS({ mapAsMap: true, maxAliasCount: ALIASES_MAX });
  } catch (error) {
    if (error instanceof LineError || !(error instanceof Error)) throw error;
    // The library throws plain errors for bad aliases and merges, and overflows the stack on deep nesting.
    throw new LineError(`the object cannot be expanded (${error.message})`);
  }
}

/** Refuses what the conversion to maps and strings would hide. */
function checkNodes(document: Document, refuse: (node: Node, why: string) => never): void {
  const checkTag = (node: Node): void => {
    if (node.tag && !/^tag:yaml.org,2002:(str|int|float|bool|map|merge)$/.test(node.tag))
      refuse(node, "a YAML tag cannot be stored; put a value that begins with ! in quotes");
  };
  visit(document, {
    Map(_, map) {
      checkTag(map);
      const names = new Set<unknown>();
      for (const { key } of map.items) {
        if (!isScalar(key)) refuse(map, "a name is not text; put a value that begins with { in quotes");
        if (names.has(key.source)) refuse(key, `${quoted(key.source)} appears twice; remove one`);
        names.add(key.source);
      }
    },
    Scalar(role, scalar) {
      checkTag(scalar);
      if (
        role === "value" &&
        scalar.type === "PLAIN" &&
        !scalar.tag &&
        /^(~|null|Null|NULL)$/.test(scalar.source ?? "")
      )
        refuse(scalar, 'null cannot be stored; remove the setting, or write "" or "null"');
    },
  });
}

function* flatten(map: ReadonlyMap<string, unknown>, parents: readonly string[]): Generator<Setting> {
  if (parents.length > DEPTH_MAX)
    throw new LineError(`${quoted(parents[0])} contains itself, or has more than ${DEPTH_MAX} levels`);
  for (const [own, value] of map) {
    const path = [...parents, own];
    const name = path.join("/");
    if (typeof value === "string") yield [name, value];
    else if (value instanceof Map && value.size > 0) yield* flatten(value, path);
    else {
      const what = Array.isArray(value) ? "a list" : value === null ? "a name without a value" : "an empty object";
      throw new LineError(`${quoted(name)} is ${what}, which cannot be stored; write it as a string, or remove it`);
    }
  }
}
