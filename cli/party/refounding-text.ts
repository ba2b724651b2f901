/** Explains what a snapshot proves and what it does not, and which clients keep their rights. */
import { clientRightsOf } from "../../client/base/client-rights.ts";
import { historyText, quotedBytes } from "../../client/base/text.ts";
import { bytesOf, type Digest, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { partyOf, shownName } from "../../protocol/governance/names.ts";
import type { Party } from "../../protocol/governance/party-file.ts";
import { type Member, memberOf } from "../../protocol/ordering/view.ts";
import { damagedViewsText, doubtAbout, sizeText, snapshotJson } from "../snapshot/text.ts";
import { prefixJson, tableText, timeText } from "../terminal/text.ts";
import type { Refounding } from "./refounding.ts";

const INDENT = " ".repeat(13);

export function refoundingLines(refounding: Refounding): string[] {
  const { file, summary, keptClients, inCharter } = refounding;
  const { clusterFile, view, timestampMs, sha256 } = summary;
  const lines = [
    `snapshot     ${file} of cluster id ${clusterFile.clusterId.slice(0, 8)}, view ${view.id}, dated ${timeText(timestampMs)}`,
    `${INDENT}${sizeText(summary)}`,
    `${INDENT}sha256 ${hex(sha256)}`,
    ...proofLines(refounding),
    "not proven   that the newest writes and revocations are in it, or that the old cluster has stopped",
    ...inheritanceLines(refounding),
  ];
  const lost = "sessions, locks, the history, the proposal log, and pending proposals";
  const leases = refounding.leaseNotes.map((note, at) => `${at === 0 ? "leases       " : INDENT}${note}`);
  const kept = [
    `kept         at most ${refounding.inherited.maxClients} clients`,
    `${INDENT}${historyText(refounding.contents.settings.history)}`,
  ];
  if (!keptClients) {
    const unkept = inCharter.formerNames ? "grants" : "grants and names";
    const limited = refounding.limitedClients?.length
      ? ["limited      as their old main clients were; --clients changes this:", keptTable(refounding).trimEnd()]
      : [];
    return [...lines, `lost         ${lost}; without --keep also ${unkept}`, ...leases, ...kept, ...limited];
  }
  const names = otherNames(refounding).map(({ key, name }) => [key, name]);
  const table = (what: string, text: string): string[] => [
    `${INDENT}${what}; --drop-client ID leaves one out:`,
    text.trimEnd(),
  ];
  return [
    ...lines,
    `lost         ${lost}`,
    ...leases,
    ...kept,
    ...(keptClients.length === 0 ? [] : table("the rights of these clients", keptTable(refounding))),
    ...(names.length === 0 ? [] : table("the names of these clients", tableText(["CLIENT", "NAME"], names))),
  ];
}

/** Warns that a party inherits data by name alone, although the name may now belong to another organisation. */
function inheritanceLines({ inCharter: { formerNames, kept }, contents }: Refounding): string[] {
  const owners = [...new Set((formerNames ?? kept?.names)?.map(({ name }) => partyOf(name)))].sort().join(", ");
  if (!formerNames && !contents.rules?.rules.length) return [];
  return [
    `owners       ${owners || "none"}: any current or future party with one of these names inherits that name's keys,`,
    `${INDENT}and with --keep also its rights and added clients; check that it is the same organisation`,
  ];
}

/** The names of clients without a grant, as in an open cluster. */
function otherNames({ inCharter, keptClients }: Refounding): readonly { key: string; name: string }[] {
  const withRights = new Set(keptClients?.map(({ id }) => hex(id)));
  return inCharter.kept?.names.filter(({ key }) => !withRights.has(key)) ?? [];
}

function proofLines({ summary: { standing, signedBy, chain, view } }: Refounding): string[] {
  const signers = signedBy.map(({ replica, name, signKey }) => {
    const { host } = memberOf(view, replica) as Member;
    return `replica ${replica} at ${host}, key ${shownName(name, signKey)}`;
  });
  const listed = signers.map((signer) => `${INDENT}  ${signer}`);
  if (standing === "current") {
    return [
      "proven       the old cluster had this data and these grants at that time",
      `${INDENT}by keys of view ${chain.newest.id} (the newest known locally):`,
      ...listed.filter((_, at) => signedBy[at]?.present),
    ];
  }
  if (standing === "former") {
    return [
      "proven       ONLY BY KEYS THAT WERE REPLACED LATER; anyone who kept them could have forged all of it:",
      ...listed,
    ];
  }
  return [
    `proven       NO VALUE, GRANT OR NAME: only ${signers[0]} has signed the file, and could have forged all of it`,
  ];
}

function keptOf({ keptClients, limitedClients, contents, summary }: Refounding) {
  const clients: Refounding["keptClients"] = keptClients ?? limitedClients ?? [];
  return clients.map((client) => ({
    ...clientRightsOf(client, summary.timestampMs),
    name: client.name ?? contents.names.get(latin1(client.id)) ?? null,
    propose: client.propose?.map(bytesOf) ?? [],
  }));
}

function keptTable(refounding: Refounding): string {
  const expiryText = (ms: number | null): string => {
    if (ms === null) return "never";
    return ms <= refounding.summary.timestampMs ? "expired" : timeText(ms);
  };
  const prefixes = (list: readonly Uint8Array[]): string =>
    list.map((prefix) => (prefix.length === 0 ? "everything" : quotedBytes(prefix))).join(" ") || "-";
  const kept = keptOf(refounding);
  const hasProposers = kept.some(({ propose }) => propose.length > 0);
  return tableText(
    ["CLIENT", "NAME", "READ", "WRITE", "EXPIRES", ...(hasProposers ? ["MAY PROPOSE"] : []), "KEY"],
    kept.map(({ id, name, read, write, expiresMs, propose }) => [
      ...[id, name ?? "-", prefixes(read), prefixes(write)],
      expiryText(expiresMs),
      ...(hasProposers ? [prefixes(propose)] : []),
      refounding.contents.grants.isListed(latin1(fromHex(id)) as Digest) ? "old" : "new",
    ]),
  );
}

export function refoundingJson(refounding: Refounding): object {
  const { file, summary, known } = refounding;
  const keptClients = keptOf(refounding).map(({ id, name, read, write, expiresMs, propose }) => {
    return {
      id,
      name,
      read: read.map(prefixJson),
      write: write.map(prefixJson),
      expiresMs,
      propose: propose.map(prefixJson),
    };
  });
  return {
    snapshot: snapshotJson(file, summary, known),
    keptClients,
    keptNames: refounding.inCharter.kept?.names ?? [],
  };
}

export function refoundingWarnings(refounding: Refounding, parties: readonly Party[]): string[] {
  const { file, summary, known } = refounding;
  const present = new Set(parties.map(({ name }) => name));
  const absent = new Set(
    keptOf(refounding).flatMap(({ name }) => (name && !present.has(partyOf(name)) ? [partyOf(name)] : [])),
  );
  return [
    known?.damaged ? damagedViewsText(known) : null,
    doubtAbout(file, summary),
    outdatedText(refounding),
    absent.size > 0
      ? `clients of ${[...absent].join(", ")} keep their rights, but their party is not in the new cluster; see --drop-client`
      : null,
  ].filter((warning) => warning !== null);
}

/** Warns of an old snapshot, which its supplier may have chosen to undo a later change. */
function outdatedText({ file, summary: { view, chain } }: Refounding): string | null {
  const { id, administratorThreshold } = chain.newest;
  if (view.id === id) return null;
  const threshold =
    administratorThreshold === view.administratorThreshold
      ? ""
      : `, including the threshold change from ${view.administratorThreshold} to ${administratorThreshold}`;
  return `${file} is from view ${view.id}, but the cluster has reached view ${id}: all later changes are missing${threshold}`;
}

/** The instructions shown before and after the fingerprint comparison. */
export function refoundingSteps({ file }: Refounding, kv: string): { before: string[]; after: string[] } {
  return {
    before: [
      "compare the date and the content of the snapshot with your last backup and with writes that you know of:",
      `  ${kv} snapshot dump ${shellPath(file)}`,
      "the fingerprints match only if all parties use the same snapshot, options and release of kv",
    ],
    after: ["destroy your old replica key, and distribute your own copy of the new cluster.json to your clients"],
  };
}
