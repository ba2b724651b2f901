/**
 * Finds and terminates a COMMAND with all its processes (docs/reference/command-line-details.md): its descendants, its
 * process group if it has its own, and on Linux all processes that have inherited its mark in their environment.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";

export const GRACE_MS = 5_000;
const POLL_MS = 100;
const DETACH_MS = 500;
const KILLS_MAX = 10;

export interface Tree {
  /** COMMAND's pid; null once it has exited, because pids are reused. */
  readonly root: number | null;
  /** Null unless COMMAND has its own process group. */
  readonly group: number | null;
  /** The name of an environment variable that only COMMAND was given. */
  readonly mark: string;
  /** Processes that were detached with setsid or nohup, and their descendants, do not belong to the tree. */
  readonly sparesDaemons?: boolean;
}

interface Listed {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** 0 if unknown. */
  readonly session: number;
  /** Start time in ticks since boot, to detect a reused pid; 0 if unknown. */
  readonly begun: number;
}

/** SIGTERM, then SIGKILL after `GRACE_MS`. Returns the survivors, for example processes of another user. */
export async function endTree(tree: Tree, onFound?: (pids: readonly number[]) => void): Promise<readonly number[]> {
  const find = finder(tree);
  let left = find();
  // After `setsid PROGRAM &`, a shell can exit before its child has called setsid.
  const detachedAt = performance.now() + (tree.sparesDaemons ? DETACH_MS : 0);
  for (; left.length > 0 && performance.now() < detachedAt; left = find()) await pause(POLL_MS);
  if (left.length > 0) onFound?.(left);
  // A stopped process handles SIGTERM only when it continues.
  for (const signal of ["SIGTERM", "SIGCONT"] as const) send(left, signal);
  for (const endsAt = performance.now() + GRACE_MS; left.length > 0 && performance.now() < endsAt; left = find()) {
    await pause(POLL_MS);
  }
  for (let kills = 0; left.length > 0 && kills < KILLS_MAX; kills++, left = find()) {
    send(left, "SIGKILL");
    await pause(POLL_MS);
  }
  return left;
}

export function killTree(tree: Tree): void {
  send(finder(tree)(), "SIGKILL");
}

export function send(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal);
    } catch {
      // The process has exited, or belongs to another user.
    }
  }
}

/** Returns a function that lists the tree. It remembers processes, because orphans are reparented. */
function finder({ root, group, mark, sparesDaemons }: Tree): () => number[] {
  let known: ReadonlyMap<number, number> | null = null;
  return () => {
    const all = listed(root);
    const own = all.find(({ pid }) => pid === process.pid);
    const ownBegun = own?.begun ?? 0;
    // A daemon has left COMMAND's session (whose id is `group`, if set), or runs under nohup.
    const isDaemon = ({ pid, session }: Listed): boolean =>
      (session !== 0 && session !== (group ?? own?.session)) || isUnderNohup(pid);
    const others = all.filter((each) => each !== own);
    const belongs = (each: Listed): boolean =>
      (known ? known.get(each.pid) === each.begun : each.pid === root) ||
      each.group === group ||
      (each.begun >= ownBegun && textOf(`/proc/${each.pid}/environ`).includes(`${mark}=`));
    const found = withDescendants(others.filter(belongs), others);
    const spared = withDescendants(sparesDaemons ? found.filter(isDaemon) : [], others);
    known = new Map(found.filter((each) => !spared.includes(each)).map(({ pid, begun }) => [pid, begun]));
    return [...known.keys()];
  };
}

function withDescendants(roots: readonly Listed[], all: readonly Listed[]): Listed[] {
  const found = new Set(roots);
  for (const { pid } of found) for (const each of all) if (each.parent === pid) found.add(each);
  return [...found];
}

/**
 * Checks whether SIGHUP (the lowest bit) is ignored. Some programs reset that, so it also checks the variable `_`,
 * which bash and zsh set to nohup's path.
 */
function isUnderNohup(pid: number): boolean {
  if (/^SigIgn:.*[13579bdf]$/m.test(textOf(`/proc/${pid}/status`))) return true;
  return textOf(`/proc/${pid}/environ`)
    .split("\0")
    .some((variable) => /^_=.*\/nohup$/.test(variable));
}

/** All live processes. Without /proc and ps, only `root`. */
function listed(root: number | null): Listed[] {
  if (existsSync("/proc/self/stat")) {
    return readdirSync("/proc").flatMap((name) => {
      const stat = /^\d+$/.test(name) ? textOf(`/proc/${name}/stat`) : "";
      const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
      return stat === "" ? [] : listedIn([name, ...fields.slice(0, 4), fields[19] ?? "0"]);
    });
  }
  const { status, stdout } = spawnSync("ps", ["-A", "-o", "pid=", "-o", "state=", "-o", "ppid=", "-o", "pgid="], {
    encoding: "latin1",
  });
  if (status === 0)
    return stdout
      .trim()
      .split("\n")
      .flatMap((line) => listedIn(line.trim().split(/\s+/)));
  try {
    return root !== null && process.kill(root, 0) ? [{ pid: root, parent: 0, group: 0, session: 0, begun: 0 }] : [];
  } catch {
    return [];
  }
}

function listedIn([pid, state = "", parent, group, session = "0", begun = "0"]: readonly string[]): Listed[] {
  return /^[ZX]/.test(state)
    ? []
    : [
        {
          pid: Number(pid),
          parent: Number(parent),
          group: Number(group),
          session: Number(session),
          begun: Number(begun),
        },
      ];
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}
