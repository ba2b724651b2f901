/** The field in which a value is edited. Its label says how its text stands for the stored bytes. */
import { sameBytes } from "../../../protocol/base/bytes.ts";
import { make, set, write } from "./dom.ts";
import {
  bytesIn,
  charactersOf,
  LABELS,
  type Shown,
  shownText,
  shownValue,
  storedText,
  type Written,
} from "./value-text.ts";

const UNSHOWABLE = "Nothing was pasted: this field cannot show both ␍ and mixed line ends. Use kv put.";

export class ValueField {
  readonly label = make("label");
  readonly input = make("textarea", { spellcheck: "false", autocapitalize: "off", rows: 12 });
  readonly #characters = make("pre", { "aria-hidden": "true", hidden: true });
  readonly element = make("div", { class: "value" }, this.input, this.#characters);
  readonly #name: string;
  #form: Shown["form"] = "text";
  /** The stored value. Null from `restore` until the next `show`. */
  #unedited: Written | null = this.shown;

  constructor(id: string, name: string, refuse: (why: string) => void) {
    this.#name = name;
    this.input.id = id;
    this.label.htmlFor = id;
    this.discard();
    onPaste(this.input, (text, isDropped) => {
      if (!this.#changes(text)) return false;
      // The place of a drop is unknown.
      if (isDropped) refuse("Nothing was dropped, because its line ends would change. Paste it instead.");
      else if (!this.#insert(text)) refuse(UNSHOWABLE);
      return true;
    });
    for (const type of ["copy", "cut"] as const) this.input.addEventListener(type, (event) => this.#copy(event));
  }

  get shown(): Written {
    return { form: this.#form, text: this.input.value };
  }

  /** Null for text that is not hexadecimal, although it must be. */
  get bytes(): Uint8Array | null {
    return bytesIn(this.shown);
  }

  get edited(): boolean {
    return this.#unedited?.form !== this.#form || this.#unedited.text !== this.input.value;
  }

  has(value: Uint8Array): boolean {
    const { bytes } = this;
    return bytes !== null && sameBytes(bytes, value);
  }

  /** With `keepsText`, the value appears only once the text is discarded. */
  show(value: Uint8Array, { keepsText } = { keepsText: false }): Shown {
    const shown = shownValue(value);
    this.#unedited = shown;
    write(this.#characters, shown.form === "hex" ? charactersOf(value) : "");
    if (!keepsText) this.discard();
    return shown;
  }

  restore(draft: Written): void {
    this.#unedited = null;
    this.#fill(draft);
  }

  discard(): void {
    this.#unedited ??= { form: "text", text: "" };
    this.#fill(this.#unedited);
  }

  #fill({ form, text }: Written): void {
    this.#form = form;
    // An assignment may move the caret, and clears the undo history.
    if (this.input.value !== text) this.input.value = text;
    write(this.label, this.#name + LABELS[form]);
    set(this.element, "class", form === "hex" ? "value bytes" : "value");
    set(this.#characters, "hidden", form !== "hex");
  }

  /** Whether the browser's own paste, which can be undone, would give other bytes. */
  #changes(pasted: string): boolean {
    const form = this.#form;
    if (this.input.readOnly || form === "hex") return false;
    return storedText({ form, text: pasted.replace(/\r\n?/g, "\n") }) !== pasted;
  }

  #stored(from: number, to?: number): string {
    const text = this.input.value.slice(from, to);
    return this.#form === "hex" ? text : storedText({ form: this.#form, text });
  }

  /** The clipboard gets the stored line ends, so that a line that is moved keeps them. */
  #copy(event: ClipboardEvent): void {
    const { selectionStart, selectionEnd, value, readOnly } = this.input;
    const text = this.#stored(selectionStart, selectionEnd);
    if (text === value.slice(selectionStart, selectionEnd)) return;
    event.preventDefault();
    event.clipboardData?.setData("text/plain", text);
    if (event.type === "cut" && !readOnly) document.execCommand("delete");
  }

  /** Returns false if no form can show the result. */
  #insert(pasted: string): boolean {
    const head = this.#stored(0, this.input.selectionStart) + pasted;
    const shown = shownText(head + this.#stored(this.input.selectionEnd));
    if (!shown) return false;
    this.#fill(shown);
    const caret = shown.form === "crlf" ? head.replaceAll("\r\n", "\n").length : head.length;
    this.input.setSelectionRange(caret, caret);
    this.input.dispatchEvent(new Event("input", { bubbles: true }));
    return true;
  }
}

/** A browser changes the line ends of pasted or dropped text. `take` gets the original, and returns true to keep it. */
export function onPaste(field: HTMLElement, take: (text: string, isDropped: boolean) => boolean): void {
  const offer = (event: Event, data: DataTransfer | null): void => {
    if (take(data?.getData("text/plain") ?? "", event.type === "drop")) event.preventDefault();
  };
  field.addEventListener("paste", (event) => offer(event, event.clipboardData));
  field.addEventListener("drop", (event) => offer(event, event.dataTransfer));
}
