/** `kv rule`: the rules of prefixes, and the quotas of parties. */

import { InvalidArgumentError } from "commander";
import { refuseStars } from "../../client/base/stars.ts";
import type { PartyUsage, Rule } from "../../client/kv/party-types.ts";
import { type RuleFlags, storedRule } from "../../protocol/governance/rule-forms.ts";
import { RULE_KINDS, type RuleKind, ruleName } from "../../protocol/governance/rules.ts";
import { withKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { type ArgumentForm, argumentIn, base64Option } from "../input/keys.ts";
import { parseSize } from "../input/numbers.ts";
import { invocationOf } from "../proposal/connection.ts";
import { submitJoint, withJointOptions } from "../proposal/joint.ts";
import { PROPOSED_JSON } from "../proposal/options.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { formatBytes, prefixJson, tableText } from "../terminal/text.ts";
import { prefixCell } from "./client-list.ts";

const JOINT_JSON = `{"applied":true,"steps":[…]}; ${PROPOSED_JSON}`;

export function ruleCommand(io: Io): Command {
  const prefix = ["<prefix>", "the key prefix that the rule applies to"] as const;
  const set = withJointOptions(new Command("set"))
    .description("set the rule for a prefix")
    .bytesArgument(...prefix)
    .argument("<kind>", "owned, append or joint", parseKind)
    .option("--per-folder", "with owned or append: the party that owns PREFIX/NAME also owns the keys below NAME/")
    .option("--numbered", "with append: the replicas choose every key, so that the keys stay in order (see kv append)")
    .option("--shared", "every party's main client may read and write the prefix without a grant")
    .addOption(base64Option())
    .helpText({
      notes:
        "owned: any party may create a key, and only that party may change it, delete it, or give it away with kv offer.\n" +
        "append: clients may create keys, but not change or delete them.\n" +
        "joint: keys change only through a proposal, as with kv put --propose.\n" +
        "With --per-folder, a name is owned, and only its owner writes below it: any change under owned, only new keys under append.\n" +
        "A rule applies to every client, even one with all rights. Rules cannot be nested.",
      json: JOINT_JSON,
      examples: [
        "kv rule set names/ owned --shared --propose",
        "kv rule set pkg/ append --per-folder --shared --propose",
        "kv rule set log/ append --numbered --shared --propose",
        "kv rule set config/ joint --propose",
      ],
    })
    .action((text: string, kind: RuleKind, options: ArgumentForm & RuleFlags, command: Command) => {
      if (!options.base64) refuseStars([[text]], "use --base64");
      const prefix = argumentIn(text, options, "PREFIX");
      const { perFolder, numbered, shared } = options;
      return submitJoint(io, command, { type: "rule", prefix, kind, perFolder, numbered, shared });
    });
  const remove = withJointOptions(new Command("delete"))
    .description("delete the rule for a prefix; its keys are kept")
    .bytesArgument(...prefix)
    .addOption(base64Option())
    .helpText({ json: JOINT_JSON, examples: ["kv rule delete names/ --propose"] })
    .action((text: string, options: ArgumentForm, command: Command) =>
      submitJoint(io, command, { type: "rule", prefix: argumentIn(text, options, "PREFIX"), kind: null }),
    );
  const quota = withJointOptions(new Command("quota"))
    .description("set a party's storage quota")
    .argument("<party>", "party name, or '*' for the default quota", (name) => name.toLowerCase())
    .argument("<size>", "quota size, such as 1GiB; 'none' removes the quota", (size) =>
      /^none$/i.test(size) ? "none" : parseSize(size),
    )
    .helpText({
      notes:
        "A party's usage is the size of each value that it wrote last, plus 8 bytes per key byte and 2 KiB per key and per lease.\n" +
        "With a default quota, each party is also limited to a share of the history, and clients without a party cannot add data.",
      json: JOINT_JSON,
      examples: ["kv rule quota alice 1GiB --propose", "kv rule quota '*' 500MiB --propose"],
    })
    .action((party: string, size: number | "none", _options: object, command: Command) =>
      submitJoint(io, command, { type: "quota", party, bytes: size === "none" ? null : size }),
    );
  return new Command("rule")
    .description("manage prefix rules and party quotas")
    .helpText({ examples: ["kv rule list", "kv rule set names/ owned --shared --propose"] })
    .addCommand(set)
    .addCommand(remove)
    .addCommand(quota)
    .addCommand(listCommand(io));
}

function listCommand(io: Io): Command {
  return new Command("list")
    .description("list the rules, the quotas and each party's usage")
    .helpText({
      json:
        '{"rules":[{"prefix":{"text","hex"},"kind","shared"}],"quotas":[{"party","bytes"}],"usage":[{"party" or null,"quotaBytes" or null,' +
        '"usedBytes","keys","valueBytes","leases","historyChanges","historyBytes"}]}; a rule may also have "perFolder" or "numbered"; a successor also has "inherited":{"bytes","keys","leases"}',
      examples: ["kv rule list", "kv rule list -o json"],
    })
    .action(async (_options: object, command: Command) => {
      const { globals, format } = invocationOf(io, command, ["simple", "table", "json"]);
      const { rules, quotas, usage } = await withKv(globals, io, (kv) => kv.rules());
      if (format === "json")
        return await writeOut(io, `${JSON.stringify({ rules: rules.map(ruleJson), quotas, usage })}\n`);
      const ruleRows = rules.map((rule) => [
        prefixCell(rule.prefix),
        ruleName(storedRule(rule)),
        rule.shared ? "yes" : "no",
      ]);
      const usageRows = [
        ...usage.filter(({ party, usedBytes }) => party !== null || usedBytes > 0).map(usageRow),
        ...quotas
          .filter((one) => !usage.some(({ party }) => party === one.party))
          .map(({ party, bytes }) => [party, formatBytes(bytes)]),
      ];
      const ruleTable = rules.length === 0 ? "there are no rules\n" : tableText(["PREFIX", "RULE", "SHARED"], ruleRows);
      const usageTable = tableText(["PARTY", "QUOTA", "USED", "KEYS", "VALUES", "LEASES", "HISTORY"], usageRows);
      const heirs = usage.flatMap(({ party, inherited }) =>
        inherited ? `${party} has inherited ${inheritedText(inherited)}\n` : [],
      );
      await writeOut(io, `${ruleTable}\n${usageTable}${heirs.length > 0 ? "\n" : ""}${heirs.join("")}`);
    });
}

function usageRow({
  party,
  quotaBytes,
  usedBytes,
  keys,
  valueBytes,
  leases,
  historyChanges,
  historyBytes,
}: PartyUsage): string[] {
  const history = `${historyChanges} (${formatBytes(historyBytes)})`;
  const quota = quotaBytes === null ? "none" : formatBytes(quotaBytes);
  return [
    party ?? "(no party)",
    quota,
    formatBytes(usedBytes),
    `${keys}`,
    formatBytes(valueBytes),
    `${leases}`,
    history,
  ];
}

export function inheritedText({ bytes, keys, leases }: NonNullable<PartyUsage["inherited"]>): string {
  return `${formatBytes(bytes)} (keys: ${keys}, leases: ${leases}); a key counts towards the quota once the party writes it`;
}

export function ruleJson(rule: Rule): object {
  return { ...rule, prefix: prefixJson(rule.prefix) };
}

function parseKind(text: string): RuleKind {
  const kind = RULE_KINDS.find((each) => each === text.toLowerCase());
  if (kind) return kind;
  throw new InvalidArgumentError("A rule must be owned, append or joint.");
}
