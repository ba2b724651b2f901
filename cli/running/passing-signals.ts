/** Forwards the signals of `kv` to a COMMAND, which gets each exactly once, as if it ran in place of `kv`. */
import { spawn } from "node:child_process";
import { send, type Tree } from "./process-tree.ts";

/** Signals that would terminate `kv`, besides those that cli/terminal/interrupt.ts handles. */
const FURTHER = ["SIGQUIT", "SIGALRM"] as const;
/** Signals sent only to COMMAND, not to its process group, because they would kill its children. */
const FOR_ONE: readonly NodeJS.Signals[] = ["SIGUSR1", "SIGUSR2", "SIGALRM"];

export interface Passing {
  pass(signal: NodeJS.Signals): void;
  end(): void;
}

export function passingTo(tree: Tree, { ownGroup }: { readonly ownGroup: boolean }): Passing {
  const { pass, end } = ownGroup ? toGroup(tree) : inSameGroup(tree);
  for (const signal of FURTHER) process.on(signal, pass);
  return {
    pass,
    end() {
      for (const signal of FURTHER) process.off(signal, pass);
      end();
    },
  };
}

function toGroup(tree: Tree): Passing {
  const pass = (signal: NodeJS.Signals): void => {
    // Do not forward SIGHUP: `kv` may be running under nohup, which Node cannot detect.
    if (signal === "SIGHUP" || tree.root === null) return;
    send([FOR_ONE.includes(signal) ? tree.root : -tree.root], signal);
  };
  // A group without a terminal ignores SIGTSTP, so send SIGSTOP. SIGCONT follows when `kv` resumes.
  const stop = (): void => {
    pass("SIGSTOP");
    process.kill(process.pid, "SIGSTOP");
    pass("SIGCONT");
  };
  process.on("SIGTSTP", stop);
  return { pass, end: () => void process.off("SIGTSTP", stop) };
}

/**
 * COMMAND receives job-wide signals such as Ctrl-C directly, and Node does not report a signal's sender. So a third
 * process, the witness, waits in the group: if it got the signal too, so did COMMAND.
 */
function inSameGroup(tree: Tree): Passing {
  let witness = startWitness();
  const pass = (signal: NodeJS.Signals): void => {
    const asked = witness;
    witness = startWitness();
    void asked().then((got) => {
      if (got !== signal && tree.root !== null) send([tree.root], signal);
    });
  };
  return { pass, end: () => void witness() };
}

/** The returned function ends the witness, and resolves with the signal that had killed it, if any. */
function startWitness(): () => Promise<NodeJS.Signals | null> {
  const child = spawn("sh", ["-c", "ulimit -c 0; exec cat"], { stdio: ["pipe", "ignore", "ignore"] });
  const ended = new Promise<NodeJS.Signals | null>((resolve) => {
    // The spawn fails on Windows, where Ctrl-C reaches every process of the console anyway.
    child.on("error", () => resolve("SIGINT")).on("exit", (_, signal) => resolve(signal));
  });
  child.stdin.on("error", () => undefined);
  return () => {
    child.stdin.end();
    return ended;
  };
}
