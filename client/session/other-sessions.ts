/**
 * Resolves requests of a client's other sessions (protocol section 3, "Outcomes in unopened sessions"). If the replicas have ordered
 * nothing of a session, its drawn sequence numbers are far above its base, and a RESOLVE answers `unknown`. Only a request of that session
 * can raise the base, so a *visitor* connects with its number, and sends one.
 *
 * Invariants:
 * 1. Every answer is the replicas' answer to a RESOLVE of the target. The other requests only prepare it.
 * 2. A visitor's `ackedBelow` is not above that of the target, so it acknowledges nothing that the session's owner still needs.
 * 3. A session has one visitor at a time, because each would close the other's connections.
 */
import type { ResolveTarget } from "../../protocol/ordering/request.ts";
import type { Resolution } from "../../protocol/store/commands.ts";
import { pause } from "../base/cancelling.ts";
import type { Clock } from "../base/ports.ts";
import { isDrawnSequence, openerOf } from "../requests/session-opening.ts";

const VISITOR_WAIT_MS = 200;

interface Limits {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

interface Visitor {
  ask(target: ResolveTarget, limits: Limits): Promise<Resolution>;
  close(): Promise<unknown>;
}

interface Parts extends Pick<Visitor, "ask"> {
  readonly clock: Clock;
  isOwn(session: number): boolean;
  visit(target: ResolveTarget): Visitor;
}

export class OtherSessions {
  readonly #parts: Parts;
  readonly #visitors = new Map<number, Visitor>();
  #closed = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async resolve(target: ResolveTarget, { timeoutMs, signal }: Limits): Promise<Resolution> {
    const { clock, ask, isOwn } = this.#parts;
    const endsAt = clock.monotonicMs() + timeoutMs;
    const left = (): Limits => ({ timeoutMs: Math.max(0, endsAt - clock.monotonicMs()), signal });
    for (;;) {
      const resolution = await ask(target, left());
      if (resolution.type !== "unknown" || !isDrawnSequence(target.sequence) || isOwn(target.session))
        return resolution;
      const { type } = await ask(openerOf(target.session), left());
      // The base may have risen since the first answer.
      if (type !== "cancelled" || this.#closed) return ask(target, left());
      if (this.#visitors.has(target.session)) await pause(clock, Math.min(VISITOR_WAIT_MS, left().timeoutMs), signal);
      else await this.#raiseBase(target, left());
    }
  }

  async #raiseBase(target: ResolveTarget, limits: Limits): Promise<void> {
    const visitor = this.#parts.visit(target);
    this.#visitors.set(target.session, visitor);
    try {
      await visitor.ask(openerOf(target.session), limits);
    } finally {
      await visitor.close();
      this.#visitors.delete(target.session);
    }
  }

  close(): Promise<unknown> {
    this.#closed = true;
    return Promise.all([...this.#visitors.values()].map((visitor) => visitor.close()));
  }
}
