/**
 * Derives a new cluster's charter from a snapshot (protocol section 11, "Founding"). The result depends only on the
 * files and the options, never on the clock or on the views that one party knows, so that all parties get the same
 * bytes.
 */
import { bytesOf, type Digest, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { CLIENTS_MAX, GRANT_PREFIXES_MAX } from "../../protocol/base/limits.ts";
import { clientIdOf, publicKeysBytes } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { encodeAddedGrant } from "../../protocol/governance/added-clients.ts";
import type { Charter } from "../../protocol/governance/charter.ts";
import type { Party } from "../../protocol/governance/party-file.ts";
import { revisionOffsetAt, rotationOf } from "../../protocol/membership/cluster.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { encodeGrant, type ListedClient } from "../../protocol/ordering/grants.ts";
import { isDefaultRetention } from "../../protocol/ordering/settings.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { canonicalPrefixes } from "../../protocol/store/key-ranges.ts";
import type { Foundable } from "../snapshot/foundable.ts";
import { usageError } from "../terminal/exit.ts";
import { type FoundOptions, type InheritedSettings, levelOf } from "./settings.ts";

/** `parent` is the id of the main client that an added client gets, in hexadecimal. */
type KeptClient = ListedClient & {
  readonly name?: string;
  readonly parent?: string | undefined;
  readonly propose?: readonly string[] | undefined;
};
type Granted = Extract<KeptClient, { type: "granted" }>;

export interface Refounding extends Foundable {
  readonly file: string;
  readonly inherited: InheritedSettings;
  readonly inCharter: Pick<Charter, "snapshot" | "formerNames" | "kept">;
  /** The clients whose rights are kept; null without --keep. */
  readonly keptClients: readonly KeptClient[] | null;
  /** Without --keep: the parties' new clients that get less than the default. */
  readonly limitedClients?: readonly (ListedClient & { readonly name: string })[];
}

/** @throws CommandExit (usage) */
export function refoundingOf(
  file: string,
  old: Foundable,
  options: FoundOptions,
  parties: readonly Party[],
): Refounding {
  refuseOldKeys(old, parties);
  const { grants, clients: listed } = old.contents;
  const revoked = listed.filter(({ id }) => grants.isFinal(latin1(id))).map(({ id }) => hex(id));
  const isAdded = ({ id }: ListedClient): boolean => grants.parentOf(latin1(id)) !== null;
  const { clusterFile, view } = old.summary;
  const { mode, faultModel = "plain", signedRequests } = clusterFile;
  const rotation = faultModel === "malicious" ? { rotation: rotationOf(clusterFile) } : {};
  const strength = { level: old.summary.level, f: view.f, threshold: view.administratorThreshold };
  const always = { mode, faultModel, signedRequests, ...rotation, ...strength };
  const { open, maxClients, history, clientsMustEncrypt } = old.contents.settings;
  const clients = options.clients ?? "own";
  // An open cluster keeps no names: it accepts revoked keys, which could then write as their former party.
  const names = clients !== "open" ? namesToKeep(old, null, new Set()) : [];
  const inCharter = { snapshot: snapshotInCharter(old, options, parties), formerNames: some(names) };
  const sorted = parties.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const limitedOf = (party: Party) => (options.clients || open ? [] : limitedClient(old, party));
  const limited = sorted.flatMap(limitedOf);
  if (!options.keep) {
    const inherited = { ...always, maxClients: Math.max(maxClients, parties.length) };
    const partyGrants = some(limited.map((client) => ({ grant: grantText(client) })));
    const kept =
      clientsMustEncrypt || partyGrants || !isDefaultRetention(history)
        ? { kept: { clients: [], grants: [], partyGrants, names: [], history, clientsMustEncrypt } }
        : {};
    return {
      ...old,
      file,
      inherited,
      inCharter: { ...inCharter, ...kept },
      keptClients: null,
      limitedClients: limited,
    };
  }
  const dropped = droppedIds(old, options.dropClient ?? []);
  const stays = ({ id }: ListedClient): boolean => !dropped.has(latin1(id));
  const level = levelOf(parties);
  const inheritedBy = (party: Party): Granted[] => {
    const handed = handedOver(old, party, level);
    return handed.length === 0 ? limitedOf(party) : handed.slice(options.clients ? 1 : 0);
  };
  const ofParties = sorted.flatMap(inheritedBy).filter(stays);
  const granted = clientsWithRights(old).filter((client) => stays(client) && !isAdded(client));
  const keptClients = [...granted, ...ofParties];
  if (clients === "open" && keptClients.length > 0) {
    throw usageError("--clients open gives everyone all rights, so --keep cannot keep the grants; omit one of them");
  }
  const kept = {
    clients: keptClients.filter(({ type }) => type === "founding").map(({ id }) => hex(id)),
    grants: granted.flatMap((client) => (client.type === "granted" ? [grantText(client)] : [])),
    partyGrants: some(ofParties.map((client) => ({ grant: grantText(client), parent: client.parent }))),
    finallyRevoked: some(clients === "open" ? [] : revoked),
    names: namesToKeep(old, open ? null : keptClients, dropped),
    history,
    clientsMustEncrypt,
  };
  const inherited: InheritedSettings = {
    ...always,
    clients,
    // Leave room for each party's new client.
    maxClients: Math.min(Math.max(maxClients, keptClients.length + parties.length), CLIENTS_MAX),
  };
  return { ...old, file, inherited, inCharter: { ...inCharter, kept }, keptClients };
}

function snapshotInCharter(old: Foundable, options: FoundOptions, parties: readonly Party[]): Charter["snapshot"] {
  const { clusterFile, instance, root, sha256 } = old.summary;
  return {
    ...{ sha256: hex(sha256), clusterId: clusterFile.clusterId, instance, root: hex(root) },
    ...{ unproven: options.unproven === true, formerView: options.formerView === true },
    revisionOffset: revisionOffsetFor(parties, old.summary.revision),
    ...(old.keepsLeases && { keepsLeases: true as const }),
    ...(old.hasOrphans && { hasOrphans: true as const }),
  };
}

/** The parties' clocks may differ by this much. */
const CLOCK_ERROR_MS = 24 * 60 * 60 * 1_000;

/** From the median time of the party files, which no minority can choose. @throws CommandExit (usage) */
function revisionOffsetFor(parties: readonly Party[], revision: number): number | undefined {
  const timesMs = parties.flatMap(({ file }) => file.createdMs ?? []).sort((a, b) => a - b);
  const foundedMs = timesMs[timesMs.length >> 1];
  if (foundedMs === undefined) return undefined;
  if (foundedMs <= Date.now() + CLOCK_ERROR_MS) return revisionOffsetAt(foundedMs, revision);
  const names = parties.filter(({ file }) => (file.createdMs ?? 0) >= foundedMs).map(({ name }) => name);
  const todo = "correct the wrong clock, and if it was theirs, have them run kv party init again";
  throw usageError(`the party files of ${names.join(", ")} are dated in the future; ${todo}`);
}

/** Returns undefined for an empty list, so that the charter omits it. */
const some = <T>(list: T[]): T[] | undefined => (list.length > 0 ? list : undefined);

/**
 * The grants that a party keeps in the new cluster. Its new main client comes first, with the rights of the old main
 * clients that expire last. The clients that those added follow, with their current rights and the new main client as
 * their parent.
 */
function handedOver(old: Foundable, party: Party, level: number): Granted[] {
  const { grants, rules } = old.contents;
  const mains = mainClientsOf(old, party);
  if (mains.length === 0 || !rules?.usage.some((each) => each.party === party.name)) return [];
  const endOf = (key: Digest): number => grants.expiryOf(key) || Infinity;
  const heir = heirOf(old, party);
  const proposers = new Map(level >= SINCE.proposers ? grants.proposing() : []);
  const added = clientsWithRights(old).flatMap((each) => {
    const key = latin1(each.id) as Digest;
    const parent = mains.find((main) => main === grants.parentOf(key));
    if (!parent || each.type !== "granted" || each.read.length + each.write.length === 0) return [];
    const propose = proposers.get(key)?.propose;
    return { ...each, ...until(Math.min(endOf(key), endOf(parent))), parent: hex(heir.id), propose };
  });
  return [heir, ...added];
}

/** A former party's new client, if its old main client had less than the default: it gets what both allow. */
function limitedClient(old: Foundable, party: Party) {
  if (![...old.contents.names.values()].includes(party.name)) return [];
  const heir = heirOf(old, party);
  const own = `${party.name}/`;
  const writes = heir.write.map(latin1);
  const writesOwn = writes.some((prefix) => own.startsWith(prefix));
  if (writesOwn && heir.expiresMs === 0 && heir.read.some((prefix) => prefix.length === 0)) return [];
  const write = (writesOwn ? [own] : writes.filter((prefix) => prefix.startsWith(own))).map(bytesOf);
  if (heir.read.length + write.length > 0) return [{ ...heir, write }];
  // A grant cannot be empty, so one that has expired stands for no rights.
  return [{ ...heir, write: [bytesOf(own)], expiresMs: 1 }];
}

function mainClientsOf(old: Foundable, { name }: Party): Digest[] {
  const { grants, names } = old.contents;
  const keys = clientsWithRights(old).map(({ id }) => latin1(id));
  return keys.filter((key) => names.get(key) === name && !grants.parentOf(key));
}

const until = (ms: number) => ({ expiresMs: ms === Infinity ? 0 : ms });

/** A party's new main client. Without an old one, it has no rights. */
function heirOf(old: Foundable, party: Party) {
  const { name, client } = party;
  const { grants } = old.contents;
  const mains = mainClientsOf(old, party);
  const endOf = (key: Digest): number => grants.expiryOf(key) || Infinity;
  const endMs = Math.max(0, ...mains.map(endOf));
  const [read = [], write = []] = (["read", "write"] as const).map((right) => {
    const prefixes = mains.flatMap((key) => (endOf(key) === endMs && grants.rightsOf(key, 0)?.[right]) || []);
    return canonicalPrefixes(prefixes).slice(0, GRANT_PREFIXES_MAX).map(bytesOf);
  });
  const [id, keys] = [bytesOf(clientIdOf(nodeCrypto, client)), publicKeysBytes(client)];
  return { type: "granted" as const, id, keys, read, write, ...until(endMs), name, parent: undefined };
}

/** Rejects party files with the old cluster's keys, which may be lost or stolen. */
function refuseOldKeys(
  { summary: { chain }, contents: { names, grants } }: Foundable,
  parties: readonly Party[],
): void {
  const oldKeys = signingKeysIn(chain);
  const stale = parties.find(({ replica, admin, client }) => {
    const id = clientIdOf(nodeCrypto, client);
    // An old client key would inherit that key's data, and get a main client's rights even if it is dropped.
    const isOld = grants.isListed(id) || names.has(id);
    return isOld || [replica, admin].some(({ signKey }) => oldKeys.has(latin1(signKey)));
  });
  if (!stale) return;
  const todo = "omit it, or have that party create a new one with kv party init";
  throw usageError(`the party file of ${stale.name} has keys of the old cluster; ${todo}`);
}

function signingKeysIn(chain: ViewChain): Set<string> {
  const views = Array.from({ length: chain.newest.id + 1 }, (_, id) => chain.of(id) as View);
  const keys = views.flatMap(({ members, administrators }) => [
    ...members.map(({ signKey }) => signKey),
    ...administrators,
  ]);
  return new Set(keys.map(latin1));
}

/** The ids as latin1 strings. @throws CommandExit (usage) */
function droppedIds({ contents }: Foundable, ids: readonly string[]): Set<string> {
  const known = new Set([...contents.clients.map(({ id }) => hex(id)), ...contents.names.keys().map(hex)]);
  const unknown = ids.find((id) => !known.has(id));
  if (unknown === undefined) return new Set(ids.map((id) => latin1(fromHex(id))));
  throw usageError(`--drop-client ${unknown}: the snapshot has no such client; kv snapshot dump shows the full ids`);
}

/** The clients that had rights at the time of the snapshot. */
function clientsWithRights({ summary, contents }: Foundable): ListedClient[] {
  return contents.clients.filter((client) => {
    if (client.type !== "granted") return client.type === "founding";
    return client.expiresMs === 0 || client.expiresMs > summary.timestampMs;
  });
}

function grantText({ keys, expiresMs, read, write, propose }: Granted): string {
  const grant = encodeGrant({ keys, expiresMs, read: read.map(latin1), write: write.map(latin1) });
  return hex(encodeAddedGrant(grant, propose));
}

/** If `kept` is null, all names are kept except those of members and administrators. */
function namesToKeep({ summary, contents }: Foundable, kept: readonly ListedClient[] | null, dropped: Set<string>) {
  const leaving = signingKeysIn(summary.chain.upTo(summary.view.id));
  const staying = new Set(kept?.map(({ id }) => latin1(id)));
  return [...contents.names]
    .filter(([key]) => (kept ? staying.has(key) : !leaving.has(key) && !dropped.has(key)))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, name]) => ({ key: hex(key), name }));
}
