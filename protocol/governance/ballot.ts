/**
 * A *ballot* is one administrator's approval or rejection of a proposal (protocol section 11). It has a signed *head*
 * of fixed size, and a *content* whose digest is in the head. The content of an approval is the proposal and a
 * signature on each step; a rejection has none.
 *
 * From level 13 on, there are two more kinds, which are no votes. A *submission* carries a client's proposal, without
 * signatures on its steps. A *withdrawal* has no content.
 *
 * Replicas check the head and the digest, and never read an approval's content. So an invalid head or digest is the
 * sender's fault, and invalid content is the administrator's.
 */
import { bytesOf, concat, type Digest, EMPTY, latin1 } from "../base/bytes.ts";
import { decoded, isRejection, Malformed, type Rejection, reject } from "../base/errors.ts";
import { Reader, readWhole, Writer } from "../base/layout.ts";
import type { Crypto } from "../crypto/contract.ts";
import { type SigningAdministrator, statementBytes } from "../ordering/administration.ts";
import { SIGNATURE_BYTES } from "../ordering/request.ts";
import { writeTag } from "../ordering/view.ts";
import { type Proposal, proposalId, readProposal, statementsOf, writeProposal } from "./proposal.ts";

const KEY_BYTES = 32;
const MAGIC = 0x5142_4c31; // "QBL1"
const VOTES = ["approve", "reject", "submit", "withdraw"] as const;

export const BALLOT_HEAD_BYTES = 4 + KEY_BYTES + 1 + 32 + 8 + 8 + 4 + 32 + SIGNATURE_BYTES;
export const BALLOT_BYTES_MAX = 512 * 1024;
/** The quota of each administrator at each replica. */
export const BALLOTS_MAX = 64;
export const BALLOTS_BYTES_MAX = 4 * 1024 * 1024;
/** Enough for the largest joint write with a note. */
const SUBMISSION_BYTES_MAX = 68 * 1024;
/** The quota of each client that may propose. Its number of submissions is limited to `BALLOTS_MAX`. */
const SUBMISSIONS_BYTES_MAX = 2 * 1024 * 1024;
/** For each administrator and each client that may propose. */
export const WITHDRAWALS_MAX = 256;
/** Replicas keep a ballot this long after it expires, so that administrators can see that the proposal has expired. */
export const BALLOT_KEPT_MS = 3 * 24 * 60 * 60_000;

export type Vote = (typeof VOTES)[number];

const VOTING = { name: "votes", count: BALLOTS_MAX, bytes: BALLOTS_BYTES_MAX };
const KINDS: Readonly<Record<Vote, { readonly sizeBytesMax: number; readonly quota: typeof VOTING }>> = {
  approve: { sizeBytesMax: BALLOT_BYTES_MAX, quota: VOTING },
  reject: { sizeBytesMax: BALLOT_HEAD_BYTES, quota: VOTING },
  submit: {
    sizeBytesMax: SUBMISSION_BYTES_MAX,
    quota: { name: "submissions", count: BALLOTS_MAX, bytes: SUBMISSIONS_BYTES_MAX },
  },
  withdraw: {
    sizeBytesMax: BALLOT_HEAD_BYTES,
    quota: { name: "withdrawals", count: WITHDRAWALS_MAX, bytes: Infinity },
  },
};

/** Whether it is an approval or a rejection, the only kinds that release 0.9.0 can read. */
export function isVote({ vote }: Pick<BallotHead, "vote">): boolean {
  return vote === "approve" || vote === "reject";
}

export interface BallotHead {
  /** The Ed25519 key of the administrator, or of the client that submits or withdraws. */
  readonly administrator: Uint8Array;
  readonly vote: Vote;
  /** The proposal's id. */
  readonly id: Digest;
  readonly notAfterMs: number;
  /**
   * When the ballot was cast, by the administrator's clock. It chooses the ballots to evict, and marks the proposer's
   * (`proposerTimeMs`).
   */
  readonly castMs: number;
  /** Size of the whole ballot, including the head. */
  readonly sizeBytes: number;
  readonly contentDigest: Digest;
  readonly signature: Uint8Array;
}

export interface Ballot extends BallotHead {
  readonly content: Uint8Array;
}

