/** Turns a source and the present keys into a plan. Making a plan changes nothing. */
import { latin1 } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { type Change, type Difference, differenceOf } from "./changes.ts";
import { FolderTypes } from "./folder-types.ts";
import { excessOf, type Guard, guardOf } from "./guard.ts";
import { ifAny, type Objection, objectionsToShape, objectionsToSource } from "./objections.ts";
import { requireSpace, type Step, stepsWithNames } from "./order.ts";
import { type Permissions, permissionsOf, UNJUDGED } from "./permissions.ts";
import { type Present, readPresent } from "./present.ts";
import type { BytesKv, Intent, Source } from "./source.ts";

export interface Plan extends Difference, Course {
  readonly source: Source;
  readonly intent: Intent;
  readonly present: Present;
  readonly permissions: Permissions;
  /** The changes that this client may not make, with the reason. Those that are not in `changes` are skipped. */
  readonly forbidden: ReadonlyMap<Change, string>;
}

/** How the changes are made. */
interface Course {
  /** Set if they are one transaction. */
  readonly guard: Guard | null;
  /** Otherwise, they are these. */
  readonly steps: readonly Step[];
  /** A plan with objections must not be applied or proposed. The most basic one comes first. */
  readonly objections: readonly Objection[];
}

type Types = ReadonlyMap<string, Uint8Array>;

/** The inputs of a plan. `folders` is null unless the source has types. */
interface Given {
  readonly source: Source;
  readonly intent: Intent;
  readonly present: Present;
  readonly folders: FolderTypes | null;
}

interface Judged extends Pick<Plan, "permissions" | "forbidden"> {
  readonly types: Types;
  readonly wanted: Difference;
}

/** @throws QuorateError */
export async function makePlan(kv: BytesKv, source: Source, intent: Intent): Promise<Plan> {
  const present = await readPresent(kv, source, intent);
  const file = source.configuration?.types;
  const folders = file ? new FolderTypes(file, present, intent) : null;
  const given = { source, intent, present, folders };
  const first = await judge(kv, given, []);
  const kept = keptSettings(first, given);
  // A setting that is skipped must keep its type, too.
  const judged = folders && kept.length > 0 ? await judge(kv, given, kept) : first;
  const { types, wanted, permissions, forbidden } = judged;
  const refusedTypes = [...forbidden.keys()].filter((change) => folders?.holdsTypes(change));
  const spared = refusedTypes.length > 0 ? sparedTypes(judged, given) : [];
  const skipped = new Set([...(intent.skipForbidden ? forbidden.keys() : []), ...(spared ?? [])]);
  const difference = { ...wanted, changes: wanted.changes.filter((change) => !skipped.has(change)) };
  const objections = [
    ...objectionsToSource(source, difference, intent),
    ...(file && folders ? objectionsToShape(file, folders, present, intent) : []),
    ...(forbidden.keys().some((change) => !skipped.has(change)) ? [{ type: "forbidden" } as const] : []),
    ...ifAny({ type: "types-forbidden", keys: spared ? [] : refusedTypes.map(({ key }) => key) }),
  ];
  const planned = { ...difference, source, intent, present, permissions, forbidden };
  const course = objections.length > 0 ? { ...NO_COURSE, objections } : courseOf(planned, types);
  return { ...planned, ...course };
}

async function judge(kv: BytesKv, given: Given, kept: readonly Change[]): Promise<Judged> {
  const { types, wanted } = compare(given, kept);
  const isJudged = given.intent.writer === "client" && wanted.changes.length > 0;
  const permissions = isJudged ? await permissionsOf(kv, wanted.changes) : UNJUDGED;
  const forbidden = new Map([...permissions.forbidden, ...(given.intent.skipForbidden ? permissions.doubtful : [])]);
  return { types, wanted, permissions, forbidden };
}

function compare(
  { source, folders, present, intent }: Given,
  kept: readonly Change[],
): Pick<Judged, "types" | "wanted"> {
  const using = (types: Types) => ({ types, wanted: differenceOf({ source, types }, present, intent) });
  if (folders?.areNeeded) return using(folders.values(kept));
  const plain = using(new Map());
  // Without a key of its own, one above the prefix could change what the parties have approved.
  return folders && intent.writer === "parties" && plain.wanted.changes.length > 0 ? using(folders.values()) : plain;
}

/** The changes of existing settings that will be skipped. */
function keptSettings({ forbidden }: Judged, { intent, folders }: Given): Change[] {
  return intent.skipForbidden
    ? [...forbidden.keys()].filter((change) => change.present && !folders?.holdsTypes(change))
    : [];
}

/**
 * The changes of types to go without: the forbidden ones, or else all, because one key may have served all folders.
 * Null if some key would then have the wrong meaning.
 */
function sparedTypes(judged: Judged, given: Given): readonly Change[] | null {
  const { folders, source } = given;
  const all = judged.wanted.changes.filter((change) => folders?.holdsTypes(change));
  const suffice = (made: readonly Change[]) => folders?.suffice(made, source, keptSettings(judged, given));
  if (suffice(all.filter((change) => !judged.forbidden.has(change))))
    return all.filter((change) => judged.forbidden.has(change));
  return suffice([]) ? all : null;
}

const NO_COURSE: Course = { guard: null, steps: [], objections: [] };

function courseOf(plan: Omit<Plan, keyof Course>, types: Types): Course {
  const { changes, intent, present, permissions } = plan;
  if (changes.length === 0 || intent.writer === "nobody") return NO_COURSE;
  let why = "";
  try {
    for (const only of scopesOf(plan, types)) {
      const guard = guardOf({ prefix: intent.prefix, changes, only, isProposed: intent.writer === "parties" }, present);
      const excess = excessOf(guard);
      why ||= excess ?? "";
      if (excess !== null) continue;
      requireSpace(changes, permissions.space);
      return { ...NO_COURSE, guard };
    }
    if (!intent.allowsSteps) return { ...NO_COURSE, objections: [{ type: "too-large", why }] };
    return { ...NO_COURSE, steps: stepsWithNames(changes, permissions) };
  } catch (error) {
    if (!hasCode(error, "QUOTA_EXCEEDED")) throw error;
    return { ...NO_COURSE, objections: [{ type: "quota", error }] };
  }
}

/** The keys to guard, where null is the whole prefix. The first choice that fits into a transaction is taken. */
function* scopesOf({ source, intent, changes }: Omit<Plan, keyof Course>, types: Types): Generator<Set<string> | null> {
  if (intent.overwrites) yield new Set(types.keys());
  // Keys that this client must skip are usually another party's, and may change all the time.
  if (!intent.skipForbidden) yield intent.keepsNew ? new Set([...source.values.keys(), ...types.keys()]) : null;
  // Steps would guard no more than this, and one transaction shows no mix.
  if (intent.skipForbidden || intent.allowsSteps) yield new Set(changes.map(({ key }) => latin1(key)));
}
