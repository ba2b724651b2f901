/**
 * `kv dev`: runs a whole cluster on this machine, one kv-server for each member of the newest known view. A killed
 * replica is not restarted, so that users see the cluster work without it; the console can start it again.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { knownMembers, knownView } from "../../client/files/known-cluster.ts";
import { readVariable } from "../../platform/environment.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import type { Member, View } from "../../protocol/ordering/view.ts";
import { Command } from "../input/command.ts";
import { chooseCluster, DEFAULT_DIRECTORY, globalsOf, requireFormat } from "../input/globals.ts";
import { programWord, sameCluster } from "../input/pasted.ts";
import { LocalReplicas } from "../local/local-replicas.ts";
import { isFree } from "../local/new-directory.ts";
import { addressesOf, firstTaken } from "../local/ports.ts";
import { exitText, lastLogMessage, type ReplicaExit, type ReplicaProcess } from "../local/replica-process.ts";
import { CommandExit, EXIT } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { printableText } from "../terminal/text.ts";
import { addClusterOptions, createCluster, type InitOptions, sizesText, toleranceWarning } from "./init.ts";

type DevOptions = Omit<InitOptions, "host">;

export function devCommand(io: Io): Command {
  return addClusterOptions(new Command("dev").description("run a local development cluster until Ctrl-C"))
    .helpText({
      notes:
        "If the directory does not exist, the command creates a new cluster in it, like kv init. An existing cluster keeps its data and\n" +
        "its settings. The command starts every replica whose directory DIR/replica-N exists. Logs are in DIR/replica-N/server.log.\n" +
        "Ctrl-C stops all replicas. kv ui shows the cluster in your browser, and can inject faults.",
      examples: [
        "kv dev",
        "kv dev --mirrored pub/ --dir mirrored",
        "kv dev --mode cft --dir three",
        "kv dev --replicas 7 --dir seven --base-port 7200",
      ],
    })
    .action(async (options: DevOptions, command: Command) => {
      requireFormat(globalsOf(command), ["simple"]);
      const view = await existingOrNew(options, io, command);
      const { here, elsewhere } = membersIn(options.dir, view);
      for (const { id, host, clientPort } of elsewhere) {
        const missing = join(options.dir, `replica-${id}`, "node.yaml");
        await writeOut(
          io,
          `replica ${id}  not started: ${missing} does not exist (its address is ${hostPort(host, clientPort)})\n`,
        );
      }
      await refuseTakenPorts(here, "start a new cluster with --dir DIR --base-port PORT");
      await runCluster({ view, members: here, directory: options.dir, io });
    });
}

export function membersIn(directory: string, { members }: View): { here: Member[]; elsewhere: Member[] } {
  const isHere = ({ id }: Member): boolean => existsSync(join(directory, `replica-${id}`, "node.yaml"));
  return { here: members.filter(isHere), elsewhere: members.filter((member) => !isHere(member)) };
}

/** The newest known view, with current addresses. Creates a cluster if the directory has none. */
async function existingOrNew(options: DevOptions, io: Io, command: Command): Promise<View> {
  const isNew = isFree(options.dir);
  if (isNew) {
    await writeOut(io, `creating ${options.dir}\n`);
    // Checked before the cluster exists, because --base-port cannot change its ports afterwards.
    const accept = ({ members }: ClusterFile): Promise<void> =>
      refuseTakenPorts(members, "choose others with --base-port");
    await createCluster({ ...options, host: "127.0.0.1" }, null, accept);
  }
  const choice = chooseCluster({ cluster: join(options.dir, "cluster.json") });
  const view = await knownView(choice);
  if (!isNew) refuseOther(view, choice.file, { options, command });
  const clients = choice.file.clients === "open" ? "open" : "listed";
  if (command.getOptionValueSource("clients") === "cli" && options.clients !== clients) {
    const why = `${options.dir} holds a cluster that was created with --clients ${clients}`;
    throw new QuorateError("DIRECTORY_EXISTS", `${why}; choose another directory with --dir`);
  }
  if (!isNew) await refuseUnmirrored(options, view);
  return { ...view, members: await knownMembers(choice) };
}

/** @throws QuorateError DIRECTORY_EXISTS if the cluster in the directory differs from the options */
function refuseOther(
  view: View,
  file: ClusterFile,
  { options, command }: { options: DevOptions; command: Command },
): void {
  const ports = [...file.members, ...view.members].map(({ clientPort }) => clientPort);
  if (command.getOptionValueSource("basePort") === "cli" && !ports.includes(options.basePort)) {
    const why = `the cluster in ${options.dir} keeps its ports`;
    throw new QuorateError("DIRECTORY_EXISTS", `${why}; omit --base-port, or choose another directory with --dir`);
  }
  const asked = options.replicas ?? view.n;
  if (asked !== view.n) {
    const why = `${options.dir} holds a cluster of ${view.n} replicas, not ${asked}`;
    throw new QuorateError("DIRECTORY_EXISTS", `${why}; choose another directory with --dir`);
  }
  if (command.getOptionValueSource("mode") === "cli" && options.mode !== view.mode) {
    const why = `${options.dir} holds a cluster in ${view.mode} mode, not ${options.mode}`;
    throw new QuorateError("DIRECTORY_EXISTS", `${why}; choose another directory with --dir`);
  }
  const { faultModel } = view;
  if (command.getOptionValueSource("faultModel") === "cli" && options.faultModel !== faultModel) {
    const why = `${options.dir} holds a cluster with the ${faultModel} fault model`;
    throw new QuorateError("DIRECTORY_EXISTS", `${why}; choose another directory with --dir`);
  }
}

