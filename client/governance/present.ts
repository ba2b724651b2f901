/** Reads what a proposal would replace. None of it is signed, and it may change before the proposal is executed. */
import { bytesOf, fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { decodeJointWrite, type JointOperation } from "../../protocol/governance/joint-write.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import type { PresentPage } from "../../protocol/governance/reads.ts";
import { RULE_PREFIX } from "../../protocol/governance/rules.ts";
import { type KeyRange, rangeOfKey, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { type Comparison, RELATIONS, TARGETS } from "../../protocol/store/store-commands.ts";
import type { ClientList } from "../admin/administration.ts";
import type { CallOptions } from "../base/kv-types.ts";
import { accessChangeOf } from "./access.ts";
import type { GovernanceReads } from "./reads.ts";

export interface Present extends ClientList {
  readonly rules: readonly string[];
  /** The current content of each range that a step writes, and of the prefix of each rule that it sets. */
  of(range: KeyRange): PresentPage["ranges"][number] | undefined;
  /** The number of keys last written by a client that a step names. */
  keysOf(client: string): number;
}

/** Undefined if no step concerns keys or clients. */
export async function readPresent(
  { crypto, reads }: { readonly crypto: Crypto; readonly reads: Pick<GovernanceReads, "clients" | "present"> },
  { steps, level }: { readonly steps: readonly Step[]; readonly level: number },
  wait: CallOptions,
): Promise<Present | undefined> {
  const ranges = steps.flatMap(rangesIn);
  const named = steps
    .flatMap((step) => accessChangeOf(crypto, step) ?? [])
    .flatMap((each) => ("key" in each ? each.key : []));
  if (ranges.length + named.length === 0) return undefined;
  const asked = ranges.map(({ from, to }) => ({ from: bytesOf(from), to: to === null ? null : bytesOf(to) }));
  const [list, page] = await Promise.all([
    reads.clients(wait),
    level < SINCE.rules ? null : reads.present({ ranges: asked, clients: named.map(fromHex) }, wait),
  ]);
  const found = new Map(ranges.map((range, at) => [idOf(range), page?.ranges[at]]));
  return {
    ...list,
    rules: page?.rules.map(latin1) ?? [],
    of: (range) => found.get(idOf(range)),
    keysOf: (client) => page?.keysOfClients[named.indexOf(client)] ?? 0,
  };
}

function rangesIn({ type, body }: Step): KeyRange[] {
  const write = type === "apply" ? decoded(() => decodeJointWrite(body)) : null;
  if (write === null || isRejection(write) || write.type === "compact") return [];
  return write.operations.flatMap((operation) => {
    const range = rangeOf(operation);
    const setsRule = operation.type === "put" && range.from.startsWith(RULE_PREFIX);
    return setsRule ? [range, rangeOfPrefix(range.from.slice(RULE_PREFIX.length))] : [range];
  });
}

export function rangeOf(part: JointOperation | Comparison): KeyRange {
  return "key" in part ? rangeOfKey(latin1(part.key)) : { from: latin1(part.from), to: part.to && latin1(part.to) };
}

export function idOf({ from, to }: KeyRange): string {
  return JSON.stringify([from, to]);
}

/** The ids of the ranges that these conditions protect from being overwritten. */
export function guardedBy(conditions: readonly Comparison[]): Set<string> {
  const pinning = conditions.filter(
    ({ relation, target }) => TARGETS[target] !== "lease" && ["=", "<"].includes(RELATIONS[relation] ?? ""),
  );
  return new Set(pinning.map(rangeOf).map(idOf));
}
