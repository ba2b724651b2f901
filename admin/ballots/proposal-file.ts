/**
 * The file that carries a proposal to an offline key, and its ballot back (protocol section 11). It is JSON
 * with short lines, so that mail and editors do not damage it.
 *
 * Guarantee: everything in a file that was read is verified from the cluster file alone, except the names. Ballots
 * and the newest views can still be removed in transit.
 */
import { z } from "zod";
import { fromHex, hex, sameBytes } from "../../protocol/base/bytes.ts";
import { isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { firstIssue, longList } from "../../protocol/base/json-schemas.ts";
import { ADMINISTRATORS_MAX } from "../../protocol/base/limits.ts";
import { fileText, jsonFileText } from "../../protocol/config/file-text.ts";
import { settingFault } from "../../protocol/config/json-text.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  type Ballot,
  type Caster,
  castApproval,
  decodeBallot,
  encodeBallot,
  isGenuine,
} from "../../protocol/governance/ballot.ts";
import { isName } from "../../protocol/governance/names.ts";
import type { Proposal } from "../../protocol/governance/proposal.ts";
import { keySchema } from "../../protocol/membership/cluster-schemas.ts";
import { decodeChain, encodeChain, type ViewChain } from "../../protocol/membership/view-chain.ts";
import { administers, type View } from "../../protocol/ordering/view.ts";
import { namesGivenBy, subjectKeysOf } from "../review/access.ts";
import { type NamedView, seatKeysOf } from "../review/parties.ts";
import { type AdministratorKey, signWith } from "../signers/signer.ts";
import { Tallies, type Tally } from "./tally.ts";

/** Enough for the largest proposal with every administrator's approval, in UTF-16. */
export const PROPOSAL_FILE_BYTES_MAX = 24 * 1024 * 1024;
const LIMITS = { bytesMax: PROPOSAL_FILE_BYTES_MAX, valuesMax: 400_000 };
/** Enough for the names of all members, administrators and steps. */
const NAMES_MAX = 1_000;
const LINE = /.{1,64}/g;
const TYPE = /"type"\s*:\s*"proposal"/;

/** Checks the count first, so that a huge list cannot produce one validation issue per item. */
const atMost = (count: number): z.ZodType =>
  z
    .unknown()
    .refine(
      (items) => typeof items !== "object" || Object.keys(items ?? {}).length <= count,
      `has more than ${count} items`,
    );
const lines = longList(z.string());
const schema = z.strictObject({
  format: z.literal(1),
  type: z.literal("proposal"),
  clusterId: keySchema,
  id: keySchema,
  names: atMost(NAMES_MAX).pipe(z.record(keySchema, z.string().refine(isName, "is not a valid name"))),
  ballots: atMost(ADMINISTRATORS_MAX + 1).pipe(z.array(lines)),
  views: lines,
});

export interface ProposalFile {
  /** The proposal's id, in hex. */
  readonly id: string;
  readonly proposal: Proposal;
  readonly chain: ViewChain;
  /** At most one for each administrator of the newest view. Without an approval, a submission carries the proposal. */
  readonly ballots: readonly Ballot[];
  readonly approvers: readonly Uint8Array[];
  /** Unverified names, by key or client id in hex. */
  readonly names: ReadonlyMap<string, string>;
}

/** The seats, and the keys that the steps concern, in hex. */
export function namedKeysOf(
  crypto: Crypto,
  { chain, proposal }: Pick<ProposalFile, "chain" | "proposal">,
): Set<string> {
  return new Set([...seatKeysOf(chain.newest), ...subjectKeysOf(crypto, proposal.steps)]);
}

/** The seats of `view`, and the keys that the steps concern, whose name in the file is not the true one. */
export function listMisnamedKeys(crypto: Crypto, file: ProposalFile, { view, names }: NamedView): string[] {
  const { steps } = file.proposal;
  const given = namesGivenBy(crypto, steps);
  const seats = seatKeysOf(view);
  const concerned = new Set([...given.keys(), ...subjectKeysOf(crypto, steps)].filter((key) => names.has(key)));
  // An honest file lacks the name of a seat that is newer than its export.
  const concernsSeats = steps.some(({ type }) => type === "reconfigure") || seats.some((key) => given.has(key));
  const isTrue = (key: string): boolean =>
    file.names.has(key)
      ? file.names.get(key) === names.get(key)
      : !names.has(key) || given.get(key) === names.get(key) || !(concernsSeats || concerned.has(key));
  return [...new Set([...seats, ...concerned])].filter((key) => !isTrue(key));
}

/** Keeps only the names that a review of the proposal shows. */
export function proposalFileOf(
  crypto: Crypto,
  tally: Tally,
  known: Pick<ProposalFile, "chain" | "names">,
): ProposalFile {
  const { chain, names } = known;
  const shown = namedKeysOf(crypto, { chain, proposal: tally.proposal });
  const own = new Map([...names].filter(([key]) => shown.has(key)));
  const { id, proposal, approvals, rejections } = tally;
  return withBallots({ id: hex(id), proposal, chain, names: own }, [
    ...approvals,
    ...rejections,
    ...(approvals.length === 0 ? tally.submissions.slice(0, 1) : []),
  ]);
}

function withBallots(file: Pick<ProposalFile, "id" | "proposal" | "chain" | "names">, ballots: Ballot[]): ProposalFile {
  const approvers = ballots.filter(({ vote }) => vote === "approve").map(({ administrator }) => administrator);
  return { ...file, ballots, approvers };
}

