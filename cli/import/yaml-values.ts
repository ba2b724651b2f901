/**
 * Reads the value of a YAML document, in time and memory that are linear in its size. An alias shares the value of its
 * anchor; the library's own conversion would search the document for each one.
 */
import { type CST, isAlias, isMap, isScalar, type ParsedNode, type Scalar, type YAMLMap, type YAMLSeq } from "yaml";
import { quoted } from "../../protocol/config/json-text.ts";
import { LineError } from "../input/jsonl.ts";
import { counted } from "../terminal/text.ts";
import { type Entry, List, Literal, NULL, type Value } from "./config-values.ts";
import { errorAt, lineAt, NAME_IS_NOT_TEXT, parseInPieces } from "./yaml-pieces.ts";

/** Each takes about 100 bytes. An object with a name needs four characters, so 4 MiB of them stay below this. */
const COLLECTIONS_MAX = 1_100_000;
const MERGED_ENTRIES_MAX = 4_000_000;
const NAMED_LINES_MAX = 10;

const STANDARD = "tag:yaml.org,2002:";
const STORABLE_TAG = /^tag:yaml.org,2002:(str|int|float|bool|null|map|seq|merge)$/;
const BAD_TAG = "a YAML tag cannot be stored; put a value that begins with ! in quotes";
const QUOTE_IT = "put the value in quotes to keep it";
const JSON_LITERAL = /^(true|false|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?)$/;
const NO_VALUE = new Literal("");
/** `color: #ff0000`. A comment that is meant as one has a space after the #. */
const COMMENT_AS_VALUE = /[ \t]*#+[^\s#]/y;
/** `border: 1px solid #ccc` and `title: Issue #12`, but not `port: 80 #default`. */
const COMMENT_AS_END = / #(\d|([\da-f]{3}){1,2}\b)/iy;

/** A value whose aliases and merges are unresolved, because pieces do not arrive in the order of the text. */
type Draft = string | Literal | List<Draft> | DraftEntry[] | Mark;

type Mark =
  | { readonly type: "alias"; readonly name: string; readonly offset: number }
  | { readonly type: "anchor"; readonly name: string; readonly offset: number; readonly draft: Draft }
  | { readonly type: "tag"; readonly name: string; readonly offset: number; readonly draft: List<Draft> };

interface DraftEntry {
  readonly name: string;
  value: Draft;
  /** Only for a name that has an anchor, or is a merge. */
  readonly key?: { readonly anchor: string | undefined; readonly isMerge: boolean; readonly offset: number };
}

interface Anchor {
  /** Null until the value ends. */
  value: Value | null;
  readonly offset: number;
}

/** `piecesEvery` is for tests. @throws LineError */
export function parseYamlValue(text: string, piecesEvery?: number): Value {
  const drafter = new Drafter(text);
  const root = parseInPieces(text, (node, collection) => drafter.addPiece(node, collection), piecesEvery);
  const resolver = new Resolver(text);
  const value = resolver.resolve(root ? drafter.draftOf(root) : NO_VALUE);
  const refuse = (offsets: number[], what: string): void => {
    if (offsets.length > 0) throw new LineError(`${linesText(text, offsets)}: YAML takes ${what}`);
  };
  refuse(
    drafter.doubtfulComments,
    `the text from # on for a comment; ${QUOTE_IT}, or a space after the # of a comment`,
  );
  refuse(
    Array.from(resolver.unusedAnchors, ({ offset }) => offset),
    `the word that begins with & for an anchor, which no alias uses; ${QUOTE_IT}, or remove the anchor`,
  );
  refuse(
    drafter.paddedValues,
    "a no-break space (U+00A0) for a part of the value; remove it, or put the value in quotes",
  );
  return value;
}

function linesText(text: string, offsets: number[]): string {
  const named = offsets.sort((a, b) => a - b).slice(0, NAMED_LINES_MAX);
  const more = offsets.length > named.length ? ` and ${counted(offsets.length - named.length, "other")}` : "";
  return `${named.length === 1 ? "line" : "lines"} ${named.map((offset) => lineAt(text, offset)).join(", ")}${more}`;
}

