/**
 * A sparse, growing table of numbers outside the JavaScript heap. The fields of a place are adjacent, for locality.
 * Fields start as 0, and a page is allocated at its first other value.
 */

type Page = Float64Array | Uint32Array | Uint16Array;

const PAGE = 1_024;
const PAGE_BITS = 10;

/** A shift is several times as fast as a division, but works only up to 32 bits. */
function pageOf(place: number): number {
  return place < 0x8000_0000 ? place >>> PAGE_BITS : Math.floor(place / PAGE);
}

export class Column {
  readonly #newPage: (length: number) => Page;
  readonly #fields: number;
  readonly #pages: (Page | undefined)[] = [];
  /** The number of the first page in `#pages`. */
  #first = 0;

  constructor(newPage: (length: number) => Page, fields = 1) {
    this.#newPage = newPage;
    this.#fields = fields;
  }

  get(place: number, field = 0): number {
    const page = pageOf(place);
    return this.#pages[page - this.#first]?.[(place - page * PAGE) * this.#fields + field] ?? 0;
  }

  set(place: number, value: number, field = 0): void {
    const number = pageOf(place);
    let page = this.#pages[number - this.#first];
    if (page === undefined) {
      if (value === 0) return;
      page = this.#newPage(PAGE * this.#fields);
      while (this.#pages.length < number - this.#first) this.#pages.push(undefined);
      this.#pages[number - this.#first] = page;
    }
    page[(place - number * PAGE) * this.#fields + field] = value;
  }

  /** Frees the pages below `place`. No lower place may be used afterwards. */
  dropBelow(place: number): void {
    const first = pageOf(place);
    if (first === this.#first) return;
    this.#pages.splice(0, first - this.#first);
    this.#first = first;
  }
}

export class Field {
  readonly #column: Column;
  readonly #field: number;

  constructor(column: Column, field: number) {
    this.#column = column;
    this.#field = field;
  }

  get(place: number): number {
    return this.#column.get(place, this.#field);
  }

  set(place: number, value: number): void {
    this.#column.set(place, value, this.#field);
  }
}

export const float64 = (length: number): Page => new Float64Array(length);
export const uint32 = (length: number): Page => new Uint32Array(length);
export const uint16 = (length: number): Page => new Uint16Array(length);
