/** Passes the signals of `kv` to a COMMAND, so that it gets each of them once, as if it ran in the place of `kv`. */
import { spawn } from "node:child_process";
import { send, type Tree } from "./process-tree.ts";

/** Signals that would end `kv`, besides those that interrupt.ts handles. */
const FURTHER = ["SIGQUIT", "SIGALRM"] as const;
/** These usually mean something to one program only, and would end its children. */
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
    // Node forgets at its start whether nohup has started it. Without a terminal, it has to assume so.
    if (signal === "SIGHUP" || tree.root === null) return;
    send([FOR_ONE.includes(signal) ? tree.root : -tree.root], signal);
  };
  // A group without a terminal ignores SIGTSTP. This process goes on from here when it is continued.
  const stop = (): void => {
    pass("SIGSTOP");
    process.kill(process.pid, "SIGSTOP");
    pass("SIGCONT");
  };
  process.on("SIGTSTP", stop);
  return { pass, end: () => void process.off("SIGTSTP", stop) };
}

/**
 * COMMAND gets a signal for the whole job, such as Ctrl-C, by itself. Node does not say where a signal came from. So a third process waits
 * in the group: if it has got the signal too, so has COMMAND.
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

/** The returned function ends the witness, and resolves with the signal that has ended it before. */
function startWitness(): () => Promise<NodeJS.Signals | null> {
  const child = spawn("sh", ["-c", "ulimit -c 0; exec cat"], { stdio: ["pipe", "ignore", "ignore"] });
  const ended = new Promise<NodeJS.Signals | null>((resolve) => {
    // Windows has no sh, and gives Ctrl-C to all programs of a console.
    child.on("error", () => resolve("SIGINT")).on("exit", (_, signal) => resolve(signal));
  });
  child.stdin.on("error", () => undefined);
  return () => {
    child.stdin.end();
    return ended;
  };
}
