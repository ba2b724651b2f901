/**
 * `kv lock`: runs a command while this client holds a lock. Guarantees:
 * - The command starts only when the lock is held.
 * - If the lock may be lost, the command is terminated before another client can get the lock.
 * - Its remaining processes are terminated before the lock is released. Only its daemons outlive a normal exit.
 * - If this process is killed or stopped, its guard terminates the command.
 */

import { onAbort } from "../../client/base/cancelling.ts";
import type { Lock } from "../../client/locking/lock.ts";
import { latin1, textOf, utf8 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hasSdkName } from "../../protocol/store/lock-queue.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import { isNoAnswer, withLastingKv } from "../cluster/lasting.ts";
import type { BytesKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { millisecondsIn, WAIT_MAX } from "../input/durations.ts";
import { type Globals, globalsAndFormat } from "../input/globals.ts";
import { checkKey } from "../input/keys.ts";
import { integerIn } from "../input/numbers.ts";
import { startGuard } from "../running/guarding.ts";
import { passingTo } from "../running/passing-signals.ts";
import { endTree } from "../running/process-tree.ts";
import { codeOfSignal, environmentOf, getsOwnGroup, newTree, startCommand, wordsOf } from "../running/run-command.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import type { Signals } from "../terminal/interrupt.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { PROPOSE_ADVICE } from "../terminal/party-advice.ts";
import { formatDurationMs, printableText } from "../terminal/text.ts";

/** The key in a refusal of a write, as `keyText` quotes it. A long one is cut off, and followed by dots. */
const WRITTEN_KEY = /(?<=write )"((?:[^"\\]|\\.)*)"(\.\.\.)?/;

export interface LockTask {
  readonly name: string;
  readonly words: readonly string[];
  readonly globals: Pick<Globals, "cluster" | "identity">;
  readonly wait?: { readonly ms: number; readonly until: number } | undefined;
  readonly conflictExitCode?: number | undefined;
  readonly signals: Signals;
}

interface LockOptions {
  readonly wait?: number;
  readonly conflictExitCode?: number;
}

export function lockCommand(io: Io, end: (code: number) => void): Command {
  return new Command("lock")
    .description("run a command while holding a lock")
    .usage("[options] <name> [--] COMMAND...")
    .argument("<name>", "lock name; the lock's keys are NAME/...")
    .argument(
      "[command...]",
      "the command to run; write -- before it if its arguments include -- or an option that kv has too",
    )
    .option(
      "--wait <duration>",
      "how long to wait for the lock; 0 tries once without waiting (default: forever)",
      millisecondsIn({ min: "0s", max: WAIT_MAX }),
    )
    .option(
      "-E, --conflict-exit-code <code>",
      "with --wait: the exit code if another client has the lock, from 0 to 255 (default: 3)",
      integerIn({ min: 0, max: 255 }),
    )
    .helpText({
      notes:
        "Clients acquire the lock in the order in which they requested it. The exit code is that of COMMAND, or 3 if --wait times out.\n" +
        "--conflict-exit-code tells a held lock from a cluster that does not answer, for which the exit code stays 3.\n" +
        "If the lock may have been lost, COMMAND and its children receive SIGTERM, then SIGKILL after 5 s, and the exit code is 4. They\n" +
        "are also terminated if kv itself exits.\n" +
        "COMMAND gets two environment variables. KV_FENCING_NUMBER is a fencing token that increases with each holder: any external\n" +
        "system that COMMAND changes should reject a token lower than one it has already seen. KV_LOCK_HELD is a kv txn condition that\n" +
        // biome-ignore lint/suspicious/noTemplateCurlyInString: it is the shell's syntax
        'lets only the current holder write; use it as "${KV_LOCK_HELD:?}", which fails if it is not set.',
      examples: [
        "kv lock reports ./make-reports.sh",
        `kv lock reports --wait 10s -- sh -c 'echo "holder $KV_FENCING_NUMBER"'`,
        "kv lock nightly --wait 0 --conflict-exit-code 0 -- ./nightly.sh",
      ],
    })
    .action(async (_name: string, _words: unknown, options: LockOptions, command: Command) => {
      const { globals } = globalsAndFormat(command, ["simple"]);
      const { own, after: words } = wordsOf(command);
      const [name = ""] = own;
      if (own.length !== 1 || !words?.length) {
        throw usageError("specify the lock name and the command to run: kv lock NAME -- COMMAND");
      }
      checkKey(utf8(name));
      const wait =
        options.wait === undefined ? undefined : { ms: options.wait, until: performance.now() + options.wait };
      const task = { name, words, globals, wait, conflictExitCode: options.conflictExitCode };
      const hold = (kv: BytesKv, signals: Signals) => runHolding(kv, io, { ...task, signals });
      end((await withLastingKv(globals, io, hold, { until: wait?.until })) ?? codeOfSignal("SIGINT"));
    });
}

const LEFT_RUNNING = "which the command left running; end it with wait, or start a daemon with setsid";

type Locking = Pick<BytesKv, "lock" | "tryLock">;

