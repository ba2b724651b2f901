/**
 * `kv snapshot save|verify`: one file with the state of a cluster and its proof (docs/internals/snapshot-format.md).
 */
import { accessSync, constants } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, resolve } from "node:path";
import { Command } from "commander";
import { readIdentityFile } from "../../client/files/identity-file.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import type { SnapshotSummary } from "../../server/snapshot/verify.ts";
import { followViews } from "../cluster/follow.ts";
import { knownChain, knownMembers } from "../cluster/session.ts";
import {
  chooseCluster,
  chooseIdentity,
  DEFAULT_TIMEOUT_MS,
  globalsOf,
  helpTail,
  namedCluster,
  requireFormat,
} from "../input/globals.ts";
import { inScratchFolder } from "../local/scratch-folder.ts";
import { deliver, destinationAt } from "../snapshot/destination.ts";
import type { SavePhase } from "../snapshot/save.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { lineOn } from "../terminal/progress.ts";
import { formatBytes } from "../terminal/text.ts";

const SAVE_WAIT_MS = 120_000;

const JSON_FORM =
  '{"file","instance":1200,"revision":"40","entries":1000,"leased":0,"bytes":12345,"root","clusterId","sha256","timestampMs",' +
  '"checkpoint":1100,"signedBy":[{"replica":0,"instance":1100}],"contradictedBy":[]}';

export function snapshotCommand(io: Io): Command {
  return new Command("snapshot")
    .description("save the state of the cluster into a file, or verify such a file")
    .addHelpText(
      "after",
      helpTail({
        examples: ["kv snapshot save backup.qsnap", "kv snapshot verify backup.qsnap --cluster cluster.json"],
      }),
    )
    .addCommand(saveCommand(io))
    .addCommand(verifyCommand(io));
}

function saveCommand(io: Io): Command {
  return new Command("save")
    .description("save a snapshot of the running cluster, without interrupting it")
    .argument("<file>", "file to write (replaced after the new one is verified), a pipe or a device, or - for stdout")
    .option("--stale", "accept a checkpoint that is older than this command; this is faster")
    .addHelpText(
      "after",
      helpTail({
        notes:
          "The file contains the state at one instance, and the proof that f+1 replicas signed it. It contains every write that was\n" +
          "acknowledged before the command began. The command needs a client key that may read every key, and the admin ports of the\n" +
          "replicas. --timeout limits how long it waits for checkpoints (default: 2m).",
        json: JSON_FORM,
        examples: [
          "kv snapshot save backup.qsnap",
          "kv snapshot save backup.qsnap -o json --timeout 10m",
          "kv snapshot save - | ssh backup 'cat > backup.qsnap'",
        ],
      }),
    )
    .action(async (path: string, options: { stale?: true }, command: Command) => {
      const globals = globalsOf(command);
      const format = requireFormat(globals, ["simple", "json"]);
      const destination = destinationAt(path, io);
      const choice = chooseCluster(globals);
      const identity = await readIdentityFile(chooseIdentity(globals, choice));
      const cluster = clusterOf(nodeCrypto, choice.file);
      await followViews(globals, io, choice);
      const chain = await knownChain(choice);
      const { AdminClient } = await import("../snapshot/admin-client.ts");
      const { saveSnapshot } = await import("../snapshot/save.ts");
      const sign = nodeCrypto.signer(identity.signSeed);
      const members = await knownMembers(choice);
      const timeoutMs = 2 * DEFAULT_TIMEOUT_MS;
      const client = new AdminClient({ cluster: cluster.id, keys: identity, sign, members, timeoutMs });
      const line = lineOn(io);
      try {
        const save = (file: string): Promise<SnapshotSummary> =>
          saveSnapshot({
            crypto: nodeCrypto,
            clusterFile: choice.file,
            chain,
            client,
            path: file,
            fresh: options.stale !== true,
            waitMs: globals.timeout ?? SAVE_WAIT_MS,
            onPhase: (phase) => line.draw(() => phaseText(phase)),
            onTrouble(text) {
              line.erase();
              io.stderr.write(`kv: ${text}\n`);
            },
          });
        const summary = await deliver(io, destination, save);
        line.erase();
        const said = format === "json" ? snapshotJson(path, summary) : savedText(path, summary);
        if (destination.type === "stdout") io.stderr.write(said);
        else await writeOut(io, said);
      } finally {
        line.erase();
      }
    });
}

