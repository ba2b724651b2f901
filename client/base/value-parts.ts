/** Looks into a decoded value, which may have maps, sets and cycles. */

export function partsOf(value: unknown): Record<string, unknown> {
  return value instanceof Map || value instanceof Set ? { ...Object([...value]) } : Object(value);
}

/** How often each primitive occurs anywhere in `value`. A bigint counts as the text of its digits. */
export function countLeaves(value: unknown): Map<unknown, number> {
  const counts = new Map<unknown, number>();
  const objects = new Set<unknown>([[value]]);
  for (const object of objects)
    for (const part of Object.values(partsOf(object))) {
      const leaf = typeof part === "bigint" ? `${part}` : part;
      if (typeof leaf === "object") objects.add(leaf);
      else counts.set(leaf, (counts.get(leaf) ?? 0) + 1);
    }
  return counts;
}
