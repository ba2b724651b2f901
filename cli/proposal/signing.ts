/** A connection that signs statements with the available keys, and waits for a joining replica's READY. */

import { askingOver } from "../../admin/members/member-ports.ts";
import type { Network } from "../../admin/members/network.ts";
import { readiness } from "../../admin/members/readiness.ts";
import { ViewAdministration } from "../../admin/view-administration.ts";
import { systemClock } from "../../client/base/clock.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import type { Change } from "../../protocol/membership/reconfiguration.ts";
import { encodeSignedStatement, type SignedStatement } from "../../protocol/ordering/administration.ts";
import { type Member, memberOf } from "../../protocol/ordering/view.ts";
import { recoveryText } from "../cluster/status-text.ts";
import { withConnection } from "../signers/connecting.ts";
import { waitingLines } from "../terminal/progress.ts";
import { type AdministratorKeys, administratorsOf, sessionOptionsOf } from "../view/administrators.ts";
import { askStatus, requireLevel } from "../view/levels.ts";
import { SIGN_ONLY_VALID_MS } from "../view/order-file.ts";
import type { Command } from "./connection.ts";
import { knownMember } from "./keys.ts";
import { type Contact, networkFor } from "./sequence.ts";

const VALID_MS = 10 * 60_000;
/** Timeout for fetching the current view while `kv` waits for a replica. */
const FOLLOW_MS = 2_000;

export interface Signing extends Contact {
  readonly command: Command;
  readonly connection: ViewAdministration;
  readonly network: Network;
}

/** If `partial`, one key is enough, because other administrators will add their signatures. */
export async function withSigning<T>(
  command: Command,
  { partial, keys }: { readonly partial: boolean; readonly keys?: AdministratorKeys },
  use: (signing: Signing) => T | Promise<T>,
): Promise<T> {
  const { adminKey, validFor: validMs = partial ? SIGN_ONLY_VALID_MS : VALID_MS } = command.options;
  const administrators = keys ?? (await administratorsOf(command, adminKey));
  const session = { ...(await sessionOptionsOf(command)), administrators, validMs, partial };
  const open = (identity: Identity) => ViewAdministration.open({ ...session, identity });
  return await withConnection(command, administrators, open, async (connection, identity) =>
    use({ command, connection, identity, network: await networkFor(command, { connection, identity }) }),
  );
}

interface Waiting {
  /** Checks the plan against the current view. @throws QuorateError REFUSED if the change has become impossible */
  readonly replan?: () => Promise<void>;
  /**
   * A pre-signed invitation, or null to send none. With a pre-signed one, any READY is accepted, because the change is
   * signed later.
   */
  readonly invitation?: SignedStatement | null;
  readonly waitMs?: number;
  /** How many steps will be signed after the invitation. */
  readonly later?: number;
}

/** Returns the change with its READY, if it needs one. @throws QuorateError TIMEOUT */
export async function awaitReady(
  { command: { io, options }, connection: administration, network }: Signing,
  change: Change,
  { replan, invitation, waitMs, later }: Waiting,
): Promise<Change> {
  if (!("ready" in change)) return change;
  let signed = invitation;
  let renewAtMs = invitation ? Number.POSITIVE_INFINITY : 0;
  const invite = async (member: Member): Promise<Uint8Array | null> => {
    if (change.type === "rotateKey" || invitation === null) return null;
    if (!signed || Date.now() >= renewAtMs) {
      // Each signature may need a confirmation, so a signer renews the invitation only shortly before it expires.
      if (administration.hasSigner) renewAtMs = Date.now() + 0.9 * (options.validFor ?? VALID_MS);
      signed = await administration.sign(encodeStep("invite", member), later);
    }
    return encodeSignedStatement(signed);
  };
  const line = waitingLines(io);
  const waiting = readiness({
    clock: systemClock(),
    ask: askingOver(network),
    async howFar(at) {
      const recovery = (await askStatus(network, at))?.recovery;
      return recovery ? recoveryText(recovery) : null;
    },
    async readJoining() {
      const view = await administration.follow(FOLLOW_MS);
      line.erase();
      await replan?.();
      const member =
        "member" in change
          ? change.member
          : { ...knownMember(view, change.id), signKey: change.signKey, boxKey: change.boxKey };
      const reached = reachedView(administration.known);
      const at = memberOf(reached, member.id) ?? member;
      await requireLevel(network, reached, at);
      return { view: reached, member, at, invitation: await invite(member) };
    },
    accepts: (ready) => Boolean(invitation) || administration.accepts({ ...change, ready }),
    waitMs: waitMs ?? options.wait,
    onProgress: line.say,
  });
  return { ...change, ready: await waiting.finally(line.erase) };
}
