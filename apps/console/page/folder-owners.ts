/** Reads the rule of a listed prefix, and the owners of its folders and keys. */
import type { Kv } from "../../../client/browser.ts";
import { latin1 } from "../../../protocol/base/bytes.ts";
import { givesOwners, owningKey, ruleName } from "../../../protocol/governance/rules.ts";
import { ownerText, readClaim, ruleOf, ruleText } from "./edit-rights.ts";
import type { Item } from "./folders.ts";

export interface Ownership {
  /** What holds for the whole list. */
  readonly text: string;
  /** By the latin1 key of a row: its owner, or the rule that begins there. */
  readonly notes: ReadonlyMap<string, string>;
}

/** @throws QuorateError of `Kv.whoami` and `Kv.list` */
export async function readOwnership(
  kv: Kv<Uint8Array>,
  prefix: Uint8Array,
  items: readonly Item[],
): Promise<Ownership> {
  const me = await kv.whoami();
  const listed = latin1(prefix);
  const rule = ruleOf(me, listed);
  const notes = new Map<string, string>();
  if (!rule) {
    for (const key of items.map(({ keyBytes }) => latin1(keyBytes))) {
      const own = ruleOf(me, key);
      if (own) notes.set(key, `rule: ${ruleName(own)}`);
    }
    return { text: "", notes };
  }
  if (!givesOwners(rule)) return { text: ruleText(rule), notes };
  if (owningKey(rule, listed) !== listed) {
    // A client may be allowed to read a folder, but not its name.
    const owner = await readClaim(kv, me, listed).then(
      (claim) => ownerText(rule, listed, claim),
      () => "",
    );
    return { text: `${ruleText(rule)} ${owner}`, notes };
  }
  // A name sorts before its folder, so the list has the name of each listed folder.
  const owners = new Map<string | null, string | null | undefined>();
  for await (const item of kv.list({ prefix, limit: Math.max(1, items.length), keysOnly: true, owner: true })) {
    const key = latin1(item.keyBytes);
    if (item.type === "key") owners.set(key, item.owner);
    if (item.type === "key" || rule.variant) notes.set(key, `owner: ${owners.get(owningKey(rule, key)) ?? "(none)"}`);
  }
  return { text: ruleText(rule), notes };
}
