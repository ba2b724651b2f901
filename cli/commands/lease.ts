/** `kv lease`: grants, renews, revokes and lists leases. */

import { setTimeout as pause } from "node:timers/promises";
import { Argument } from "commander";
import type { LeaseState } from "../../client/base/kv-types.ts";
import type { LeaseId } from "../../client/base/lease.ts";
import { expected } from "../../client/base/results.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import { isNoAnswer, withLastingKv } from "../cluster/lasting.ts";
import { type BytesKv, withKv } from "../cluster/session.ts";
import { settledWrite } from "../cluster/settled-write.ts";
import { Command } from "../input/command.ts";
import { parseTtl } from "../input/durations.ts";
import { globalsAndFormat, globalsOf } from "../input/globals.ts";
import { parseLease } from "../input/numbers.ts";
import { type Format, type Io, writeOut } from "../terminal/io.ts";
import { writeLines } from "../terminal/lines.ts";
import { deletedRangeText } from "../terminal/result-text.ts";
import { tableText } from "../terminal/text.ts";

export function leaseCommand(io: Io): Command {
  return new Command("lease")
    .description("manage leases, which give keys a time to live (TTL)")
    .helpText({ examples: ["kv lease grant 60", "kv lease list"] })
    .addCommand(grantCommand(io))
    .addCommand(keepCommand(io))
    .addCommand(revokeCommand(io))
    .addCommand(listCommand(io));
}

const idArgument = (): Argument => new Argument("<id>", "lease id, as printed by kv lease grant").argParser(parseLease);

interface Granted {
  readonly id: LeaseId;
  readonly seconds: number;
}

function grantCommand(io: Io): Command {
  return new Command("grant")
    .description("create a lease")
    .argument("<duration>", `TTL, such as 60 or 10m; at least ${LEASE_SECONDS_MIN} seconds`, parseTtl)
    .helpText({
      notes:
        "The command does not renew the lease. Attach keys with kv put --lease ID, and keep the lease alive with kv lease keep ID.",
      json: '{"id":"00000000075bcd15","seconds":60}',
      examples: ["kv lease grant 60", "id=$(kv lease grant 60 -o raw) && kv put worker/7 ready --lease $id"],
    })
    .action(async (seconds: number, _options: object, command: Command) => {
      const globals = globalsOf(command);
      const lease = await withKv(globals, io, (kv) => settledWrite<Granted>(kv, kv.lease(seconds), grantedOf));
      await writeOut(io, leaseText(globals.output, lease));
    });
}

function grantedOf(result: StoreResult): Granted {
  const { id, seconds } = expected("leaseGranted")(result);
  return { id: hex(id), seconds };
}

export function leaseText(format: Format, { id, seconds }: Granted): string {
  if (format === "raw") return id;
  if (format === "json") return `${JSON.stringify({ id, seconds })}\n`;
  if (format === "table") return tableText(["LEASE", "SECONDS"], [[id, String(seconds)]]);
  return `lease ${id} seconds ${seconds}\n`;
}

function keepCommand(io: Io): Command {
  return new Command("keep")
    .description("keep a lease alive until Ctrl-C")
    .addArgument(idArgument())
    .option("--once", "renew the lease once and exit")
    .helpText({
      notes:
        "On Ctrl-C the command exits with code 0, and the lease expires after its TTL. Exit code 4 if the lease no longer exists.",
      json: 'one line after the first renewal, {"id":"00000000075bcd15","seconds":60}',
      examples: ["kv lease keep 00000000075bcd15", "kv lease keep 00000000075bcd15 --once"],
    })
    .action(async (id: LeaseId, options: { once?: true }, command: Command) => {
      const globals = globalsOf(command);
      const renewed = async (kv: BytesKv, signal?: AbortSignal): Promise<number> => {
        const seconds = await kv.renewLease(id, { signal });
        await writeOut(io, leaseText(globals.output, { id, seconds }));
        return seconds;
      };
      if (options.once) await withKv(globals, io, renewed);
      else {
        await withLastingKv(globals, io, async (kv, { asked }) =>
          keepOn(() => kv.renewLease(id, { signal: asked }), await renewed(kv, asked), asked),
        );
      }
    });
}

