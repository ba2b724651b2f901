/** Revokes a client of the user's own party, which needs no administrators. */

import { identifyService } from "../../admin/members/reported-service.ts";
import { knownAddresses, knownView } from "../../client/files/known-cluster.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { OFFER_PREFIX } from "../../protocol/governance/rules.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../protocol/status.ts";
import { type BytesKv, networkOf, withKv } from "../cluster/session.ts";
import { DEFAULT_TIMEOUT_MS } from "../input/globals.ts";
import type { Invocation } from "../proposal/connection.ts";
import { clientsMeant } from "../proposal/keys.ts";
import { ask } from "../terminal/ask.ts";
import { writeErr } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import { administratorFiles } from "../view/administrators.ts";

const NO_MAIN_CLIENT = ["KEY_FILE_UNREADABLE", "REFUSED", "NOT_PERMITTED", "LEVEL_TOO_LOW"];

/** Returns the ids of the revoked clients, or null if the caller should revoke them with administrator keys instead. */
export async function revokeOwnClient(invocation: Invocation, word: string): Promise<string[] | null> {
  const { io, globals, cluster, options } = invocation;
  if (options.propose || options.signOnly !== undefined || options.adminKey) return null;
  if (administratorFiles(cluster, undefined) && (await knownView(cluster)).administratorThreshold === 1) return null;
  const me = await readOwnClient(invocation).catch((error: unknown) => {
    if (error instanceof QuorateError && NO_MAIN_CLIENT.includes(error.code)) return null;
    throw error;
  });
  if (!me?.clients.some(({ id, name }) => name === word || (word.length >= 8 && id.startsWith(word)))) return null;
  const names = new Map(me.clients.map(({ id, name }) => [id, name]));
  const ids = clientsMeant(word, { keys: [...names.keys()], names, what: "client of this party" });
  const mains = ids.filter((id) => names.get(id) === me.party);
  if (mains.length > 0 && !options.yes) {
    const which =
      mains.length > 1 ? `all ${mains.length} main clients` : ids[0] === me.id ? "the main client" : "a main client";
    const effect = `the clients that ${mains.length > 1 ? "they" : "it"} added lose their rights, and only administrators can authorize a new main client`;
    await ask(io, [`this permanently revokes ${which} of ${me.party}: ${effect}`]);
  }
  await withKv(globals, io, async (kv) => {
    await Promise.all(ids.filter((id) => id !== me.id).map((id) => kv.revokeClient(id)));
    for (const key of await offeredBy(kv, ids))
      writeErr(io, `warning: its offer of ${key} remains open; to delete it, run kv offer KEY --cancel\n`);
    if (ids.includes(me.id)) await kv.revokeClient(me.id);
  });
  return ids;
}

/** Null in another service than the store, where parties have no clients of their own. */
async function readOwnClient({
  io,
  globals,
  cluster,
}: Invocation): Promise<Awaited<ReturnType<BytesKv["whoami"]>> | null> {
  const { askerFor } = await import("../cluster/asker.ts");
  const { askStatus } = await import("../view/levels.ts");
  return await withKv(globals, io, async (kv) => {
    const network = await networkOf(io, await askerFor(globals, cluster));
    const view = reachedView(await knownAddresses(cluster));
    const asked = view.members.map((member) => askStatus(network, member, globals.timeout ?? DEFAULT_TIMEOUT_MS));
    return (await mayHaveOwnClients(view, asked)) ? await kv.whoami() : null;
  });
}

/**
 * Decides as soon as a weak quorum agrees, so that a hung member does not delay a revocation. True without enough
 * reports, because their absence must not prevent one.
 */
export function mayHaveOwnClients(
  sizes: Pick<View, "f" | "mode">,
  asked: readonly Promise<ReportedStatus | null>[],
): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const reports: { status: ReportedStatus | null }[] = [];
    const take = (status: ReportedStatus | null): void => {
      reports.push({ status });
      const service = identifyService(sizes, reports);
      if (service !== null) resolve(service === "store");
    };
    Promise.all(asked.map((answer) => answer.then(take))).then(() => resolve(true), reject);
  });
}

async function offeredBy(kv: BytesKv, clients: readonly string[]): Promise<string[]> {
  const keys: string[] = [];
  try {
    for await (const { keyBytes, writer } of kv.namespace(OFFER_PREFIX).range({ keysOnly: true, stamps: true }))
      if (writer && clients.includes(writer)) keys.push(printable(keyBytes));
  } catch (error) {
    if (!hasCode(error, "NOT_PERMITTED")) throw error;
  }
  return keys;
}
