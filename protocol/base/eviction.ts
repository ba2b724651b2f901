/** Bounds a Map or Set, in order of insertion. */

export function evictOldest<K>(entries: Set<K> | Map<K, unknown>, sizeMax: number): void {
  if (entries.size <= sizeMax) return;
  for (const oldest of entries.keys()) {
    entries.delete(oldest);
    if (entries.size <= sizeMax) return;
  }
}
