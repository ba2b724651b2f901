/** `kv client list`: the clients with their rights and names, read with one key. */

import { Command } from "commander";
import type { ClientList, ClientRights } from "../../client/admin/administration.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { helpTail } from "../input/globals.ts";
import { type Invocation, invocationOf, reading } from "../proposal/connection.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { escaped, prefixJson, printable, tableText, timeText } from "../terminal/text.ts";
import { ADMIN_KEY_OPTION, administered, administratorFiles } from "../view/administrators.ts";

interface NamedList extends ClientList {
  readonly names: ReadonlyMap<string, string>;
}

export function listCommand(io: Io): Command {
  return new Command("list")
    .description("list all clients with their rights and names")
    .option(...ADMIN_KEY_OPTION)
    .addHelpText(
      "after",
      helpTail({
        notes:
          "One administrator key is enough. Without one, the command uses the client key, which must have read access to every key.\n" +
          "Replicas whose release does not support level 6 require as many administrator keys as the threshold.",
        json:
          '{"open":false,"clients":[{"id","name" or null,"state":"founding"|"granted"|"expired"|"revoked","keys","read","write",' +
          '"expires"}]}; prefixes have the same format as in kv client grant',
        examples: ["kv client list", "kv client list -o json"],
      }),
    )
    .action(async (options: { readonly adminKey?: readonly string[] }, command: Command) => {
      const invocation = invocationOf(io, command, ["simple", "table", "json"]);
      const list = await listOf(invocation, administratorFiles(invocation.cluster, options.adminKey));
      if (invocation.format === "json") await writeOut(io, `${JSON.stringify(listJson(list))}\n`);
      else if (list.open) await writeOut(io, "this cluster is open: every client may read and write every key\n");
      else await writeOut(io, listTable(list));
    });
}

async function listOf(invocation: Invocation, adminKey: readonly string[] | undefined): Promise<NamedList> {
  try {
    return await reading(invocation, { adminKey }, async (governance) => {
      const [list, names] = await Promise.all([governance.clients(), governance.names()]);
      return { ...list, names };
    });
  } catch (error) {
    const refused = error instanceof QuorateError && (error.code === "REFUSED" || error.code === "NOT_PERMITTED");
    if (!refused || adminKey === undefined) throw error;
    // Fall back to the LIST statement, which older releases support. It fails clearly without an administrator's key.
    const list = await administered(invocation, adminKey, (administration) => administration.list());
    return { ...list, names: new Map() };
  }
}

function listJson({ open, clients, names }: NamedList): object {
  return {
    open,
    clients: clients.map(({ id, state, keys, read, write, expiresMs }) => ({
      id,
      name: names.get(id) ?? null,
      state,
      keys: keys && hex(keys),
      read: read.map(prefixJson),
      write: write.map(prefixJson),
      expires: expiresMs === null ? null : timeText(expiresMs),
    })),
  };
}

/** Escapes spaces, and a lone "*" or "-", which mean all keys and none. */
export function prefixCell(prefix: Uint8Array): string {
  return printable(prefix).replace(/ |^[*-]$/g, escaped) || "*";
}

/** Names come last, and only if there are any, so the other columns keep their positions for scripts. */
function listTable({ clients, names }: NamedList): string {
  const shown = (list: ClientRights["read"]): string => (list.length === 0 ? "-" : list.map(prefixCell).join(" "));
  const named = clients.some(({ id }) => names.has(id));
  const rows = clients.map(({ id, state, read, write, expiresMs }) => [
    id,
    state,
    shown(read),
    shown(write),
    expiresMs === null ? "never" : timeText(expiresMs),
    ...(named ? [names.get(id) ?? "-"] : []),
  ]);
  return tableText(["ID", "STATE", "READ", "WRITE", "EXPIRES", ...(named ? ["NAME"] : [])], rows);
}
