/**
 * The confirmation prompt before a change that may alter the view. If the change would stop the cluster, a user at a terminal is
 * asked even with `--yes`. Without a terminal there is only a warning, so scripts keep working.
 */
import { STOPS_CLUSTER } from "../../client/governance/absence.ts";
import type { Finding } from "../../client/governance/review.ts";
import { ask } from "../terminal/ask.ts";
import { writeReport } from "../terminal/io.ts";
import type { Invocation } from "./connection.ts";
import type { ProposeOptions } from "./options.ts";
import { warningsText } from "./text.ts";

const STOPS = "THIS CHANGE WOULD STOP THE CLUSTER; read the warning above";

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

/** @throws CommandExit (usage) unless the user consents */
export async function requireConsent(
  invocation: Invocation,
  { yes, force }: ProposeOptions,
  { warnings, summary, asks = true, ...words }: Question,
): Promise<void> {
  const { io } = invocation;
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
  if (!stops(warnings) || warned.has(invocation)) return;
  writeReport(invocation.io, "stderr", warningsText(warnings));
  await requireConsent(invocation, options, { warnings, summary: () => [summary], asks: false });
}