/** Returns the exit code of the command, or `conflictExitCode`. */
export async function runHolding(kv: Locking, io: Io, task: LockTask): Promise<number> {
  const lock = await taken(kv, task).catch((error: unknown) => Promise.reject(asLockRefusal(error, task.name)));
  if (!lock) {
    const still = task.wait?.ms ? `still has the lock after ${formatDurationMs(task.wait.ms)}` : "has the lock";
    if (task.conflictExitCode === undefined) throw new CommandExit(EXIT.UNAVAILABLE, `another client ${still}`);
    writeErr(io, `kv: another client ${still}\n`);
    return task.conflictExitCode;
  }
  try {
    return await run(lock, io, task);
  } finally {
    await lock.release().catch((error: unknown) => {
      if (lock.safeUntil < performance.now()) return;
      const why = printableText(error instanceof Error ? error.message : String(error));
      writeErr(io, `kv: failed to release the lock, so it remains held for up to 30 s: ${why}\n`);
    });
  }
}

/** Null if another client has the lock when the wait ends. */
async function taken(kv: Locking, task: LockTask): Promise<Lock | null> {
  const { name, wait, conflictExitCode } = task;
  const { asked } = task.signals;
  if (!wait) return await kv.lock(name, { signal: asked });
  // `--wait` does not limit the first attempt, so a free lock is always acquired.
  let obstacle: Error | null = null;
  const tried = await kv.tryLock(name, { signal: asked }).catch((error: unknown) => {
    if (!isNoAnswer(error)) throw error;
    obstacle = error;
  });
  if (tried) return tried;
  const onQuorum = (reached: boolean, why: string): void => {
    obstacle = reached ? null : new QuorateError("QUORUM_UNAVAILABLE", why);
  };
  const leftMs = wait.until - performance.now();
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(), Math.max(0, leftMs));
  try {
    if (leftMs > 0) return await kv.lock(name, { onQuorum, signal: AbortSignal.any([asked, late.signal]) });
  } catch (error) {
    if (asked.aborted || !late.signal.aborted) throw error;
  } finally {
    clearTimeout(timer);
  }
  if (obstacle) throw obstacle;
  // A waiting client notices an outage only after several seconds, so this exit code needs a fresh answer.
  return leftMs > 0 && conflictExitCode !== undefined ? await kv.tryLock(name, { signal: asked }) : null;
}

async function run(lock: Lock, io: Io, { words, globals, signals }: LockTask): Promise<number> {
  const env = environmentOf(io, globals, {
    KV_FENCING_NUMBER: String(lock.fencingNumber),
    KV_LOCK_HELD: heldText(lock),
  });
  const tree = newTree();
  const safeMs = (): number => lock.safeUntil - performance.now();
  const guard = startGuard(tree, safeMs, ({ message }) =>
    writeErr(
      io,
      `kv: the command will keep running if kv is killed, because the guard process failed to start: ${message}\n`,
    ),
  );
  const passing = passingTo(tree, { ownGroup: getsOwnGroup(io) });
  signals.diverted = passing.pass;
  try {
    const { child, ended } = startCommand(words, io, { tree, env, stdio: "inherit" });
    guard.tell();
    const code = await new Promise<number | null>((resolve) => {
      void ended.then(resolve);
      onAbort(lock.signal, () => resolve(null));
    });
    // If this process was suspended too long, the guard has killed the command, and the SDK may not know of the loss
    // yet.
    const stopped = safeMs() <= 0 ? new QuorateError("LEASE_NOT_FOUND", "kv was suspended for too long") : undefined;
    const lost = (lock.signal.reason as QuorateError | undefined) ?? stopped;
    // Re-raise SIGINT: a calling shell aborts its loop or script only if the program died of the signal.
    if (child.signalCode === "SIGINT" && tree.group === null)
      process.once("exit", () => process.kill(process.pid, "SIGINT"));
    guard.tell();
    const hasExited = child.exitCode !== null && !lost;
    const left = await endTree({ ...tree, sparesDaemons: hasExited }, (pids) => {
      if (hasExited) writeErr(io, `kv: warning: terminating ${pids.join(", ")}, ${LEFT_RUNNING}\n`);
    });
    if (left.length > 0) writeErr(io, `kv: failed to terminate these processes of the command: ${left.join(", ")}\n`);
    if (code !== null && !lost) return code;
    throw new CommandExit(
      EXIT.REFUSED,
      `the lock may have been lost, so the command was terminated: ${lost?.message} [${lost?.code}]`,
    );
  } finally {
    signals.diverted = null;
    passing.end();
    guard.dismiss();
  }
}

/** A condition in the text form of `kv txn`, true as long as this client holds the lock. */
function heldText({ held, fencingNumber }: Lock): string {
  const key = held.of instanceof Uint8Array ? textOf(held.of) : held.of;
  return `if ${JSON.stringify(key)} createRevision = ${fencingNumber}`;
}

/**
 * Words a refusal of `kv lock` in the user's terms: the lock's name, instead of the key that would have joined its
 * queue. Returns any other error unchanged, also one about another client's key, which the user may have to delete.
 */
function asLockRefusal(error: unknown, name: string): unknown {
  if (!(error instanceof QuorateError) || error.cause instanceof QuorateError) return error;
  const [quoted, key = "", isCut] = WRITTEN_KEY.exec(error.message) ?? [];
  if (quoted === undefined || !(isCut || hasSdkName(key))) return error;
  const keys = `keys under ${keyText(latin1(utf8(`${name}/`)))}`;
  const why = error.message.replace(quoted, () => keys).replace(PROPOSE_ADVICE, "choose another lock name");
  return new QuorateError(error.code, `cannot take the lock: ${why}`, error.detail, error);
}
