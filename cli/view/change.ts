/** A change of the view for `kv view`: the common options, and the steps from the user's request to the next view. */

import { Command } from "commander";
import { askerOf } from "../../client/admin/admin-port.ts";
import type { Network } from "../../client/admin/network.ts";
import type { ViewAdministration } from "../../client/admin/view-administration.ts";
import { type ClusterChoice, viewStoreOf } from "../../client/files/known-cluster.ts";
import { type Plan, planOf } from "../../client/governance/plan.ts";
import type { KeyName } from "../../client/governance/steps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { reachedMembers, reachedView } from "../../protocol/membership/address-list.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { type Change, encodeInvitation, type Ready } from "../../protocol/membership/reconfiguration.ts";
import { type Member, memberOf, type View } from "../../protocol/ordering/view.ts";
import { networkOf } from "../cluster/session.ts";
import {
  chooseCluster,
  DEFAULT_TIMEOUT_MS,
  type Globals,
  globalsOf,
  helpTail,
  requireFormat,
} from "../input/globals.ts";
import { programWord, sameCluster } from "../input/pasted.ts";
import { ask } from "../terminal/ask.ts";
import { parseDurationMs, parseValidityMs } from "../terminal/duration.ts";
import { type Format, type Io, writeErr, writeOut, writeVerbatim } from "../terminal/io.ts";
import { waitingLines } from "../terminal/progress.ts";
import { ADMIN_KEY_OPTION, administered, administratorsOf, SIGN_ONLY_OPTION } from "./administrators.ts";
import { HANDED_ROUND_MS, writeOrderFile } from "./order-file.ts";
import { planText, viewText } from "./text.ts";

const VALID_MS = 10 * 60_000;
/** Time limit for asking the members for the current view, while `kv` waits for a replica. */
const FOLLOW_MS = 2_000;

export interface ChangeOptions {
  readonly adminKey?: readonly string[];
  readonly dryRun?: true;
  readonly yes?: true;
  readonly validFor?: number;
  readonly wait?: number;
  readonly signOnly?: string;
}

/** What the user wants, as a function of the current view. */
export interface Intent {
  /** `ready` is the replica's READY, if the change needs one. */
  change(view: View, ready: Ready | null): Change;
  /** The member that signs the READY, with the keys and address that it will have. Null if no READY is needed. */
  readonly joins: ((view: View) => Member) | null;
  /** The replica must fetch the state before it signs the READY. */
  readonly invited: boolean;
  /** They are given first, so that nothing changes if the level has no names. */
  readonly names?: readonly KeyName[];
}

export function changeCommand(name: string, description: string, examples: readonly string[]): Command {
  return new Command(name)
    .description(description)
    .option(...ADMIN_KEY_OPTION)
    .option("--dry-run", "show what the change would do, but do not make it")
    .option("--yes", "do not ask for confirmation")
    .option(
      "--valid-for <duration>",
      "how long the signed change is valid (default: 10m; with --propose 7d, with --sign-only 24h; at most 30d)",
      parseValidityMs,
    )
    .option(...SIGN_ONLY_OPTION)
    .addHelpText(
      "after",
      helpTail({
        json:
          '{"change":"add replica 4 at …","applied":true,"before":{"view":0,"n":4,"f":1,"quorum":3,"mayStop":1},' +
          '"after":{…}}; with --dry-run "applied":false; with --sign-only {"file","signatures":1,"needed":2}; ' +
          "with --propose as kv proposal show",
        examples,
      }),
    );
}

export function withWait(command: Command): Command {
  return command.option(
    "--wait <duration>",
    "how long to wait until the replica is ready (default: 10m)",
    parseDurationMs,
  );
}

/** A change that needs no READY. */
export function unattended(change: (view: View) => Change): Intent {
  return { change, joins: null, invited: false };
}

/** Shows the plan, asks the user, waits until the replica is ready, then signs and submits the change. */
export async function applied(io: Io, command: Command, options: ChangeOptions, intent: Intent): Promise<void> {
  const globals = globalsOf(command);
  const format = requireFormat(globals, ["simple", "table", "json"]);
  const cluster = chooseCluster(globals);
  const { signOnly } = options;
  const administrators = await administratorsOf(cluster, options.adminKey);
  const network = await networkOf(io, askerOf(cluster.file.clusterId, administrators[0]));
  const administration = await administrationOf({
    globals,
    cluster,
    network,
    options,
    administrators,
    partial: signOnly !== undefined,
  });
  const planned = (): Plan => {
    const { view } = administration;
    return planOf(nodeCrypto, view, intent.change(view, null), reachedMembers(administration.known));
  };
  try {
    let plan = planned();
    if (options.dryRun) {
      await writeOut(io, format === "json" ? planJson(plan, false) : planText(plan));
      return;
    }
    writeErr(io, planText(plan));
    if (!options.yes) await ask(io, [plan.text]);
    const replan = async (): Promise<void> => {
      // A new view needs new consent. This is a loop because the view may change again while the user reads.
      while (administration.view.id !== plan.view) {
        plan = planned();
        writeErr(io, planText(plan));
        if (!options.yes) await ask(io, [plan.text]);
      }
    };
    const waiting = { administration, network, intent, waitMs: options.wait, replan };
    const invites = intent.invited && administrators.length < administration.view.administratorThreshold;
    if (signOnly !== undefined && invites && intent.joins && !(await isReady(io, waiting))) {
      const signed = administration.signedStep({
        type: "invite",
        body: encodeInvitation(intent.joins(administration.view)),
      });
      writeOrderFile(signOnly, administration.view.cluster, { type: "statement", signed });
      writeErr(io, TWO_ROUNDS);
      return await writeVerbatim(io, handedOnText(signOnly, administration.view, { ...signed, io, globals }));
    }
    const { names = [] } = intent;
    if (names.length > 0) {
      await administered({ globals, io, cluster, adminKey: options.adminKey }, async (naming) => {
        for (const { key, name } of names) await naming.name(key, name);
      });
    }
    const ready = await readyFor(io, waiting);
    await replan();
    const change = intent.change(administration.view, ready);
    if (signOnly !== undefined) {
      const signed = administration.signed(change, ready?.instance ?? 0);
      writeOrderFile(signOnly, administration.view.cluster, { type: "statement", signed });
      return await writeVerbatim(io, handedOnText(signOnly, administration.view, { ...signed, io, globals }));
    }
    const next = await administration.reconfigure(change, ready?.instance ?? 0);
    await writeOut(io, format === "json" ? planJson(plan, true) : appliedText(next, format));
  } finally {
    await administration.close();
  }
}

