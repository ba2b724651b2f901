/**
 * Ends a running replica once, for one reason (`Ending` in contract.ts). The host then begins the next stage.
 *
 * - `stop` and `leave` end the replica cleanly. The core stops, and the replica journals the messages that the core sent. Then it executes
 *   the durable batches and writes the state.
 * - `halt` and `finish` end the replica immediately, and write nothing. They are used after a failure, such as a full disk or a bug.
 */
import { encodeMessage, type Message } from "../../protocol/ordering/messages.ts";
import type { InputOf } from "../consensus/state/contract.ts";
import type { Ending, ReplicaParts } from "./contract.ts";

/** The parts of the running replica (driver.ts) that `Shutdown` uses. */
export interface EndingReplica {
  readonly core: { readonly queue: { readonly pending: number } };
  readonly space: { readonly diskFull: boolean };
  /** Gives the core an input. */
  input(input: InputOf<"draining" | "stop">): void;
  /** Executes the decided batches that are durable, and writes the state to disk. */
  save(): Promise<void>;
  /** Ends all work in the background. */
  close(): void;
}

export class Shutdown {
  /** Resolves with the reason when the replica has ended. After that, the replica does not touch the disk. */
  readonly ended: Promise<Ending>;
  /** True when this replica is about to end. New requests are refused from then on. */
  draining = false;
  /** True once the state is being written. No input is accepted from then on. */
  closing = false;
  /** True when the replica has ended, cleanly or after a failure. */
  halted = false;
  readonly #parts: Pick<ReplicaParts, "clock" | "storage">;
  readonly #replica: EndingReplica;
  #end: (ending: Ending) => void = () => undefined;
  #leaving = false;
  /** Resolves when the core has stopped. The core gets the input `stop` only once, even if there are several reasons to end. */
  #coreStopped: Promise<void> | null = null;
  #stopped: () => void = () => undefined;

  constructor(parts: Pick<ReplicaParts, "clock" | "storage">, replica: EndingReplica) {
    this.#parts = parts;
    this.#replica = replica;
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
  }

  /** Stops cleanly: refuses new requests, waits up to `drainMs` for pending ones, and writes the clean-stop record and the state. */
  async stop(drainMs: number): Promise<void> {
    this.draining = true;
    if (this.#replica.space.diskFull) return this.finish({ type: "stopped" });
    this.#replica.input({ type: "draining" });
    const { clock, storage } = this.#parts;
    // A leader that will stop asks for another leader with a STOP. It sends the STOP only when the STOP is on disk. So wait for the
    // journal.
    await storage.journal.append([]).catch((error: unknown) => this.halt(error));
    const deadlineUs = clock.nowUs() + drainMs * 1000;
    while (!this.halted && this.#replica.core.queue.pending > 0 && clock.nowUs() < deadlineUs) {
      await new Promise<void>((resolve) => clock.at(clock.nowUs() + 10_000, resolve));
    }
    await this.#close({ type: "stopped" });
  }

  /** Ends the stage soon, so that the host can begin another one. */
  leave(ending: Ending): void {
    if (this.#leaving || this.#replica.space.diskFull) return;
    this.#leaving = true;
    this.draining = true;
    // This is deferred, because the step of the core that found the reason must finish first.
    this.#parts.clock.defer(() => void this.#close(ending));
  }

  async #close(ending: Ending): Promise<void> {
    // Nothing is left to do: the replica has already ended for another reason, or is writing its state.
    if (this.halted || this.closing) return;
    // Messages of a view that has ended are not needed in the next view.
    if (ending.type !== "view") await this.#stopCore();
    if (this.halted || this.closing) return;
    this.closing = true;
    this.#stopped();
    try {
      await this.#replica.save();
    } catch (error) {
      this.halt(error);
      return;
    }
    this.finish(ending);
  }

  #stopCore(): Promise<void> {
    this.#coreStopped ??= new Promise<void>((resolve) => {
      this.#stopped = resolve;
      this.#replica.input({ type: "stop" });
    });
    return this.#coreStopped;
  }

  /**
   * Called when the core has stopped. Writes the clean-stop record to the journal: the messages that the next start must send again. If
   * `messages` is null, no such record may be written.
   */
  coreStopped(messages: readonly Message[] | null): void {
    if (messages === null) {
      this.#stopped();
      return;
    }
    this.#parts.storage.journal.append([{ type: "cleanStop", messages: messages.map(encodeMessage) }]).then(
      () => this.#stopped(),
      (error: unknown) => this.halt(error),
    );
  }

  halt(error: unknown): void {
    this.finish({ type: "failed", error });
  }

  finish(ending: Ending): void {
    if (this.halted) return;
    this.halted = true;
    this.#replica.close();
    this.#stopped();
    this.#end(ending);
  }
}
