/** `kv audit follow`: connects the follower to the cluster, the archive directory and the terminal. */
import { dirname, join } from "node:path";
import { ArchiveWriter, charterIn, lackingFile, ORIGIN_FILE, rivalLink } from "../../apps/audit/index.ts";
import { readIdentityFile } from "../../client/files/identity-file.ts";
import { type ClusterChoice, knownChain } from "../../client/files/known-cluster.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import { CHARTER_FILE } from "../../protocol/governance/charter.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { withOrigin } from "../../server/snapshot/founding.ts";
import { chooseCluster, chooseIdentity, type Globals } from "../input/globals.ts";
import { inScratchFolder } from "../local/scratch-folder.ts";
import { SnapshotCluster } from "../snapshot/cluster.ts";
import { DOUBTS } from "../snapshot/doubted.ts";
import { withSnapshotFile } from "../snapshot/source.ts";
import { CommandExit, EXIT, usageError, wasInterrupted } from "../terminal/exit.ts";
import { interruptible, whenAsked } from "../terminal/interrupt.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { oneLine } from "../terminal/text.ts";
import { type FollowEvent, type FollowedCluster, Follower, otherHistory } from "./follower.ts";
import { refuseCrashMode } from "./opened.ts";

const WAIT_MS = 60_000;

export interface FollowRequest {
  readonly directory: string;
  readonly once: boolean;
  readonly everyMs: number;
  readonly origin: string | null;
  readonly format: "simple" | "json";
}

type Shown = FollowEvent | { readonly type: "following" | "kept"; readonly instance: number; readonly digest: string };

export async function followCluster(io: Io, globals: Globals, request: FollowRequest): Promise<void> {
  const { directory, once, everyMs, format } = request;
  const choice = chooseCluster(globals);
  refuseCrashMode(choice.file);
  const identity = await readIdentityFile(chooseIdentity(globals, choice));
  const waitMs = globals.timeout ?? WAIT_MS;
  const warn = (text: string): void => writeErr(io, `kv: ${oneLine(text)}\n`);
  let hasNewGap = false;
  const show = (shown: Shown): void => {
    if (shown.type === "snapshot" && shown.lostFrom !== null) hasNewGap = true;
    io.stdout.write(`${format === "json" ? JSON.stringify(shown) : oneLine(lineOf(directory, shown))}\n`);
  };
  const archive = await ArchiveWriter.open({ crypto, directory, clusterFile: choice.file, onRemark: warn });
  const place = () => ({ instance: archive.last.instance, digest: hex(archive.last.digest) });
  try {
    if (archive.hasOtherHistory)
      throw otherHistory(`the cluster has proven a history that differs from the one in ${directory}`);
    const hasFirstState = archive.begun || (await takeFirstState(io, archive, { choice, request, warn }));
    const chain = await newestViews(choice, archive.chain);
    const cluster = followedCluster(await SnapshotCluster.open({ io, globals, choice, identity, chain }), {
      waitMs,
      warn,
    });
    const follower = new Follower({
      ...{ crypto, archive, cluster, hasFirstState, graceMs: waitMs / 2 },
      onEvent: show,
      onTrouble: warn,
    });
    if (once) await follower.catchUp(waitMs);
    else {
      // Stop at once on a signal, even while a snapshot is being saved: interrupted writes are safe.
      await interruptible(({ asked }) => {
        show({ type: "following", ...place() });
        return Promise.race([follower.follow(everyMs, asked), whenAsked(asked)]);
      });
    }
    show({ type: "kept", ...place() });
    if (once && hasNewGap)
      throw new CommandExit(
        EXIT.REFUSED,
        `${directory} has a new gap; run kv audit follow more often, or without --once`,
      );
  } finally {
    // After a signal a write may be in progress, so keep the archive locked until the process exits.
    if (!wasInterrupted()) await archive.close();
  }
}

function lineOf(directory: string, shown: Shown): string {
  if (shown.type === "view") return `the cluster is in view ${shown.view}`;
  if (shown.type !== "snapshot") {
    return shown.type === "kept"
      ? `${directory} has the log up to instance ${shown.instance}, history digest ${shown.digest}`
      : `following the cluster into ${directory} from instance ${shown.instance + 1}; press Ctrl-C to stop`;
  }
  const { instance, lostFrom } = shown;
  if (lostFrom === null) return `the archive begins with a snapshot at instance ${instance}`;
  return `gap: the replicas have truncated their logs, so instances ${lostFrom} to ${instance} are lost; continuing from a snapshot`;
}

/** Copies the cluster's founding files into a new archive. Returns false if one is missing. */
async function takeFirstState(
  io: Io,
  archive: ArchiveWriter,
  { choice, request, warn }: { choice: ClusterChoice; request: FollowRequest; warn: (text: string) => void },
): Promise<boolean> {
  const { directory, origin } = request;
  const beside = { crypto, clusterFile: choice.file, directory: dirname(choice.path) };
  const inside = { ...beside, directory };
  if (lackingFile(inside) === CHARTER_FILE && charterIn(beside)) {
    await archive.addCopy(join(beside.directory, CHARTER_FILE), CHARTER_FILE);
  }
  if (origin !== null && lackingFile(inside) === ORIGIN_FILE) {
    const founding = { crypto, cluster: clusterOf(crypto, choice.file), charter: charterIn(inside) };
    await withSnapshotFile(io, origin, (file) =>
      inScratchFolder(directory, (scratchParent) =>
        withOrigin({ ...founding, file, scratchParent }, () => archive.addCopy(file, ORIGIN_FILE)),
      ),
    );
  }
  const lacking = lackingFile(inside);
  if (origin !== null && lacking === CHARTER_FILE)
    throw usageError(`--origin needs ${CHARTER_FILE} next to ${choice.path}`);
  if (lacking === null) return true;
  const needed =
    lacking === CHARTER_FILE ? `${CHARTER_FILE} next to ${choice.path}` : "its founding snapshot (--origin FILE)";
  warn(`to audit this cluster from instance 1, a new archive needs ${needed}; this one begins with a snapshot`);
  return false;
}

/** The archive's views if they continue those stored with the cluster file, and otherwise the stored ones. */
async function newestViews(choice: ClusterChoice, archived: ViewChain): Promise<ViewChain> {
  const beside = await knownChain(choice);
  return archived.newest.id > beside.newest.id && !rivalLink(crypto, archived, beside) ? archived : beside;
}

function followedCluster(
  source: SnapshotCluster,
  { waitMs, warn }: { waitMs: number; warn: (text: string) => void },
): FollowedCluster {
  const client = source.client();
  // On a slow link, a short timeout would cut off one member's log after another. A slow member delays only its own
  // answer.
  const logClient = source.client(waitMs);
  return {
    known: () => source.known,
    order: () => source.order(),
    offer: (member, rootsFrom) => client.offer(member, rootsFrom),
    history: (member, range) => logClient.history(member, range),
    async saveSnapshot(path) {
      const { summary, doubt } = await source.save({ path, fresh: true, waitMs, onPhase: () => {}, onTrouble: warn });
      // An old state will do, because the log continues it.
      if (doubt === null || doubt === "unconfirmed") return summary;
      throw new QuorateError("QUORUM_UNAVAILABLE", DOUBTS[doubt]);
    },
  };
}
