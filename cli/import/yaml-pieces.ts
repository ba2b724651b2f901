/**
 * Parses one YAML document in pieces. The library's syntax tree takes hundreds of bytes for each token, so the finished
 * items of every open collection are regularly cut out of the parser, checked and handed over. Guarantees:
 * - The tree in memory has a bounded size, whatever the text is.
 * - The pieces together have the nodes that `parseDocument` would return.
 */
import { Composer, CST, type Document, Lexer, type ParsedNode, Parser, visit, type YAMLError } from "yaml";
import { LineError } from "../input/jsonl.ts";
import { DEPTH_MAX, TOO_DEEP } from "./config-formats.ts";

export type Collection = CST.BlockMap | CST.BlockSequence | CST.FlowCollection;

/** `node` has the next items of `collection`. The node with the last items has `collection` as its `srcToken`. */
export type OnPiece = (node: ParsedNode, collection: Collection) => void;

export const NAME_IS_NOT_TEXT = "a name is not text; put a value that begins with { in quotes";

const PIECE_LEXEMES = 1_024;
/** Merges nest the text more deeply than the settings. */
export const NESTING_MAX = 3 * DEPTH_MAX;
/** Far more than one valid item has. The parser collects misplaced tokens without limit, and reports them later. */
const ITEM_LEXEMES_MAX = 256;
/** The library makes an array for each line of a block scalar. */
const SCALAR_LINES_MAX = 1_000_000;
/** Each piece is parsed with all directives. */
const DIRECTIVE_CHARACTERS_MAX = 4_096;

// The failsafe schema converts no scalar. The library's check for unique keys takes quadratic time.
const OPTIONS = { schema: "failsafe", resolveKnownTags: false, uniqueKeys: false, keepSourceTokens: true } as const;

export function lineAt(text: string, offset: number): number {
  let line = 1;
  for (let at = text.indexOf("\n"); at >= 0 && at < offset; at = text.indexOf("\n", at + 1)) line++;
  return line;
}

/** Never quotes the line, which may hold a secret. */
export function errorAt(text: string, offset: number, why: string): LineError {
  return new LineError(`line ${lineAt(text, offset)}: ${why}`);
}

/** Returns the root, without the items that `onPiece` has got. @throws LineError */
export function parseInPieces(text: string, onPiece: OnPiece, piecesEvery = PIECE_LEXEMES): ParsedNode | null {
  const parser = new Parser();
  const tokens: CST.Token[] = [];
  const directives: CST.Directive[] = [];
  // The search walks the whole tree, which is slow if it is deep.
  const checksSpaces = text.includes("\u00a0");
  const item = { of: undefined as CST.Token | undefined, index: 0, lexemes: 0 };
  let [count, directiveCharacters, hasDocument, hasError] = [0, 0, false, false];
  for (const lexeme of lexemesOf(text)) {
    for (const token of parser.next(lexeme)) {
      tokens.push(token);
      hasDocument ||= token.type === "document";
      hasError ||= token.type === "error";
      if (token.type !== "directive") continue;
      directives.push(token);
      directiveCharacters += token.source.length;
      if (directiveCharacters > DIRECTIVE_CHARACTERS_MAX) throw errorAt(text, token.offset, "too many directives");
    }
    const { stack, offset } = parser;
    if (stack.length > NESTING_MAX) throw errorAt(text, offset, TOO_DEEP);
    const top = stack.at(-1);
    const index = CST.isCollection(top) ? top.items.length : 0;
    if (top !== item.of || index !== item.index) Object.assign(item, { of: top, index, lexemes: 0 });
    else if (top && ++item.lexemes > ITEM_LEXEMES_MAX) hasError = true;
    if (hasError || (hasDocument && stack[0]?.type === "document")) break;
    if (++count % piecesEvery !== 0) continue;
    for (const open of stack) {
      if (!CST.isCollection(open)) continue;
      const piece = cutPiece(text, open, open !== top);
      const node = piece && compose(text, [...directives, documentOf(piece)], checksSpaces);
      if (!node) continue;
      // Some errors are reported at the end of the previous item, which the library takes from here.
      open.offset = node.range[1];
      onPiece(node, open);
    }
  }
  const root = compose(text, [...tokens, ...parser.end()], checksSpaces);
  if (hasError) throw errorAt(text, parser.offset, "not YAML (too many indicators in a row)");
  return root;
}