/** Converts the library's nodes into drafts, which take a tenth of the memory. */
class Drafter {
  /** The offsets of comments that look like a part of the value. */
  readonly doubtfulComments: number[] = [];
  /** The offsets of unquoted values that begin or end with a no-break space, as in text from a web page. */
  readonly paddedValues: number[] = [];
  readonly #text: string;
  readonly #openLists = new Map<CST.Token | undefined, Draft[]>();
  readonly #openMaps = new Map<CST.Token | undefined, { entries: DraftEntry[]; names: Set<string> }>();
  #collections = 0;

  constructor(text: string) {
    this.#text = text;
  }

  addPiece(node: ParsedNode, collection: CST.Token): void {
    if (isMap(node)) this.#openMaps.set(collection, this.#entriesOf(node, collection));
    else this.#openLists.set(collection, this.#itemsOf(node as YAMLSeq.Parsed, collection));
  }

  draftOf(node: ParsedNode): Draft {
    const [offset] = node.range;
    if (isAlias(node)) return { type: "alias", name: node.source, offset };
    const draft = isScalar(node) ? this.#scalarOf(node) : this.#collectionOf(node);
    return node.anchor ? { type: "anchor", name: node.anchor, offset, draft } : draft;
  }

  #collectionOf(node: YAMLMap.Parsed | YAMLSeq.Parsed): Draft {
    const { tag, srcToken, range } = node;
    if (++this.#collections > COLLECTIONS_MAX)
      throw new LineError(`the file has more than ${COLLECTIONS_MAX} lists and objects; split it`);
    if (isMap(node)) {
      this.#checkTag(node);
      return this.#entriesOf(node, srcToken).entries;
    }
    const draft = new List(this.#itemsOf(node, srcToken));
    return tag && tag !== `${STANDARD}seq` ? { type: "tag", name: tag, offset: range[0], draft } : draft;
  }

  #itemsOf(list: YAMLSeq.Parsed, collection: CST.Token | undefined): Draft[] {
    const earlier = this.#openLists.get(collection);
    this.#openLists.delete(collection);
    return appended(
      earlier,
      list.items.map((item) => this.draftOf(item)),
    );
  }

