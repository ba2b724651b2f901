/** Asks all members for their offers in rounds. A member that answers late or never cannot hold up a round. */
import { latin1 } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Member, ReplicaId } from "../../protocol/ordering/view.ts";
import type { AdminClient } from "./admin-client.ts";
import { type CheckedOffer, checkedOffer } from "./plan.ts";
import { type SaveClock, waitFor } from "./waiting.ts";

/** How long a round waits for the last members. */
const ROUND_MS = 500;
const SIGNATURES_KEPT_MAX = 4_096;

export interface Problem {
  readonly text: string;
  readonly status: number | undefined;
}

interface PollOptions {
  readonly crypto: Crypto;
  readonly chain: ViewChain;
  readonly client: Pick<AdminClient, "offer">;
  readonly clock: SaveClock;
}

/** A member's offers repeat nearly all of their signatures in each round. */
export function cacheSignatures(crypto: Crypto): Crypto {
  const valid = new Set<string>();
  return {
    ...crypto,
    verifyRelayed(key, data, signature) {
      const name = `${key.length} ${data.length} ${latin1(key)}${latin1(data)}${latin1(signature)}`;
      if (valid.has(name)) return true;
      if (!crypto.verifyRelayed(key, data, signature)) return false;
      if (valid.size >= SIGNATURES_KEPT_MAX) valid.clear();
      valid.add(name);
      return true;
    },
  };
}

export class OfferPoll {
  readonly #options: PollOptions;
  readonly #answers = new Map<ReplicaId, CheckedOffer | Problem>();
  readonly #pending = new Map<ReplicaId, Promise<void>>();
  /** The members whose last request has failed. */
  readonly #unreachable = new Set<ReplicaId>();

  constructor(options: PollOptions) {
    this.#options = { ...options, crypto: cacheSignatures(options.crypto) };
  }

  /** Each member's last answer, if that was an offer. */
  get offers(): CheckedOffer[] {
    return this.#inOrder.filter((answer) => "replica" in answer);
  }

  /** Without the old offers that `renew` has kept. */
  get currentOffers(): CheckedOffer[] {
    return this.offers.filter(({ replica }) => !this.#unreachable.has(replica));
  }

  get problems(): Problem[] {
    return this.#inOrder.filter((answer) => "text" in answer);
  }

  get #inOrder(): (CheckedOffer | Problem)[] {
    return this.#options.chain.newest.members.flatMap(({ id }) => this.#answers.get(id) ?? []);
  }

  async ask(rootsFrom: number): Promise<void> {
    const { chain, clock } = this.#options;
    const { members, n, quorum, mode } = chain.newest;
    for (const member of members) {
      if (!this.#pending.has(member.id)) this.#pending.set(member.id, this.#askMember(member, rootsFrom));
    }
    // Only a quorum of offers shows how new the snapshot must be, so first answers get their whole timeout.
    // In crash mode two quorums may share only a member whose disk was restored, and nobody is late on purpose.
    const enough = mode === "cft" ? n : quorum;
    do await waitFor(clock, ROUND_MS, Promise.all(this.#pending.values()));
    while (this.#answers.size < n && this.offers.filter(({ accepted }) => accepted !== null).length < enough);
  }

  /** Renews the offers during a download, without waiting. If a request fails, as on a full line, the old one stays. */
  renew(): void {
    for (const member of this.#options.chain.newest.members) {
      if (!this.#pending.has(member.id)) this.#pending.set(member.id, this.#askMember(member, 0, { keepsOffer: true }));
    }
  }

  async #askMember(
    member: Member,
    rootsFrom: number,
    { keepsOffer = false }: { keepsOffer?: boolean } = {},
  ): Promise<void> {
    const { client, crypto, chain } = this.#options;
    const { id } = member;
    const told = await client.offer(member, rootsFrom);
    this.#pending.delete(id);
    if (told.value) this.#unreachable.delete(id);
    else this.#unreachable.add(id);
    if (told.value) this.#answers.set(id, checkedOffer(crypto, chain, id, told.value));
    else if (!keepsOffer) this.#answers.set(id, { text: `replica ${id}: ${told.problem}`, status: told.status });
  }
}