export function hexLines(bytes: Uint8Array): string[] {
  return hex(bytes).match(LINE) ?? [];
}

export function proposalFileText({ id, chain, ballots, names }: ProposalFile): string {
  const file: z.infer<typeof schema> = {
    format: 1,
    type: "proposal",
    clusterId: hex(chain.genesis.cluster),
    id,
    names: Object.fromEntries(names),
    ballots: ballots.map((ballot) => hexLines(encodeBallot(ballot))),
    views: hexLines(encodeChain(chain)),
  };
  return `${JSON.stringify(file, null, 1)}\n`;
}

/** Checks only the type field; the file may still be damaged. */
export function isProposalFile(bytes: Uint8Array): boolean {
  return TYPE.test(fileText(bytes));
}

/**
 * `chain` has the views that the reader knows; the file may add later ones. Ballots of former administrators are left
 * out. @throws QuorateError CONFIG_INVALID, CLUSTER_MISMATCH
 */
export function readProposalFile(
  crypto: Crypto,
  bytes: Uint8Array,
  { name, chain: known }: { readonly name: string; readonly chain: ViewChain },
): ProposalFile {
  const invalid = (why: string): QuorateError =>
    new QuorateError("CONFIG_INVALID", `${name} ${why}; write it again with kv proposal export`, { name });
  const parsed = schema.safeParse(JSON.parse(jsonFileText(bytes, invalid, LIMITS)), { error: settingFault });
  if (!parsed.success) throw invalid(`is not an exported proposal (${firstIssue(parsed.error)})`);
  const file = parsed.data;
  const { cluster } = known.genesis;
  if (file.clusterId !== hex(cluster)) {
    throw new QuorateError(
      "CLUSTER_MISMATCH",
      `${name} was made for another cluster; specify that cluster with --cluster`,
      {
        name,
      },
    );
  }
  const damaged = (what: string): QuorateError => invalid(`is damaged or was changed: ${what}`);
  const bytesIn = (text: readonly string[], what: string): Uint8Array => {
    try {
      return fromHex(text.join(""));
    } catch {
      throw damaged(`${what} is not hexadecimal`);
    }
  };
  const carried = decodeChain(crypto, known.genesis, bytesIn(file.views, "the chain of views"));
  if (isRejection(carried)) throw damaged("the chain of views is not proven");
  const [shorter, chain] = carried.newest.id > known.newest.id ? [known, carried] : [carried, known];
  if (chain.of(shorter.newest.id)?.digest !== shorter.newest.digest)
    throw damaged("its views differ from the locally known views");
  const tallies = new Tallies(crypto, cluster);
  const ballots = file.ballots.map((text, index) => {
    const what = `ballot ${index + 1}`;
    const ballot = decodeBallot(crypto, bytesIn(text, what));
    if (isRejection(ballot) || !isGenuine(crypto, cluster, ballot)) throw damaged(`${what} is malformed or forged`);
    if (hex(ballot.id) !== file.id) throw damaged(`${what} is for another proposal`);
    // A submission is only a carrier here. Its signer cannot be checked offline, so it is never shown or posted.
    if (ballot.vote !== "submit" && !administers(carried.newest, ballot.administrator))
      throw damaged(`${what} is not an administrator's`);
    if (tallies.isOfLaterRelease(ballot)) throw invalid("has a step that this release does not support");
    if (ballot.vote === "approve" && !tallies.isSound(ballot)) throw damaged(`${what} does not sign every step`);
    return ballot;
  });
  const tally = tallies.verified(chain.newest, ballots);
  if (!tally) throw invalid("has no approval from a current administrator");
  return proposalFileOf(crypto, tally, { chain, names: new Map(Object.entries(file.names)) });
}

export interface Voting {
  readonly administrator: AdministratorKey;
  readonly nowMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** Signs without any check of the proposal, so review it first. @throws QuorateError NOT_ADMINISTRATOR */
export async function withApproval(crypto: Crypto, file: ProposalFile, voting: Voting): Promise<ProposalFile> {
  if (approvalBy(file.ballots, voting.administrator)) return file;
  const others = file.ballots.filter(({ administrator }) => !sameBytes(administrator, voting.administrator.signKey));
  const own = await castIn(crypto, file.chain.newest, voting, (by) => castApproval(crypto, file.proposal, by));
  return withBallots(file, [...others, own]);
}

/** @throws QuorateError NOT_ADMINISTRATOR, SIGNER_FAILED */
export function castIn(crypto: Crypto, view: View, voting: Voting, cast: (by: Caster) => Ballot): Promise<Ballot> {
  const { administrator: key, nowMs } = voting;
  requireSeat(view, key);
  return signWith(crypto, [key], ([administrator]) => cast({ cluster: view.cluster, administrator, nowMs }), voting);
}

/** @throws QuorateError NOT_ADMINISTRATOR */
export function requireSeat(view: View, { signKey }: AdministratorKey): void {
  if (!administers(view, signKey)) {
    const message = `key ${hex(signKey).slice(0, 8)} is not an administrator key in view ${view.id}; specify an administrator key file with --admin-key`;
    throw new QuorateError("NOT_ADMINISTRATOR", message);
  }
}

export function approvalBy(ballots: readonly Ballot[], administrator: AdministratorKey): Ballot | undefined {
  return ballots.find((ballot) => ballot.vote === "approve" && sameBytes(ballot.administrator, administrator.signKey));
}
