/**
 * Computes the keys that keep the types of a file (protocol/config/deployed-settings.ts).
 *
 * Invariants
 * 1. Each folder of the file has its own key, so the reader of a section needs no key outside it.
 * 2. That key lists every setting of text, so no later value turns it into a number.
 * 3. A key that the file does not name, and that stays, keeps its meaning.
 */
import { bytesOf, latin1, textOf, utf8 } from "../../protocol/base/bytes.ts";
import {
  DeployedSettings,
  type Exceptions,
  exceptionsText,
  isTypesName,
  parseExceptions,
  type Setting,
  TYPES_NAME,
  type TypesAbove,
} from "../../protocol/config/deployed-settings.ts";
import { typesAbove } from "./ancestors.ts";
import type { Present, PresentKey } from "./present.ts";
import type { FileTypes, Intent, Source } from "./source.ts";

/** Names are text here, and have no prefix. */
export class FolderTypes {
  /** The meaning of the present keys. */
  readonly before: DeployedSettings;
  readonly #file: FileTypes;
  readonly #intent: Intent;
  readonly #above: TypesAbove | null;
  /** The present keys of types, by folder. */
  readonly #stored = new Map<string, string>();
  /** The present permanent keys that hold no types. */
  readonly others: string[] = [];

  constructor(file: FileTypes, { keys, ancestors }: Present, intent: Intent) {
    this.#file = file;
    this.#intent = intent;
    this.#above = typesAbove(ancestors, intent.prefix);
    for (const key of keys) this.#note(key);
    // A deploy replaces an invalid key, so that must not stop it.
    const valid = Array.from(
      this.#stored,
      ([folder, text]): Setting => [folder + TYPES_NAME, isValid(text) ? text : "[]"],
    );
    this.before = new DeployedSettings(valid, this.#above);
  }

  #note({ name: key, value, isLeased }: PresentKey): void {
    const name = textOf(bytesOf(key.slice(this.#intent.prefix.length)));
    if (name === null) return;
    if (isTypesName(name)) this.#stored.set(name.slice(0, -TYPES_NAME.length), (value && textOf(value)) ?? "");
    else if (!isLeased) this.others.push(name);
  }

  /** False for a flat file of text, unless present keys would give it types. */
  get areNeeded(): boolean {
    return this.#file.isNeeded || this.#file.settings.values().some((name) => this.before.hasTypes(name));
  }

  /** By the whole key. @throws QuorateError DECODE_FAILED if a present key must be kept, but is invalid */
  values(): Map<string, Uint8Array> {
    const { settings, sections, exceptions } = this.#file;
    const folders = new Map<string, Exceptions>();
    const open = (folder: string): Exceptions => folders.getOrInsertComputed(folder, () => this.#inherited(folder));
    for (const section of sections) open(`${section}/`);
    open("");
    for (const name of [...settings, ...sections]) {
      const folder = folderOf(name);
      const [own, local, exception] = [open(folder), name.slice(folder.length), exceptions.get(name)];
      // The mark of a section that 0.9.0 deployed still gives types to keys that stay.
      if (own.get(local)?.section && sections.has(name)) own.set(local, { section: true, ...exception });
      else if (exception) own.set(local, exception);
      else own.delete(local);
    }
    if (this.#intent.keepsNew) this.#keepMeanings(folders);
    return new Map(
      Array.from(folders, ([folder, own]) => [this.#keyOf(folder + TYPES_NAME), utf8(exceptionsText(own))]),
    );
  }

  #inherited(folder: string): Exceptions {
    const stored = this.#intent.keepsNew ? this.#stored.get(folder) : undefined;
    if (stored === undefined) return new Map();
    return parseExceptions(`${textOf(this.#intent.prefix) ?? ""}${folder}${TYPES_NAME}`, stored);
  }

  /** Lists the keys that stay in the new key of types that will be the nearest above them. */
  #keepMeanings(folders: ReadonlyMap<string, Exceptions>): void {
    const { settings, sections } = this.#file;
    const keep = (name: string, isSetting: boolean): void => {
      let folder = folderOf(name);
      while (!folders.has(folder) && !this.#stored.has(folder)) folder = folderOf(folder.slice(0, -1));
      if (this.#stored.has(folder)) return;
      const [own, local, exception] = [folders.get(folder), name.slice(folder.length), this.before.exceptionOf(name)];
      if (!isSetting) {
        if (Object.keys(exception).length > 0) own?.set(local, exception);
      } else if (this.before.hasTypes(name)) own?.set(local, exception);
      else if (!local.includes("/")) own?.set(local, { string: true });
    };
    const seen = new Set<string>();
    for (const name of this.others) {
      if (!settings.has(name)) keep(name, true);
      for (let above = folderOf(name); above !== "" && !seen.has(above); above = folderOf(above.slice(0, -1))) {
        seen.add(above);
        if (!sections.has(above.slice(0, -1))) keep(above.slice(0, -1), false);
      }
    }
  }

  /** Whether the file's settings beside this key of types read the same without its change, until their next write. */
  isDispensable(key: string, { values }: Source): boolean {
    const folder = (textOf(bytesOf(key.slice(this.#intent.prefix.length))) ?? "").slice(0, -TYPES_NAME.length);
    const { settings, sections, exceptions } = this.#file;
    return [...settings, ...sections].every((name) => {
      if (folderOf(name) !== folder) return true;
      const [wanted, present] = [exceptions.get(name) ?? {}, this.before.exceptionOf(name)];
      if (wanted.name !== present.name || `${wanted.unquoted}` !== `${present.unquoted}`) return false;
      if (sections.has(name)) return true;
      const text = textOf(values.get(this.#keyOf(name)) as Uint8Array) as string;
      const isText = this.before.jsonOf(name, text) === JSON.stringify(text);
      return wanted.string ? isText : this.before.hasTypes(name) && !present.string;
    });
  }

  #keyOf(name: string): string {
    return latin1(this.#intent.prefix) + latin1(utf8(name));
  }
}

function folderOf(name: string): string {
  return name.slice(0, name.lastIndexOf("/") + 1);
}

function isValid(text: string): boolean {
  try {
    parseExceptions(TYPES_NAME, text);
    return true;
  } catch {
    return false;
  }
}
