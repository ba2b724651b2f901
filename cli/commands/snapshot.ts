/**
 * `kv snapshot save|verify|salvage|dump`: one file with the state of a cluster and its proof
 * (docs/internals/snapshot-format.md).
 */

import { Option } from "commander";
import type { Saved, SavePhase } from "../../apps/backup/index.ts";
import { readIdentityFile } from "../../client/files/identity-file.ts";
import { knownChain } from "../../client/files/known-cluster.ts";
import { Command } from "../input/command.ts";
import {
  chooseCluster,
  chooseIdentity,
  globalsAndFormat,
  globalsOf,
  namedCluster,
  requireFormat,
} from "../input/globals.ts";
import { anyClusterOption, trustedCluster } from "../input/trust.ts";
import { deliver, destinationAt, refuseOlderState, refuseOtherFile } from "../snapshot/destination.ts";
import { DOUBTS, keepDoubted } from "../snapshot/doubted.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { lineOn } from "../terminal/progress.ts";
import { formatBytes, oneLine, timeText } from "../terminal/text.ts";

const JSON_FORM =
  '{"file","instance":1200,"revision":"40","entries":1000,"leased":0,"bytes":12345,"root","clusterId","sha256","timestampMs",' +
  '"checkpoint":1100,"signedBy":[{"replica":0,"instance":1100}],"contradictedBy":[],"standing":"current","view":0,' +
  '"signers":[{"replica":0,"signKey","present":true,"name":null}],"known":{"view":0,"sinceMs":null}}';
const JSON_NOTES =
  "standing is current, former or unproven; known is the newest locally known view, or null without --cluster";

export function snapshotCommand(io: Io): Command {
  return new Command("snapshot")
    .description("save, verify, salvage and dump snapshots of the cluster's state")
    .helpText({
      examples: ["kv snapshot save backup.qsnap", "kv snapshot verify backup.qsnap --cluster cluster.json"],
    })
    .addCommand(saveCommand(io))
    .addCommand(verifyCommand(io))
    .addCommand(salvageCommand(io))
    .addCommand(dumpCommand(io));
}

function saveCommand(io: Io): Command {
  return new Command("save")
    .description("save a snapshot of the running cluster, without interrupting it")
    .argument("<file>", "file to write (it replaces only this cluster's snapshot), a pipe or a device, or - for stdout")
    .option("--stale", "accept a snapshot that may lack acknowledged writes; this is faster, and needs no quorum")
    .helpText({
      notes:
        "The file contains the state at one instance, and the proof that f+1 replicas signed it. It contains every write that was\n" +
        "acknowledged before the command started. If no quorum of replicas confirms that, or their states differ, the exit code is 3:\n" +
        "FILE stays as it is, and the snapshot is kept as FILE.INSTANCE-ROOT.unconfirmed. A pipe then gets nothing. The command needs\n" +
        "a client key that can read every key. --timeout limits how long it waits for checkpoints. The default is 2m without a working\n" +
        "quorum, and with one 10m plus 3s for each MB of the state.",
      json: `${JSON_FORM}; standing is unconfirmed if no quorum has confirmed the state; file is where it was written`,
      examples: [
        "kv snapshot save backup.qsnap",
        "kv snapshot save backup.qsnap -o json --timeout 10m",
        "kv snapshot save - | ssh backup 'cat > backup.qsnap'",
      ],
    })
    .action(async (path: string, options: { stale?: true }, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const destination = destinationAt(path, io);
      const choice = chooseCluster(globals);
      refuseOtherFile(destination, choice.file.clusterId);
      const identity = await readIdentityFile(chooseIdentity(globals, choice));
      const { SnapshotCluster } = await import("../snapshot/cluster.ts");
      const cluster = await SnapshotCluster.open({ io, globals, choice, identity, chain: await knownChain(choice) });
      await cluster.follow();
      const line = lineOn(io);
      const { sizeText, snapshotJson } = await import("../snapshot/text.ts");
      const jsonOf = (file: string, { summary }: Saved): string =>
        `${JSON.stringify(snapshotJson(file, summary, { chain: summary.chain }))}\n`;
      const save = async (file: string): Promise<Saved> => {
        const saved = await cluster.save({
          path: file,
          fresh: options.stale !== true,
          waitMs: globals.timeout,
          onPhase: (phase) => line.draw(() => phaseText(phase)),
          onTrouble(text) {
            line.erase();
            writeErr(io, `kv: ${oneLine(text)}\n`);
          },
        });
        line.erase();
        const { summary, doubt } = saved;
        if (doubt === null || (doubt === "unconfirmed" && options.stale)) {
          await refuseOlderState(destination, summary.instance);
          return saved;
        }
        const kept = await keepDoubted(file, destination, summary);
        if (kept !== null && format === "json") await writeOut(io, jsonOf(kept, saved));
        const where =
          kept === null
            ? "nothing was written (save to a file to keep the snapshot)"
            : `${path} was not written, and the snapshot is in ${kept}`;
        throw new CommandExit(EXIT.UNAVAILABLE, `${where}: ${DOUBTS[doubt]}`);
      };
      try {
        const saved = await deliver(io, destination, save);
        const said = format === "json" ? jsonOf(path, saved) : `saved ${path}: ${sizeText(saved.summary)}\n`;
        if (destination.type === "stdout") writeErr(io, said);
        else await writeOut(io, said);
      } finally {
        line.erase();
      }
    });
}

