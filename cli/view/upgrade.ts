/**
 * `kv view upgrade`: raises the cluster, one level at a time, to the newest level of this release. It first checks that
 * every member knows that level, because a level cannot be lowered.
 */

import { setTimeout as pause } from "node:timers/promises";
import { Command, Option } from "commander";
import { QuorateError } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { askerFor } from "../cluster/admin-port.ts";
import { followViews } from "../cluster/follow.ts";
import { networkOf } from "../cluster/network.ts";
import { knownAddresses } from "../cluster/session.ts";
import { chooseCluster, DEFAULT_TIMEOUT_MS, globalsOf, helpTail, requireFormat } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, type Network, writeOut } from "../terminal/io.ts";
import { ADMIN_KEY_OPTION, administered } from "./administrators.ts";
import { ask } from "./change.ts";
import { type Levels, levelsOf } from "./levels.ts";

const LOOK_AGAIN_MS = 200;

interface UpgradeOptions {
  readonly adminKey?: readonly string[];
  readonly without?: readonly ReplicaId[];
  readonly dryRun?: true;
  readonly yes?: true;
}

export function upgradeCommand(io: Io): Command {
  const parse = integerIn({ min: 0, max: 65_535 });
  return new Command("upgrade")
    .description("raise the level, so that the replicas use the new functions of their release")
    .option(...ADMIN_KEY_OPTION)
    .addOption(
      new Option(
        "--without <id...>",
        "replicas that are stopped and will start again with the new release; at most f",
      ).argParser((id, earlier: readonly ReplicaId[] | undefined) => [...(earlier ?? []), parse(id)]),
    )
    .option("--dry-run", "show what the change would do, but do not make it")
    .option("--yes", "do not ask for confirmation")
    .addHelpText(
      "after",
      helpTail({
        notes:
          "The level determines which commands all replicas can execute. First install the new release on every replica, then raise the\n" +
          "level. Before that, a replica can still go back to the earlier release; afterwards it cannot. A replica that does not know\n" +
          "the new level stops. It continues when you start the new release with its data.",
        json: '{"change":"raise the level","applied":true,"before":{"level":1},"after":{"level":2}}; with --dry-run "applied":false',
        examples: ["kv view upgrade --dry-run", "kv view upgrade --without 3"],
      }),
    )
    .action(async (options: UpgradeOptions, command: Command) => {
      const globals = globalsOf(command);
      const format = requireFormat(globals, ["simple", "json"]);
      const cluster = chooseCluster(globals);
      const identity = options.adminKey?.[0] ?? globals.identity;
      const network = await networkOf(io, await askerFor({ identity }, cluster));
      await followViews(globals, io, cluster);
      const view = reachedView(await knownAddresses(cluster));
      const timeoutMs = globals.timeout ?? DEFAULT_TIMEOUT_MS;
      const levels = await levelsOf(network, view, timeoutMs);
      const before = levels.inForce ?? FOUNDING_LEVEL;
      const say = (applied: boolean): string => {
        const change = {
          change: "raise the level",
          applied,
          before: { level: before },
          after: { level: LEVEL_NEWEST },
        };
        if (format === "json") return `${JSON.stringify(change)}\n`;
        return applied ? `level ${LEVEL_NEWEST}\n` : planText(before, options.without);
      };
      if (before >= LEVEL_NEWEST) {
        await writeOut(io, format === "json" ? say(false) : `level ${before} is in force: nothing to do\n`);
        return;
      }
      requireEverybody(view, levels, options.without ?? []);
      if (options.dryRun) return await writeOut(io, say(false));
      io.stderr.write(planText(before, options.without));
      if (!options.yes) await ask(io);
      await administered({ globals, io, cluster, adminKey: options.adminKey }, async (administration) => {
        for (let level = before + 1; level <= LEVEL_NEWEST; level++) {
          // A failed request may still have taken effect; the members' reports tell.
          const done = (): Promise<boolean> => reached(network, view, { level, timeoutMs });
          await administration.upgrade(level).catch(async (error: unknown) => {
            if (!(error instanceof QuorateError) || !(await done())) throw error;
          });
        }
      });
      await writeOut(io, say(true));
    });
}

function planText(before: number, without: readonly ReplicaId[] = []): string {
  const down = without.map((id) => `note: replica ${id} must start again with this release\n`).join("");
  const notes = "note: afterwards no replica can go back to an earlier release, and kv snapshot needs this release\n";
  return `level ${before} -> ${LEVEL_NEWEST}\n${notes}${down}`;
}

/** @throws CommandExit (usage); QuorateError LEVEL_UNKNOWN, or QUORUM_UNAVAILABLE if a member does not answer */
function requireEverybody(view: View, { newest }: Levels, without: readonly ReplicaId[]): void {
  const stranger = without.find((id) => !memberOf(view, id));
  if (stranger !== undefined) throw usageError(`--without ${stranger}: this replica is not a member`);
  if (new Set(without).size > view.f) {
    throw usageError(`--without names ${without.length} replicas, but at most ${view.f} may be missing (f)`);
  }
  const asked = view.members.map(({ id }) => id).filter((id) => !without.includes(id));
  const old = asked.filter((id) => (newest.get(id) ?? LEVEL_NEWEST) < LEVEL_NEWEST);
  if (old.length > 0) {
    const message = `${named(old)} a release that does not know level ${LEVEL_NEWEST}; install the new one there first`;
    throw new QuorateError("LEVEL_UNKNOWN", message, { level: LEVEL_NEWEST, replicas: old });
  }
  const silent = asked.filter((id) => !newest.has(id));
  if (silent.length === 0) return;
  const todo = "start it, or use --without if it will start again with the new release";
  const message = `replica ${silent.join(", ")} does not answer at its client port or admin port (kv status shows why), so it is not known which level it supports; ${todo}`;
  throw new QuorateError("QUORUM_UNAVAILABLE", message, { replicas: silent });
}

function named(ids: readonly ReplicaId[]): string {
  return ids.length === 1 ? `replica ${ids[0]} runs` : `replicas ${ids.join(", ")} run`;
}

async function reached(network: Network, view: View, wanted: { level: number; timeoutMs: number }): Promise<boolean> {
  const end = performance.now() + wanted.timeoutMs;
  for (;;) {
    if (((await levelsOf(network, view)).inForce ?? FOUNDING_LEVEL) >= wanted.level) return true;
    if (performance.now() >= end) return false;
    await pause(LOOK_AGAIN_MS);
  }
}
