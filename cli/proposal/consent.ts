/**
 * The confirmation prompt before a change that may alter the view. If the change would stop the cluster, a user at a terminal is
 * asked even with `--yes`. Without a terminal there is only a warning, so scripts keep working. A stop that may be permanent
 * needs `--force`.
 */
import { STOPS_CLUSTER, STRANDS_CLUSTER } from "../../client/governance/absence.ts";
import type { Finding } from "../../client/governance/review.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { type Change, decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import { ask } from "../terminal/ask.ts";
import { writeReport } from "../terminal/io.ts";
import type { Invocation } from "./connection.ts";
import type { ProposeOptions } from "./options.ts";
import type { Signing } from "./signing.ts";
import { warningsText } from "./text.ts";

const STOPS = "THIS CHANGE WOULD STOP THE CLUSTER; read the warning above";
const STRANDS =
  "this change could stop the cluster permanently; wait until kv status shows that the absent members vote, or replace them; for a new replica, repeat the command that invites it; to proceed anyway, add --force";

/** Commands that have already warned that the cluster would stop. */
const warned = new WeakSet<Invocation>();

interface Question {
  /** Warnings that were already printed. */
  readonly warnings: readonly Finding[];
  readonly summary: () => readonly string[] | Promise<readonly string[]>;
  /** False if the change normally needs no confirmation. */
  readonly asks?: boolean;
  readonly question?: string;
  readonly otherwise?: string;
}

const stops = (warnings: readonly Finding[]): boolean => warnings.some(({ code }) => code === STOPS_CLUSTER);
const strands = (warnings: readonly Finding[]): boolean => warnings.some(({ code }) => code === STRANDS_CLUSTER);

/** @throws CommandExit (usage) unless the user consents; QuorateError REFUSED */
export async function requireConsent(
  invocation: Invocation,
  { yes, force }: ProposeOptions,
  { warnings, summary, asks = true, ...words }: Question,
): Promise<void> {
  const { io } = invocation;
  if (strands(warnings) && !force) throw new QuorateError("REFUSED", STRANDS, { reason: STRANDS_CLUSTER });
  const isGrave = stops(warnings);
  // With stderr redirected, the prompt would be invisible.
  const insists = isGrave && io.stdin.isTTY && io.stderr.isTTY && !(yes && force);
  if (insists || (asks && !yes)) await ask(io, [...(await summary()), ...(isGrave ? [STOPS] : [])], words);
  if (isGrave) warned.add(invocation);
}

/** Checks again just before the change is sent, because a member may have stopped in the meantime. */
export async function requireConsentToStop(
  invocation: Invocation,
  options: ProposeOptions,
  warnings: readonly Finding[],
  summary = "change the view",
): Promise<void> {
  if (!stops(warnings) || (warned.has(invocation) && (options.force || !strands(warnings)))) return;
  writeReport(invocation.io, "stderr", warningsText(warnings));
  await requireConsent(invocation, options, { warnings, summary: () => [summary], asks: false });
}

/** Repeats the check after the wait for a READY, and before a change of f. */
export async function requireConsentToOrder({ invocation, options, absence }: Signing, change: Change): Promise<void> {
  if ("ready" in change || change.type === "setF")
    await requireConsentToStop(invocation, options, await absence(change, { justReady: true }));
}

/** A signer can take minutes, in which a member or the joiner may stop. */
export async function requireConsentAfterSigner(signing: Signing, { type, body }: Step): Promise<void> {
  const { invocation, options, absence } = signing;
  if (signing.administration.hasSigner && type === "reconfigure")
    await requireConsentToStop(invocation, options, await absence(decodeReconfiguration(body).change));
}
