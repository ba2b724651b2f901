/** The course of `kv restore` once its source is read: make the plan, and then print, apply or propose it. */
import { type JointChange, jointStep } from "../../admin/route/joint-steps.ts";
import { applyPlan, type Intent, jointChangeOf, makePlan, type Plan, type Source } from "../../apps/restore/index.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { BytesKv } from "../cluster/session.ts";
import type { ConfigFormat } from "../import/config-formats.ts";
import type { ArgumentForm } from "../input/keys.ts";
import type { JointOptions } from "../proposal/joint.ts";
import { showsValues } from "../proposal/options.ts";
import { ask } from "../terminal/ask.ts";
import { type Format, type Io, writeErr } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import type { Consent } from "./earlier.ts";
import { countsText, printChanges, printDetails, printSummary, printWarnings } from "./preview.ts";
import { OR_STEPS, refusalOf } from "./refusals.ts";

export interface RestoreOptions extends ArgumentForm, Consent, JointOptions {
  readonly formerView?: true;
  readonly prefix?: string;
  readonly revision?: bigint;
  readonly format?: ConfigFormat | undefined;
  readonly keepNew?: true;
  readonly skipForbidden?: true;
  readonly allowSteps?: true;
  readonly exitCode?: true;
  readonly keysOnly?: true;
  readonly plainKeys?: true;
}

interface Restoring {
  readonly io: Io;
  readonly format: Format;
  readonly prefix: Uint8Array;
  readonly source: Source;
  readonly options: RestoreOptions;
  /** Null if there is nothing to propose. */
  propose(change: JointChange | null): Promise<void>;
}

export function keepsNew({ keepNew, allowIncomplete }: RestoreOptions): boolean {
  return keepNew ?? allowIncomplete ?? false;
}

/** Returns the number of changes. */
export async function restore(kv: BytesKv, given: Restoring): Promise<number> {
  const { io, format, source, options } = given;
  const plan = await makePlan(kv, source, intentOf(given));
  const [objection] = plan.objections;
  // Rights and quotas refuse single changes, which the user needs to see.
  if (objection?.type === "forbidden" || objection?.type === "quota") await printChanges(io, format, plan);
  if (objection) throw refusalOf(objection, plan, "restore");
  if (options.dryRun) await printPlan(plan, given);
  else if (options.propose) await proposePlan(plan, given);
  else await applyWithConsent(kv, plan, given);
  return plan.changes.length;
}

function intentOf({ io, format, prefix, source, options }: Restoring): Intent {
  const { propose, exitCode, allowSteps, dryRun, yes, keysOnly, values } = options;
  const isPreviewed = dryRun || (!propose && (!yes || values));
  return {
    prefix,
    writer: exitCode ? "nobody" : propose ? "parties" : "client",
    keepsNew: keepsNew(options),
    // Programs read a configuration as a whole. A backup may be far larger than a transaction.
    allowsSteps: !propose && (allowSteps ?? source.configuration === undefined),
    leasedTtl: options.leasedTtl,
    allowIncomplete: options.allowIncomplete,
    deleteMissing: options.deleteMissing,
    skipForbidden: options.skipForbidden,
    keepsValues: isPreviewed && !keysOnly && (values ?? format !== "json") && showsValues(options, io.stderr),
  };
}

async function printPlan(plan: Plan, { io, format, options }: Restoring): Promise<void> {
  const joint = options.propose && jointChangeOf(plan);
  // This checks the limits of a proposal.
  if (joint) jointStep(joint);
  await printChanges(io, format, plan);
  printDetails(io, plan, options.revision);
  await printSummary(io, format, plan, "dry run");
}

async function proposePlan(plan: Plan, { io, format, propose }: Restoring): Promise<void> {
  const joint = jointChangeOf(plan);
  if (joint) jointStep(joint);
  printWarnings(io, plan);
  await propose(joint);
  if (!joint) await printSummary(io, format, plan, "nothing to propose");
}

async function applyWithConsent(kv: BytesKv, plan: Plan, { io, format, prefix, options }: Restoring): Promise<void> {
  await printChanges(io, format, plan);
  printDetails(io, plan, options.revision);
  if (!options.yes && plan.changes.length > 0)
    await ask(io, [countsText(plan)], { otherwise: "add --yes to make the change, or --dry-run to see it" });
  if (!(await applyPlan(kv, plan, (text) => writeErr(io, `kv: ${text}\n`)))) {
    const why = "keys keep appearing and disappearing between the settings, or the history has no room for them all";
    const todo = `move such keys to another prefix, ${OR_STEPS}`;
    throw new QuorateError("CONFLICT", `under ${printable(prefix)}, ${why}; nothing was changed; ${todo}`);
  }
  await printSummary(io, format, plan, "restored");
}