  #entriesOf(map: YAMLMap.Parsed, collection: CST.Token | undefined): { entries: DraftEntry[]; names: Set<string> } {
    const earlier = this.#openMaps.get(collection);
    this.#openMaps.delete(collection);
    const names = earlier?.names ?? new Set();
    const entries = map.items.map(({ key, value: node }): DraftEntry => {
      const [offset] = key.range;
      if (!isScalar(key)) throw errorAt(this.#text, offset, NAME_IS_NOT_TEXT);
      this.#checkTag(key);
      const { source: name, anchor, tag, type } = key;
      if (names.has(name)) throw errorAt(this.#text, offset, `${quoted(name.slice(0, 100))} appears twice; remove one`);
      names.add(name);
      const value = node ? this.draftOf(node) : NULL;
      const isMerge = name === "<<" && (type === "PLAIN" || tag === `${STANDARD}merge`);
      return isMerge || anchor ? { name, value, key: { anchor, isMerge, offset } } : { name, value };
    });
    return { entries: appended(earlier?.entries, entries), names };
  }

  #scalarOf(scalar: Scalar.Parsed): string | Literal {
    const { source, type, tag, range } = scalar;
    this.#checkTag(scalar);
    if (type === "PLAIN") {
      const comment = source === "" ? COMMENT_AS_VALUE : COMMENT_AS_END;
      comment.lastIndex = range[1];
      if (comment.test(this.#text)) this.doubtfulComments.push(range[1]);
      if (source.startsWith("\u00a0") || source.endsWith("\u00a0")) this.paddedValues.push(range[0]);
    }
    // The match also flattens a quoted string, which the library has built as a chain of 32 bytes for each character.
    const isLiteral = JSON_LITERAL.test(source);
    if (tag === `${STANDARD}null`) return NULL;
    if (tag) return isLiteral && tag !== `${STANDARD}str` ? new Literal(source) : source;
    if (type !== "PLAIN") return source;
    if (source === "") return NO_VALUE;
    if (/^(~|null|Null|NULL)$/.test(source)) return NULL;
    return isLiteral ? new Literal(source) : source;
  }

  #checkTag({ tag, range }: ParsedNode): void {
    if (tag && !STORABLE_TAG.test(tag)) throw errorAt(this.#text, range[0], BAD_TAG);
  }
}

/** An array that was never pushed to has no spare capacity, which matters for a million small ones. */
function appended<T>(earlier: T[] | undefined, items: T[]): T[] {
  if (!earlier) return items;
  if (earlier.length < 64) return earlier.concat(items);
  for (const item of items) earlier.push(item);
  return earlier;
}

/** Turns drafts into values, in the order of the text, and in place. */
class Resolver {
  /** Those of scalars only, as in `password: &Xy7`. */
  readonly unusedAnchors = new Set<Anchor>();
  readonly #text: string;
  readonly #anchors = new Map<string, Anchor>();
  #mergedEntries = 0;

  constructor(text: string) {
    this.#text = text;
  }

  resolve(draft: Draft, isMerged = false): Value {
    if (typeof draft === "string" || draft instanceof Literal) return draft;
    if (Array.isArray(draft)) return this.#objectOf(draft);
    if (draft instanceof List) {
      for (const [at, item] of draft.items.entries()) draft.items[at] = this.resolve(item) as Draft;
      return draft as List<Value>;
    }
    const { name, offset } = draft;
    if (draft.type === "alias") return this.#anchored(name, offset);
    if (draft.type === "tag") {
      if (name === `${STANDARD}omap`) return this.#orderedMapOf(this.resolve(draft.draft) as List<Value>, offset);
      // The tag of a merge's list is not stored.
      if (isMerged) return this.resolve(draft.draft);
      throw errorAt(this.#text, offset, BAD_TAG);
    }
    const anchor: Anchor = { value: null, offset };
    this.#anchors.set(name, anchor);
    anchor.value = this.resolve(draft.draft, isMerged);
    if (typeof anchor.value === "string" || anchor.value instanceof Literal) this.unusedAnchors.add(anchor);
    return anchor.value;
  }

  #anchored(name: string, offset: number): Value {
    const anchor = this.#anchors.get(name);
    if (!anchor)
      throw errorAt(this.#text, offset, "an alias has no anchor before it; put a value that begins with * in quotes");
    if (anchor.value === null) throw errorAt(this.#text, offset, "a value contains itself");
    this.unusedAnchors.delete(anchor);
    return anchor.value;
  }

  #objectOf(drafts: DraftEntry[]): Entry[] {
    for (const entry of drafts) {
      const { name, key } = entry;
      if (key?.anchor) this.#anchors.set(key.anchor, { value: name, offset: key.offset });
      entry.value = this.resolve(entry.value, key?.isMerge) as Draft;
    }
    const entries = drafts as (DraftEntry & Entry)[];
    if (!entries.some(({ key }) => key?.isMerge)) return entries;
    const byName = new Map<string, Entry>();
    for (const entry of entries) {
      if (entry.key?.isMerge) this.#merge(byName, entry.value, entry.key.offset);
      else byName.set(entry.name, entry);
    }
    return [...byName.values()];
  }

  #merge(byName: Map<string, Entry>, sources: Value, offset: number): void {
    for (const source of sources instanceof List ? sources.items : [sources]) {
      if (!Array.isArray(source)) throw errorAt(this.#text, offset, "<< needs an object, or a list of objects");
      this.#mergedEntries += 1 + source.length;
      if (this.#mergedEntries > MERGED_ENTRIES_MAX)
        throw errorAt(this.#text, offset, `the merges copy more than ${MERGED_ENTRIES_MAX} settings`);
      for (const entry of source) if (!byName.has(entry.name)) byName.set(entry.name, entry);
    }
  }

  #orderedMapOf({ items }: List<Value>, offset: number): Entry[] {
    const entries = items.flatMap((item) => (Array.isArray(item) && item.length === 1 ? item : []));
    if (new Set(entries.map(({ name }) => name)).size === items.length) return entries;
    throw errorAt(this.#text, offset, "each item of an !!omap must have one name, which no other has");
  }
}
