/**
 * The difference that a proposal makes: seats and rights gained and lost, and keys that change their owner (protocol section 11,
 * "What an approver sees"). It is computed from the signed steps. Gains come first, so that a shortened list cannot hide them.
 */
import { bytesOf, hex } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { shownName } from "../../protocol/governance/names.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import type { StoredRule } from "../../protocol/governance/rules.ts";
import { prefixOf, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { quotedBytes, timeText } from "../base/text.ts";
import { accessChangeOf } from "./access.ts";
import { type AccessState, type ClientPermissions, permissionsIn } from "./access-state.ts";
import { rangeOf, stateAfter } from "./after-steps.ts";
import type { Field, Finding } from "./description.ts";
import { listed } from "./joint-words.ts";
import { type Owner, ownerMoves, ownersIn } from "./owner-moves.ts";
import { type NamedView, sharesOf } from "./parties.ts";
import { concernsAccess, operationsIn, type Present } from "./present.ts";

export const EFFECTS_UNKNOWN = "EFFECTS_UNKNOWN";

interface Proposed {
  readonly steps: readonly Step[];
  readonly before: NamedView;
  readonly after: NamedView;
  readonly present: Present | null | undefined;
}

const counted = (count: number, what: string): string => `${count} ${what}${count === 1 ? "" : "s"}`;
const prefixText = (prefix: string): string => (prefix === "" ? "every key" : quotedBytes(bytesOf(prefix)));

export function effectsOf(crypto: Crypto, proposed: Proposed): Finding[] {
  const { steps, present } = proposed;
  const seats = seatEffects(proposed).map((text) => ({ code: "SEATS", text }));
  if (!steps.some(concernsAccess)) return seats;
  if (!present?.state) {
    const text = "the present rights and owners are not known here, so their changes are not shown";
    return [...seats, { code: EFFECTS_UNKNOWN, text }];
  }
  const [before, after] = [present.state, stateAfter(crypto, present.state, steps)];
  const { gained, lost } = rightsEffects(before, after);
  const owners = [...movedKeys(before, after, present), ...overwrittenKeys(before, steps, present)];
  return [
    ...seats,
    ...gained.map((text) => ({ code: "RIGHTS_GAINED", text })),
    ...ruleEffects(before, after).map((text) => ({ code: "RULE", text })),
    ...owners.map((text) => ({ code: "OWNER", text })),
    ...lost.map((text) => ({ code: "RIGHTS_LOST", text })),
  ];
}

function seatEffects({ before, after }: Proposed): string[] {
  const [had, has] = [sharesOf(before), sharesOf(after)];
  return [...new Set([...has, ...had].map(({ party }) => party))].flatMap((party) => {
    const [was, will] = [had, has].map((shares) => {
      const { replicas = 0, administrators = 0 } = shares.find((share) => share.party === party) ?? {};
      return replicas + administrators === 0
        ? "none"
        : `${counted(replicas, "replica")} and ${counted(administrators, "administrator key")}`;
    });
    return was === will ? [] : [`seats of ${party ?? "keys without a name"}: ${will} (before: ${was})`];
  });
}

/** What `a` may do and `b` may not. */
function excess(a: ClientPermissions, b: ClientPermissions): string[] {
  const prefixes = (["read", "write"] as const).flatMap((right) => {
    const more = (a.rights?.[right] ?? []).filter((prefix) => prefixOf(b.rights?.[right] ?? [], prefix) === null);
    // Short prefixes cover the most keys.
    return more.length === 0
      ? []
      : [`${right} ${listed(more.toSorted((x, y) => x.length - y.length).map(prefixText))}`];
  });
  const party = a.rights && a.party !== null && (a.party !== b.party || !b.rights) ? [`act for ${a.party}`] : [];
  const main = a.isMain && (!b.isMain || a.party !== b.party) ? [`add and revoke the clients of ${a.party}`] : [];
  return [...prefixes, ...party, ...main];
}

function rightsEffects(before: AccessState, after: AccessState): { gained: string[]; lost: string[] } {
  const [had, has] = [permissionsIn(before), permissionsIn(after)];
  const [gains, losses] = [new Map<string, string[]>(), new Map<string, string[]>()];
  for (const id of new Set([...after.clients.keys(), ...before.clients.keys()])) {
    const [was, will] = [had(id), has(id)];
    const note = (changes: Map<string, string[]>, text: string, first: AccessState): void => {
      const who = shownName(first.names.get(id) ?? after.names.get(id), id);
      if (!changes.get(text)?.push(who)) changes.set(text, [who]);
    };
    const [gained, lost] = [excess(will, was), excess(was, will)];
    const until = will.expiresMs === null ? "without expiry" : `until ${timeText(will.expiresMs)}`;
    if (gained.length > 0) note(gains, `may ${gained.join("; ")}, ${until}`, after);
    if (lost.length > 0) note(losses, `may no longer ${lost.join("; ")}`, before);
    if (!was.rights || !will.rights || was.expiresMs === will.expiresMs) continue;
    const isLonger = (will.expiresMs ?? Infinity) > (was.expiresMs ?? Infinity);
    const earlier = was.expiresMs === null ? "no expiry" : timeText(was.expiresMs);
    note(isLonger ? gains : losses, `will have rights ${until} (before: ${earlier})`, after);
  }
  const lines = (changes: Map<string, string[]>): string[] =>
    [...changes].map(([text, who]) => `${listed(who.sort())} ${text}`);
  return { gained: lines(gains), lost: lines(losses) };
}

const RESTRICTIONS: Readonly<Record<StoredRule["kind"], string>> = {
  owned: "only a key's owner may change it",
  append: "clients may only create keys",
  joint: "only proposals change keys",
};

/** A rule limits every client, so changing it changes what all may do. */
function ruleEffects(before: AccessState, after: AccessState): string[] {
  const kindIn = ({ rules }: AccessState, prefix: string): string => {
    const rule = rules.find((each) => each.prefix === prefix);
    return rule ? RESTRICTIONS[rule.kind] : "any client with write rights may change any key";
  };
  return [...new Set([...before.rules, ...after.rules].map(({ prefix }) => prefix))].flatMap((prefix) => {
    const [was, will] = [kindIn(before, prefix), kindIn(after, prefix)];
    return was === will ? [] : [`under ${quotedBytes(bytesOf(prefix))}, ${will} (before: ${was})`];
  });
}

function moveText(from: Owner, to: Owner): string {
  if (typeof to === "string")
    return typeof from === "string" ? `will pass from ${from} to ${to}` : `will belong to ${to}`;
  if (typeof from === "string") return `will no longer belong to ${from}${to === null ? ", and have no owner" : ""}`;
  return to === null ? "will have no owner, so only proposals change them" : "will no longer be protected";
}

function movedKeys(before: AccessState, after: AccessState, present: Present): string[] {
  return ownerMoves(before, after).flatMap(({ prefix, from, to, includes }) => {
    const found = present.of(rangeOfPrefix(prefix));
    const keys = (found?.writers ?? []).reduce((sum, writer) => sum + (includes(hex(writer.id)) ? writer.keys : 0), 0);
    const isExact = found !== undefined && !found.more && found.changingKeys === undefined;
    if (isExact && keys === 0) return [];
    const count = isExact
      ? counted(keys, "key")
      : keys > 0
        ? `at least ${counted(keys, "key")}`
        : "an unknown number of keys";
    return [`${count} under ${quotedBytes(bytesOf(prefix))} ${moveText(from, to)}`];
  });
}

/** A key that a joint write puts or deletes has no owner afterwards. */
function overwrittenKeys(before: AccessState, steps: readonly Step[], present: Present): string[] {
  const owned = before.rules.filter(({ kind }) => kind === "owned").map(({ prefix }) => prefix);
  const losses = new Map<string, string[]>();
  for (const operation of steps.flatMap(operationsIn)) {
    const range = rangeOf(operation);
    const overlaps = (prefix: string): boolean =>
      range.from.startsWith(prefix) || (prefix > range.from && (range.to === null || prefix < range.to));
    const prefix = owned.find(overlaps);
    if (prefix === undefined) continue;
    const ownerOf = ownersIn(before, range.from.startsWith(prefix) ? range.from : prefix);
    const found = present.of(range);
    const isKnown = found !== undefined && found.changingKeys === undefined && !found.more;
    const owners = isKnown ? found.writers.flatMap(({ id }) => ownerOf(hex(id)) ?? []) : ["any present owner"];
    const what =
      operation.type === "deleteRange"
        ? `its keys in the deleted range from ${quotedBytes(operation.from)}`
        : quotedBytes(operation.key);
    for (const owner of new Set(owners)) losses.set(owner, [...(losses.get(owner) ?? []), what]);
  }
  return [...losses].map(([owner, keys]) => `${owner} will no longer own ${listed(keys)}`);
}

/** The keys that the proposal would trust for the first time. */
export function keysToConfirm(crypto: Crypto, { steps, before, after, present }: Proposed): Field[] {
  const known = new Set([...before.view.members.map(({ signKey }) => signKey), ...before.view.administrators].map(hex));
  for (const { id } of present?.clients ?? []) known.add(id);
  const granted = steps
    .flatMap((step) => accessChangeOf(crypto, step) ?? [])
    .flatMap((change) => (change.type === "grant" ? [change.key] : []));
  const keys: (readonly [role: string, key: string])[] = [
    ...after.view.members.map(({ id, signKey }) => [`replica ${id}`, hex(signKey)] as const),
    ...after.view.administrators.map((key) => ["administrator", hex(key)] as const),
    ...[...new Set(granted)].map((id) => ["client", id] as const),
  ];
  return keys
    .filter(([, key]) => !known.has(key))
    .map(([role, key]) => ({ label: after.names.has(key) ? `${role} of ${after.names.get(key)}` : role, value: key }));
}
