/**
 * What checkers are told beyond `SimulationObserver`: what clients experienced, when replicas came back, and how
 * virtual time passes. Every method is optional; a checker listens to what its rule needs.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Equivocation } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";
import type { Start } from "../../../server/consensus/agreement/restart.ts";
import type { Effect, Input } from "../../../server/consensus/state/contract.ts";
import type { SimulationObserver } from "../contract.ts";

/** A correct client's caller gave this command to the SDK, encoded as on the wire. */
export interface Called {
  readonly client: Digest;
  readonly command: Uint8Array;
}

/** A correct client's caller got this result for its command: encoded as on the wire, one command of a bundle. */
export interface Acknowledged {
  readonly client: Digest;
  readonly command: Uint8Array;
  readonly result: Uint8Array;
  /**
   * When the call was made and when it returned, on one clock for all clients; without them its order is not checked.
   */
  readonly callUs?: number;
  readonly returnUs?: number;
}

/** A call of a correct client; `id` names it until it has finished. */
export interface Pending {
  readonly id: number;
  /** For the report of a stall. */
  readonly what: string;
  readonly nowUs: number;
}

/** One change as a watch told it. A deletion has no value and version 0. */
export interface WatchedChange {
  readonly key: string;
  readonly revision: number;
  readonly value: string | null;
  readonly version: number;
  /** `stampText`, if the watch asked for stamps. */
  readonly stamp?: string | undefined;
  readonly atUs: number;
}

/** What a watch of a correct client was told: the changes of the keys with this prefix, above `after`. */
export interface Watched {
  readonly client: Digest;
  readonly prefix: string;
  readonly after: number;
  /** It was told that there is nothing more up to this revision. */
  readonly upTo: number;
  readonly changes: readonly WatchedChange[];
}

/** The key of a replica, correct or not, signs a note. */
export interface SignedNoteEvent {
  readonly replica: ReplicaId;
  readonly text: string;
  readonly signature: Uint8Array;
}

/** The key of a correct replica signs a WRITE, which may never be sent. */
export interface SignedWriteEvent {
  readonly replica: ReplicaId;
  readonly statement: Uint8Array;
  /** Its disk went back, and it does not know that. */
  readonly forgetful: boolean;
}

/** A core of a correct replica starts: in a new process, after a transfer, or in the next view. */
export interface Booted {
  readonly replica: ReplicaId;
  readonly view: View;
  readonly regency: number;
  readonly executed: number;
  /** The newest instance in its journal or state. */
  readonly newest: number;
  /** Its journal says that it was lost. */
  readonly forgotten: boolean;
  /** Its journal ends with a clean-stop record. */
  readonly cleanStop: boolean;
}

export function bootedOf(replica: ReplicaId, view: View, start: Start): Booted {
  const { regency, lastDecided, journaledUpTo, forgotten, eraseCleanStop: cleanStop } = start;
  const executed = lastDecided.instance;
  const newest = Math.max(journaledUpTo, executed, start.newest?.instance ?? 0);
  return { replica, view, regency, executed, newest, forgotten: forgotten !== null, cleanStop };
}

export interface Stepped {
  readonly replica: ReplicaId;
  readonly input: Input;
  readonly effects: readonly Effect[];
  /** False also if its disk went back and it does not know that. */
  answersReads(): boolean;
}

export interface RunObserver extends SimulationObserver {
  /**
   * A correct replica runs again, after a crash, a clean stop or a transfer. `newestInstance`: the newest instance that
   * its journal or state holds; `executedInstance`: where its state stands.
   */
  restarted?(event: {
    readonly replica: ReplicaId;
    readonly newestInstance?: number;
    readonly executedInstance?: number;
  }): void;
  /** The disk of a correct replica is gone, damaged, or as it was some time ago: it holds nothing for certain. */
  lost?(event: { readonly replica: ReplicaId }): void;
  booted?(event: Booted): void;
  /** Reported before the effects are performed. */
  stepped?(event: Stepped): void;
  /** An older disk was put back without the replica ever noticing, and by now its forgotten votes cannot matter. */
  unnoticed?(event: { readonly replica: ReplicaId }): void;
  signedNote?(event: SignedNoteEvent): void;
  signedWrite?(event: SignedWriteEvent): void;
  /** A correct replica would write this evidence to a file. */
  accused?(equivocation: Equivocation): void;
  called?(event: Called): void;
  /** The SDK told the caller that this call was not executed, and never will be. */
  notExecuted?(event: Called): void;
  /** Reported before anything else happens in the run: what a client knows, the replicas have done already. */
  acknowledged?(event: Acknowledged): void;
  /** A watch has ended. */
  watched?(event: Watched): void;
  pending?(event: Pending): void;
  /** The call returned or failed: either ends the waiting. */
  finished?(event: { readonly id: number; readonly nowUs: number }): void;
  /** From now on at most f replicas are faulty and the network delivers: deadlines count from here. */
  healed?(event: { readonly nowUs: number }): void;
  advanced?(event: { readonly nowUs: number }): void;
  /** The run is over. */
  ended?(event: { readonly nowUs: number }): void;
}
