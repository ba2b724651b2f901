/**
 * Resolves requests of a client's other sessions (protocol section 3, "Outcomes in unopened sessions"). If the replicas
 * have ordered nothing of a session, its drawn sequence numbers are far above its base, and a RESOLVE answers
 * `unknown`. Only a request of that session can raise the base, so a *visitor* connects with its number, and sends one.
 *
 * Invariants:
 * 1. Every answer is the replicas' answer to a RESOLVE of the target. The other requests only prepare it.
 * 2. A visitor's `ackedBelow` is not above that of the target, so it acknowledges nothing that the session's owner
 *    still needs.
 * 3. A session is prepared once, for all callers, and beyond their timeouts. So a retry needs one round, and no two
 *    visitors compete.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { evictOldest } from "../../protocol/base/eviction.ts";
import type { ResolveTarget } from "../../protocol/ordering/request.ts";
import type { Resolution } from "../../protocol/store/commands.ts";
import { inBackground } from "../base/background.ts";
import { aborted, onAbort, type WaitOptions } from "../base/cancelling.ts";
import type { Clock } from "../base/ports.ts";
import { isDrawnSequence, openerOf } from "../requests/session-opening.ts";

const PREPARED_MAX = 1_024;
const UNLIMITED: WaitOptions = { timeoutMs: Number.POSITIVE_INFINITY };

interface Visitor {
  ask(target: ResolveTarget, limits: WaitOptions): Promise<Resolution>;
  close(): Promise<unknown>;
}

interface Parts extends Pick<Visitor, "ask"> {
  readonly clock: Clock;
  isOwn(session: number): boolean;
  visit(target: ResolveTarget): Visitor;
}

export class OtherSessions {
  readonly #parts: Parts;
  readonly #preparations = new Map<number, Promise<void> | "done">();
  readonly #visitors = new Set<Visitor>();
  #closed = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async resolve(target: ResolveTarget, limits: WaitOptions): Promise<Resolution> {
    const { clock, ask, isOwn } = this.#parts;
    if (!isDrawnSequence(target.sequence) || isOwn(target.session) || limits.signal?.aborted)
      return ask(target, limits);
    const endsAt = clock.monotonicMs() + limits.timeoutMs;
    const left = (): WaitOptions => ({ timeoutMs: Math.max(0, endsAt - clock.monotonicMs()), signal: limits.signal });
    const preparation = this.#preparations.get(target.session) ?? this.#begin(target);
    const resolution = await ask(target, limits);
    if (resolution.type !== "unknown" || preparation === "done") return resolution;
    await this.#wait(preparation, left());
    return ask(target, left());
  }

  #begin(target: ResolveTarget): Promise<void> {
    const preparation = inBackground(() => this.#prepare(target));
    this.#preparations.set(target.session, preparation);
    preparation.then(
      () => this.#preparations.set(target.session, "done"),
      () => this.#preparations.delete(target.session),
    );
    evictOldest(this.#preparations, PREPARED_MAX);
    return preparation;
  }

  async #prepare(target: ResolveTarget): Promise<void> {
    const opener = openerOf(target.session);
    if ((await this.#parts.ask(opener, UNLIMITED)).type !== "cancelled" || this.#closed) return;
    const visitor = this.#parts.visit(target);
    this.#visitors.add(visitor);
    try {
      await visitor.ask(opener, UNLIMITED);
    } finally {
      await visitor.close();
      this.#visitors.delete(visitor);
    }
  }

  #wait(preparation: Promise<void>, { timeoutMs, signal }: WaitOptions): Promise<void> {
    const cleanUp: (() => void)[] = [];
    return new Promise<void>((resolve, reject) => {
      preparation.then(resolve, reject);
      const message = "timed out: no quorum answered in the session of this request; try again";
      const timer = this.#parts.clock.after(timeoutMs, () => reject(new QuorateError("TIMEOUT", message)));
      cleanUp.push(
        () => timer.cancel(),
        onAbort(signal, () => reject(aborted(signal))),
      );
    }).finally(() => {
      for (const each of cleanUp) each();
    });
  }

  close(): Promise<unknown> {
    this.#closed = true;
    return Promise.all([...this.#visitors].map((visitor) => visitor.close()));
  }
}
