/**
 * Shows which clients connect without encryption, as the members of the cluster report it (docs/operations.md, "Encryption"). Each replica
 * reports only what it has seen since its last start, and a faulty replica may send a false report.
 */
import type { View } from "../../protocol/ordering/view.ts";
import type { ReplicaStatus } from "../cluster/replica-status.ts";
import { tableText } from "../terminal/text.ts";

export interface PlainClients {
  /** True if the cluster refuses clients that do not encrypt. */
  readonly refused: boolean;
  /** How many clients connected, or tried to connect, without encryption in the last 7 days. */
  readonly count: number;
  /** The clients that were the last to connect, or to try to connect, without encryption. If there are many, some are missing here. */
  readonly newest: readonly { readonly client: string; readonly lastMs: number }[];
}

export function plainClientsAmong(view: View, statuses: readonly ReplicaStatus[]): PlainClients {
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

/**
 * Returns a table of the clients without encryption. If there are none, the text only says whether the cluster refuses them, or is empty.
 */
export function plainClientsText({ refused, count, newest }: PlainClients): string {
  if (count === 0) return refused ? "clients must encrypt their connections\n" : "";
  const clients = count === 1 ? "1 client" : `${count} clients`;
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
