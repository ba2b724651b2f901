/**
 * A disposable cluster for an application's tests, in Vitest, Jest or `node:test`. Its replicas are real, and run in
 * one child process, with free loopback ports and a temporary directory. So test files can run in parallel. The process
 * and the directory also disappear if the test's process is killed.
 *
 * Fake timers stop a connection's timeouts and lease renewals, so use real ones while it is open.
 * @example
 * ```js
 * const { startTestCluster } = require("quorate/testing");
 *
 * let cluster;
 * beforeAll(async () => {
 *   cluster = await startTestCluster();
 * }, 60_000);
 * afterAll(() => cluster?.stop());
 *
 * test("stores a value while a replica is down", async () => {
 *   const kv = await cluster.connect();
 *   await cluster.stopReplica(3);
 *   await kv.put("color", "red");
 *   await cluster.startReplica(3);
 *   expect((await kv.get("color")).value).toBe("red");
 * }, 60_000);
 * ```
 */
import { spawn } from "node:child_process";
import { rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { withAnySignal } from "../client/base/cancelling.ts";
import { checkOptions } from "../client/base/options.ts";
import { type ConnectOptions, connect, type Kv, QuorateError } from "../client/index.ts";
import { exitText, programCommand, siblingProgram } from "./local/replica-process.ts";
import type { TestAnswer, TestRequest } from "./local/test-requests.ts";

/** Options of `startTestCluster()`. */
export interface TestClusterOptions {
  /** 4 by default, of which one may be down. A single replica starts faster. */
  readonly replicas?: number | undefined;
  /**
   * With "listed", the default, keys other than `client.key` need a grant. With "open", every key may do everything.
   */
  readonly clients?: "open" | "listed" | undefined;
}

/** A running cluster. `await using` stops it. */
export interface TestCluster extends AsyncDisposable {
  /**
   * Has the files that `kv init` writes, such as `client.key` and `admin.key`, and the logs in `replica-N/server.log`.
   */
  readonly directory: string;
  /** The path of `cluster.json`, for the `cluster` option of `connect`. */
  readonly clusterFile: string;
  /** The variables with which `kv` and `optionsFromEnvironment` find this cluster. */
  readonly env: { readonly KV_CLUSTER: string; readonly KV_IDENTITY: string };
  /**
   * Opens a connection, which `stop` closes, even while it still waits for a quorum. It takes the options of `connect`.
   */
  connect<T = string>(options?: Omit<ConnectOptions<T>, "cluster">): Promise<Kv<T>>;
  /** Stops a replica, which keeps its data and its ports. Ids begin at 0, which is the first leader. */
  stopReplica(id: number): Promise<void>;
  /** Starts a stopped replica. If a quorum is then running, it waits until the replica votes. */
  startReplica(id: number): Promise<void>;
  /** Closes the connections, stops the replicas and deletes the directory. Further calls do nothing. */
  stop(): Promise<void>;
}

/**
 * Starts a new, empty cluster, and resolves when all its replicas vote.
 * @throws QuorateError INVALID_ARGUMENT, PORT_IN_USE; TIMEOUT after a minute; CLOSED if the cluster's process exits
 * @example
 * ```ts
 * await using cluster = await startTestCluster();
 * const kv = await cluster.connect();
 * ```
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkOptions("startTestCluster", options, { replicas: true, clients: true });
  const { replicas = 4, clients = "listed" } = options;
  const { ask, end } = startProcess();
  const directory = await ask({ type: "create", replicas, clients }).catch(async (error: unknown) => {
    await end();
    throw error;
  });
  const clusterFile = join(directory, "cluster.json");
  const connections: Promise<{ close(): Promise<unknown> }>[] = [];
  let stopped: Promise<void> | undefined;
  const stopping = new AbortController();
  const release = async (): Promise<void> => {
    stopping.abort();
    await Promise.allSettled(connections.map(async (connection) => (await connection).close()));
    await end();
    // The process deletes its folder itself, unless it was killed.
    rmSync(dirname(directory), { recursive: true, force: true });
  };
  const stop = (): Promise<void> => (stopped ??= release());
  return {
    directory,
    clusterFile,
    env: { KV_CLUSTER: clusterFile, KV_IDENTITY: join(directory, "client.key") },
    async connect<T>(own?: Omit<ConnectOptions<T>, "cluster">): Promise<Kv<T>> {
      if (stopped) throw hasStopped();
      const connection = withAnySignal([own?.signal, stopping.signal], (signal) =>
        connect<T>({ ...own, cluster: clusterFile, signal }),
      );
      connections.push(connection);
      return await connection.catch((error: unknown) => Promise.reject(stopped ? hasStopped() : error));
    },
    stopReplica: async (id) => void (await ask({ type: "stop", id })),
    startReplica: async (id) => void (await ask({ type: "start", id })),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

function hasStopped(): QuorateError {
  return new QuorateError("CLOSED", "the test cluster has stopped");
}

/** Uses no timer, because tests may fake them. `ask` resolves with the cluster's directory. */
function startProcess(): { ask(request: TestRequest): Promise<string>; end(): Promise<void> } {
  const [file, ...args] = programCommand(siblingProgram("../testing-process"));
  // In its own process group, it can still clean up after a test runner's group was killed.
  const child = spawn(file, args, { stdio: ["ignore", "ignore", "inherit", "ipc"], detached: true, windowsHide: true });
  const exited = new Promise<string>((resolve) => {
    child.on("exit", (code, signal) => resolve(exitText({ code, signal })));
    child.on("error", ({ message }) => resolve(message));
  });
  const waiting: ((answer: TestAnswer) => void)[] = [];
  child.on("message", (answer: TestAnswer) => waiting.shift()?.(answer));
  return {
    async ask(request) {
      child.ref();
      const answered = new Promise<TestAnswer>((resolve) => waiting.push(resolve));
      // If sending fails, the process is exiting.
      if (child.connected) child.send(request, () => {});
      const answer = await Promise.race([answered, exited]);
      if (typeof answer === "string") throw new QuorateError("CLOSED", `the test cluster has stopped (${answer})`);
      if (waiting.length === 0 && child.connected) {
        // A forgotten cluster must not keep the test's process alive.
        child.unref();
        child.channel?.unref();
      }
      if ("code" in answer) throw new QuorateError(answer.code, answer.message);
      return answer.directory;
    },
    async end() {
      child.ref();
      if (child.connected) child.disconnect();
      await exited;
    },
  };
}