/** The content of an approving ballot: the proposal, and one signature for each of its steps, in order. */
export interface Approval {
  readonly proposal: Proposal;
  readonly signatures: readonly Uint8Array[];
}

export interface Caster {
  readonly cluster: Digest;
  readonly administrator: SigningAdministrator;
  readonly nowMs: number;
}

type Hashing = Pick<Crypto, "sha256">;

export function castApproval(crypto: Hashing, proposal: Proposal, by: Caster): Ballot {
  const writer = writeProposal(new Writer(1024), proposal);
  for (const step of statementsOf(proposal)) writer.raw(by.administrator.sign(statementBytes(by.cluster, step)));
  const id = proposalId(crypto, by.cluster, proposal);
  return castBallot(crypto, { vote: "approve", id, notAfterMs: proposal.notAfterMs, content: writer.finish() }, by);
}

export function castRejection(crypto: Hashing, of: Pick<BallotHead, "id" | "notAfterMs">, by: Caster): Ballot {
  return castBallot(crypto, { vote: "reject", id: of.id, notAfterMs: of.notAfterMs, content: EMPTY }, by);
}

export function castSubmission(crypto: Hashing, proposal: Proposal, by: Caster): Ballot {
  const [id, content] = [proposalId(crypto, by.cluster, proposal), writeProposal(new Writer(1024), proposal).finish()];
  return castBallot(crypto, { vote: "submit", id, notAfterMs: proposal.notAfterMs, content }, by);
}

export function castWithdrawal(crypto: Hashing, of: Pick<BallotHead, "id" | "notAfterMs">, by: Caster): Ballot {
  return castBallot(crypto, { vote: "withdraw", id: of.id, notAfterMs: of.notAfterMs, content: EMPTY }, by);
}

/** The `castMs` by which the proposer's approval differs from later ones. */
export function proposerTimeMs({ number }: Proposal): number {
  return Math.floor(number / 1_000);
}

export function castBallot(
  crypto: Hashing,
  what: Pick<Ballot, "vote" | "id" | "notAfterMs" | "content">,
  { cluster, administrator, nowMs }: Caster,
): Ballot {
  const unsigned = {
    administrator: administrator.signKey,
    castMs: Math.floor(nowMs),
    sizeBytes: BALLOT_HEAD_BYTES + what.content.length,
    contentDigest: crypto.sha256(what.content),
    ...what,
  };
  return { ...unsigned, signature: administrator.sign(signedBytes(cluster, unsigned)) };
}

function signedBytes(cluster: Digest, head: Omit<BallotHead, "signature">): Uint8Array {
  return writeFields(writeTag(new Writer(256), "quorate/ballot/1", cluster), head).finish();
}

function writeFields(writer: Writer, head: Omit<BallotHead, "signature">): Writer {
  writer.raw(head.administrator).u8(VOTES.indexOf(head.vote)).rawLatin1(head.id);
  return writer.u53(head.notAfterMs).u53(head.castMs).u32(head.sizeBytes).rawLatin1(head.contentDigest);
}

export function encodeHead(head: BallotHead): Uint8Array {
  return writeFields(new Writer(BALLOT_HEAD_BYTES).u32(MAGIC), head).raw(head.signature).finish();
}

export function encodeBallot(ballot: Ballot): Uint8Array {
  return concat([encodeHead(ballot), ballot.content]);
}

/** Does not check the signature. The result shares the memory of the input. @throws Malformed */
export function readHead(reader: Reader): BallotHead {
  if (reader.u32() !== MAGIC) throw new Malformed("BALLOT_MAGIC");
  const administrator = reader.raw(KEY_BYTES);
  const vote = VOTES[reader.u8()];
  if (vote === undefined) throw new Malformed("BALLOT_VOTE");
  const id = reader.rawLatin1(32);
  const [notAfterMs, castMs, sizeBytes] = [reader.u53(), reader.u53(), reader.u32()];
  const { sizeBytesMax } = KINDS[vote];
  if (sizeBytes < BALLOT_HEAD_BYTES || sizeBytes > sizeBytesMax) throw new Malformed("BALLOT_SIZE");
  const [contentDigest, signature] = [reader.rawLatin1(32), reader.raw(SIGNATURE_BYTES)];
  return { administrator, vote, id, notAfterMs, castMs, sizeBytes, contentDigest, signature };
}

