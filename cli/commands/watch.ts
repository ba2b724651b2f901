/**
 * `kv watch`: prints each change, or runs a command for each change or revision. Guarantees:
 * - Changes are handled one after the other, in their order.
 * - With `--per-revision`, a command starts only when all changes of its revision have arrived.
 * - If a command fails, the watch ends, so that no change is skipped.
 * - The output of a command cannot control the terminal, because it may contain data from the store.
 */

import { Option } from "commander";
import { onAbort } from "../../client/base/cancelling.ts";
import type { Progress } from "../../client/commands/watch-types.ts";
import { EMPTY, utf8 } from "../../protocol/base/bytes.ts";
import { withLastingKv } from "../cluster/lasting.ts";
import type { BytesKv } from "../cluster/session.ts";
import { namer } from "../cluster/writer-names.ts";
import { Command } from "../input/command.ts";
import { type Globals, globalsOf, requireFormat } from "../input/globals.ts";
import { type ArgumentForm, argumentIn, base64Option, keyArgument } from "../input/keys.ts";
import { integerIn, parseRevision } from "../input/numbers.ts";
import { endTree, killTree, send } from "../running/process-tree.ts";
import { environmentOf, keyVariable, newTree, startCommand, wordsOf } from "../running/run-command.ts";
import { changeJson, changeLine, progressJson, progressLine, type ShownChange } from "../terminal/change-text.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { whenAsked } from "../terminal/interrupt.ts";
import { type Io, type OutputStream, writeErr, writeOut } from "../terminal/io.ts";
import { STAMP_FIELDS } from "../terminal/result-text.ts";
import { printable, terminalText } from "../terminal/text.ts";
import { stampsOption } from "./get.ts";

interface WatchCommandOptions extends ArgumentForm {
  readonly prefix?: string;
  readonly fromRevision?: bigint;
  readonly initial?: true;
  readonly perRevision?: true;
  readonly count?: number;
  readonly stamps?: true;
}

interface Wanted {
  readonly key?: Uint8Array;
  readonly prefix?: Uint8Array;
  readonly fromRevision?: bigint | undefined;
  readonly initial?: boolean | undefined;
}

/** The watched changes of one revision, or a put for each key that exists at it. */
interface Revision {
  readonly type: "revision" | "initial";
  readonly revision: bigint;
  readonly changes: readonly ShownChange[];
}

/** What one run of the command gets. */
type Unit = ShownChange | Revision;

export interface Watcher<T extends Unit = ShownChange> {
  watch(options: Wanted & { readonly signal: AbortSignal; onLag(lagMs: number): void }): AsyncIterable<T | Progress>;
}

const HELP = {
  notes:
    "The watch runs until Ctrl-C or --count, and then exits with code 0. With --count, an interrupted watch exits with code 3.\n" +
    "It prints the revision, put or delete, key and value, separated by\n" +
    "tabs and with control characters escaped. --stamps adds the time and writer after the revision.\n" +
    "COMMAND needs a key or --prefix; --prefix '' means all keys.\n" +
    "COMMAND gets the value on standard input, and these environment variables: KV_CHANGE (put or delete), KV_KEY, KV_KEY_BASE64,\n" +
    "KV_REVISION and, for a put, KV_CREATE_REVISION and KV_VERSION. With --stamps it also gets KV_TIME_MS, KV_WRITER and\n" +
    "KV_WRITER_NAME, where available. The next change waits until COMMAND has exited. If COMMAND fails, the watch exits with the\n" +
    "same code, also if a signal to kv has ended it. To resume, pass the revision of that change to --from-revision.\n" +
    "--initial reads the existing keys at one revision, in key order; each shows the revision of its last write. A line with the\n" +
    "revision of the read and the word progress ends them, unless there is a COMMAND. A watch cannot resume before that point.\n" +
    "With --per-revision, COMMAND gets the changes on standard input, as the lines of -o json. Its variables are KV_REVISION and\n" +
    "KV_CHANGE, which is revision. With --initial it first runs once for all existing keys, even if there are none; KV_CHANGE is\n" +
    "then initial, and KV_REVISION is the revision of the read.",
  json:
    'one line per change, {"type":"put","key","value","revision":"15","createRevision":"12","version":3} or ' +
    '{"type":"delete","key","revision":"16"}, with "lease" if there was one; keyBase64 and valueBase64 for bytes that are not UTF-8; ' +
    `also ${STAMP_FIELDS}; with --initial, one {"type":"progress","revision":"14"} follows the existing keys`,
  examples: [
    "kv watch --prefix user/",
    "kv watch --prefix config/ --initial",
    "kv watch greeting --from-revision 12 -o json",
    `kv watch --prefix config/ -- sh -c 'echo "$KV_KEY: $KV_CHANGE"'`,
    "kv watch --prefix config/ --initial --per-revision -- cat",
  ],
};

