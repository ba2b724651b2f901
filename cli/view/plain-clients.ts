/**
 * The clients that connect without encryption, as the members report them (docs/operating/older-releases.md). A replica
 * knows only what it has seen since its last start, and a faulty one may lie.
 */

import type { View } from "../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../protocol/status.ts";
import { counted, tableText } from "../terminal/text.ts";

export interface PlainClients {
  /** Whether the cluster refuses unencrypted clients. */
  readonly refused: boolean;
  /** How many clients connected without encryption, or tried to, in the last 7 days. */
  readonly count: number;
  /** The most recent unencrypted clients; the list may be incomplete. */
  readonly newest: readonly { readonly client: string; readonly lastMs: number }[];
}

export function plainClientsAmong(view: View, statuses: readonly ReportedStatus[]): PlainClients {
  const lastMs = new Map<string, number>();
  let count = 0;
  for (const { plainClients } of statuses) {
    count = Math.max(count, plainClients?.count ?? 0);
    for (const each of plainClients?.newest ?? []) {
      lastMs.set(each.client, Math.max(lastMs.get(each.client) ?? 0, each.lastMs));
    }
  }
  const newest = [...lastMs].map(([client, last]) => ({ client, lastMs: last })).sort((a, b) => b.lastMs - a.lastMs);
  const strict = statuses.filter(({ clientsMustEncrypt }) => clientsMustEncrypt).length;
  return { refused: strict >= view.weakQuorum, count: Math.max(count, newest.length), newest };
}

export function plainClientsText({ refused, count, newest }: PlainClients): string {
  if (count === 0) return refused ? "clients must encrypt their connections\n" : "";
  const clients = counted(count, "client");
  const head = refused
    ? `clients must encrypt their connections; ${clients} tried to connect without encryption in the last 7 days:\n`
    : `${clients} connected without encryption in the last 7 days:\n`;
  const rows = newest.map(({ client, lastMs }) => [client, new Date(lastMs).toISOString()]);
  const more = count > newest.length ? `and ${count - newest.length} more\n` : "";
  return head + tableText(["CLIENT", "LAST CONNECTED"], rows) + more;
}

export function plainClientsJson({ refused, count, newest }: PlainClients): object {
  const clients = newest.map(({ client, lastMs }) => ({ client, last: new Date(lastMs).toISOString() }));
  return { refused, count, newest: clients };
}
