/**
 * What a charter takes from a snapshot (protocol section 11, "Founding"). It depends only on the file and the options,
 * never on the clock or on the views that one party knows, so that all parties get the same bytes.
 */
import { fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { CLIENTS_MAX } from "../../protocol/base/limits.ts";
import type { Charter } from "../../protocol/governance/charter.ts";
import type { Party } from "../../protocol/governance/party-file.ts";
import { rotationOf } from "../../protocol/membership/cluster.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { encodeGrant, type ListedClient } from "../../protocol/ordering/grants.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Foundable } from "../snapshot/foundable.ts";
import { usageError } from "../terminal/exit.ts";
import type { FoundOptions, InheritedSettings } from "./settings.ts";

export interface Refounding extends Foundable {
  readonly file: string;
  readonly inherited: InheritedSettings;
  readonly inCharter: Pick<Charter, "snapshot" | "kept">;
  /** The clients whose rights go on; null without --keep. */
  readonly keptClients: readonly ListedClient[] | null;
}

/** @throws CommandExit (usage) */
export function refoundingOf(
  file: string,
  old: Foundable,
  options: FoundOptions,
  parties: readonly Party[],
): Refounding {
  refuseOldKeys(old, parties);
  const { clusterFile, view, instance, root, sha256 } = old.summary;
  const { clusterId, mode, faultModel = "plain", signedRequests } = clusterFile;
  const snapshot = {
    ...{ sha256: hex(sha256), clusterId, instance, root: hex(root) },
    ...{ unproven: options.unproven === true, formerView: options.formerView === true },
  };
  const rotation = faultModel === "malicious" ? { rotation: rotationOf(clusterFile) } : {};
  const always = { mode, faultModel, signedRequests, ...rotation };
  if (!options.keep) return { ...old, file, inherited: always, inCharter: { snapshot }, keptClients: null };
  const { open, maxClients, history, clientsMustEncrypt } = old.contents.settings;
  const clients = options.clients ?? (open ? "open" : "own");
  const dropped = droppedIds(old, options.dropClient ?? []);
  const keptClients = clientsWithRights(old).filter(({ id }) => !dropped.has(latin1(id)));
  if (clients === "open" && keptClients.length > 0) {
    throw usageError("--clients open gives everybody all rights, so --keep cannot keep the grants; leave one out");
  }
  const kept = {
    clients: keptClients.filter(({ type }) => type === "founding").map(({ id }) => hex(id)),
    grants: keptClients.flatMap((client) => (client.type === "granted" ? [grantText(client)] : [])),
    names: namesToKeep(old, keptClients, dropped),
    history,
    clientsMustEncrypt,
  };
  const inherited: InheritedSettings = {
    ...always,
    clients,
    threshold: view.administratorThreshold,
    // The parties' new clients count, too.
    maxClients: Math.min(Math.max(maxClients, keptClients.length + parties.length), CLIENTS_MAX),
  };
  return { ...old, file, inherited, inCharter: { snapshot, kept }, keptClients };
}

/** A party file of the first founding may still lie in the folder, and its keys may be lost or stolen. */
function refuseOldKeys({ summary: { chain } }: Foundable, parties: readonly Party[]): void {
  const oldKeys = signingKeysIn(chain);
  const stale = parties.find(({ replica, admin }) =>
    [replica, admin].some(({ signKey }) => oldKeys.has(latin1(signKey))),
  );
  if (!stale) return;
  const todo = "leave it out, or use the one that the party has made with a new kv party init";
  throw usageError(`the party file of ${stale.name} has keys of the old cluster; ${todo}`);
}

/** Of the members and administrators of all views. */
function signingKeysIn(chain: ViewChain): Set<string> {
  const views = Array.from({ length: chain.newest.id + 1 }, (_, id) => chain.of(id) as View);
  const keys = views.flatMap(({ members, administrators }) => [
    ...members.map(({ signKey }) => signKey),
    ...administrators,
  ]);
  return new Set(keys.map(latin1));
}

/** In latin1. @throws CommandExit (usage) */
function droppedIds({ contents }: Foundable, ids: readonly string[]): Set<string> {
  const known = new Set([...contents.clients.map(({ id }) => hex(id)), ...[...contents.names.keys()].map(hex)]);
  const unknown = ids.find((id) => !known.has(id));
  if (unknown === undefined) return new Set(ids.map((id) => latin1(fromHex(id))));
  throw usageError(`--drop-client ${unknown}: the snapshot has no such client; kv snapshot dump shows the whole ids`);
}

/** At the time of the snapshot. */
function clientsWithRights({ summary, contents }: Foundable): ListedClient[] {
  return contents.clients.filter((client) => {
    if (client.type !== "granted") return client.type === "founding";
    return client.expiresMs === 0 || client.expiresMs > summary.timestampMs;
  });
}

function grantText({ keys, expiresMs, read, write }: Extract<ListedClient, { type: "granted" }>): string {
  return hex(encodeGrant({ keys, expiresMs, read: read.map(latin1), write: write.map(latin1) }));
}

/** In an open cluster a client has no record, so all names stay but those of members and administrators. */
function namesToKeep({ summary, contents }: Foundable, kept: readonly ListedClient[], dropped: ReadonlySet<string>) {
  const leaving = signingKeysIn(summary.chain.upTo(summary.view.id));
  const staying = new Set(kept.map(({ id }) => latin1(id)));
  return [...contents.names]
    .filter(([key]) => (contents.settings.open ? !leaving.has(key) && !dropped.has(key) : staying.has(key)))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, name]) => ({ key: hex(key), name }));
}