function verifyCommand(io: Io): Command {
  return new Command("verify")
    .description("check everything in a snapshot file")
    .argument("<file>", "file that kv snapshot save wrote")
    .addHelpText(
      "after",
      helpTail({
        notes:
          "The command computes the whole state again, and checks the signatures of f+1 replicas. If the file is not valid, the exit code\n" +
          "is 2. With --cluster (or $KV_CLUSTER) the snapshot must belong to that cluster. Without it the command trusts the cluster\n" +
          "file inside the snapshot, so compare the cluster id that it prints. It needs free space beside the file.",
        json: JSON_FORM,
        examples: ["kv snapshot verify backup.qsnap --cluster cluster.json", "kv snapshot verify backup.qsnap -o json"],
      }),
    )
    .action(async (path: string, _options: object, command: Command) => {
      const globals = globalsOf(command);
      const format = requireFormat(globals, ["simple", "json"]);
      const choice = namedCluster(globals);
      const summary = await verified(io, path, choice?.file ?? null);
      await writeOut(io, format === "json" ? snapshotJson(path, summary) : verifiedText(path, summary, choice?.path));
    });
}

/** A folder for temporary files as large as the snapshot: its own if that is writable, else the system's. */
function roomBeside(file: string): string {
  const folder = dirname(resolve(file));
  try {
    accessSync(folder, constants.W_OK);
    return folder;
  } catch {
    return tmpdir();
  }
}

/** Shows its progress on stderr. @throws QuorateError SNAPSHOT_INVALID */
export async function verified(
  io: Io,
  file: string,
  clusterFile: ReturnType<typeof chooseCluster>["file"] | null,
): Promise<SnapshotSummary> {
  const { verifySnapshot } = await import("../../server/snapshot/verify.ts");
  const line = lineOn(io);
  try {
    return await inScratchFolder(roomBeside(file), ".quorate-verify-", async (scratchParent) => {
      const { summary, state } = await verifySnapshot({
        file,
        crypto: nodeCrypto,
        clusterFile,
        scratchParent,
        onProgress: ({ bytes }) => line.draw(() => `verifying · ${formatBytes(bytes)}`),
      });
      await state.close();
      return summary;
    });
  } finally {
    line.erase();
  }
}

function phaseText({ phase, share, bytes, donor }: SavePhase): string {
  const parts = [phase === "asking" ? "waiting for checkpoints" : phase];
  if (share !== null) parts.push(`${Math.floor(share * 100)}%`);
  if (bytes > 0) parts.push(formatBytes(bytes));
  if (donor !== null) parts.push(`from replica ${donor}`);
  return parts.join(" · ");
}

function savedText(path: string, summary: SnapshotSummary): string {
  const { instance, revision, bytes } = summary;
  const entries = `${summary.entries} entries${leasedText(summary)}`;
  return `saved ${path}: revision ${revision}, ${entries}, ${formatBytes(bytes)}, instance ${instance}\n`;
}

function leasedText({ leased }: SnapshotSummary): string {
  return leased === 0 ? "" : ` (${leased} with a lease, which a new cluster does not get)`;
}

function verifiedText(path: string, summary: SnapshotSummary, clusterPath: string | undefined): string {
  const { clusterFile, instance, revision, bytes, root, signedBy, contradictedBy, sha256 } = summary;
  const who = (holders: SnapshotSummary["signedBy"]): string =>
    holders.map((holder) => `replica ${holder.replica} at ${holder.instance}`).join(", ");
  const trust = clusterPath === undefined ? "named by the snapshot itself: compare it" : `of ${clusterPath}`;
  return [
    `${path} is valid`,
    `cluster    ${clusterFile.clusterId} (${trust})`,
    `instance   ${instance}`,
    `revision   ${revision}`,
    `entries    ${summary.entries}${leasedText(summary)}`,
    `bytes      ${bytes}`,
    `root       ${hex(root)}`,
    `signed by  ${who(signedBy)}`,
    ...(contradictedBy.length === 0 ? [] : [`not by     ${who(contradictedBy)}: signed another root, so it is faulty`]),
    `sha256     ${hex(sha256)}`,
    "",
  ].join("\n");
}

function snapshotJson(file: string, summary: SnapshotSummary): string {
  const { clusterFile, instance, revision, entries, leased, bytes, root, timestampMs, checkpoint } = summary;
  const { signedBy, contradictedBy, sha256 } = summary;
  const what = { file, instance, revision: String(revision), entries, leased, bytes, root: hex(root) };
  const where = { clusterId: clusterFile.clusterId, sha256: hex(sha256), timestampMs, checkpoint };
  return `${JSON.stringify({ ...what, ...where, signedBy, contradictedBy })}\n`;
}