export function watchCommand(io: Io, end: (code: number) => void): Command {
  return new Command("watch")
    .description("print changes as they happen, or run a command for each")
    .usage("[options] [key] [-- COMMAND...]")
    .bytesArgument("[key]", "watch only this key (default: all keys)")
    .argument("[command...]", "after --: the command to run for each change")
    .bytesOption("--prefix <prefix>", "watch all keys with this prefix")
    .option(
      "--from-revision <revision>",
      "start with the changes at this revision (default: only new changes)",
      parseRevision,
    )
    .addOption(new Option("--initial", "begin with a put for each existing key").conflicts("fromRevision"))
    .option("--per-revision", "run COMMAND once for all changes of a revision, such as a deploy")
    .option(
      "--count <count>",
      "exit after this many changes, or revisions with --per-revision; existing keys do not count",
      integerIn({ min: 0, max: Number.MAX_SAFE_INTEGER }),
    )
    .addOption(stampsOption())
    .addOption(base64Option())
    .helpText(HELP)
    .action(async (_key: unknown, _words: unknown, options: WatchCommandOptions, command: Command) => {
      const globals = globalsOf(command);
      const { own, after: words } = wordsOf(command);
      const format = requireFormat(globals, ["simple", "json"]);
      if (own.length > 1) throw usageError("too many arguments; put -- before the command to run");
      const wanted = { ...wantedOf(own[0], options), initial: options.initial };
      if (words?.length === 0) throw usageError("the command to run is missing; put it after --");
      // Elsewhere, `--` comes before a key, which must not be executed.
      if (words !== null && own.length === 0 && options.prefix === undefined)
        throw usageError(
          "the words after -- are a command to run, which needs KEY or --prefix before --; --prefix '' means all keys",
        );
      if (options.perRevision && words === null)
        throw usageError("--per-revision needs a command to run; put it after --");
      const stamps = options.stamps ?? (format === "json" && words === null);
      const print: Handler<ShownChange> = async (change) => {
        await writeOut(io, `${format === "json" ? changeJson(change) : changeLine(change, { stamps })}\n`);
        return EXIT.OK;
      };
      const onListed = async ({ revision }: Progress): Promise<void> => {
        if (words === null)
          await writeOut(io, `${format === "json" ? progressJson(revision) : progressLine(revision)}\n`);
      };
      const code = await withLastingKv(globals, io, async (kv, { asked }) => {
        const how = { io, wanted, onListed, count: options.count, asked };
        const handled =
          words === null
            ? handleChanges(watcherOf(kv, stamps), { ...how, handle: print })
            : handleChanges<Unit>((options.perRevision ? revisionWatcherOf : watcherOf)(kv, stamps), {
                ...how,
                handle: (unit) => runFor(unit, { words, io, globals, asked }),
              });
        // Do not wait for the output, which may be blocked by a stalled reader.
        const ended = await (words ? handled : Promise.race([handled, whenAsked(asked)]));
        return ended || (asked.aborted ? null : EXIT.OK);
      });
      // A script would take 0 to mean that the changes have happened, or that it has all existing keys.
      if (code === null && options.count !== undefined)
        throw new CommandExit(EXIT.UNAVAILABLE, "the watch was interrupted before it reached --count");
      end(code ?? EXIT.OK);
    });
}

function watcherOf(kv: BytesKv, stamps: boolean): Watcher {
  return {
    async *watch(how) {
      const name = namer(kv, how.signal);
      for await (const change of kv.watch({ ...how, stamps, progress: how.initial }))
        yield stamps && change.type !== "progress" ? await name(change) : change;
    },
  };
}

function revisionWatcherOf(kv: BytesKv, stamps: boolean): Watcher<Revision> {
  return {
    async *watch({ initial, ...how }) {
      let { fromRevision } = how;
      const existing: ShownChange[] = [];
      // `watchRevisions` cannot list the existing keys, so it continues after the revision at which they were read.
      for await (const item of initial ? watcherOf(kv, stamps).watch({ ...how, initial }) : []) {
        if (item.type !== "progress") {
          existing.push(item);
          continue;
        }
        yield { type: "initial", revision: item.revision, changes: existing.splice(0) };
        yield item;
        fromRevision = item.revision + 1n;
        break;
      }
      const name = namer(kv, how.signal);
      for await (const { revision, changes } of kv.watchRevisions({ ...how, fromRevision, stamps }))
        yield { type: "revision", revision, changes: await Promise.all(changes.map(name)) };
    },
  };
}

/** @throws QuorateError KEY_EMPTY, KEY_TOO_LARGE; CommandExit (usage) */
function wantedOf(key: string | undefined, options: WatchCommandOptions): Wanted {
  const { prefix, fromRevision } = options;
  // If `$P` is empty, `--prefix $P -- COMMAND` takes `--` as the prefix.
  if (prefix === "--") throw usageError("--prefix has no value; put quotes around a variable that may be empty");
  if (key !== undefined && prefix !== undefined) throw usageError("--prefix cannot be used together with KEY");
  if (key !== undefined) return { key: keyArgument(key, options), fromRevision };
  return prefix === undefined ? { fromRevision } : { prefix: argumentIn(prefix, options, "--prefix"), fromRevision };
}

