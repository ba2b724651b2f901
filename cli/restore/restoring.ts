/** The course of `kv restore` once its source is read: plan, judge, preview, and then write or propose. */
import { differenceLines } from "../../admin/review/difference.ts";
import { type JointChange, jointStep } from "../../admin/route/joint-steps.ts";
import { bytesField, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { isPolicyKey } from "../../protocol/governance/rules.ts";
import { newestRevision } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import { INERT_POLICY } from "../import/arrival.ts";
import { type ConfigFormat, UNTYPED } from "../import/config-formats.ts";
import { typesKeyOf, typesValueOf } from "../import/config-types.ts";
import type { ArgumentForm } from "../input/keys.ts";
import type { JointOptions } from "../proposal/joint.ts";
import { ask } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { type Format, type Io, writeErr, writeOut, writeReport } from "../terminal/io.ts";
import { writeLines } from "../terminal/lines.ts";
import { printable } from "../terminal/text.ts";
import { type Change, makeChanges, type Plan, planOf } from "./changes.ts";
import { type Deploy, deploy, excessOf, jointChangeOf } from "./deploy.ts";
import { type Consent, type Earlier, judgeSource } from "./earlier.ts";
import { readGuard } from "./guard.ts";
import { orderedSteps, requireSpace } from "./order.ts";
import { BY_PROPOSAL, type Standing, standingOf } from "./standing.ts";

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
  readonly earlier: Earlier;
  readonly options: RestoreOptions;
  /** Null if there is nothing to propose. */
  propose(change: JointChange | null): Promise<void>;
}

type JudgedPlan = Plan & { readonly forbidden: number };
type Counts = Record<Change["type"] | "unchanged" | "leased", number> & { readonly forbidden?: number };

const OR_STEPS = "or add --allow-steps if readers may see a mix of both states";
const UNSTEADY = `keys keep appearing and disappearing between the settings; nothing was changed; move them to another prefix, ${OR_STEPS}`;

/** For a command that does not write as this client. */
const UNJUDGED: Standing = {
  forbidden: new Map(),
  doubtful: new Map(),
  space: null,
  party: null,
  isOwned: () => false,
};

export function keepsNew({ keepNew, allowIncomplete }: RestoreOptions): boolean {
  return keepNew ?? allowIncomplete ?? false;
}

/** Returns the number of changes. */
export async function restore(kv: BytesKv, given: Restoring): Promise<number> {
  const { io, format, prefix, earlier, options } = given;
  const note = (text: string): void => writeErr(io, `kv: ${text}\n`);
  const typesKey = typesKeyOf(prefix);
  const revision = await newestRevision(kv, { prefix });
  const named = earlier.types && keepsNew(options) ? new Set(earlier.values.keys()).add(latin1(typesKey)) : undefined;
  const wanted = await planAt(kv, given, revision);
  const standing = options.propose || options.exitCode ? UNJUDGED : await standingOf(kv, wanted.changes);
  const { doubtful, space, party, isOwned } = standing;
  const forbidden = new Map([...standing.forbidden, ...(options.skipForbidden ? doubtful : [])]);
  if (earlier.types && options.skipForbidden && [...forbidden.keys()].some(({ key }) => sameBytes(key, typesKey)))
    throw new QuorateError(
      "NOT_PERMITTED",
      `${printable(typesKey)} cannot be skipped; nothing was changed; you can ${UNTYPED}`,
    );
  const changes = options.skipForbidden ? wanted.changes.filter((change) => !forbidden.has(change)) : wanted.changes;
  const plan = { ...wanted, changes, forbidden: forbidden.size };
  judgeSource(earlier, plan, options);
  const warnings = earlier.lack === null ? [] : [earlier.lack];
  const isWhole = changes.length > 0 && !options.exitCode && (options.propose || earlier.types);
  // New types were chosen so that all other keys keep their meaning.
  const only = changes.some(({ key }) => sameBytes(key, typesKey)) ? undefined : named;
  const guarded = { prefix, changes, only, isProposed: options.propose };
  const whole = isWhole ? atomic({ ...guarded, guard: await readGuard(kv, guarded, revision) }, options) : null;
  const joint = whole && options.propose ? jointChangeOf(whole) : null;
  // This checks the limits of a proposal, also for a dry run.
  if (joint) jointStep(joint);
  if (options.propose && !options.dryRun) {
    for (const warning of warnings.splice(0)) note(`warning: ${warning}`);
    await given.propose(joint);
    if (joint) return changes.length;
  }
  if (!options.propose && changes.some(({ key, value }) => value && isPolicyKey(latin1(key))))
    warnings.push(`restored ${INERT_POLICY}`);
  await writeLines(io, changes, ({ type, key }) =>
    format === "json" ? JSON.stringify({ type, ...bytesField("key", key) }) : `${type}\t${printable(key)}`,
  );
  for (const [{ type, key }, why] of forbidden) note(`cannot ${type} ${printable(key)}: ${why}`);
  if (forbidden.size > 0 && !options.skipForbidden) throw forbiddenError(forbidden, changes.length);
  for (const [{ type, key }, why] of options.skipForbidden ? [] : doubtful)
    warnings.push(
      `the restore may be refused, because it must ${type} ${printable(key)}: ${why}; --skip-forbidden leaves it alone`,
    );
  if (whole) requireSpace(changes, space);
  const steps = whole || options.exitCode ? [] : orderedSteps(changes, space, doubtful);
  for (const { key, before = null, value } of showsValues(given) ? changes : [])
    writeReport(io, "stderr", `${differenceLines(key, before, value).join("\n")}\n`);
  if (steps.length > 1) {
    note(`the changes take ${steps.length} transactions, so readers can see the states between them`);
    if (options.revision !== undefined)
      note(`a second run needs revision ${options.revision} to be still in the history; kv export --revision saves it`);
  }
  const taken = changes.filter(({ type, key }) => type === "create" && isOwned(key)).length;
  if (taken > 0) warnings.push(`${party} will own ${taken} of the created keys, whoever owned them before`);
  for (const warning of warnings) note(`warning: ${warning}`);

  const restored = !options.dryRun;
  const onWait = (why: string): void => note(`waiting: ${why}`);
  if (restored && !options.yes && changes.length > 0)
    await ask(io, [countsText(plan)], { otherwise: "add --yes to make the change, or --dry-run to see it" });
  if (restored && !whole) await makeChanges(kv, steps, onWait);
  else if (restored && whole && !(await deploy(kv, whole, onWait))) {
    if (!options.allowSteps) throw new QuorateError("CONFLICT", `under ${printable(prefix)}, ${UNSTEADY}`);
    await makeChanges(kv, orderedSteps(changes, space, doubtful), onWait);
  }
  const incomplete = earlier.lack === null ? {} : { incomplete: true };
  const summary = JSON.stringify({
    type: "summary",
    ...countsOf(plan),
    restored: restored && !options.propose,
    ...incomplete,
  });
  const outcome = !restored ? "dry run" : options.propose ? "nothing to propose" : "restored";
  await writeOut(io, `${format === "json" ? summary : `${outcome}: ${countsText(plan)}`}\n`);
  return changes.length;
}

