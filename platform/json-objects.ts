/** Cuts objects out of streamed JSON, so that a reader needs neither the end of the text nor memory for all of it. */
import { Pieces } from "./pieces.ts";

const [QUOTE, BACKSLASH, OPEN_OBJECT, CLOSE_OBJECT, OPEN_LIST, CLOSE_LIST] = Buffer.from('"\\{}[]');

export class JsonObjects {
  /**
   * The text outside the objects, with each object replaced by 0. Syntax is not checked: parse each object, and this
   * text.
   */
  around = "";
  /** `around` moves here whenever the list or object that encloses the objects ends. Remove what you have read. */
  readonly documents: string[] = [];
  readonly #depth: number;
  #open = 0;
  #inText = false;
  #escapes = false;
  /** The unfinished object; null between objects. */
  #pieces: Pieces | null = null;

  /** `depth` is the number of lists and objects around the wanted objects. */
  constructor(depth: number) {
    this.#depth = depth;
  }

  get pendingBytes(): number {
    return this.#pieces?.bytes ?? 0;
  }

  /** Returns the objects that end in this piece. */
  push(piece: Uint8Array): Buffer[] {
    const objects: Buffer[] = [];
    let from = 0;
    for (let at = 0; at < piece.length; at++) {
      const byte = piece[at];
      if (this.#escapes) this.#escapes = false;
      else if (byte === QUOTE) this.#inText = !this.#inText;
      else if (this.#inText) this.#escapes = byte === BACKSLASH;
      else if (byte === OPEN_OBJECT || byte === OPEN_LIST) {
        if (this.#open++ !== this.#depth || byte === OPEN_LIST) continue;
        this.#keep(piece.subarray(from, at));
        this.#pieces = new Pieces();
        from = at;
      } else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) {
        if (--this.#open === this.#depth && this.#pieces) {
          this.#pieces.push(piece.subarray(from, at + 1));
          objects.push(this.#pieces.join());
          this.around += "0";
          this.#pieces = null;
          from = at + 1;
        } else if (this.#open === 0 && this.#depth > 0) {
          this.documents.push(this.around + Buffer.from(piece.subarray(from, at + 1)).toString());
          this.around = "";
          from = at + 1;
        }
      }
    }
    this.#keep(piece.subarray(from));
    return objects;
  }

  #keep(part: Uint8Array): void {
    if (!this.#pieces) {
      this.around += Buffer.from(part).toString();
      return;
    }
    this.#pieces.push(part);
  }
}