/** Checks the format and the digest of the content, but no signature. @throws Malformed */
export function readBallot(crypto: Hashing, reader: Reader): Ballot {
  const head = readHead(reader);
  const content = reader.raw(head.sizeBytes - BALLOT_HEAD_BYTES);
  if (crypto.sha256(content) !== head.contentDigest) throw new Malformed("BALLOT_CONTENT");
  return { content, ...head };
}

export function decodeBallot(crypto: Hashing, bytes: Uint8Array): Ballot | Rejection {
  return decoded(() => readWhole(bytes, (reader) => readBallot(crypto, reader)));
}

/**
 * Verifies the head's signature with the key that it names. The caller must check that this key is an administrator's.
 */
export function isGenuine(crypto: Pick<Crypto, "verify">, cluster: Digest, head: BallotHead): boolean {
  return crypto.verify(head.administrator, signedBytes(cluster, head), head.signature);
}

/**
 * Reads the content, which must be the proposal that the head names. Does not check the signatures on the steps; a
 * submission has none.
 */
export function approvalIn(crypto: Hashing, cluster: Digest, ballot: Ballot): Approval | Rejection {
  const approval = decoded((): Approval => {
    const reader = new Reader(ballot.content);
    const proposal = readProposal(reader);
    const signatures = ballot.vote === "submit" ? [] : proposal.steps.map(() => reader.raw(SIGNATURE_BYTES));
    reader.end();
    return { proposal, signatures };
  });
  if (isRejection(approval)) return approval;
  const { proposal } = approval;
  const named = proposal.notAfterMs === ballot.notAfterMs && proposalId(crypto, cluster, proposal) === ballot.id;
  return named ? approval : reject("ignore", "BALLOT_OTHER_PROPOSAL");
}

export function signsEveryStep(
  crypto: Pick<Crypto, "verify">,
  { cluster, administrator }: { readonly cluster: Digest; readonly administrator: Uint8Array },
  { proposal, signatures }: Approval,
): boolean {
  return statementsOf(proposal).every((step, index) =>
    crypto.verify(administrator, statementBytes(cluster, step), signatures[index] ?? EMPTY),
  );
}

/**
 * The ballot's storage key: a replica keeps one ballot per key and proposal. A withdrawal is kept next to that one,
 * under the inverted id.
 */
export function slotOf({ administrator, id, vote }: Pick<BallotHead, "administrator" | "id" | "vote">): string {
  return latin1(administrator) + (vote === "withdraw" ? latin1(bytesOf(id).map((byte) => ~byte)) : id);
}

/**
 * Whether `next` replaces the stored ballot: a vote replaces a submission, and an approval a rejection. Approvals and
 * withdrawals are final.
 */
export function supersedes(next: BallotHead, held: BallotHead | undefined): boolean {
  return (
    held === undefined ||
    (next.vote === "approve" && held.vote === "reject") ||
    (isVote(next) && held.vote === "submit")
  );
}

/**
 * The ballots that fit their key's quota for their kind. Expired ones are evicted first, then rejections, then the
 * oldest approvals. The order depends only on signed fields, so nobody can push out a ballot by posting older ones of
 * its administrator.
 */
export function withinQuota<T extends BallotHead>(heads: Iterable<T>, nowMs: number): T[] {
  const rank = (head: T): number => (head.notAfterMs < nowMs ? VOTES.length : VOTES.indexOf(head.vote));
  const used = new Map<string, { count: number; bytes: number }>();
  return [...heads]
    .sort((a, b) => rank(a) - rank(b) || b.castMs - a.castMs || (a.id < b.id ? -1 : 1))
    .filter((head) => {
      const { quota } = KINDS[head.vote];
      const owner = latin1(head.administrator) + quota.name;
      const { count, bytes } = used.get(owner) ?? { count: 0, bytes: 0 };
      used.set(owner, { count: count + 1, bytes: bytes + head.sizeBytes });
      return count < quota.count && bytes + head.sizeBytes <= quota.bytes;
    });
}
