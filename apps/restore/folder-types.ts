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
  type Exception,
  type Exceptions,
  exceptionsText,
  isTypesName,
  parseExceptions,
  type Setting,
  TYPES_NAME,
  type TypesAbove,
} from "../../protocol/config/deployed-settings.ts";
import { typesAbove } from "./ancestors.ts";
import type { Change } from "./changes.ts";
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
  /** The present keys that hold no types and belong to no lock. */
  readonly others: string[] = [];
  /** Those of them that have a lease, which no deploy deletes. */
  readonly leased: string[] = [];

  constructor(file: FileTypes, { keys, ancestors }: Present, intent: Intent) {
    this.#file = file;
    this.#intent = intent;
    this.#above = typesAbove(ancestors, intent.prefix);
    for (const key of keys) this.#note(key);
    this.before = this.#meaningOf(this.#stored);
  }

  #note({ name: key, value, isLeased, isLock }: PresentKey): void {
    const name = textOf(bytesOf(key.slice(this.#intent.prefix.length)));
    if (name === null || isLock) return;
    if (isTypesName(name)) this.#stored.set(name.slice(0, -TYPES_NAME.length), (value && textOf(value)) ?? "");
    else this.others.push(name);
    if (isLeased) this.leased.push(name);
  }

  /** False for a flat file of text, unless present keys would give it types. */
  get areNeeded(): boolean {
    return this.#file.isNeeded || this.#file.settings.values().some((name) => this.before.hasTypes(name));
  }

  /**
   * By the whole key. `kept` are changes of settings that will be skipped.
   * @throws QuorateError DECODE_FAILED if a present key must be kept, but is invalid
   */
  values(kept: readonly Change[] = []): Map<string, Uint8Array> {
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
    for (const name of kept.map(({ key }) => this.#nameOf(key))) {
      const exception = this.before.hasTypes(name) ? this.before.exceptionOf(name) : { string: true as const };
      folders.get(folderOf(name))?.set(name.slice(folderOf(name).length), exception);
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

  /**
   * Whether all keys get their meaning if only these changes of types are made. A text that is written later may still
   * pass for a number.
   */
  suffice(changes: readonly Change[], { values }: Source, kept: readonly Change[]): boolean {
    const stored = new Map(this.#stored);
    for (const { key, value } of changes) {
      const folder = this.#nameOf(key).slice(0, -TYPES_NAME.length);
      if (value) stored.set(folder, textOf(value) as string);
      else stored.delete(folder);
    }
    const [before, after] = [this.before, this.#meaningOf(stored)];
    const { settings, sections, exceptions } = this.#file;
    const isTyped = (types: DeployedSettings, name: string): boolean =>
      types.hasTypes(name) && !types.exceptionOf(name).string;
    const isAlike = (a: Exception, b: Exception): boolean => a.name === b.name && `${a.unquoted}` === `${b.unquoted}`;
    const stays = (name: string): boolean =>
      isTyped(before, name) === isTyped(after, name) && isAlike(before.exceptionOf(name), after.exceptionOf(name));
    const isAsInFile = (name: string): boolean => {
      const wanted = exceptions.get(name) ?? {};
      if (!isAlike(wanted, after.exceptionOf(name))) return false;
      if (!wanted.string) return sections.has(name) || isTyped(after, name);
      const text = textOf(values.get(this.#keyOf(name)) as Uint8Array) as string;
      return after.jsonOf(name, text) === JSON.stringify(text);
    };
    const staying = new Set(kept.map(({ key }) => this.#nameOf(key)));
    for (const name of this.#intent.keepsNew ? this.others : []) if (!settings.has(name)) staying.add(name);
    return (
      staying.values().every(stays) && [...settings, ...sections].every((name) => staying.has(name) || isAsInFile(name))
    );
  }

  holdsTypes({ key }: Change): boolean {
    return isTypesName(this.#nameOf(key));
  }

  #meaningOf(stored: ReadonlyMap<string, string>): DeployedSettings {
    // A deploy replaces an invalid key, so that must not stop it.
    const valid = Array.from(stored, ([folder, text]): Setting => [folder + TYPES_NAME, isValid(text) ? text : "[]"]);
    return new DeployedSettings(valid, this.#above);
  }

  #nameOf(key: Uint8Array): string {
    return textOf(key.subarray(this.#intent.prefix.length)) ?? "";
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
