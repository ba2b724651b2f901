/**
 * The fan-out limit: the throughput without consensus or disk. An echo process stands in for each replica, with as many
 * clients and connections as in the benchmark.
 */

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { systemClock } from "../../client/base/clock.ts";
import { wsTransport } from "../../client/transports/transport-ws.ts";
import { fromHex } from "../../protocol/base/bytes.ts";
import { assert, QuorateError } from "../../protocol/base/errors.ts";
import { type PublicKeys, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { encodeCommand } from "../../protocol/store/commands.ts";
import { programCommand, siblingProgram } from "../local/replica-process.ts";
import { EchoClient } from "./echo-client.ts";
import { ECHO_CLUSTER } from "./echo-replies.ts";
import { type Operation, resultBytesOf, sampleCommand, type Workload } from "./workload.ts";

const START_MS_MAX = 15_000;

export interface FanOutLimit {
  /** One operation for each client. */
  readonly operations: readonly Operation[];
  close(): Promise<void>;
}

interface EchoProcess {
  readonly port: number;
  readonly keys: PublicKeys;
  stop(): Promise<void>;
}

/** @throws QuorateError QUORUM_UNAVAILABLE when the echo processes do not start */
export async function openFanOutLimit(options: {
  cluster: Cluster;
  workload: Workload;
  clients: number;
  connections: number;
  orderedReads: boolean;
}): Promise<FanOutLimit> {
  const { cluster, workload, clients, connections, orderedReads } = options;
  const resultBytes = resultBytesOf(workload);
  const processes: EchoProcess[] = [];
  const echoClients: EchoClient[] = [];
  const close = async (): Promise<void> => {
    await Promise.all(echoClients.map((client) => client.close()));
    await Promise.all(processes.map((echo) => echo.stop()));
  };
  try {
    for (const { id } of cluster.view.members) processes.push(await startEcho(id, resultBytes));
    const echoCluster = echoClusterOf(cluster, processes);
    const command = encodeCommand(sampleCommand(workload));
    const kind = workload.type === "mix" && workload.mix.put === 0 && !orderedReads ? "unordered" : "ordered";
    for (let index = 0; index < connections; index++) {
      const clock = systemClock();
      echoClients.push(
        new EchoClient({ cluster: echoCluster, transport: wsTransport, clock, command, kind, session: index + 1 }),
      );
    }
    await allComplete(echoClients);
  } catch (error) {
    await close();
    throw error;
  }
  const operations = Array.from({ length: clients }, (_, index): Operation => {
    const client = echoClients[index % connections];
    assert(client, "every client has a connection");
    return client.operation;
  });
  return { operations, close };
}

async function allComplete(clients: readonly EchoClient[]): Promise<void> {
  const deadline = performance.now() + START_MS_MAX;
  await Promise.all(clients.map((client) => client.ready(START_MS_MAX)));
  while (!clients.every((client) => client.complete)) {
    if (performance.now() > deadline)
      throw new QuorateError("QUORUM_UNAVAILABLE", "the echo processes are not responding");
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

function echoClusterOf(cluster: Cluster, processes: readonly EchoProcess[]): Cluster {
  const members = cluster.view.members.map((member, position) => ({
    ...member,
    ...processes[position]?.keys,
    host: "127.0.0.1",
    clientPort: processes[position]?.port ?? 0,
  }));
  return { ...cluster, id: ECHO_CLUSTER, view: { ...cluster.view, id: 0, cluster: ECHO_CLUSTER, members } };
}

function startEcho(replica: number, resultBytes: number): Promise<EchoProcess> {
  const [file, ...args] = programCommand(siblingProgram("../bench/echo-server"));
  const child = spawn(file, [...args, String(replica), String(resultBytes)], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  child.stdin.on("error", () => {});
  const exited = new Promise<void>((resolve) => {
    child.once("exit", () => resolve());
    child.once("error", () => resolve());
  });
  const stop = async (): Promise<void> => {
    child.kill("SIGKILL");
    await exited;
  };
  return new Promise((resolve, reject) => {
    const failed = (): void => reject(new QuorateError("QUORUM_UNAVAILABLE", "an echo process did not start"));
    void exited.then(failed);
    createInterface({ input: child.stdout }).once("line", (line) => {
      const [, port, keys] = /^port (\d+) keys ([0-9a-f]{128})$/.exec(line) ?? [];
      if (port && keys) return resolve({ port: Number(port), keys: publicKeysFrom(fromHex(keys)), stop });
      child.kill("SIGKILL");
      failed();
    });
  });
}
