/** Answers `PRESENT_READ`: the current contents of the keys that a proposal would change. */
import { bytesOf, EMPTY, latin1 } from "../../protocol/base/bytes.ts";
import { PRESENT_KEYS_MAX, type PresentPage, type PresentQuestion } from "../../protocol/governance/reads.ts";
import { isOneKey } from "../../protocol/store/key-ranges.ts";
import type { Executor } from "../service/executor.ts";

const VALUES_BYTES_MAX = 256 * 1024;

type Writers = PresentPage["ranges"][number]["writers"];

/**
 * Returns one page of current contents. The size limits apply to all ranges together. Values are returned only for
 * single keys.
 */
export function presentPage(executor: Executor, question: PresentQuestion, showsValues: boolean): PresentPage {
  const { history } = executor;
  let keysLeft = PRESENT_KEYS_MAX;
  let bytesLeft = showsValues ? VALUES_BYTES_MAX : -1;
  const ranges = question.ranges.map(({ from: first, to: end }) => {
    const [from, to] = [latin1(first), end && latin1(end)];
    const isKey = isOneKey({ from, to });
    const writers = new Map<string, number>();
    const found = { more: false, modRevision: 0, leased: 0, value: null as Uint8Array | null, writers: [] as Writers };
    for (const [key, version] of history?.scanAll({ from, to, reverse: false }) ?? []) {
      found.more = !isKey && keysLeft-- <= 0;
      const author = history?.authorOf?.(key);
      if (found.more || !version || !author) break;
      writers.set(author.writer ?? "", (writers.get(author.writer ?? "") ?? 0) + 1);
      found.modRevision = Math.max(found.modRevision, version.modRevision);
      found.leased += Number(version.lease !== "");
      if (!isKey || author.valueBytes > bytesLeft) continue;
      bytesLeft -= author.valueBytes;
      // The limit on bytes would not bound the reads of empty values.
      found.value = author.valueBytes === 0 ? EMPTY : version.value();
    }
    for (const [id, keys] of writers) found.writers.push({ id: id ? bytesOf(id) : EMPTY, keys });
    return found;
  });
  const keysOfClients = question.clients.map((client) => history?.keysOf?.(latin1(client)) ?? 0);
  return { ranges, keysOfClients, rules: executor.governed.rules?.rules.map(({ prefix }) => prefix) ?? [] };
}
