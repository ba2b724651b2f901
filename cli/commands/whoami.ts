/** `kv whoami`: what the cluster knows about this client. */

import type { Whoami } from "../../client/kv/party-types.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { storedRule } from "../../protocol/governance/rule-forms.ts";
import { ruleValue } from "../../protocol/governance/rules.ts";
import { withKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { invocationOf } from "../proposal/connection.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { formatBytes, prefixJson, timeText } from "../terminal/text.ts";
import { prefixCell } from "./client-list.ts";
import { inheritedText, ruleJson } from "./rule.ts";

export function whoamiCommand(io: Io): Command {
  return new Command("whoami")
    .description("show this client's name, party, rights and quota")
    .helpText({
      json:
        '{"id","name","party","isMain","parent","read","write","expiresMs","usage","rules","hasPolicy","parties","clients"}; ' +
        "prefixes, usage and rules have the same format as in kv rule list",
      examples: ["kv whoami", "kv whoami --identity shop.key"],
    })
    .action(async (_options: object, command: Command) => {
      const { globals, format } = invocationOf(io, command);
      const me = await withKv(globals, io, (kv) => kv.whoami());
      const json = {
        ...me,
        read: me.read.map(prefixJson),
        write: me.write.map(prefixJson),
        rules: me.rules.map(ruleJson),
      };
      await writeOut(io, format === "json" ? `${JSON.stringify(json)}\n` : whoamiText(me));
    });
}

function whoamiText({
  id,
  name,
  party,
  isMain,
  parent,
  read,
  write,
  expiresMs,
  usage,
  rules,
  clients,
}: Whoami): string {
  const keys = (prefixes: readonly Uint8Array[]): string =>
    prefixes[0]?.length === 0 ? "every key" : prefixes.map(prefixCell).join(" ") || "nothing";
  const role = isMain ? ", main client" : parent ? `, added by ${shownName(party, parent)}` : "";
  const quota = usage.quotaBytes === null ? ", unlimited" : ` of ${formatBytes(usage.quotaBytes)}`;
  const others = clients.filter((client) => client.id !== id);
  const rows = [
    ["name", name ?? "none"],
    ["id", id],
    ["party", `${party ?? "none"}${role}`],
    ["read", keys(read)],
    ["write", keys(write)],
    ["expires", expiresMs === null ? "never" : timeText(expiresMs)],
    ["quota", `${formatBytes(usage.usedBytes)} used${quota} (keys: ${usage.keys}, leases: ${usage.leases})`],
    ...(usage.inherited ? [["inherits", inheritedText(usage.inherited)]] : []),
    ...rules.map((rule) => ["rule", `${prefixCell(rule.prefix)} ${ruleValue(storedRule(rule))}`]),
    ...others.map((client) => [
      "client",
      `${shownName(client.name, client.id)}${client.hasRights ? "" : ", no rights"}`,
    ]),
  ];
  return rows.map(([label = "", text]) => `${label.padEnd(8)} ${text}\n`).join("");
}