function verifyCommand(io: Io): Command {
  return new Command("verify")
    .description("verify the contents and signatures of a snapshot file")
    .argument("<file>", "file that kv snapshot save or salvage wrote, a pipe, or - for stdin")
    .option("--former-view", "accept a snapshot whose proof relies on replica keys that have been replaced")
    .addOption(
      new Option("--current", "reject such a snapshot; this is the default").conflicts(["formerView", "anyCluster"]),
    )
    .addOption(anyClusterOption("snapshot"))
    .helpText({
      notes:
        "The command recomputes the whole state and checks the signatures of f+1 replicas. The exit code is 2 if the file is invalid,\n" +
        "and 4 if it is unproven (signed by only one replica) or relies on replaced keys. The snapshot must belong to the cluster in\n" +
        "--cluster (or $KV_CLUSTER), and match the views in CLUSTER.views, which kv view fetch updates. With --any-cluster, compare\n" +
        "the fingerprint that the command prints. It needs free space next to the file, or in $TMPDIR.",
      json: `${JSON_FORM}, and "valid", which is true if the exit code is 0; ${JSON_NOTES}`,
      examples: [
        "kv snapshot verify backup.qsnap --cluster cluster.json",
        "kv snapshot verify backup.qsnap --cluster cluster.json --former-view",
        "kv snapshot verify backup.qsnap --any-cluster -o json",
      ],
    })
    .action(async (path: string, options: { formerView?: true; anyCluster?: true }, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const { knownViews, withVerified } = await import("../snapshot/verified.ts");
      const text = await import("../snapshot/text.ts");
      const choice = trustedCluster(globals, path, options);
      const known = choice && (await knownViews(choice));
      if (known?.damaged) throw usageError(text.damagedViewsText(known));
      const summary = await withVerified(io, { file: path, known }, (snapshot) => snapshot.summary);
      const isFormer = summary.standing === "former";
      const valid = summary.standing === "current" || (isFormer && options.formerView === true);
      const json = `${JSON.stringify({ valid, ...text.snapshotJson(path, summary, known) })}\n`;
      await writeOut(io, format === "json" ? json : text.verifiedText(path, summary, { known, valid }));
      if (valid) return;
      throw new CommandExit(
        EXIT.REFUSED,
        `${text.doubtAbout(path, summary)}${isFormer ? `; ${text.ACCEPT_FORMER}` : ""}`,
      );
    });
}

