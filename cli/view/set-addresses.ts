/**
 * `kv view set-addresses`: signs a list of new addresses, when so many have changed that no quorum is left to order a
 * reconfiguration (protocol section 7, "Addresses without a quorum"). No replica needs to answer.
 */

import { Option } from "commander";
import { nextNumber, requireAdministrators } from "../../admin/members/statements.ts";
import { type AdministratorKey, signWith } from "../../admin/signers/signer.ts";
import { type ClusterChoice, knownAddresses, viewStoreOf } from "../../client/files/known-cluster.ts";
import { variableFiles } from "../../client/files/variable-files.ts";
import { addressesBeside } from "../../client/files/view-file.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hostFault } from "../../protocol/config/host-name.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import {
  encodeAddressFile,
  type KnownAddresses,
  reachedAt,
  reachedMembers,
  type SignedAddressList,
  signAddressList,
} from "../../protocol/membership/address-list.ts";
import { addressUsed } from "../../protocol/membership/next-view.ts";
import { type Address, isAddress, sameAddress } from "../../protocol/membership/reconfiguration.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { type Member, memberOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import { followViews } from "../cluster/follow.ts";
import { Command } from "../input/command.ts";
import { chooseCluster, type Globals, globalsAndFormat } from "../input/globals.ts";
import { plainHost } from "../input/hosts.ts";
import { programWord, sameCluster } from "../input/pasted.ts";
import { ADMIN_KEY_OPTION, SIGN_ONLY_OPTION } from "../input/signing-options.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut, writeVerbatim } from "../terminal/io.ts";
import { administratorsOf } from "./administrators.ts";
import { signatureProgressText, writeOrderFile } from "./order-file.ts";

interface Options {
  readonly adminKey?: readonly string[];
  readonly dryRun?: true;
  readonly signOnly?: string;
  readonly propose?: true;
}

/** A replica's id, its new host and, if they change, its ports. */
const ADDRESS_ARGUMENT = /^\s*(\d{1,5})\s*=([^,]+)(?:,(\d{1,5}),(\d{1,5}),(\d{1,5}))?$/;

const NO_PROPOSAL =
  "--propose needs a quorum, but this command is for clusters that have lost their quorum; use --sign-only FILE, or kv view set-address --propose";

export function setAddressesCommand(io: Io): Command {
  return new Command("set-addresses")
    .description("sign a list of new addresses, when so many have changed that no quorum is reachable")
    .argument("<id=host...>", "new host of each replica; with ports: id=host,clients,peers,admin")
    .option(...ADMIN_KEY_OPTION)
    .option("--dry-run", "show the list, but do not write it")
    .option(...SIGN_ONLY_OPTION)
    .addOption(new Option("--propose", "refused with the reason").hideHelp())
    .addOption(new Option("--yes", "ignored; this command never asks for confirmation").hideHelp())
    .helpText({
      notes:
        "If a quorum is still reachable, use kv view set-address instead. This command writes the list next to the cluster file\n" +
        "(cluster.json.addresses). Copy it next to the cluster file of every replica and every client, then start the replicas. All of\n" +
        "them then use the new addresses. When a quorum is reachable again, record each address with kv view set-address.\n" +
        "There is no --propose, because a proposal needs a quorum. Several administrators use --sign-only and kv sign.",
      json: '{"file","view":0,"number","addresses":[{"id":0,"host","clientPort","peerPort","adminPort"}]}; with --dry-run "file":null',
      examples: [
        "kv view set-addresses 0=10.1.0.1 1=10.1.0.2 2=10.1.0.3 3=10.1.0.4",
        "kv view set-addresses 3=10.1.0.4,8000,8001,8002 --dry-run",
      ],
    })
    .action(async (places: readonly string[], options: Options, command: Command) => {
      if (options.propose) throw usageError(NO_PROPOSAL);
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const cluster = chooseCluster(globals);
      await followViews(globals, io, cluster);
      const known = await knownAddresses(cluster);
      const { adminKey, dryRun, signOnly } = options;
      const administrators = await administratorsOf({ globals, io, cluster }, adminKey);
      const partial = signOnly !== undefined;
      const unsigned = listToSign(known, addressesOf(known, places), { administrators, partial });
      const list = await signWith(nodeCrypto, dryRun ? [] : administrators, (by) =>
        signAddressList(known.chain.genesis.cluster, unsigned, by),
      );
      const file = dryRun ? null : (signOnly ?? addressesBeside(cluster.path));
      if (file !== null && partial) writeOrderFile(io, file, known.chain.genesis.cluster, { type: "addresses", list });
      else if (file !== null) await putInForce(cluster, known.chain, list);
      const { view, number, addresses } = list;
      if (format === "json") return await writeOut(io, `${JSON.stringify({ file, view, number, addresses })}\n`);
      await writeOut(io, listText({ chain: known.chain, list }));
      if (file === null) return;
      await writeVerbatim(
        io,
        partial
          ? signatureProgressText(file, known.chain.newest, { have: list.signatures.length, io, globals })
          : stepsText(file, { chain: known.chain, list }, { io, globals }),
      );
    });
}

