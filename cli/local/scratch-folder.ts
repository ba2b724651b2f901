/**
 * A temporary folder for one task. It is deleted afterwards, even after a signal or an early exit. Folders left by a
 * killed process are deleted by the next task in the same parent folder.
 */
import { createHash } from "node:crypto";
import { lstatSync, mkdtempSync, readdirSync, readlinkSync, rmSync, utimesSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
/** The name contains the machine tag and the process id. */
const NAME = /^\.?quorate-tmp-([0-9a-f]{8})-([1-9]\d*)-[0-9A-Za-z]{6}$/;
/** A process on another machine or container cannot be looked up, so it touches its directory as a heartbeat. */
const TOUCH_MS = 60_000;
const ABANDONED_MS = 60 * TOUCH_MS;

export function isScratchName(name: string): boolean {
  return NAME.test(name);
}

/** Creates a hidden temporary folder, unless `visible` is set. */
export function newScratchFolder(parent: string, { visible } = { visible: false }): string {
  removeAbandoned(parent);
  return mkdtempSync(join(parent, `${visible ? "" : "."}quorate-tmp-${machineTag()}-${process.pid}-`));
}

export async function inScratchFolder<T>(parent: string, use: (folder: string) => Promise<T>): Promise<T> {
  const folder = newScratchFolder(parent);
  const touching = setInterval(() => attempt(() => utimesSync(folder, new Date(), new Date())), TOUCH_MS).unref();
  const remove = (): void => removeFolder(folder);
  const stop = (signal: NodeJS.Signals): void => {
    remove();
    release();
    // Windows delivers SIGHUP when the console closes, but cannot send it.
    process.kill(process.pid, process.platform === "win32" ? "SIGTERM" : signal);
  };
  const release = (): void => {
    clearInterval(touching);
    process.off("exit", remove);
    for (const signal of SIGNALS) process.off(signal, stop);
  };
  process.on("exit", remove);
  for (const signal of SIGNALS) process.on(signal, stop);
  try {
    return await use(folder);
  } finally {
    release();
    remove();
  }
}

/** Retries, because unfinished writes may still create files in the folder. */
function removeFolder(folder: string): void {
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
}

function removeAbandoned(parent: string): void {
  for (const name of attempt(() => readdirSync(parent)) ?? []) {
    const [, tag, pid] = NAME.exec(name) ?? [];
    const stat = tag === undefined ? null : attempt(() => lstatSync(join(parent, name)));
    // Skip other users' directories: they could swap in symlinks during the deletion.
    if (!stat?.isDirectory() || stat.uid !== (process.getuid?.() ?? stat.uid)) continue;
    const isAbandoned = tag === machineTag() ? !isRunning(Number(pid)) : Date.now() - stat.mtimeMs > ABANDONED_MS;
    if (isAbandoned) attempt(() => removeFolder(join(parent, name)));
  }
}

/** The same for all processes that share a host and a PID namespace. */
function machineTag(): string {
  const namespace = attempt(() => readlinkSync("/proc/self/ns/pid"));
  return createHash("sha256").update(`${hostname()} ${namespace}`).digest("hex").slice(0, 8);
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

function attempt<T>(action: () => T): T | null {
  try {
    return action();
  } catch {
    return null;
  }
}
