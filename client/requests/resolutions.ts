/**
 * Finds out what became of writes whose callers stopped waiting, with at most one RESOLVE at a time for each (protocol
 * section 3).
 */
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { SESSION_WINDOW } from "../../protocol/base/limits.ts";
import { encodeResolve, type ResolveTarget } from "../../protocol/ordering/request.ts";
import { decodeResolution, encodeResolution, type Resolution } from "../../protocol/store/commands.ts";
import type { Call, Calls, InFlight } from "./call.ts";
import { Outcomes, type RequestTable } from "./request-table.ts";
import type { Sender } from "./sender.ts";
import { openerOf, type SessionOpening } from "./session-opening.ts";

interface ResolutionsParts {
  readonly calls: Calls;
  readonly opening: SessionOpening;
  readonly table: RequestTable;
  readonly sender: Pick<Sender, "keysKnown">;
}

interface ResolvedRequests {
  enqueue(call: Call): void;
  conclude(entry: InFlight, resolution: Resolution): void;
  armTimer(): void;
}

export class Resolutions {
  readonly outcomes = new Outcomes();
  readonly #parts: ResolutionsParts;
  readonly #requests: ResolvedRequests;
  /** The last session that a RESOLVE has opened. */
  #opened = 0;

  constructor(parts: ResolutionsParts, requests: ResolvedRequests) {
    this.#parts = parts;
    this.#requests = requests;
  }

  /** Whether requests with an unknown outcome must now be resolved or dropped. */
  get windowNarrows(): boolean {
    return this.#parts.opening.mustEnd || this.#parts.table.windowUsed >= SESSION_WINDOW / 2;
  }

  /** Sends a RESOLVE, unless callers still await `target`, whose result then settles `call`. */
  ask(target: ResolveTarget, call: Call): void {
    const { opening, table } = this.#parts;
    const entry = target.session === opening.number ? table.ordered.get(target.sequence) : undefined;
    if (entry?.lane !== "write") {
      this.#requests.enqueue(call);
      return;
    }
    entry.waiters.push(call);
    if (entry.abandoned) this.resolve(entry);
    this.#requests.armTimer();
  }

  /**
   * Opens the session first, if need be. Replicas ignore the `ackedBelow` of a RESOLVE in an unknown session, and would
   * answer `unknown`.
   */
  resolve(entry: InFlight): void {
    if (entry.resolver) return;
    if (this.#parts.sender.keysKnown || this.#opened === entry.session) {
      this.#send(entry, entry, (resolution) => this.#requests.conclude(entry, resolution));
      return;
    }
    this.#send(entry, openerOf(entry.session), () => {
      this.#opened = entry.session;
      entry.resolver = null;
      this.resolve(entry);
    });
  }

  #send(entry: InFlight, target: ResolveTarget, onAnswer: (resolution: Resolution) => void): void {
    const asked = { lane: "resolve", timeoutMs: Number.POSITIVE_INFINITY } as const;
    entry.resolver = this.#parts.calls.create(encodeResolve(target), asked, {
      settle: (result) => {
        const resolution = decoded(() => decodeResolution(result));
        onAnswer(isRejection(resolution) ? { type: "unknown" } : resolution);
      },
      reject: (error) => this.#unresolved(entry, error),
    });
    this.#requests.enqueue(entry.resolver);
  }

  /** Handles a failed RESOLVE. The write is kept for another attempt, unless the window is filling up. */
  #unresolved(entry: InFlight, error: unknown): void {
    if (this.windowNarrows) {
      this.#requests.conclude(entry, { type: "unknown" });
      return;
    }
    entry.resolver = null;
    for (const waiter of entry.waiters.splice(0)) this.#parts.calls.reject(waiter, error);
  }

  tellWaiters(entry: InFlight, resolution: Resolution): void {
    const { resolver, waiters } = entry;
    if (waiters.length > 0) {
      const bytes = encodeResolution(resolution);
      for (const waiter of waiters) this.#parts.calls.settle(waiter, bytes);
    }
    if (resolver && this.#parts.calls.detach(resolver) && resolver.entry) this.#parts.table.remove(resolver.entry);
  }
}
