/** A copy of the tree, and the processes that hunt in it. They are ended even if a bug makes them crash or loop. */
import { type ChildProcess, fork } from "node:child_process";
import { join } from "node:path";
import { type Finding, isChecked, type Order, type Place, type Report } from "./finding.ts";
import { filesOf, type Mutation, type Suite } from "./mutation.ts";
import { Tree } from "./tree.ts";

/** After a crash a hunt goes on for so long, as a check may still find the bug. */
const AFTER_FINDING_MS = 4_000;

export interface Search {
  readonly suite: Suite;
  readonly places: readonly Place[];
  /** A seed or a test that takes longer hangs. */
  readonly silenceMs: number;
}

function isRunning({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode === null && signalCode === null;
}

/** Ends a process, and whatever it has started. */
function end(child: ChildProcess): void {
  if (child.pid !== undefined && isRunning(child)) process.kill(-child.pid, "SIGKILL");
}

export class Hunter {
  readonly #tree = new Tree();
  readonly #children = new Set<ChildProcess>();
  #tests: ChildProcess | null = null;
  /** The files that the process for tests has last seen with a bug. */
  #stale: readonly string[] = [];

  /** Without a mutation it searches the tree as it is. */
  hunt(search: Search, mutation?: Mutation): Promise<Finding | null> {
    if (!mutation) return this.#search(search, []);
    return this.#tree.during(mutation, () => this.#search(search, filesOf(mutation)));
  }

  close(): void {
    for (const child of this.#children) end(child);
    this.#tree.remove();
  }

  #search({ suite, places, silenceMs }: Search, planted: readonly string[]): Promise<Finding | null> {
    if (suite !== "unit") return follow(this.#start("hunt.ts"), { suite, places, changed: planted }, silenceMs);
    if (!this.#tests || !isRunning(this.#tests)) this.#tests = this.#start("hunt-tests.ts");
    const changed = [...this.#stale, ...planted];
    this.#stale = planted;
    return follow(this.#tests, { suite, places, changed }, silenceMs);
  }

  #start(script: string): ChildProcess {
    const { directory } = this.#tree;
    const child = fork(join(directory, "test/mutations", script), {
      cwd: directory,
      execArgv: ["--import", "tsx"],
      stdio: ["ignore", "ignore", "pipe", "ipc"],
      detached: true,
    });
    this.#children.add(child);
    child.once("exit", () => this.#children.delete(child));
    return child;
  }
}

/** Resolves with the first finding of a check, or else with the first crash or silence. */
function follow(child: ChildProcess, order: Order, silenceMs: number): Promise<Finding | null> {
  let place: Place = order.places[0] ?? 0;
  let finding: Finding | null = null;
  let errors = "";
  const onSilence = (): void => {
    finding ??= { place, how: "silence", message: `nothing for ${silenceMs / 1000} s` };
    end(child);
  };
  let timer = setTimeout(onSilence, silenceMs);
  return new Promise((resolve) => {
    const onErrors = (chunk: Buffer): void => {
      errors = (errors + chunk.toString()).slice(-4_000);
    };
    const onExit = (): void => {
      finding ??= { place, how: "crash", message: /^.*Error.*/m.exec(errors)?.[0] ?? errors.trim() };
      finish();
    };
    const onReport = (report: Report): void => {
      if (report === "done") finish();
      else if ("found" in report) onFinding(report.found);
      else if (!finding) {
        place = report.at;
        timer.refresh();
      }
    };
    const onFinding = (found: Finding): void => {
      if (!finding) {
        clearTimeout(timer);
        timer = setTimeout(() => end(child), AFTER_FINDING_MS);
      }
      if (!finding || (isChecked(found) && !isChecked(finding))) finding = found;
    };
    const finish = (): void => {
      clearTimeout(timer);
      child.off("message", onReport).off("close", onExit).stderr?.off("data", onErrors);
      resolve(finding);
    };
    child.on("message", onReport).on("close", onExit).stderr?.on("data", onErrors);
    // If it cannot be sent, the process has ended, and "close" says so.
    child.send(order, () => {});
  });
}
