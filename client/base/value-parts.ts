/** Looks into a decoded value, which may have maps, sets and cycles. */

/** Null for a primitive or a function. An object without fields, such as a date, is known by how it prints. */
export function fieldsOf(value: unknown): Record<string, unknown> | null {
  if (typeof value !== "object" || value === null) return null;
  const fields = value instanceof Map || value instanceof Set ? [...value] : value;
  try {
    return Object(Object.keys(fields).length > 0 ? fields : [Object(value).toJSON?.(), value.toString?.()]);
  } catch {
    // A secret may refuse to be printed.
    return {};
  }
}

/** How often each primitive occurs anywhere in `value`. A bigint counts as the text of its digits. */
export function countLeaves(value: unknown): Map<unknown, number> {
  const counts = new Map<unknown, number>();
  const objects = new Set<unknown>([[value]]);
  for (const object of objects)
    for (const part of Object.values(fieldsOf(object) ?? {})) {
      const leaf = typeof part === "bigint" ? `${part}` : part;
      if (typeof leaf === "object") objects.add(leaf);
      else counts.set(leaf, (counts.get(leaf) ?? 0) + 1);
    }
  return counts;
}
