/** The page "Rules": shows the console's client identity, the access rules, and each party's storage usage. */

import { quotedBytes } from "../../../../client/base/text.ts";
import type { Kv } from "../../../../client/browser.ts";
import { shownName } from "../../../../protocol/governance/names.ts";
import { storedRule } from "../../../../protocol/governance/rule-forms.ts";
import { EVERY_PARTY, ruleName } from "../../../../protocol/governance/rules.ts";
import type { Child } from "../dom.ts";
import { sizeText } from "../value-text.ts";
import { fields, heading, quiet, section, table } from "./parts.ts";

const MEANINGS: Readonly<Record<string, string>> = {
  owned: "Any party creates a key, and only that party changes or deletes it.",
  append: "Clients create keys, and never change or delete them.",
  joint: "Only a proposal changes keys.",
  "owned per-folder": "The party that owns a name creates, changes and deletes the keys in its folder.",
  "append per-folder": "The party that owns a name creates the keys in its folder, and never changes them.",
  "append numbered": "Only kv append creates keys, and numbers them in order.",
};

export async function rulesPage(kv: Kv<Uint8Array> | null): Promise<() => Child[]> {
  if (!kv) throw new Error("this page needs a connection with a client key");
  const [me, all] = await Promise.all([kv.whoami(), kv.rules().catch(() => null)]);
  const keys = (...some: Uint8Array[]) => some.map((each) => (each.length ? quotedBytes(each) : "every key")).join(" ");
  const you = { name: shownName(me.name, me.id), party: me.party, reads: keys(...me.read), writes: keys(...me.write) };
  const rules = (all ?? me).rules.map((rule) => [
    keys(rule.prefix),
    ruleName(storedRule(rule)),
    rule.shared ? "yes" : "no",
    MEANINGS[ruleName(storedRule(rule))] ?? "",
  ]);
  const used = (all?.usage ?? [me.usage]).filter(({ party, usedBytes }) => party !== null || usedBytes > 0);
  const usage = used.map(({ party, usedBytes, quotaBytes: quota, keys, inherited }) => [
    party ?? "clients without a party, and joint writes",
    sizeText(usedBytes) + (inherited ? `, and has inherited ${sizeText(inherited.bytes)} outside its quota` : ""),
    quota === null ? "unlimited" : sizeText(quota),
    `${keys}`,
  ]);
  for (const { party, bytes } of all?.quotas ?? [])
    if (!used.some((each) => each.party === party))
      usage.push([party === EVERY_PARTY ? "default for each party" : party, "", sizeText(bytes), ""]);
  const rows = (texts: string[][]) => texts.map((row) => ({ cells: row.map((cell) => [cell]) }));
  return () => [
    heading(
      "Rules",
      all
        ? "What each party may write."
        : 'Without the right to read ".quorate/", you see only your own rules and usage.',
    ),
    section("You", fields(Object.entries(you).map(([label, value]) => ({ label, value: value || "none" })))),
    section(
      "Rules",
      rules.length ? table("Rules", ["Prefix", "Rule", "Shared", "Meaning"], rows(rules)) : quiet("None."),
    ),
    section("Usage", table("Usage", ["Party", "Uses", "Quota", "Keys"], rows(usage))),
  ];
}
