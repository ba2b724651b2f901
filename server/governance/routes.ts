/**
 * Routes the paths under /governance/ (protocol section 11). Handlers receive only sealed requests signed by a key of
 * the cluster. Each handler checks permissions itself, and must be idempotent.
 */
import { sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { PublicKeys } from "../../protocol/crypto/identity.ts";
import type { SealedAnswer } from "../../protocol/gateway/sealed-request.ts";
import { type Ballot, type BallotHead, isVote } from "../../protocol/governance/ballot.ts";
import {
  decodeBallots,
  decodeSlots,
  encodeBallots,
  encodeHeads,
  encodePostOutcomes,
  FETCH_PATH,
  FETCHED_MAX,
  HEADS_PATH,
  POST_PATH,
  POSTED_MAX,
  pageOf,
} from "../../protocol/governance/ballot-requests.ts";
import type { GovernanceRequest } from "../network/admin/admin.ts";
import type { BallotStore } from "./ballot-store.ts";
import { FORBIDDEN, NOT_READY, proposerCalling, proposersIn, type ReadsOptions, readHandlers } from "./reads.ts";

export type GovernanceHandler = (request: GovernanceRequest) => SealedAnswer | Promise<SealedAnswer>;

const NOT_FOUND: SealedAnswer = { status: 404, body: utf8("not found\n") };

export interface GovernanceOptions extends ReadsOptions {
  readonly ballots: BallotStore;
  /** Whether the keys belong to an administrator, a member, or a client that may read every key. */
  readonly oversees: (keys: PublicKeys) => boolean;
}

export function governanceRoutes(options: GovernanceOptions): GovernanceHandler {
  const handlers = new Map<string, GovernanceHandler>([...readHandlers(options), ...ballotRoutes(options)]);
  return (request) => handlers.get(request.path)?.(request) ?? NOT_FOUND;
}

/**
 * The handlers for ballots (protocol/governance/ballot-requests.ts), by path. Anyone who may read ballots may post
 * them, because they carry their own signatures.
 */
function ballotRoutes(options: GovernanceOptions): (readonly [string, GovernanceHandler])[] {
  const { crypto, ballots, oversees, readable, nowMs } = options;
  const row = (
    path: string,
    answer: (body: Uint8Array, sees: Sees) => Promise<SealedAnswer>,
  ): [string, GovernanceHandler] => [
    path,
    async ({ body, keys }) => {
      if (oversees(keys)) return await answer(body, () => true);
      const executor = readable();
      if (executor === null) return NOT_READY;
      if (!proposerCalling(crypto, proposersIn(executor, nowMs()), keys)) return FORBIDDEN;
      return await answer(body, ownProposals(await ballots.heads(), keys));
    },
  ];
  return [
    row(HEADS_PATH, async (body, sees) => {
      const heads = (await ballots.heads()).filter((head) => sees(head) && (body.length > 0 || isVote(head)));
      return { status: 200, body: encodeHeads(heads) };
    }),
    row(FETCH_PATH, (body, sees) => fetched(ballots, body, sees)),
    row(POST_PATH, (body) => posted(crypto, ballots, body)),
  ];
}

type Sees = (head: BallotHead) => boolean;

/** Only a submission shows that the client knows the proposal. A withdrawal can name any id. */
function ownProposals(heads: readonly BallotHead[], { signKey }: PublicKeys): Sees {
  const own = heads.filter(({ vote, administrator }) => vote === "submit" && sameBytes(administrator, signKey));
  const ids = new Set(own.map(({ id }) => id));
  return ({ id }) => ids.has(id);
}

async function fetched(store: BallotStore, body: Uint8Array, sees: Sees): Promise<SealedAnswer> {
  const slots = decodeSlots(body);
  if (isRejection(slots)) return malformed(slots.code);
  const heads = (await Promise.all(slots.map((slot) => store.head(slot)))).filter((head) => head !== undefined);
  const ballots: Ballot[] = [];
  for (const head of pageOf(heads.filter(sees), FETCHED_MAX)) {
    const ballot = await store.read(head);
    if (ballot) ballots.push(ballot);
  }
  return { status: 200, body: encodeBallots(ballots) };
}

async function posted(crypto: Crypto, store: BallotStore, body: Uint8Array): Promise<SealedAnswer> {
  const ballots = decodeBallots(crypto, body, POSTED_MAX);
  if (isRejection(ballots)) return malformed(ballots.code);
  return { status: 200, body: encodePostOutcomes(await Promise.all(ballots.map((ballot) => store.post(ballot)))) };
}

function malformed(code: string): SealedAnswer {
  return { status: 400, body: utf8(`malformed request (${code})\n`) };
}
