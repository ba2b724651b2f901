/**
 * Predicts the GRANTs that the executor will refuse (protocol section 11, "The effect"). These are only warnings,
 * because the state can change before the last approval. `executed-reviews.test.ts` compares them with the executor.
 */

import { timeText } from "../../client/base/text.ts";
import { fromHex, latin1 } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { partyOf } from "../../protocol/governance/names.ts";
import { splitGrant } from "../../protocol/governance/party-access.ts";
import type { Proposal, Step } from "../../protocol/governance/proposal.ts";
import { bars } from "../../protocol/governance/record.ts";
import { decodeGrant } from "../../protocol/ordering/grants.ts";
import { accessChangeOf } from "./access.ts";
import type { AccessState } from "./access-state.ts";
import { transitionOf } from "./after-steps.ts";
import type { Finding } from "./finding.ts";
import type { Present } from "./present.ts";

interface Situation {
  /** The steps that are not done. */
  readonly remaining: readonly Step[];
  readonly present: Present | null | undefined;
  readonly nowMs: number;
}

export function refusedGrants(crypto: Crypto, proposal: Proposal, situation: Situation): Finding[] {
  const { remaining, present, nowMs } = situation;
  const before = present?.state;
  if (!before) return [];
  return remaining.flatMap((step, done) => {
    const change = accessChangeOf(crypto, step);
    if (change?.type !== "grant") return [];
    const at = proposal.steps.indexOf(step);
    const state = transitionOf(crypto, before, remaining.slice(0, done)).after;
    const { expiresMs } = decodeGrant(splitGrant(step.body).grant);
    const fate = judgeGrant({ ...change, expiresMs, number: proposal.number + at }, { state, present, nowMs });
    const halfway = at > 0 ? "; the proposal then stops halfway" : "";
    return fate === null ? [] : [{ code: "GRANT_REFUSED", text: `step ${at + 1} ${fate}${halfway}` }];
  });
}

interface Granting {
  readonly key: string;
  readonly name: string | null;
  readonly expiresMs: number;
  readonly number: number;
}

/** Null if the executor accepts it in this state. */
function judgeGrant(
  { key, name, expiresMs, number }: Granting,
  { state, present, nowMs }: { readonly state: AccessState; readonly present: Present; readonly nowMs: number },
): string | null {
  if (state.open) return "will be refused: in an open cluster, every client has all rights";
  if (expiresMs !== 0 && expiresMs <= nowMs) return `will be refused: the rights expired at ${timeText(expiresMs)}`;
  const removed = [name, state.names.get(key)]
    .flatMap((each) => (each ? partyOf(each) : []))
    .map((party) => present.removals?.get(party))
    .find((removal) => removal?.isGone || bars(removal, latin1(fromHex(key)), number));
  if (removed)
    return `will be refused: ${removed.party} has no seat since its removal, or was replaced after this was made`;
  const own = state.clients.get(key)?.state;
  if (own !== undefined && own !== "revoked") return null;
  // Expired grants make room.
  const { length } = [...state.clients.values()].filter((client) => !["revoked", "expired"].includes(client.state));
  const { maxClients } = present;
  if (length >= (maxClients ?? Infinity))
    return `will be refused: ${length} clients have rights, and the limit is ${maxClients}; first revoke one, or raise it with kv client limit`;
  if (own === "revoked") return "may be refused: the key is revoked, which is permanent if its own party did that";
  return maxClients === null ? "may be refused: the limit on clients could not be read" : null;
}
