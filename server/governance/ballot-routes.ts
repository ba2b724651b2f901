/** Answers the requests for ballots (protocol/governance/ballot-requests.ts). */
import { utf8 } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { PublicKeys } from "../../protocol/crypto/identity.ts";
import type { SealedAnswer } from "../../protocol/gateway/sealed-request.ts";
import type { Ballot } from "../../protocol/governance/ballot.ts";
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
import type { BallotStore } from "./ballot-store.ts";
import { FORBIDDEN } from "./reads.ts";

export interface BallotRoutesOptions {
  readonly crypto: Crypto;
  readonly ballots: BallotStore;
  /** Whether the keys belong to an administrator, a member, or a client that may read every key. */
  readonly oversees: (keys: PublicKeys) => boolean;
}

type Handler = (request: { readonly body: Uint8Array; readonly keys: PublicKeys }) => Promise<SealedAnswer>;

/** The handlers by path. Anyone who may read ballots may post them, because they carry their own signatures. */
export function ballotRoutes({ crypto, ballots, oversees }: BallotRoutesOptions): (readonly [string, Handler])[] {
  const row = (path: string, answer: (body: Uint8Array) => Promise<SealedAnswer>): readonly [string, Handler] => [
    path,
    async ({ body, keys }) => (oversees(keys) ? await answer(body) : FORBIDDEN),
  ];
  return [
    row(HEADS_PATH, async () => ({ status: 200, body: encodeHeads(await ballots.heads()) })),
    row(FETCH_PATH, (body) => fetched(ballots, body)),
    row(POST_PATH, (body) => posted(crypto, ballots, body)),
  ];
}

async function fetched(store: BallotStore, body: Uint8Array): Promise<SealedAnswer> {
  const slots = decodeSlots(body);
  if (isRejection(slots)) return malformed(slots.code);
  const heads = (await Promise.all(slots.map((slot) => store.head(slot)))).filter((head) => head !== undefined);
  const ballots: Ballot[] = [];
  for (const head of pageOf(heads, FETCHED_MAX)) {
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
