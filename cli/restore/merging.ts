/** `kv import` of a configuration: a plan that deletes nothing, applied without a question. */
import { setTimeout as pause } from "node:timers/promises";
import { applyPlan, type Intent, makePlan, type Plan, type Source } from "../../apps/restore/index.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { BytesKv } from "../cluster/session.ts";
import { type ImportCount, mayRepeat } from "../import/records.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { namedKeys } from "../terminal/named-keys.ts";
import { printForbidden, warnOfEndedLeases } from "./preview.ts";
import { refusalOf } from "./refusals.ts";

/** Nobody has seen a preview, so a plan that is outdated or got no answer is made again. */
const ATTEMPTS_MAX = 4;
/** Of many imports into one folder, one succeeds in each round. */
const CONFLICTS_MAX = 64;
const PAUSE_MS = 20;

const MERGE = { writer: "client", keepsNew: true, allowsSteps: true } as const;

/** @throws CommandExit (usage), QuorateError */
export async function mergeConfig(
  kv: BytesKv,
  source: Source,
  { io, prefix, expiry }: Required<Pick<Intent, "prefix" | "expiry">> & { readonly io: Io },
): Promise<ImportCount & { readonly leftOut: number }> {
  const note = (text: string): void => writeErr(io, `kv: ${text}\n`);
  for (let repeated = 0; ; repeated++) {
    try {
      const plan = await planOf(kv, source, { ...MERGE, prefix, expiry, overwrites: repeated > 0 });
      const [objection] = plan.objections;
      printForbidden(io, plan);
      if (objection) throw refusalOf(objection, plan, "import");
      await applyPlan(kv, plan, note);
      warnOfEndedLeases(io, plan);
      const { leftOut } = plan;
      if (leftOut.length > 0) note(`skipped ${namedKeys(leftOut)} of locks`);
      return { imported: source.values.size - leftOut.length, repeated, leftOut: leftOut.length };
    } catch (error) {
      if (repeated + 1 >= (hasCode(error, "CONFLICT") ? CONFLICTS_MAX : mayRepeat(error) ? ATTEMPTS_MAX : 0))
        throw error;
      await pause(Math.random() * PAUSE_MS * repeated);
    }
  }
}

function planOf(kv: BytesKv, source: Source, intent: Intent): Promise<Plan> {
  return makePlan(kv, source, intent).catch((error: unknown) => {
    if (!hasCode(error, "NOT_PERMITTED")) throw error;
    const why = "the import of a configuration needs the right to read its --prefix";
    throw new QuorateError(error.code, `${error.message}; ${why}`, error.detail, error);
  });
}
