/** V8 never pretenures a copy of a list, as it can a literal (decision 055). */

const NO_ITEMS: readonly never[] = [];

export function createList<T>(): T[] {
  return NO_ITEMS.slice();
}