/** Renewals per TTL. */
const RENEWALS = 3;
const PAUSE_MS_MAX = 24 * 60 * 60 * 1000;
const RETRY_MS = 1_000;

/**
 * Renews a lease until the signal aborts.
 * @throws QuorateError if the lease has ended, or no renewal succeeded for a full TTL
 */
export async function keepOn(renew: () => Promise<number>, seconds: number, asked: AbortSignal): Promise<void> {
  const until = (ms: number) => pause(ms, undefined, { signal: asked }).catch(() => {});
  const periodMs = Math.min((1_000 * seconds) / RENEWALS, PAUSE_MS_MAX);
  let renewedAt = performance.now();
  await until(periodMs);
  while (!asked.aborted) {
    const sentAt = performance.now();
    try {
      await renew();
      renewedAt = sentAt;
      await until(periodMs);
    } catch (error) {
      const isLate = performance.now() - renewedAt > 1_000 * seconds;
      if (isLate || !isNoAnswer(error)) throw error;
      await until(RETRY_MS);
    }
  }
}

function revokeCommand(io: Io): Command {
  return new Command("revoke")
    .description("revoke a lease and delete its keys")
    .addArgument(idArgument())
    .option("--owner <client>", "only if the lease belongs to this client, as shown by kv lease list")
    .helpText({
      notes:
        "Allowed for the lease's owner, its party's main client, and clients with all rights. If the owner chose the lease id, the\n" +
        "others must pass --owner. Keys with --ttl share their leases, so such a lease always needs --owner; to end one\n" +
        "key early, use kv delete.",
      json: '{"deleted":3,"revision":"17"}',
      examples: ["kv lease revoke 00000000075bcd15"],
    })
    .action(async (id: LeaseId, { owner }: { owner?: string }, command: Command) => {
      const globals = globalsOf(command);
      const outcome = await withKv(globals, io, (kv) =>
        settledWrite(kv, kv.revokeLease(id, owner === undefined ? {} : { owner }), (result) => {
          const { deleted, revision } = expected("leaseRevoked")(result);
          return { deleted, revision: BigInt(revision) };
        }),
      );
      await writeOut(io, deletedRangeText(globals.output, outcome));
    });
}

function listCommand(io: Io): Command {
  return new Command("list")
    .description("list the leases of all clients (needs all rights) or, for a main client, of its party")
    .helpText({
      notes: "-o simple prints the lease id, its TTL, the remaining seconds and the owner, separated by tabs.",
      json: 'one line per lease, {"id":"00000000075bcd15","seconds":60,"leftMs":41200,"owner":"<client id>"}',
      examples: ["kv lease list", "kv lease list -o table"],
    })
    .action(async (_options: object, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json", "table"]);
      await withKv(globals, io, (kv) => writeLeases(io, format, kv.leases()));
    });
}

export async function writeLeases(
  io: Io,
  format: "simple" | "json" | "table",
  leases: AsyncIterable<LeaseState>,
): Promise<void> {
  const cells = ({ id, seconds, leftMs, owner }: LeaseState): string[] => {
    return [id, String(seconds), String(Math.floor(leftMs / 1_000)), owner];
  };
  if (format === "table")
    return await writeOut(io, tableText(["LEASE", "SECONDS", "LEFT", "CLIENT"], await Array.fromAsync(leases, cells)));
  const json = ({ id, seconds, leftMs, owner }: LeaseState) => JSON.stringify({ id, seconds, leftMs, owner });
  await writeLines(io, leases, format === "json" ? json : (lease) => cells(lease).join("\t"));
}
