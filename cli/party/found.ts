/** Implements `kv party found`. Everything is checked before the first file is written. */

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { isPublicKeyFile } from "../../platform/public-key-file.ts";
import { hex, sameBytes } from "../../protocol/base/bytes.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import {
  type CharterSettings,
  charteredClusterFile,
  charterOf,
  fingerprintOf,
} from "../../protocol/governance/charter.ts";
import { PARTY_FILE_SUFFIX, type Party, partyFileText, partyNamedKeys } from "../../protocol/governance/party-file.ts";
import { publicRule } from "../../protocol/governance/rule-forms.ts";
import { EVERY_PARTY } from "../../protocol/governance/rules.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { readKeyFile } from "../../server/config.ts";
import { modeText } from "../cluster/status-text.ts";
import { type Globals, namedCluster, requireFormat } from "../input/globals.ts";
import { refuseUnmirrorable } from "../input/mirrored.ts";
import { programWord } from "../input/pasted.ts";
import { NO_CLIENTS_WARNING } from "../signers/connecting.ts";
import { ADMIN_PUBLIC_FILE } from "../signers/keys.ts";
import { foundable } from "../snapshot/foundable.ts";
import { withSnapshotFile } from "../snapshot/source.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { formatBytes, prefixJson, tableText } from "../terminal/text.ts";
import { askedRules, foundedRules, ruleLines, unwritableWarnings } from "./founded-rules.ts";
import { readParty } from "./read-party.ts";
import { type Refounding, refoundingOf } from "./refounding.ts";
import { refoundingJson, refoundingLines, refoundingSteps, refoundingWarnings } from "./refounding-text.ts";
import { type FoundOptions, settingsOf, settingsWarnings } from "./settings.ts";
import { type Written, writeFounding } from "./write-founding.ts";

/** @throws QuorateError CONFIG_*, KEY_FILE_*, INVALID_ARGUMENT, DIRECTORY_EXISTS, SNAPSHOT_INVALID; CommandExit */
export async function found(io: Io, globals: Globals, files: readonly string[], options: FoundOptions): Promise<void> {
  const { fromSnapshot } = options;
  const from = (snapshot: string | null): Promise<void> => foundFrom(io, globals, files, { ...options, snapshot });
  await (fromSnapshot === undefined ? from(null) : withSnapshotFile(io, fromSnapshot, from));
}

/** `snapshot` is the path at which `fromSnapshot` can be read. */
type Founding = FoundOptions & { readonly snapshot: string | null };

async function foundFrom(io: Io, globals: Globals, files: readonly string[], options: Founding): Promise<void> {
  const format = requireFormat(globals, ["simple", "json"]);
  const { dir: directory, mirrored } = options;
  const { parties, own } = gatherParties(directory, files);
  const asked = askedRules(options);
  const old = await refoundingFor(io, globals, options, { parties, prefixes: asked.map(({ prefix }) => prefix) });
  const settings = settingsOf(parties, options, old?.inherited ?? null);
  const quota = settings.quotaBytes ?? old?.contents.rules?.quotas.find(({ party }) => party === EVERY_PARTY)?.bytes;
  if (options.quota === false && quota !== undefined)
    throw usageError(
      "the snapshot has a default quota; omit --no-quota, and change the quota later with kv rule quota",
    );
  refuseUnmirrorable(mirrored, settings.mode);
  const rules = foundedRules(asked, old, settings.level);
  const charter = charterOf(nodeCrypto, parties, { settings, rules: rules.inCharter, ...old?.inCharter });
  const file = charteredClusterFile(nodeCrypto, charter);
  const cluster = clusterOf(nodeCrypto, file);
  const idOf = (party: Party): number => charter.parties.findIndex(({ name }) => name === party.name);
  const replica = idOf(own);
  const written = await writeFounding({ directory, charter, replica, snapshot: options.snapshot, mirrored });
  const rows = parties.map((party) => rowOf(party, idOf(party))).sort((a, b) => a.replica - b.replica);
  const fingerprint = fingerprintOf(cluster);
  const warnings = [...(old ? refoundingWarnings(old, parties) : []), ...settingsWarnings(parties.length, settings)];
  warnings.push(...unwritableWarnings(charter));
  if (settings.clients === "none" && isPublicKeyFile(join(directory, ADMIN_PUBLIC_FILE)))
    warnings.push(`${NO_CLIENTS_WARNING}; if no party has an admin.key, the cluster can never be changed`);
  if (format === "json") {
    const founded = { directory, cluster: join(directory, "cluster.json"), fingerprint, clusterId: file.clusterId };
    const inForce = rules.inForce.map(publicRule).map((rule) => ({ ...rule, prefix: prefixJson(rule.prefix) }));
    const about = {
      written,
      replica,
      parties: rows,
      settings,
      rules: inForce,
      warnings,
      ...(old && refoundingJson(old)),
    };
    await writeOut(io, `${JSON.stringify({ ...founded, ...about })}\n`);
  } else {
    const lines = [
      `${HEADINGS[written]} ${directory}: you are ${own.name}, replica ${replica}`,
      partiesTable(rows),
      ...settingsLines(cluster.view, settings, old),
      ...(quota === undefined ? [] : [`quota        ${formatBytes(quota)} for each party by default`]),
      ...ruleLines(rules.inForce),
      ...(old ? ["", ...refoundingLines(old)] : []),
      "",
      `fingerprint  ${fingerprint}`,
      "",
      ...nextSteps(io, directory, old),
    ];
    await writeOut(io, `${lines.join("\n")}\n`);
  }
  for (const warning of warnings) writeErr(io, `kv: warning: ${warning}\n`);
}