function salvageCommand(io: Io): Command {
  return new Command("salvage")
    .description("create a snapshot from one stopped replica's data, when too few replicas remain for kv snapshot save")
    .argument("<node.yaml>", "the replica's configuration file; its data is not modified")
    .argument("<file>", "new file to write, a pipe or a device, or - for stdout")
    .option(
      "--base <file>",
      "earlier snapshot to extend with the replica's certified log; the result is proven, and no key is needed",
    )
    .helpText({
      notes:
        "Without --base the file is unproven: the others must trust this replica for every value and grant. If the log does not reach\n" +
        "back to the base, or the view has changed since, --base fails with exit code 4. No file proves that the newest writes are in it.\n" +
        "The command needs free space next to the file, up to three times the size of the data directory. If the execution of a\n" +
        "batch throws, the file ends before that batch, and the command says so.",
      json:
        'the fields of kv snapshot verify, and {"replica":3,"base":1100,"leftOut":1,"remarks":[]}; base is the last instance of ' +
        "the base, or null if none was used; leftOut is the number of log instances that are not in the file",
      examples: [
        "kv snapshot salvage replica-3/node.yaml proven.qsnap --base backup.qsnap",
        "kv snapshot salvage replica-3/node.yaml unproven.qsnap",
      ],
    })
    .action(async (nodeFile: string, path: string, options: { base?: string }, command: Command) => {
      const format = requireFormat(globalsOf(command), ["simple", "json"]);
      const { salvageReplica } = await import("../snapshot/salvage-command.ts");
      await salvageReplica(io, { nodeFile, path, base: options.base ?? null, format });
    });
}

function dumpCommand(io: Io): Command {
  return new Command("dump")
    .description("print the settings, grants, names and keys in a snapshot file as JSON lines")
    .argument("<file>", "file that kv snapshot save or salvage wrote, a pipe, or - for stdin")
    .option("--any-cluster", "ignore --cluster and $KV_CLUSTER, and trust the cluster file in the snapshot")
    .helpText({
      notes:
        "The command verifies the file first, as kv snapshot verify does, and warns if it is unproven or not current. The same content\n" +
        "always produces the same lines in the same order, so a diff of two dumps shows what has changed. The time and instance are\n" +
        "printed to stderr.",
      json:
        'the same lines, in this order: {"type":"setting","name","value"}, {"type":"member","id","host","signKey"}, ' +
        '{"type":"administrator","signKey"}, {"type":"client","id","state":"granted","keys","read","write","expires"} (state ' +
        '"founding" or "revoked": only the id), {"type":"name","of","name"}, {"type":"key","key","value","createRevision",' +
        '"modRevision","version","lease","timeMs","writer"}, with keyBase64 and valueBase64 for bytes that are not UTF-8. ' +
        'The first and the last line are {"type":"mark","version"}, with the marks of kv export',
      examples: ["kv snapshot dump backup.qsnap --cluster cluster.json > backup.jsonl"],
    })
    .action(async (path: string, options: { anyCluster?: true }, command: Command) => {
      const { globals } = globalsAndFormat(command, ["simple", "json"]);
      const { knownViews, withVerified } = await import("../snapshot/verified.ts");
      const { sizeText, warningsText } = await import("../snapshot/text.ts");
      const { writeDump } = await import("../snapshot/dump.ts");
      const choice = options.anyCluster ? null : namedCluster(globals);
      const known = choice && (await knownViews(choice));
      await withVerified(io, { file: path, known }, async (snapshot) => {
        const { summary } = snapshot;
        const where = `cluster id ${summary.clusterFile.clusterId.slice(0, 8)}, view ${summary.view.id}`;
        writeErr(io, `kv: ${path}: ${where}, ${sizeText(summary)}, ${timeText(summary.timestampMs)}\n`);
        writeErr(io, warningsText(path, summary, known));
        await writeDump(io, snapshot);
      });
    });
}

function phaseText({ phase, step, share, bytes, donor }: SavePhase): string {
  const parts = [phase === "asking" ? "waiting for checkpoints" : phase];
  if (step !== undefined) parts.push(step);
  if (share !== null) parts.push(`${Math.floor(share * 100)}%`);
  if (bytes > 0) parts.push(formatBytes(bytes));
  if (donor !== null) parts.push(`from replica ${donor}`);
  return parts.join(" · ");
}
