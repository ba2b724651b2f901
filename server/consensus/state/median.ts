/** Returns the median, or null if there are no values. If the number of values is even, it is the lower one of the two in the middle. */
export function lowerMedian(values: readonly number[]): number | null {
  return [...values].sort((a, b) => a - b)[(values.length - 1) >> 1] ?? null;
}
