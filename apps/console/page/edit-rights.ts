/**
 * Predicts what the replicas let this client do with a key (docs/internals/rules.md, "Rules" and "Folders"), and says
 * it in words. The replicas have the final say. Keys are latin1 strings.
 */
import type { Kv, Whoami } from "../../../client/browser.ts";
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { storedRule } from "../../../protocol/governance/rule-forms.ts";
import {
  isPolicyKey,
  OFFER_PREFIX,
  owningKey,
  RuleFinder,
  ruleName,
  type StoredRule,
} from "../../../protocol/governance/rules.ts";
import { keyText } from "../../../protocol/store/refusal-text.ts";

type Me = Pick<Whoami, "rules" | "party" | "write" | "hasPolicy">;

/** The state of the key that decides about ownership: the key itself, or the name of its folder. */
export interface Claim {
  /** Null if no party owns it. */
  readonly owner: string | null;
  /** The party of a valid offer. */
  readonly offeredTo: string | null;
}

export interface EditRights {
  readonly save: boolean;
  readonly delete: boolean;
  readonly text: string;
  /** The `kv` command to use instead of the page. */
  readonly command: readonly [purpose: string, words: string] | null;
}

export function ruleOf(me: Pick<Me, "rules">, key: string): StoredRule | null {
  return new RuleFinder(me.rules.map(storedRule)).of(key);
}

export function ruleText(rule: StoredRule): string {
  return `Rule: ${ruleName(rule)} for ${keyText(rule.prefix)}.`;
}

/** `claim` is null if the owning key does not exist. */
export function ownerText(rule: StoredRule, key: string, claim: Pick<Claim, "owner"> | null): string {
  const owning = owningKey(rule, key);
  if (owning === null || (owning === rule.prefix && rule.variant !== null)) return "";
  const owner = claim?.owner ?? "(none)";
  if (owning !== key) return `Owner of the folder ${keyText(`${owning}/`)}: ${owner}.`;
  if (!claim) return "";
  return rule.variant ? `Owner of this name and its folder: ${owner}.` : `Owner: ${owner}.`;
}

/** Null if the rule gives no owners, or if the owning key does not exist. @throws QuorateError of `Kv.get` */
export async function readClaim(kv: Kv<Uint8Array>, me: Me, key: string): Promise<Claim | null> {
  const owning = owningKey(ruleOf(me, key), key);
  if (!owning) return null;
  const [entry, offer] = await Promise.all([
    kv.get(bytesOf(owning), { owner: true }),
    kv.get(bytesOf(OFFER_PREFIX + owning)).catch(() => null),
  ]);
  if (!entry) return null;
  const offeredTo = offer && offer.modRevision >= entry.modRevision ? latin1(offer.value) : null;
  return { owner: entry.owner ?? null, offeredTo };
}

export function editRightsOf(me: Me, key: string, known: { exists: boolean; claim: Claim | null }): EditRights {
  const { exists, claim } = known;
  const rule = ruleOf(me, key);
  const owning = owningKey(rule, key);
  const about = rule ? [ruleText(rule), ownerText(rule, key, claim)] : [];
  const say = (...more: string[]): string => [...about, ...more].filter((part) => part !== "").join(" ");
  const refuse = (advice = "", command: EditRights["command"] = null): EditRights => ({
    save: false,
    delete: false,
    text: say("You may not change this key.", advice),
    command,
  });
  const isOwnerless = owning !== null && (claim ? claim.owner === null : exists && owning !== key);
  if (rule?.kind === "joint" || isOwnerless || (me.hasPolicy && isPolicyKey(key)))
    return refuse("", ["To propose a change:", `put ${shellWord(key, "KEY")} VALUE --propose`]);
  if (!me.write.some((prefix) => key.startsWith(latin1(prefix)))) return refuse();
  if (rule?.variant === "numbered")
    return refuse("", ["To add the next entry:", `append ${shellWord(rule.prefix, "PREFIX")} VALUE`]);
  if (rule?.kind === "append" && owning !== key && exists) return refuse();
  if (owning !== null && !me.party) return refuse();
  if (rule?.variant && owning === rule.prefix) return refuse("A name must follow the rule's prefix.");
  if (owning !== null && owning !== key && !claim) return refuse(`Create the key ${keyText(owning)} first.`);
  if (!claim || claim.owner === me.party) return { save: true, delete: true, text: say(), command: null };
  if (claim.offeredTo !== me.party || !exists) return refuse();
  if (owning !== key) return refuse(`The folder is offered to your party: save ${keyText(owning ?? "")} to own it.`);
  return { save: true, delete: false, text: say("This key is offered to your party: save to own it."), command: null };
}

/** A key is untrusted, so it appears in a command only if it has no shell metacharacters. */
function shellWord(key: string, placeholder: string): string {
  return /^\w[\w./:@+-]*$/.test(key) ? key : placeholder;
}