/** An exit code other than 0 ends the watch. */
type Handler<T extends Unit> = (change: T, asked: AbortSignal) => Promise<number>;

interface Handling<T extends Unit> {
  readonly io: Pick<Io, "stderr">;
  readonly wanted: Wanted;
  readonly handle: Handler<T>;
  /** Called once, after the existing keys. */
  readonly onListed?: (progress: Progress) => Promise<void>;
  readonly count?: number | undefined;
  readonly asked: AbortSignal;
}

/** The exit code of the watch: 0 after a signal, unless that left a change unhandled. @throws QuorateError ABORTED */
export async function handleChanges<T extends Unit = ShownChange>(
  kv: Watcher<T>,
  { io, wanted, handle, onListed, count = Number.POSITIVE_INFINITY, asked }: Handling<T>,
): Promise<number> {
  let isBehind = false;
  const onLag = (lagMs: number): void => {
    if (lagMs === 0) writeErr(io, "kv: the watch has caught up\n");
    else if (!isBehind) writeErr(io, `kv: the watch is ${Math.round(lagMs / 1_000)} s behind the cluster\n`);
    isBehind = lagMs > 0;
  };
  let isListing = wanted.initial === true;
  let left = count;
  if (!isListing && left === 0) return EXIT.OK;
  for await (const change of kv.watch({ ...wanted, onLag, signal: asked })) {
    if (change.type === "progress") {
      if (isListing) await onListed?.(change);
      isListing = false;
    } else {
      const handled = await handle(change, asked);
      if (handled !== EXIT.OK) {
        // Resuming from the revision of an existing key would skip the older keys after it.
        const [keys, changes] =
          "changes" in change ? ["keys", "the changes"] : [`key ${printable(change.keyBytes)}`, "a change"];
        const what = isListing
          ? `the existing ${keys}; start again with --initial`
          : `${changes} at revision ${change.revision}`;
        writeErr(io, `kv: the command exited with code ${handled} for ${what}\n`);
        return handled;
      }
      if (asked.aborted) break;
      if (!isListing) left--;
    }
    if (!isListing && left === 0) break;
  }
  return EXIT.OK;
}

interface Run {
  readonly words: readonly string[];
  readonly io: Io;
  readonly globals: Pick<Globals, "cluster" | "identity">;
  readonly asked?: AbortSignal;
}

export async function runFor(unit: Unit, { words, io, globals, asked }: Run): Promise<number> {
  const change = "changes" in unit ? undefined : unit;
  const put = unit.type === "put" ? unit : undefined;
  const input = "changes" in unit ? utf8(unit.changes.map((each) => `${changeJson(each)}\n`).join("")) : put?.value;
  const env = environmentOf(io, globals, {
    KV_CHANGE: unit.type,
    KV_KEY: change && keyVariable(change.keyBytes),
    KV_KEY_BASE64: change?.keyBytes.toBase64(),
    KV_REVISION: String(unit.revision),
    KV_CREATE_REVISION: put?.createRevision.toString(),
    KV_VERSION: put?.version.toString(),
    KV_TIME_MS: change?.timeMs?.toString(),
    KV_WRITER: change?.writer ?? undefined,
    KV_WRITER_NAME: change?.writerName ?? undefined,
  });
  const { stdout, stderr } = io;
  const stdio = ["pipe", stdout.isTTY ? "pipe" : "inherit", stderr.isTTY ? "pipe" : "inherit"] as const;
  const tree = newTree();
  const { child, ended } = startCommand(words, io, { tree, env, stdio: [...stdio] });
  const kill = (): void => killTree(tree);
  let ending: Promise<unknown> | undefined;
  const forget = onAbort(asked, () => {
    process.on("exit", kill);
    // After Ctrl-C, let the command exit by itself. In a terminal it has received that signal directly.
    if (asked?.reason !== "SIGINT") ending = endTree(tree);
    else if (tree.group !== null) send([-tree.group], "SIGINT");
  });
  // The command may exit without reading the value.
  child.stdin?.on("error", () => {});
  child.stdin?.end(input ?? EMPTY);
  await Promise.all([escaped(child.stdout, stdout), escaped(child.stderr, stderr)]);
  const code = await ended;
  await ending;
  forget();
  process.off("exit", kill);
  return code;
}

/** Copies the output of a command to a terminal, with control characters escaped. */
async function escaped(from: AsyncIterable<Uint8Array> | null, to: OutputStream): Promise<void> {
  if (from === null) return;
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  for await (const chunk of from) to.write(terminalText(decoder.decode(chunk, { stream: true })));
  to.write(terminalText(decoder.decode()));
}