/** Writes a fully signed list next to the cluster file. @throws CommandExit (usage) */
export async function putInForce(cluster: ClusterChoice, chain: ViewChain, list: SignedAddressList): Promise<void> {
  if (variableFiles.has(cluster.path))
    throw usageError("the addresses cannot be saved next to KV_CLUSTER_DATA; specify a cluster file with --cluster");
  try {
    await viewStoreOf(cluster).saveAddresses?.(encodeAddressFile(chain, list));
  } catch (error) {
    throw usageError(`cannot write ${addressesBeside(cluster.path)} ${systemCause(error)}`);
  }
}

/** @throws QuorateError NOT_ADMINISTRATOR */
function listToSign(
  { chain, list: before }: KnownAddresses,
  addresses: readonly (Address & { id: ReplicaId })[],
  { administrators, partial }: { readonly administrators: readonly AdministratorKey[]; readonly partial: boolean },
) {
  const view = chain.newest;
  const number = nextNumber(Date.now(), before?.view === view.id ? before.number : 0);
  requireAdministrators(view, administrators, { least: 1 });
  const [have, need] = [
    new Set(administrators.map(({ signKey }) => latin1(signKey))).size,
    view.administratorThreshold,
  ];
  if (!partial && have < need) {
    const todo = "add --sign-only FILE, so that the others can sign it, or specify more key files with --admin-key";
    const message = `${need} of the cluster's administrators must sign; keys given: ${have}; ${todo}`;
    throw new QuorateError("NOT_ADMINISTRATOR", message, { have, need });
  }
  return { view: view.id, viewDigest: view.digest, number, addresses };
}

/**
 * The named addresses, and those of an earlier list that still apply. A named one stays even if the view has it, for a
 * replica or client that lacks this view. @throws CommandExit (usage)
 */
function addressesOf(known: KnownAddresses, places: readonly string[]): (Address & { id: ReplicaId })[] {
  const { newest } = known.chain;
  const named = new Map<ReplicaId, Address>();
  for (const place of places) {
    const { id, address } = parseMemberAddress(place, (member) => reachedAt(known, newest, member), newest.members);
    if (named.has(id)) throw usageError(`replica ${id} is given twice`);
    named.set(id, address);
  }
  const members = reachedMembers(known).map((member) => ({ ...member, ...named.get(member.id) }));
  for (const member of members) {
    const others = members.filter(({ id }) => id !== member.id);
    if (addressUsed(others, member))
      throw usageError(`replica ${member.id} would use a port that another replica uses, or the same port twice`);
  }
  return members
    .filter((member) => named.has(member.id) || !sameAddress(member, memberOf(newest, member.id) as Member))
    .map(({ id, host, clientPort, peerPort, adminPort }) => ({ id, host, clientPort, peerPort, adminPort }));
}

/** @throws CommandExit (usage) */
function parseMemberAddress(
  text: string,
  reached: (member: Member) => Member,
  members: readonly Member[],
): { id: ReplicaId; address: Address } {
  const [, id, named, ...ports] = ADDRESS_ARGUMENT.exec(text) ?? [];
  if (id === undefined || named === undefined) {
    throw usageError(`"${text}" is not an address: specify a replica id and its host, such as 0=10.1.0.1`);
  }
  const host = plainHost(named);
  const fault = hostFault(host);
  if (fault !== null) throw usageError(`${fault}; with ports: ${id}=HOST,CLIENTS,PEERS,ADMIN`);
  const member = members.find((other) => other.id === Number(id));
  if (!member)
    throw usageError(`replica ${id} is not a member; the members are ${members.map((other) => other.id).join(", ")}`);
  const now = reached(member);
  const [clientPort = now.clientPort, peerPort = now.peerPort, adminPort = now.adminPort] = ports
    .filter((port) => port !== undefined)
    .map(Number);
  const address = { host, clientPort, peerPort, adminPort };
  if (!isAddress(address))
    throw usageError(`"${text}" is not an address: specify a host name or an IP address, and ports up to 65535`);
  return { id: member.id, address };
}

export function listText(known: KnownAddresses): string {
  const { newest } = known.chain;
  const lines = reachedMembers(known).map((member) => {
    const { id, host, clientPort, peerPort, adminPort } = member;
    const moved = sameAddress(member, memberOf(newest, id) as Member) ? " (as in the view)" : "";
    return `replica ${id}: ${host}, ports ${clientPort}, ${peerPort}, ${adminPort}${moved}`;
  });
  return `${lines.join("\n")}\n`;
}

export function stepsText(
  file: string,
  { chain, list }: KnownAddresses,
  { io, globals }: { readonly io: Io; readonly globals: Globals },
): string {
  const moves = (list?.addresses ?? []).flatMap(({ id, ...address }) => {
    const before = memberOf(chain.newest, id) as Member;
    const changed = ADDRESS_OPTIONS.flatMap(([name, flag]) =>
      address[name] === before[name] ? [] : [` ${flag} ${address[name]}`],
    );
    if (changed.length === 0) return [];
    return `  ${programWord("kv", io)} view set-address ${id}${changed.join("")}${sameCluster(globals)}`;
  });
  return [
    `wrote ${file}`,
    "copy it next to the cluster file of every replica and every client, then start the replicas again",
    ...(moves.length > 0 ? ["once they respond, record each new address in the view:"] : []),
    ...moves,
    "",
  ].join("\n");
}

const ADDRESS_OPTIONS = [
  ["host", "--host"],
  ["clientPort", "--client-port"],
  ["peerPort", "--peer-port"],
  ["adminPort", "--admin-port"],
] as const;
