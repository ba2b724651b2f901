/** Computes a prefix's tree head from the executor's store, with the reference definition. */
import { prefixEnd } from "../../../protocol/base/bytes.ts";
import type { KeyRange } from "../../../protocol/store/key-ranges.ts";
import type { Executor } from "../../../server/service/executor.ts";
import { entryWith, rootOf } from "../protocol/proofs/tree-definition.ts";

export const rangeOf = (prefix: string): KeyRange => ({ from: prefix, to: prefixEnd(prefix) });

export function storedHead({ history, revision }: Executor, prefix: string): { revision: number; root: string } {
  const entries = [...(history?.scanAll({ ...rangeOf(prefix), reverse: false }) ?? [])].flatMap(([key, found]) => {
    if (!found) return [];
    const { createRevision, modRevision, version } = found;
    const stamp = found.stamp?.() ?? { timeMs: 0, writer: null };
    return [[key, entryWith(found.value(), { createRevision, modRevision, version, ...stamp })] as const];
  });
  return { revision, root: rootOf(new Map(entries)) };
}
