/** The median; for an even count, the lower of the two middle values. */
export function lowerMedian(values: readonly number[]): number | null {
  if (values.length < 2) return values[0] ?? null;
  return [...values].sort((a, b) => a - b)[(values.length - 1) >> 1] ?? null;
}
