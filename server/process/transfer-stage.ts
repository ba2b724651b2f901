/**
 * The stage in which a replica fetches a state from the members of the newest known view (protocol section 6).
 * Meanwhile it serves only what peers need to start: view links and its records of their votes.
 */
import { isRejection, type Rejection } from "../../protocol/base/errors.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Storage } from "../../storage/base/contract.ts";
import { removalsUpTo, retirementWithoutState } from "../membership/retirement.ts";
import type { Views } from "../membership/views.ts";
import type { Links } from "../network/base/contract.ts";
import { say } from "../network/links/say.ts";
import type { Patience } from "../recovery/patience.ts";
import { memoryOf } from "../transfer/memory.ts";
import { Transfer, type TransferParts } from "../transfer/transfer.ts";
import type { HostParts, Peers, StageEnding } from "./host-contract.ts";

export interface TransferStageOptions {
  readonly parts: HostParts;
  readonly views: Views;
  readonly storage: Storage;
  readonly peers: Peers;
  readonly transfersWithoutCheckpoint: number;
  readonly patience: Patience;
  readonly interrupted: Promise<null>;
  readonly running: (transfer: Transfer, links: Links) => void;
  /** Called when the state must now be fetched from the members of a newer view. */
  readonly viewsGrew: () => void;
}

/**
 * A member that has just been removed may be needed for the state, and runs in the new view until enough members have
 * arrived. So every second attempt asks the previous members, if this replica's state is in their view. With a gap
 * after the state, an attempt never gives up, so it must ask the newest members.
 */
function chooseSources({ views, storage, peers: { view }, transfersWithoutCheckpoint }: TransferStageOptions): View {
  const { instance } = storage.state.applied;
  const own = views.chain.at(instance + 1);
  const hasLeaver = own.id === view.id - 1 && own.members.some(({ id }) => !memberOf(view, id));
  return hasLeaver && instance >= Math.max(1, storage.journal.base.instance) && transfersWithoutCheckpoint % 2 === 1
    ? { ...own, id: view.id }
    : view;
}

function buildTransfer(
  options: TransferStageOptions,
  given: Pick<TransferParts, "send" | "fault"> & { readonly diskFreeBytes: number | undefined },
): Transfer {
  const { parts, views, storage, patience } = options;
  const cluster = { ...parts.cluster, view: chooseSources(options) };
  const { bandwidthMbitMin } = parts.options;
  return new Transfer({ ...parts, ...given, cluster, views, storage, bandwidthMbitMin, patience });
}

/**
 * Ends with "installed"; "needless" if the log should be fetched instead; "retired" if the replica was removed; or else
 * "stopped".
 */
export async function transferStage(options: TransferStageOptions): Promise<StageEnding> {
  const { parts, views, storage, peers, interrupted } = options;
  const { openLinks, self, crypto, clock, observer, garbage } = parts;
  const { view } = peers;
  const cluster: Cluster = { ...parts.cluster, view };
  const memory = await memoryOf({ crypto, cluster, storage });
  const diskFreeBytes = await parts.diskFreeBytes?.();
  let links: Links | null = null;
  let flushing = false;
  const send = (to: ReplicaId, message: Message): void => {
    say(links, [to], message);
    // One deferred flush sends all messages that are queued until then.
    if (flushing) return;
    flushing = true;
    clock.defer(() => {
      flushing = false;
      links?.flush();
    });
  };
  const fault = (from: ReplicaId, code: string): void => observer.fault("message", from, code);
  const transfer = buildTransfer(options, { diskFreeBytes, send, fault });
  const removals = removalsUpTo(views.chain, view);
  const retirement = retirementWithoutState(removals.get(self), view);
  const onMessage = (from: ReplicaId, message: Message | Rejection, bytes: number): void => {
    garbage?.passed(bytes);
    if (isRejection(message)) {
      fault(from, message.code);
      links?.punish(from, message.code);
      return;
    }
    const { answer, longer } = views.receive(from, message, view.id);
    if (answer) send(from, answer);
    if (longer) options.viewsGrew();
    retirement.heard(from, message);
    // A starting replica cannot vote until enough members have answered, so it must not have to wait for this transfer.
    // There is no `memory` if the journal may be incomplete, and a removed member must learn nothing new.
    if (message.type === "FETCH_OFFER" && memory && !removals.has(from)) send(from, memory(from));
    transfer.input({ type: "message", from, message });
  };
  links = await openLinks(
    {
      onMessage,
      onProgress: (from, progress) => transfer.input({ type: "progress", from, progress }),
      onConnected: (peer) => transfer.input({ type: "connected", peer }),
      onDisconnected: (peer) => transfer.input({ type: "disconnected", peer }),
    },
    peers,
  );
  options.running(transfer, links);
  let installed = false;
  try {
    for (const peer of links.connected()) transfer.input({ type: "connected", peer });
    const accepted = await Promise.race([transfer.start(), retirement.retired, interrupted]);
    if (accepted === "retired") return { type: "retired" };
    if (!accepted) return { type: transfer.needless ? "needless" : "stopped" };
    // A successful `install` closes the staged state, so `transfer.stop` must be skipped.
    await storage.install(accepted.certificate);
    installed = true;
    return { type: "installed", tail: accepted.tail };
  } finally {
    if (!installed) await transfer.stop();
    await links.close();
  }
}