/** @throws QuorateError DIRECTORY_EXISTS, CONFIG_INVALID */
async function refuseUnmirrored({ dir, mirrored }: DevOptions, view: View): Promise<void> {
  if (mirrored === undefined) return;
  const { readSettings } = await import("../../server/config.ts");
  for (const { id } of membersIn(dir, view).here) {
    const file = join(dir, `replica-${id}`, "node.yaml");
    const { node } = readSettings(file, { env: {} });
    if (mirrored.every((prefix) => node.mirrored.includes(prefix))) continue;
    const todo = `set mirrored: ${JSON.stringify(mirrored)} in each node.yaml, or choose another directory with --dir`;
    throw new QuorateError("DIRECTORY_EXISTS", `${file} does not mirror these prefixes; ${todo}`);
  }
}

/** @throws QuorateError PORT_IN_USE */
async function refuseTakenPorts(members: Parameters<typeof addressesOf>[0], otherwise: string): Promise<void> {
  const taken = await firstTaken(addressesOf(members));
  if (!taken) return;
  const { host, port, code } = taken;
  if (code !== "EADDRINUSE") {
    throw new QuorateError(
      "CONFIG_INVALID",
      `cannot listen on ${hostPort(host, port)} (${code}); kv dev runs every replica on this machine`,
    );
  }
  const todo = `stop the process that uses it (another kv dev?), or ${otherwise}`;
  throw new QuorateError("PORT_IN_USE", `port ${port} on ${host} is in use; ${todo}`, { host, port });
}

async function runCluster(options: {
  view: View;
  members: readonly Member[];
  directory: string;
  io: Io;
}): Promise<void> {
  const { view, members, directory, io } = options;
  const ids = members.map(({ id }) => id);
  const replicas = new LocalReplicas(ids, directory, {
    onReady: (id, process, readyLine) => io.stdout.write(readyText(id, process, readyLine)),
    onEnded: (id, exit, { retired, log }) => io.stdout.write(retired ? retiredText(id) : downText(id, exit, log)),
  });
  const asked = stopRequest();
  const { openDevControl } = await import("../../apps/console/index.ts");
  let control: Awaited<ReturnType<typeof openDevControl>> | null = null;
  try {
    const ready = await Promise.race([replicas.startAll(), asked.signal]);
    if (typeof ready === "object" && !ready.includes(true)) {
      throw new CommandExit(
        EXIT.USAGE,
        `no replica started; see the lines above and ${directory}/replica-N/server.log`,
      );
    }
    if (typeof ready === "object") {
      control = await openDevControl(directory, replicas, (text) => io.stderr.write(`kv: ${text}\n`));
      io.stdout.write(usageText(io, directory, view));
    }
    await Promise.race([asked.signal, replicas.allEnded]);
    if (!asked.wasAsked()) throw new CommandExit(EXIT.UNAVAILABLE, "all replicas have exited");
  } finally {
    if (replicas.running > 0) io.stdout.write("stopping\n");
    await Promise.all([replicas.stopAll(), control?.close()]);
    asked.release();
  }
}

function retiredText(id: number): string {
  return `replica ${id}  retired: it is no longer a member, and its secret keys are erased\n`;
}

function downText(id: number, exit: ReplicaExit, log: string): string {
  const said = exit.signal === null ? lastLogMessage(log) : null;
  return `replica ${id}  down: ${exitText(exit)}${said === null ? "" : `: ${printableText(said)}`} (log: ${log})\n`;
}

function readyText(id: number, replica: ReplicaProcess, readyLine: string): string {
  const address = /clients=(\S+)/.exec(readyLine)?.[1] ?? "";
  return `replica ${id}  ready  pid ${replica.pid}  ${address}\n`;
}

/** Resolves on the first SIGINT, SIGTERM or SIGHUP. Later signals are ignored while the replicas stop. */
function stopRequest(): { signal: Promise<"asked">; wasAsked: () => boolean; release: () => void } {
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
  let asked = false;
  const { promise: signal, resolve } = Promise.withResolvers<"asked">();
  const onSignal = (): void => {
    asked = true;
    resolve("asked");
  };
  for (const name of signals) process.on(name, onSignal);
  const release = (): void => {
    for (const name of signals) process.off(name, onSignal);
  };
  return { signal, wasAsked: () => asked, release };
}

function usageText(io: Io, directory: string, view: View): string {
  const kv = programWord("kv", io);
  // The printed commands need no --cluster if they find this cluster by default.
  const isDefault =
    directory === DEFAULT_DIRECTORY &&
    (readVariable(io.env, "KV_CLUSTER") ?? readVariable(io.env, "KV_CLUSTER_DATA")) === undefined;
  const cluster = isDefault ? "" : sameCluster({ cluster: join(directory, "cluster.json") });
  return [
    "",
    `${sizesText(view)}. In another terminal, in ${process.cwd()}:`,
    `  ${kv} put greeting hello${cluster}`,
    `  ${kv} get greeting${cluster}`,
    `  ${kv} status${cluster}`,
    `  ${kv} ui${cluster}`,
    "Ctrl-C stops all replicas.",
    ...(view.f === 0 ? [toleranceWarning(view)] : []),
    "",
  ].join("\n");
}