const TWO_ROUNDS =
  "note: the replica needs the state first, so the file has only its invitation. When that is signed, run this command again.\n" +
  "note: from level 6 on, --propose needs only one round\n";

/** Asks once. */
async function isReady(io: Io, waiting: Parameters<typeof readyFor>[1]): Promise<boolean> {
  try {
    await readyFor(io, { ...waiting, intent: { ...waiting.intent, invited: false }, waitMs: 0 });
    return true;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "TIMEOUT") return false;
    throw error;
  }
}

export function handedOnText(
  file: string,
  { administratorThreshold: needed }: View,
  options: { readonly signatures: readonly unknown[]; readonly io: Io; readonly globals: Globals },
): string {
  const { signatures, io, globals } = options;
  const have = signatures.length;
  if (globals.output === "json") return `${JSON.stringify({ file, signatures: have, needed })}\n`;
  const sign = `${programWord("kv", io)} sign ${shellPath(file)}`;
  const todo =
    have < needed
      ? `give it to another administrator, who runs: ${sign}`
      : `these are enough; to make the change, run: ${sign}${sameCluster(globals)}`;
  return `${file} has ${have} of the ${needed} signatures that it needs; ${todo}\n`;
}

function appliedText(view: View, format: Format): string {
  if (format === "table") return viewText(view, null);
  return `view ${view.id}: n=${view.n} f=${view.f} quorum=${view.quorum}\n`;
}

function planJson({ text, view, before, after }: Plan, done: boolean): string {
  const sizes = { before: { view, ...before }, after: { view: view + 1, ...after } };
  return `${JSON.stringify({ change: text, applied: done, ...sizes })}\n`;
}

/** Null if the change needs no READY. @throws QuorateError TIMEOUT */
export async function readyFor(
  io: Io,
  options: {
    administration: ViewAdministration;
    network: Network;
    intent: Intent;
    waitMs: number | undefined;
    /** One that others have signed too. Then any READY will do, because the change is signed later. */
    invitation?: Uint8Array;
    /** Checks the plan against the current view. @throws QuorateError REFUSED if the change has become impossible */
    replan(): Promise<void>;
  },
): Promise<Ready | null> {
  const { administration, network, intent, waitMs, replan, invitation } = options;
  const { joins, invited } = intent;
  if (!joins) return null;
  const { readiness } = await import("../../client/admin/readiness.ts");
  const { systemClock } = await import("../../client/base/clock.ts");
  const { askStatus, requireLevel } = await import("./levels.ts");
  const { askingOver } = await import("../../client/admin/member-ports.ts");
  const { recoveryText } = await import("../cluster/status-text.ts");
  const line = waitingLines(io);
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
      await replan();
      const member = joins(view);
      const reached = reachedView(administration.known);
      const at = memberOf(reached, member.id) ?? member;
      await requireLevel(network, reached, at);
      return {
        view: reached,
        member,
        at,
        invitation: invitation ?? (invited ? administration.invitation(member) : null),
      };
    },
    accepts: (ready) =>
      invitation !== undefined || administration.accepts(intent.change(administration.view, ready), ready.instance),
    waitMs,
    onProgress: line.say,
  });
  return await waiting.finally(line.erase);
}

export async function administrationOf(options: {
  globals: Globals;
  cluster: ClusterChoice;
  network: Network;
  options: Pick<ChangeOptions, "adminKey" | "validFor">;
  /** By default read from the key files that the options name. */
  administrators?: readonly [Identity, ...Identity[]];
  /** Other administrators will add their signatures on their own machines. */
  partial: boolean;
}): Promise<ViewAdministration> {
  const { globals, cluster, network, partial } = options;
  const { adminKey, validFor = partial ? HANDED_ROUND_MS : VALID_MS } = options.options;
  const administrators = options.administrators ?? (await administratorsOf(cluster, adminKey));
  const { ViewAdministration } = await import("../../client/admin/view-administration.ts");
  const { systemClock } = await import("../../client/base/clock.ts");
  const { SessionNumbers } = await import("../../client/requests/session-opening.ts");
  return await ViewAdministration.open({
    cluster: clusterOf(nodeCrypto, cluster.file),
    administrators,
    crypto: nodeCrypto,
    transport: network.transport,
    clock: systemClock(),
    numbers: new SessionNumbers(),
    store: viewStoreOf(cluster),
    timeoutMs: globals.timeout ?? DEFAULT_TIMEOUT_MS,
    validMs: validFor,
    partial,
  });
}
