/** Tells the parties what their snapshot proves and what it does not, and which clients keep their rights. */
import { clientRightsOf } from "../../client/admin/administration.ts";
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { partyOf, shownName } from "../../protocol/governance/names.ts";
import type { Party } from "../../protocol/governance/party-file.ts";
import { damagedViewsText, doubtAbout, sizeText, snapshotJson } from "../snapshot/text.ts";
import { prefixJson, printable, tableText, timeText } from "../terminal/text.ts";
import type { Refounding } from "./refounding.ts";

const INDENT = " ".repeat(13);

export function refoundingLines(refounding: Refounding): string[] {
  const { file, summary, keptClients, inCharter } = refounding;
  const { clusterFile, view, timestampMs, sha256 } = summary;
  const lines = [
    `snapshot     ${file} of cluster ${clusterFile.clusterId.slice(0, 8)}, view ${view.id}, dated ${timeText(timestampMs)}`,
    `${INDENT}${sizeText(summary)}`,
    `${INDENT}sha256 ${hex(sha256)}`,
    ...proofLines(refounding),
    "not proven   that the newest writes and revocations are in it, or that the old cluster has stopped",
  ];
  const lost = "sessions, leases and their keys, the history, the record, and waiting proposals";
  if (!keptClients || !inCharter.kept)
    return [...lines, `lost         ${lost}; without --keep also grants, names and limits`];
  const { history, clientsMustEncrypt } = inCharter.kept;
  const limits = `a history of ${history.seconds} seconds, ${history.changes} changes and ${history.bytes} bytes`;
  return [
    ...lines,
    `lost         ${lost}`,
    `kept         at most ${refounding.inherited.maxClients} clients; ${limits}${clientsMustEncrypt ? "; clients must encrypt" : ""}`,
    ...(keptClients.length === 0
      ? []
      : [`${INDENT}the rights of these clients; --drop-client ID leaves one out:`, keptTable(refounding).trimEnd()]),
  ];
}

function proofLines({ summary: { standing, signedBy, chain } }: Refounding): string[] {
  const signers = signedBy
    .map(({ replica, name, signKey }) => `replica ${replica} ${shownName(name, signKey)}`)
    .join(", ");
  if (standing === "current") {
    const keys = `with keys of view ${chain.newest.id}, the newest that is known here`;
    return [
      "proven       the old cluster had this data and these grants at that time",
      `${INDENT}by ${signers}, ${keys}`,
    ];
  }
  if (standing === "former") {
    return [
      `proven       ONLY BY KEYS THAT WERE REPLACED since: ${signers}; whoever kept them could have forged all of it`,
    ];
  }
  return [`proven       NO VALUE, GRANT OR NAME: only ${signers} has signed the file, and may have invented all of it`];
}

function keptOf({ keptClients, contents, summary }: Refounding) {
  return (keptClients ?? []).map((client) => ({
    ...clientRightsOf(client, summary.timestampMs),
    name: contents.names.get(latin1(client.id)) ?? null,
  }));
}

function keptTable(refounding: Refounding): string {
  const prefixes = (list: readonly Uint8Array[]): string =>
    list
      .map((prefix) => (prefix.length === 0 ? "everything" : `"${printable(prefix).replaceAll('"', '\\"')}"`))
      .join(" ") || "-";
  return tableText(
    ["CLIENT", "NAME", "READ", "WRITE", "EXPIRES"],
    keptOf(refounding).map(({ id, name, read, write, expiresMs }) => [
      ...[id, name ?? "-", prefixes(read), prefixes(write)],
      expiresMs === null ? "never" : timeText(expiresMs),
    ]),
  );
}

export function refoundingJson(refounding: Refounding): object {
  const { file, summary, known } = refounding;
  const keptClients = keptOf(refounding).map(({ id, name, read, write, expiresMs }) => {
    return { id, name, read: read.map(prefixJson), write: write.map(prefixJson), expiresMs };
  });
  return { snapshot: snapshotJson(file, summary, known), keptClients };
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
    absent.size > 0
      ? `clients of ${[...absent].join(", ")} keep their rights, but no party has such a name; see --drop-client`
      : null,
  ].filter((warning) => warning !== null);
}

/** What comes before the fingerprints are compared, and what after. */
export function refoundingSteps({ file }: Refounding, kv: string): { before: string[]; after: string[] } {
  return {
    before: [
      "compare the date and the content of the snapshot with your last backup and with writes that you know of:",
      `  ${kv} snapshot dump ${shellPath(file)}`,
    ],
    after: ["destroy your replica key of the old cluster, and give the new cluster.json to your clients yourself"],
  };
}
