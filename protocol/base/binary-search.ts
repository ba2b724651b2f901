/** Binary search. Everything that satisfies `isBefore` must come before everything that does not. */

/** The first position from `start` that does not satisfy `isBefore`, or `end`. Positions may exceed 32 bits. */
export function partitionPoint(start: number, end: number, isBefore: (position: number) => boolean): number {
  let low = start;
  let high = end;
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function countBefore<T>(items: readonly T[], isBefore: (item: T) => boolean): number {
  return partitionPoint(0, items.length, (at) => isBefore(items[at] as T));
}