async function refoundingFor(
  io: Io,
  globals: Globals,
  options: Founding,
  { parties, prefixes }: { readonly parties: readonly Party[]; readonly prefixes: readonly string[] },
): Promise<Refounding | null> {
  const { fromSnapshot: file, keep, unproven, formerView, dropClient } = options;
  if (dropClient && !keep) throw usageError("--drop-client can be used only with --keep");
  if (file === undefined) {
    if (!keep && !unproven && !formerView && !options.leasedKeys) return null;
    throw usageError("--keep, --leased-keys, --unproven and --former-view can be used only with --from-snapshot");
  }
  const old = namedCluster(globals);
  if (!old)
    throw usageError("--from-snapshot needs --cluster with your own copy of the old cluster.json, to verify the file");
  return refoundingOf(
    file,
    await foundable(io, { file, path: options.snapshot ?? file, old, prefixes }, options),
    options,
    parties,
  );
}

const HEADINGS: Readonly<Record<Written, string>> = {
  founded: "founded a cluster in",
  unchanged: "this cluster was already founded in",
  replaced: "replaced the previously founded cluster, which had a different fingerprint, in",
};

const CLIENTS: Readonly<Record<CharterSettings["clients"], string>> = {
  own: "each party's client reads everything, and writes under NAME/",
  all: "each party's client reads and writes everything",
  none: "the parties' clients have no rights until they are granted some",
  open: "everybody may read and write everything",
};

function rowOf(party: Party, replica: number) {
  const { host, clientPort, peerPort } = party.address;
  const [replicaKey = "", admin = "", client = ""] = partyNamedKeys(nodeCrypto, party).map(hex);
  return { replica, name: party.name, host, clientPort, peerPort, keys: { replica: replicaKey, admin, client } };
}

function partiesTable(rows: readonly ReturnType<typeof rowOf>[]): string {
  return tableText(
    ["ID", "PARTY", "ADDRESS", "REPLICA KEY", "ADMIN KEY", "CLIENT"],
    rows.map(({ replica, name, host, clientPort, peerPort, keys }) => [
      ...[`${replica}`, name, `${hostPort(host, clientPort)},${peerPort}`],
      ...[keys.replica, keys.admin, keys.client].map((key) => key.slice(0, 8)),
    ]),
  );
}

function settingsLines(
  view: View,
  { level, threshold, clients, signedRequests }: CharterSettings,
  old: Refounding | null,
): string[] {
  const { n, f, quorum } = view;
  const isKept = old?.inCharter.kept?.partyGrants?.some(({ parent }) => parent === undefined);
  return [
    `cluster      n=${n} f=${f} quorum=${quorum} ${modeText(view)} level=${level}${signedRequests ? " signed-requests" : ""}`,
    `changes      need the approval of ${threshold} of ${n} parties`,
    `clients      ${CLIENTS[clients]}${isKept ? "; those listed below have their kept rights instead" : ""}`,
  ];
}

function nextSteps(io: Io, directory: string, old: Refounding | null): string[] {
  const kv = programWord("kv", io);
  const { before = [], after = [] } = old ? refoundingSteps(old, kv) : {};
  return [
    ...before,
    "compare the whole fingerprint with every other party, by phone or in person. Only if they all match, run:",
    `  ${programWord("kv-server", io)} --config ${shellPath(join(directory, "node.yaml"))}`,
    "then:",
    `  ${kv} --cluster ${shellPath(join(directory, "cluster.json"))} status`,
    ...after,
  ];
}

interface Gathered {
  /** Includes `own`. */
  readonly parties: readonly Party[];
  readonly own: Party;
}

/**
 * Collects the parties that found a cluster. The user's own party is identified by the secret key in its directory,
 * never by a file name, because the files may have been swapped in transit.
 * A file given twice counts once. If the user's own file is not among `files`, it is read from the directory.
 * @throws QuorateError CONFIG_*, KEY_FILE_*; CommandExit (usage)
 */
function gatherParties(directory: string, files: readonly string[]): Gathered {
  const keyFile = join(directory, "replica.key");
  if (!existsSync(keyFile)) {
    throw usageError(`${keyFile} does not exist; use --dir to specify the directory that kv party init created`);
  }
  const { signKey } = readKeyFile(keyFile, "replica");
  // The replica key signs only one party file, so a valid file with this key is ours.
  const isOwn = (party: Party): boolean => sameBytes(party.replica.signKey, signKey);
  const given = new Map<string, Party>();
  for (const path of files) given.set(path, readParty(path));
  const own = given.values().find(isOwn) ?? partiesIn(directory).find(isOwn);
  if (!own) {
    const why = `no party file here or in ${directory} has the keys of ${keyFile}: yours was replaced or lost`;
    throw usageError(`${why}; get it back from a party that you sent it to, or start over with kv party init`);
  }
  for (const [path, party] of given) {
    if (party.name !== own.name || isOwn(party)) continue;
    const why = `${path} has your party name ${own.name}, but different keys: the file is outdated, or someone has replaced it`;
    throw usageError(`${why}; remove it, and send the party file in ${directory} to the others again`);
  }
  const byContent = new Map([own, ...given.values()].map((party) => [partyFileText(party.file), party]));
  return { parties: [...byContent.values()], own };
}

function partiesIn(directory: string): Party[] {
  const names = readdirSync(directory).filter((name) => name.endsWith(PARTY_FILE_SUFFIX));
  return names.map((name) => readParty(join(directory, name)));
}
