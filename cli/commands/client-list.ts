/** `kv client list`: the clients with their rights and names, read with one key. */

import type { ClientList, ClientRights, EffectiveRights } from "../../client/base/client-rights.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { storedRule } from "../../protocol/governance/rule-forms.ts";
import { ruleName } from "../../protocol/governance/rules.ts";
import { Command } from "../input/command.ts";
import { ADMIN_KEY_OPTION } from "../input/signing-options.ts";
import { type Invocation, invocationOf, previewing } from "../proposal/connection.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { escaped, prefixJson, printable, tableText, timeText } from "../terminal/text.ts";

interface NamedList extends ClientList {
  readonly names: ReadonlyMap<string, string>;
  /** The prefixes under which clients may propose, by id. */
  readonly proposing: ReadonlyMap<string, readonly Uint8Array[]>;
}

export function listCommand(io: Io): Command {
  return new Command("list")
    .description("list all clients with their rights and names")
    .option(...ADMIN_KEY_OPTION)
    .helpText({
      notes:
        "The table shows the rights in force, including shared prefixes. A client's ROLE in its party is main, added or member.\n" +
        "One administrator key is enough. Without one, the command uses the client key, which must have read access to every key.",
      json:
        '{"open":false,"clients":[{"id","name" or null,"state":"founding"|"granted"|"expired"|"revoked","keys","read","write",' +
        '"expires","effective":{"party","isMain","parent","read","write","expires"}}],"rules"}; "effective" has the rights in force; a client that may propose also has "propose"; prefixes have the same format as in kv client grant',
      examples: ["kv client list", "kv client list -o json"],
    })
    .action(async (_options: object, command: Command) => {
      const invocation = invocationOf(io, command, ["simple", "table", "json"]);
      const list = await listOf(invocation);
      if (invocation.format === "json") await writeOut(io, `${JSON.stringify(listJson(list))}\n`);
      else if (list.open) await writeOut(io, "this cluster is open: every client may read and write every key\n");
      else await writeOut(io, listTable(list));
      writeErr(io, notesOn(list, invocation.format !== "json"));
    });
}

function listOf(invocation: Invocation): Promise<NamedList> {
  return previewing(invocation, async (governance) => {
    const [list, names] = await Promise.all([governance.clients(), governance.names()]);
    const { route } = governance;
    const proposers = await route.call({}, (wait) => route.parts.reads.proposers(wait));
    return { ...list, names, proposing: new Map(proposers.map(({ id, prefixes }) => [hex(id), prefixes])) };
  });
}

function notesOn({ rules = [], changing = [] }: NamedList, withRules: boolean): string {
  const ruled = rules.map((rule) => `${prefixCell(rule.prefix)} (${ruleName(storedRule(rule))})`).join(", ");
  return [
    ...(withRules && rules.length > 0 ? [`note: rules restrict every client's writes under ${ruled}\n`] : []),
    ...changing.map(
      (party) => `warning: ${party} keeps changing a client's rights, so it is listed with the most that it can have\n`,
    ),
  ].join("");
}

const expiryJson = (expiresMs: number | null): string | null => (expiresMs === null ? null : timeText(expiresMs));

function effectiveJson({ read, write, expiresMs, ...role }: EffectiveRights): object {
  return { ...role, read: read.map(prefixJson), write: write.map(prefixJson), expires: expiryJson(expiresMs) };
}

function listJson({ open, clients, names, rules, proposing }: NamedList): object {
  return {
    open,
    rules: rules?.map((rule) => ({ ...rule, prefix: prefixJson(rule.prefix) })),
    clients: clients.map(({ id, state, keys, read, write, expiresMs, effective }) => ({
      id,
      name: names.get(id) ?? null,
      state,
      keys: keys && hex(keys),
      read: read.map(prefixJson),
      write: write.map(prefixJson),
      propose: proposing.get(id)?.map(prefixJson),
      expires: expiryJson(expiresMs),
      effective: effective && effectiveJson(effective),
    })),
  };
}

/** Escapes spaces, and a lone "*" or "-", which mean all keys and none. */
export function prefixCell(prefix: Uint8Array): string {
  return printable(prefix).replace(/ |^[*-]$/g, escaped) || "*";
}

/** Names and roles come last, and only if there are any, so the other columns keep their positions for scripts. */
function listTable({ clients, names, proposing }: NamedList): string {
  const shown = (list: ClientRights["read"]): string => (list.length === 0 ? "-" : list.map(prefixCell).join(" "));
  const named = clients.some(({ id }) => names.has(id));
  const hasParties = clients.some(({ effective }) => effective?.party);
  const rows = clients.map((client) => {
    const { id, state, effective } = client;
    const { read, write, expiresMs } = state === "expired" ? client : (effective ?? client);
    const role = effective?.isMain ? "main" : effective?.parent ? "added" : effective?.party ? "member" : "-";
    const expires = expiryJson(expiresMs) ?? "never";
    return [
      id,
      state,
      shown(read),
      shown(write),
      expires,
      ...(named ? [names.get(id) ?? "-"] : []),
      ...(hasParties ? [role] : []),
      ...(proposing.size > 0 ? [shown(proposing.get(id) ?? [])] : []),
    ];
  });
  return tableText(
    [
      "ID",
      "STATE",
      "READ",
      "WRITE",
      "EXPIRES",
      ...(named ? ["NAME"] : []),
      ...(hasParties ? ["ROLE"] : []),
      ...(proposing.size > 0 ? ["PROPOSE"] : []),
    ],
    rows,
  );
}