/** Joins adjacent blank lines and comment lines into one line of as many spaces. @throws LineError */
function* lexemesOf(text: string): Generator<string> {
  let [offset, joinedLength, isScalar, isLineBlank] = [0, 0, false, true];
  // Spaces may turn out to be the indentation of the next item.
  let held = "";
  for (const lexeme of new Lexer().lex(text)) {
    const type: CST.TokenType | "text" | null = isScalar ? "text" : CST.tokenType(lexeme);
    isScalar = type === "scalar";
    if (type === "text" && lexeme.length > SCALAR_LINES_MAX && lineAt(lexeme, lexeme.length) > SCALAR_LINES_MAX)
      throw errorAt(text, offset, `a value has more than ${SCALAR_LINES_MAX} lines`);
    if (!isScalar && type !== "doc-mode" && type !== "flow-error-end") offset += lexeme.length;
    if (isLineBlank && (type === "space" || type === "comment" || type === "newline")) {
      held += lexeme;
      if (type === "newline") [joinedLength, held] = [joinedLength + held.length, ""];
      continue;
    }
    if (joinedLength > 1) yield " ".repeat(joinedLength - 1);
    if (joinedLength > 0) yield "\n";
    if (held !== "") yield held;
    [joinedLength, held, isLineBlank] = [0, "", type === "newline"];
    yield lexeme;
  }
}

/** Removes the items that the parser no longer looks at, and returns them as a collection. @throws LineError */
function cutPiece(text: string, open: Collection, hasOpenChild: boolean): Collection | null {
  const last: CST.CollectionItem | undefined = open.items.at(-1);
  // Names that are collections could form a tree of any size in which no item ever ends.
  if (CST.isCollection(last?.key) && (last.value || hasOpenChild))
    throw errorAt(text, last.key.offset, NAME_IS_NOT_TEXT);
  if (open.type !== "flow-collection")
    return open.items.length < 2
      ? null
      : ({ ...open, items: open.items.splice(0, open.items.length - 1) } as Collection);

  const commaOf = (item?: CST.CollectionItem) => item?.start.find(({ type }) => type === "comma");
  const items = open.items.splice(0, open.items.length - (last?.sep || commaOf(last) ? 1 : 2));
  const [first] = open.items;
  if (items.length === 0 || !first) return null;
  const comma = commaOf(first);
  if (!comma) throw errorAt(text, first.key?.offset ?? open.offset, "not YAML (Missing , between items)");
  comma.type = "space";
  const isList = open.start.source === "[";
  if (isList) for (const item of items) settleListItem(item);
  const end = { ...comma, type: isList ? "flow-seq-end" : "flow-map-end", source: isList ? "]" : "}" } as const;
  return { ...open, items, end: [end] };
}

/** The parser takes each item in [ ] for a name, and corrects that only when the list ends. */
function settleListItem(item: CST.CollectionItem): void {
  const { start, key, sep, value } = item;
  if (!key || !sep || value || key.type === "block-scalar") return;
  if ([...start, ...sep].some(({ type }) => type === "explicit-key-ind" || type === "map-value-ind")) return;
  item.value = Object.assign(key, { end: [...(("end" in key && key.end) || []), ...sep] });
  delete item.key;
  delete item.sep;
}

function documentOf(value: Collection): CST.Document {
  const { offset } = value;
  const start: CST.SourceToken[] = [
    { type: "doc-start", offset, indent: 0, source: "" },
    { type: "newline", offset, indent: 0, source: "" },
  ];
  return { type: "document", offset, start, value };
}

function compose(text: string, tokens: readonly CST.Token[], checksSpaces: boolean): ParsedNode | null {
  const [document, second] = new Composer(OPTIONS).compose(tokens, true, text.length);
  if (!document) return null;
  if (checksSpaces) checkSpaces(text, document);
  const [error] = document.errors;
  if (error) throw errorAt(text, error.pos[0], `not YAML (${causeOf(error)})`);
  if (second) throw errorAt(text, second.range[0], "a second document begins; import each one separately");
  return document.contents;
}

/** The library's message without the text that it quotes, which may be a secret. */
function causeOf({ code, message }: YAMLError): string {
  if (code === "BAD_DQ_ESCAPE") return "Invalid escape sequence; write the exact text in single quotes";
  if (code === "TAG_RESOLVE_FAILED") return "Invalid tag; put a value that begins with ! in quotes";
  if (code === "BAD_SCALAR_START") return "A value that begins with this character needs quotes";
  return message.replace(/(?<=\w): .*/s, "").slice(0, 200);
}

/** Text from a web page. YAML takes such indentation as part of the name, and such a colon as no separator. */
function checkSpaces(text: string, document: Document): void {
  const why = "a no-break space (U+00A0) is next to a name; replace it with an ordinary space";
  visit(document, {
    Scalar(role, { type, source = "", range }) {
      if (role !== "value" && type === "PLAIN" && /(^|:)\u00a0/.test(source)) throw errorAt(text, range?.[0] ?? 0, why);
    },
  });
}
