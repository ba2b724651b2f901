/** The alarm QUOTAS_TOO_LARGE: the parties could fill this replica although each stays within its quota. */
import { HEAP_FACTOR } from "../../protocol/governance/rules.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { Executor } from "../service/executor.ts";

export function quotaAlarm(
  { governed: { rules }, history }: Pick<Executor, "governed" | "history">,
  { diskBytes, heapBytes, sinceMs }: Readonly<Record<"diskBytes" | "heapBytes" | "sinceMs", number>>,
): Alarm | null {
  const quotas = rules?.usage.reduce((sum, { quota }) => sum + (quota ?? 0), 0) ?? 0;
  const [disk, heap] = [quotas + 2 * (history?.kept?.most.bytes ?? 0), quotas / HEAP_FACTOR];
  if (quotas === 0 || (disk <= diskBytes && heap <= heapBytes)) return null;
  const [what, needed, size] = disk > diskBytes ? ["disk", disk, diskBytes] : ["heap", heap, heapBytes];
  const mib = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;
  const detail = `the quotas allow the parties to use ${mib(needed)} of this replica's ${what}, which has ${mib(size)}; increase it, or lower the quotas (kv rule quota)`;
  return { code: "QUOTAS_TOO_LARGE", detail, sinceMs };
}
