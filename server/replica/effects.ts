/** Performs the effects of the core. The result of an asynchronous one returns as an input with the same ticket. */

import { assertNever } from "../../protocol/base/errors.ts";
import type { Archive } from "../archive/archive.ts";
import type { CoreRecord, Effect, Input, Ticket } from "../consensus/state/contract.ts";
import type { Audience } from "../membership/audience.ts";
import type { ViewTransition } from "../membership/view-transition.ts";
import type { Links } from "../network/base/contract.ts";
import type { Authenticity } from "../requests/authenticity.ts";
import type { Space } from "../requests/space.ts";
import type { ReplicaParts } from "./contract.ts";
import type { CrashProbe } from "./crash-probe.ts";
import type { Execution } from "./execution.ts";
import type { StepRecorder } from "./instance-steps.ts";
import type { LieDetector } from "./lie-detector.ts";
import type { Shutdown } from "./shutdown.ts";
import type { WakeUp } from "./wake-up.ts";

type EffectOf<T extends Effect["type"]> = Extract<Effect, { type: T }>;
type Serving = EffectOf<"serveHistory" | "serveBatch" | "offer" | "serveImage" | "root">;
type Recovery = Serving | EffectOf<"transfer" | "compareHistory" | "otherHistory" | "forgotten" | "remembered">;

type Parts = Pick<
  ReplicaParts,
  "clock" | "observer" | "verifier" | "storage" | "rolledBack" | "remembered" | "probeDisk"
>;

interface Targets {
  readonly space: Pick<Space, "diskFull">;
  readonly audience: Pick<Audience, "send" | "broadcast">;
  readonly steps: Pick<StepRecorder, "sent" | "decided">;
  readonly lieDetector: Pick<LieDetector, "sent">;
  readonly execution: Pick<Execution, "decided" | "durable">;
  readonly archive: Pick<Archive, "log" | "stillFetches" | "offer" | "serve" | "root">;
  readonly viewTransition: Pick<ViewTransition, "adopt">;
  readonly crashProbe: Pick<CrashProbe, "check">;
  readonly authenticity: Pick<Authenticity, "demandSignatures">;
  readonly wakeUp: Pick<WakeUp, "by">;
  readonly shutdown: Pick<Shutdown, "leave" | "halt" | "coreStopped">;
  links(): Pick<Links, "flush" | "throttle"> | null;
  input(input: Input): void;
  failed(error: unknown): void;
}

export class Effects {
  readonly #parts: Parts;
  readonly #to: Targets;

  constructor(parts: Parts, targets: Targets) {
    this.#parts = parts;
    this.#to = targets;
  }