/** Values can be secrets, so the log of a script gets them only if it asks for a readable preview. */
function showsValues({ io, format, options: { dryRun, yes, keysOnly } }: Restoring): boolean {
  return !keysOnly && format !== "json" && (dryRun || (!yes && io.stdin.isTTY === true));
}

async function planAt(kv: BytesKv, given: Restoring, revision: bigint | undefined): Promise<Plan> {
  const { prefix, earlier, options } = given;
  const { values, types, expiring } = earlier;
  const key = typesKeyOf(prefix);
  let isOptional = false;
  if (types && !options.plainKeys) {
    const reading = { revision: revision || undefined };
    const present = (await kv.get(key, reading))?.value;
    // Without a key of its own, one above the prefix could change what the parties have approved.
    const file = { prefix, types, present, merges: keepsNew(options) };
    const needed = await typesValueOf(kv, file, reading);
    isOptional = !needed && options.propose === true;
    const value = isOptional
      ? await typesValueOf(kv, { ...file, types: { ...types, isNeeded: true } }, reading)
      : needed;
    if (value) values.set(latin1(key), value);
  }
  const planning = { keepsNew: keepsNew(options), isConfiguration: types !== undefined, revision };
  const plan = await planOf(kv, prefix, values, {
    ...planning,
    expiring,
    leasedTtl: options.leasedTtl,
    keepsValues: showsValues(given),
  });
  return isOptional && plan.changes.length === 1 ? { ...plan, changes: [] } : plan;
}

/** Null if the user allows steps, and they are needed. @throws CommandExit (usage) */
function atomic(planned: Deploy, { allowSteps, propose }: RestoreOptions): Deploy | null {
  const excess = excessOf(planned);
  if (excess === null) return planned;
  if (allowSteps) return null;
  const steps = propose ? "" : `, ${OR_STEPS}`;
  throw usageError(`one transaction is not enough: ${excess}; nothing was changed; split the file by prefix${steps}`);
}

function forbiddenError(forbidden: Standing["forbidden"], changes: number): QuorateError {
  const what = `rights or rules forbid ${forbidden.size} of the ${changes} changes, so nothing was changed`;
  const todo = [
    ...([...forbidden.values()].includes(BY_PROPOSAL) ? ["to propose the changes to the parties, add --propose"] : []),
    ...(forbidden.size < changes ? ["add --skip-forbidden to make the others"] : []),
  ];
  return new QuorateError("NOT_PERMITTED", [what, ...todo].join("; "));
}

function countsOf({ changes, unchanged, leased, forbidden }: JudgedPlan): Counts {
  const counts = { create: 0, change: 0, delete: 0, unchanged, leased, ...(forbidden > 0 ? { forbidden } : {}) };
  for (const { type } of changes) counts[type]++;
  return counts;
}

function countsText(plan: JudgedPlan): string {
  const { create, change, delete: remove, unchanged, leased, forbidden } = countsOf(plan);
  const skipped = `${leased > 0 ? `, skip ${leased} with a lease` : ""}${forbidden ? `, skip ${forbidden} forbidden` : ""}`;
  return `create ${create}, change ${change}, delete ${remove}, unchanged ${unchanged}${skipped}`;
}
