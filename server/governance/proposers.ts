/** The clients that may propose, by a replica's executed state (protocol section 11, "Proposals of clients"). */
import { latin1 } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, type PublicKeys } from "../../protocol/crypto/identity.ts";
import type { Proposer } from "../../protocol/governance/proposers.ts";
import type { Executor } from "../service/executor.ts";

/** Null without a state, and below the level that has proposers and withdrawals. */
export function proposersIn(executor: Executor | null, nowMs: number): Proposer[] | null {
  return executor && executor.level >= SINCE.proposers ? executor.governed.parties.proposers(nowMs) : null;
}

export function proposerCalling(
  crypto: Crypto,
  proposers: readonly Proposer[] | null,
  caller: PublicKeys,
): Proposer | undefined {
  const client = clientIdOf(crypto, caller);
  return proposers?.find(({ id }) => latin1(id) === client);
}