  perform(effect: Effect): void {
    if (this.#to.space.diskFull && !possibleOnFullDisk(effect)) return;
    switch (effect.type) {
      case "send":
        if (effect.message.type === "FETCH_BATCH") this.#parts.observer.fetched("batch");
        if (effect.message.type === "FETCH_HISTORY") this.#parts.observer.fetched("history");
        this.#to.audience.send(effect.to, effect.message);
        return;
      case "broadcast":
        this.#to.steps.sent(effect.message);
        this.#to.lieDetector.sent(effect.message);
        this.#to.audience.broadcast(effect.message);
        return;
      case "throttle":
        this.#to.links()?.throttle(effect.peer, effect.bytes);
        return;
      case "journal":
        this.#journal(effect.ticket, effect.records);
        return;
      case "verify":
        this.#verify(effect);
        return;
      case "decide":
        this.#to.steps.decided(effect.decision);
        this.#to.execution.decided(effect.decision);
        return;
      case "durable":
        this.#to.execution.durable(effect.instance);
        return;
      case "serveHistory":
      case "serveBatch":
      case "offer":
      case "serveImage":
      case "root":
      case "transfer":
      case "compareHistory":
      case "otherHistory":
      case "forgotten":
      case "remembered":
        this.#recover(effect);
        return;
      case "levelUnknown":
        this.#to.shutdown.halt(effect.error);
        return;
      case "viewLink":
        this.#to.viewTransition.adopt(effect.link);
        return;
      case "probe":
        this.#to.crashProbe.check(effect.peer);
        return;
      case "probeDisk":
        void this.#parts.probeDisk().then(() => this.#to.input({ type: "diskProbed" }));
        return;
      case "mustSign":
        this.#to.authenticity.demandSignatures(effect.client);
        return;
      case "wake":
        this.#to.wakeUp.by(effect.atUs);
        return;
      case "stopping":
        this.#to.links()?.flush();
        this.#to.shutdown.coreStopped(effect.messages);
        return;
      default:
        this.#report(effect);
    }
  }

  /** Helps another replica to recover, or this one. */
  #recover(effect: Recovery): void {
    switch (effect.type) {
      case "serveHistory":
        this.#to.archive.log.history(effect.to, effect.from, effect.upTo);
        return;
      case "serveBatch":
        this.#to.archive.log.batch(effect.to, effect.instance, effect.digest);
        return;
      case "offer":
        this.#to.archive.stillFetches(effect.to);
        this.#to.audience.send(effect.to, this.#to.archive.offer(effect.facts, effect.rootsFrom, effect.to));
        return;
      case "serveImage":
        this.#to.archive.serve(effect.to, effect.message);
        return;
      case "root":
        this.#to.archive.root(effect.from, effect.message);
        return;
      case "transfer":
        this.#to.shutdown.leave({ type: "transfer", reason: effect.reason });
        return;
      case "compareHistory": {
        const { member, instance, digest: theirs } = effect;
        this.#to.archive.log.digestAt(instance, (ours) =>
          this.#to.input({ type: "compared", member, instance, theirs, ours }),
        );
        return;
      }
      case "otherHistory": {
        const { instance, replicas } = effect;
        this.#to.shutdown.leave({ type: "otherHistory", found: { instance, replicas } });
        return;
      }
      case "forgotten":
        this.#parts.rolledBack();
        return;
      case "remembered":
        this.#parts.remembered();
        return;
      default:
        assertNever(effect);
    }
  }

  #report(effect: EffectOf<"suspect" | "regency" | "move" | "misbehaved" | "equivocated">): void {
    switch (effect.type) {
      case "suspect":
        this.#parts.observer.suspected(effect.leader, effect.reason);
        return;
      case "regency":
        this.#parts.observer.regencyInstalled(effect.regency, effect.leader);
        return;
      case "move":
        this.#parts.observer.moveOrdered(effect.leader, effect.hindrance);
        return;
      case "misbehaved":
        this.#parts.observer.fault("message", effect.replica, effect.code);
        return;
      case "equivocated":
        this.#parts.observer.equivocated(effect.equivocation);
        return;
      default:
        assertNever(effect);
    }
  }

  #verify(effect: EffectOf<"verify">): void {
    const since = this.#parts.clock.nowUs();
    const verified = (valid: readonly boolean[]): void => {
      this.#observe("verify", since);
      this.#to.input({ type: "verified", ticket: effect.ticket, valid });
    };
    // The core verifies each signature of a message once, so urgent checks end with the messages that have arrived.
    this.#parts.verifier(effect.checks, verified, true);
  }

  #observe(phase: "journal" | "verify", sinceUs: number): void {
    this.#parts.observer.phase(phase, (this.#parts.clock.nowUs() - sinceUs) / 1_000_000);
  }

  #journal(ticket: Ticket, records: readonly CoreRecord[]): void {
    const since = this.#parts.clock.nowUs();
    this.#parts.storage.journal.append(records).then(
      () => {
        this.#observe("journal", since);
        this.#to.input({ type: "journaled", ticket });
      },
      (error: unknown) => this.#to.failed(error),
    );
  }
}

/**
 * The effects that a replica still performs on a full disk (protocol section 8). It sends nothing that depends on a
 * write, and fetches nothing. It still executes what its journal holds, so reads see every batch that a quorum has
 * journaled.
 */
export function possibleOnFullDisk(effect: Effect): boolean {
  switch (effect.type) {
    case "verify":
    case "decide":
    case "durable":
    case "equivocated":
    case "probeDisk":
    case "throttle":
    case "wake":
      return true;
    case "send":
    case "broadcast": {
      const { type } = effect.message;
      return type === "STATUS" || type === "WRITE" || type === "ACCEPT";
    }
    default:
      return false;
  }
}
