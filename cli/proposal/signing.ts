/** A connection that signs statements with the available keys, and waits for a joining replica's READY. */

import { askerOf } from "../../client/admin/admin-port.ts";
import { askingOver } from "../../client/admin/member-ports.ts";
import { MemberRequests } from "../../client/admin/member-requests.ts";
import type { Network } from "../../client/admin/network.ts";
import { readiness } from "../../client/admin/readiness.ts";
import { areAdministrators } from "../../client/admin/statements.ts";
import { ViewAdministration } from "../../client/admin/view-administration.ts";
import { systemClock } from "../../client/base/clock.ts";
import { knownView } from "../../client/files/known-cluster.ts";
import { absenceWarnings, leaderMoveWarnings } from "../../client/governance/absence.ts";
import type { Finding } from "../../client/governance/review.ts";
import { signWith } from "../../client/signers/signer.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import type { Change } from "../../protocol/membership/reconfiguration.ts";
import { encodeSignedStatement, type SignedStatement, signStatement } from "../../protocol/ordering/administration.ts";
import { type Member, memberOf } from "../../protocol/ordering/view.ts";
import { networkOf } from "../cluster/session.ts";
import { recoveryText } from "../cluster/status-text.ts";
import { withConnection } from "../signers/connecting.ts";
import { waitingLines } from "../terminal/progress.ts";
import { administratorsOf, sessionOptionsOf } from "../view/administrators.ts";
import { askStatus, requireLevel } from "../view/levels.ts";
import { SIGN_ONLY_VALID_MS, writeStatementFile } from "../view/order-file.ts";
import type { Invocation } from "./connection.ts";
import { knownMember } from "./keys.ts";
import type { ProposeOptions } from "./options.ts";

const VALID_MS = 10 * 60_000;
/** Timeout for fetching the current view while `kv` waits for a replica. */
const FOLLOW_MS = 2_000;

export interface Signing {
  readonly invocation: Invocation;
  readonly options: ProposeOptions;
  readonly administration: ViewAdministration;
  readonly network: Network;
  /** The key that connects in place of signers, if any. */
  readonly client: Identity | null;
  /** The warnings about members that would be absent after this change of the current view, or during a leader move. */
  readonly absence: (change: Change | "move", more?: { justReady: true }) => Promise<Finding[]>;
}

/** With `signOnly`, one key is enough, because other administrators will add their signatures. */
export async function withSigning<T>(
  invocation: Invocation,
  options: ProposeOptions,
  use: (signing: Signing) => T | Promise<T>,
): Promise<T> {
  const { io, cluster } = invocation;
  const partial = options.signOnly !== undefined;
  const validMs = options.validFor ?? (partial ? SIGN_ONLY_VALID_MS : VALID_MS);
  const administrators = await administratorsOf(invocation, options.adminKey);
  const session = await sessionOptionsOf(invocation);
  const open = (identity: Identity) =>
    ViewAdministration.open({ ...session, administrators, identity, validMs, partial });
  return await withConnection(invocation, administrators, open, async (administration, identity) => {
    const network = await networkOf(io, askerOf(cluster.file.clusterId, identity));
    const clock = systemClock();
    const members = new MemberRequests({ ...session, clock, cluster: administration.view.cluster, identity });
    const sources = { crypto: nodeCrypto, clock, members, known: () => administration.known };
    const absence: Signing["absence"] = (change, more) =>
      change === "move"
        ? leaderMoveWarnings(sources)
        : absenceWarnings(sources, [{ expected: administration.view.digest, change, ...more }]);
    const client = administrators.includes(identity) ? null : identity;
    try {
      return await use({ invocation, options, administration, network, client, absence });
    } finally {
      members.close();
    }
  });
}

/** Works offline if the keys belong to administrators of the newest known view. @throws QuorateError NOT_ADMINISTRATOR */
export async function signToFile(
  invocation: Invocation,
  options: ProposeOptions,
  file: string,
  step: Step,
): Promise<void> {
  const keys = await administratorsOf(invocation, options.adminKey);
  const known = await knownView(invocation.cluster);
  const view = areAdministrators(known, keys)
    ? known
    : await withSigning(invocation, options, ({ administration }) => administration.view);
  const nowMs = Date.now();
  const times = { number: nowMs * 1_000, notAfterMs: nowMs + (options.validFor ?? SIGN_ONLY_VALID_MS) };
  const signed = await signWith(nodeCrypto, keys, (by) => signStatement(view.cluster, { ...step, ...times }, by));
  await writeStatementFile(invocation, file, view, signed);
}

interface Waiting {
  /** Checks the plan against the current view. @throws QuorateError REFUSED if the change has become impossible */
  readonly replan?: () => Promise<void>;
  /** A pre-signed invitation, or null to send none. With a pre-signed one, any READY is accepted, because the change is signed later. */
  readonly invitation?: SignedStatement | null;
  readonly waitMs?: number;
  /** How many steps will be signed after the invitation. */
  readonly later?: number;
}

/** Returns the change with its READY, if it needs one. @throws QuorateError TIMEOUT */
export async function awaitReady(
  { invocation, options, administration, network }: Signing,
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
  const line = waitingLines(invocation.io);
  const waiting = readiness({
    clock: systemClock(),
    ask: askingOver(network),
    async howFar(at) {
      const recovery = (await askStatus(network, at))?.recovery;
      return recovery ? recoveryText(recovery) : null;
    },
    async look() {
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
