/**
 * The sequence of every administrative change: review, consent, sign, check again, deliver. A route supplies the
 * wording, the signing and the delivery, and cannot skip a check.
 *
 * A change that would stop the cluster needs `--force`.
 */

import { askerOf } from "../../admin/members/admin-port.ts";
import { MemberRequests } from "../../admin/members/member-requests.ts";
import type { Network } from "../../admin/members/network.ts";
import { warningsBefore } from "../../admin/reads/absence.ts";
import { STOPS_CLUSTER, STRANDS_CLUSTER } from "../../admin/review/finding.ts";
import { type Finding, type Review, requireApprovable } from "../../admin/review/review.ts";
import { STOPS } from "../../admin/review/screen.ts";
import { systemClock } from "../../client/base/clock.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { type KnownAddresses, reachedView } from "../../protocol/membership/address-list.ts";
import { networkOf } from "../cluster/session.ts";
import { OWN_REVOCATION, revokesClient } from "../signers/connecting.ts";
import { ask } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { writeErr, writeOut, writeReport } from "../terminal/io.ts";
import { askStatus, levelsOf, requireEverybody } from "../view/levels.ts";
import type { Command } from "./connection.ts";
import { warningsText } from "./text.ts";

const STRANDS =
  "this change could stop the cluster permanently; wait until kv status shows that the absent members vote, or replace them; for a new replica, repeat the command that invites it; to proceed anyway, add --force";
const STOP =
  "this change would stop the cluster; start the absent members first, or correct the address; to proceed anyway, add --force";

/** A command's connection, and the key that it uses. */
export interface Contact {
  readonly connection: { readonly known: KnownAddresses };
  readonly identity: Identity;
}

/** What the user sees before the prompt. */
export interface Shown {
  readonly text?: string;
  /** The result of `--dry-run` in JSON. */
  readonly json?: object;
  readonly steps?: readonly Step[];
  readonly names?: ReadonlyMap<string, string>;
  /** Either a review, or the warnings in `text` and a line above the prompt. */
  readonly review?: Review;
  readonly warnings?: readonly Finding[];
  readonly summary?: string;
  readonly raisesLevelTo?: number | null;
  /** True refuses a change that revokes the connecting client; otherwise it draws a warning. */
  readonly protectsClient?: boolean;
  /** False if the change normally needs no confirmation. */
  readonly asks: boolean;
  readonly question?: string;
  readonly otherwise?: string;
}

export type Check = (warnings: readonly Finding[]) => Promise<void>;

export interface Signed {
  /** The steps that the delivery lets take effect. */
  readonly steps?: readonly Step[];
  /** A delivery that changes the view after a wait, or more than once, calls `check` each time. */
  deliver(check: Check): Promise<void>;
}

export interface Route {
  /** Null offline. */
  readonly contact: Contact | null;
  review(): Shown | Promise<Shown>;
  /** `reviewAgain` repeats the review and the prompt. */
  sign(reviewAgain: () => Promise<void>): Signed | Promise<Signed>;
}

const has = (warnings: readonly Finding[], wanted: string): boolean => warnings.some(({ code }) => code === wanted);

/** @throws CommandExit (usage) unless the user consents; QuorateError REFUSED, and the errors of the route */
export async function runSequence(command: Command, route: Route): Promise<void> {
  const { io, format, options } = command;
  const { contact } = route;
  if (options.dryRun) {
    const { text = "", json } = await route.review();
    return json && format === "json"
      ? await writeOut(io, `${JSON.stringify(json)}\n`)
      : writeReport(io, "stdout", text);
  }
  let accepted: readonly Finding[] = [];
  const review = async (): Promise<void> => {
    const shown = await route.review();
    const revokes = contact !== null && revokesClient(contact.connection.known.chain.newest, contact.identity, shown);
    // The review comes last, so that it is directly above the prompt.
    if (revokes && !shown.protectsClient) writeErr(io, `warning: ${OWN_REVOCATION}\n`);
    writeReport(io, "stderr", shown.text ?? "");
    if (revokes && shown.protectsClient) throw usageError(OWN_REVOCATION);
    if (shown.review) requireApprovable(shown.review, options);
    if (contact) {
      await requireReleases(command, contact, shown.raisesLevelTo ?? shown.review?.raisesLevelTo ?? null);
    }
    accepted = shown.review?.warnings ?? shown.warnings ?? [];
    await requireConsent(command, { ...shown, warnings: accepted });
  };
  const check: Check = async (warnings) => {
    writeErr(io, warningsText(warnings.filter(({ text }) => !accepted.some((seen) => seen.text === text))));
    const isGraver = [STOPS_CLUSTER, STRANDS_CLUSTER].some((code) => has(warnings, code) && !has(accepted, code));
    if (isGraver) await requireConsent(command, { warnings, summary: "apply the signed change", asks: false });
    accepted = [...accepted, ...warnings];
  };
  await review();
  const { steps = [], deliver } = await route.sign(review);
  if (contact) await check(await readAbsence(command, contact, steps, { signed: true }));
  await deliver(check);
}

async function requireConsent({ io, options }: Command, shown: Shown): Promise<void> {
  const { yes, force } = options;
  const { warnings = [], review, summary = "", asks } = shown;
  if (has(warnings, STRANDS_CLUSTER) && !force) throw new QuorateError("REFUSED", STRANDS, { reason: STRANDS_CLUSTER });
  const stops = has(warnings, STOPS_CLUSTER);
  if (stops && !force) throw new QuorateError("REFUSED", STOP, { reason: STOPS_CLUSTER });
  if (!asks || yes) return;
  await ask(io, review ? [] : [summary, ...(stops ? [STOPS] : [])], shown);
}

export function networkFor({ io, cluster }: Command, { identity }: Contact): Promise<Network> {
  return networkOf(io, askerOf(cluster.file.clusterId, identity));
}

/** The members' releases may have changed since a proposal was made. @throws the errors of `requireEverybody` */
export async function requireReleases(command: Command, contact: Contact, level: number | null): Promise<void> {
  if (level === null) return;
  const view = reachedView(contact.connection.known);
  const levels = await levelsOf(await networkFor(command, contact), view, command.globals.timeout);
  requireEverybody(view, levels, { level, without: command.options.without ?? [] });
}

/** The warnings about members that would be absent after these steps. */
export async function readAbsence(
  command: Command,
  contact: Contact,
  steps: readonly Step[],
  { signed = false } = {},
): Promise<Finding[]> {
  const { connection, identity } = contact;
  const [network, clock] = [await networkFor(command, contact), systemClock()];
  const { cluster } = connection.known.chain.genesis;
  const members = new MemberRequests({ crypto, transport: network.transport, clock, cluster, identity });
  const sources = {
    crypto,
    clock,
    members,
    known: () => connection.known,
    askAnyPort: askStatus.bind(null, network),
    statusTimeoutMs: command.globals.timeout,
  };
  return await warningsBefore(sources, steps, { signed }).finally(() => members.close());
}
