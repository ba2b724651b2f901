/**
 * Runs `dns.lookup` in a child process with a large thread pool, so /etc/hosts and search domains apply as usual. The
 * child starts on demand, and exits when it is idle or its parent exits. Without a child, `fallback` is used.
 */
import type { ChildProcess } from "node:child_process";
import { getDefaultResultOrder, type LookupAddress } from "node:dns";
import { basename } from "node:path";
import type { Resolve } from "./name-lookup.ts";

/**
 * The child's thread pool size. libuv uses half for lookups, which is more than the number of faulty replicas in any
 * view.
 */
const THREADS = 64;
const IDLE_MS = 10_000;
/** Even a killed process can hang in the kernel, for example on a network file system. */
const REAP_WAIT_MS = 1_000;

/** The child's code. It kills itself, because a normal exit waits for running lookups. */
const PROGRAM = `
process.on("disconnect", () => process.kill(process.pid, "SIGKILL"));
process.on("message", async ({ id, host, options }) => {
  try {
    process.send({ id, addresses: await require("node:dns").promises.lookup(host, options) }, () => {});
  } catch (error) {
    process.send({ id, error: { ...error, message: error.message } }, () => {});
  }
});`;

type Answer =
  | { readonly id: number; readonly addresses: LookupAddress[] }
  | { readonly id: number; readonly error: { readonly message: string } };

export interface ChildResolver extends Resolve {
  /**
   * Kills and reaps the child before the program exits. An orphan would stay a zombie in a container whose process 1 is
   * a replica. Pending and later lookups never settle, because `fallback` could delay the exit.
   */
  close(): Promise<void>;
}

export function inChildProcess(
  fallback: Resolve,
  start: () => ChildProcess | null = startLookupProcess,
): ChildResolver {
  /** A null answer means that the child has exited. */
  const pending = new Map<number, (answer: Answer | null) => void>();
  let child: ChildProcess | null = null;
  let idle: NodeJS.Timeout | undefined;
  let nextId = 0;
  let isClosed = false;

  const end = (ended: ChildProcess): void => {
    if (child !== ended) return;
    child = null;
    ended.kill("SIGKILL");
    for (const settle of pending.values()) settle(null);
    pending.clear();
  };

  const started = (): ChildProcess | null => {
    const fresh = start();
    fresh?.unref();
    fresh?.on("error", () => end(fresh)).on("disconnect", () => end(fresh));
    fresh?.on("message", (answer: Answer) => {
      pending.get(answer.id)?.(answer);
      if (!pending.delete(answer.id) || pending.size > 0) return;
      fresh.channel?.unref();
      idle = setTimeout(() => end(fresh), IDLE_MS).unref();
    });
    // A failed spawn has no pid; its error event follows later.
    return fresh?.pid === undefined ? null : fresh;
  };

  const close = (): Promise<void> =>
    new Promise((settle) => {
      isClosed = true;
      pending.clear();
      if (child === null) return settle();
      const timer = setTimeout(settle, REAP_WAIT_MS);
      child.once("exit", () => {
        clearTimeout(timer);
        settle();
      });
      end(child);
    });

  const resolve: Resolve = async (query) => {
    if (isClosed) return new Promise(() => {});
    child ??= started();
    const asked = child;
    if (asked === null) return fallback(query);
    clearTimeout(idle);
    asked.channel?.ref();
    const answer = await new Promise<Answer | null>((settle) => {
      const id = nextId++;
      const { host, family, hints } = query;
      pending.set(id, settle);
      asked.send({ id, host, options: { family, hints, all: true, order: getDefaultResultOrder() } });
    });
    if (answer === null) return fallback(query);
    if ("error" in answer) throw Object.assign(new Error(answer.error.message), answer.error);
    return answer.addresses;
  };
  return Object.assign(resolve, { close });
}

export function startLookupProcess(): ChildProcess | null {
  // In Electron or a single executable, `execPath` would start the application again.
  if (!/^node(?:js)?[-\d]*(?:\.exe)?$/i.test(basename(process.execPath))) return null;
  try {
    // Loaded lazily, to keep startup fast for programs that dial only IP addresses.
    const { spawn } = process.getBuiltinModule("node:child_process");
    return spawn(process.execPath, ["-e", PROGRAM], {
      env: { ...process.env, NODE_OPTIONS: "", UV_THREADPOOL_SIZE: String(THREADS) },
      stdio: ["ignore", "ignore", "ignore", "ipc"],
      // Ctrl-C must not kill the child before its parent.
      detached: process.platform !== "win32",
      windowsHide: true,
    });
  } catch {
    // Node's permission model may forbid child processes.
    return null;
  }
}
