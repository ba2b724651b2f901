/**
 * No correct replica contradicts itself, whatever crashes and restarts lie between (protocol sections 4 and 5):
 * 1. one WRITE and one ACCEPT per (view, regency, instance);
 * 2. one batch per (view, regency, instance) by PROPOSE or SYNC, a PROPOSE only from the round's leader, and one SYNC
 *    per (view, regency);
 * 3. after STOPDATA for a regency no vote and no proposal of a lower one that had not left before;
 * 4. STOPDATA names an accept record at least as new as the newest ACCEPT of a lower regency that ever left;
 * 5. a SYNC has n-f STOPDATAs and the instance of their newest record, and its regency has no PROPOSE up to there and
 *    no vote below;
 * 6. a STOP is at most n above a regency that a correct replica has installed;
 * 7. every message passes the model's guards (journal-guards.ts, recovery-guards.ts). So a forbidden message fails a
 *    run even if no disagreement follows.
 *
 * What was sent once may be sent again: the network could have delayed it as well. Envelopes of a proposal lie outside
 * its digest and may differ, and so may the STOPDATAs that prove a SYNC. A lost disk changes nothing: whoever forgot
 * what it said is silent until that cannot matter.
 */
import { type Digest, hex } from "../../../protocol/base/bytes.ts";
import { Malformed } from "../../../protocol/base/errors.ts";
import { Reader } from "../../../protocol/base/layout.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import { leaderOf, memberOf, type ReplicaId, type View } from "../../../protocol/ordering/view.ts";
import { Violation } from "../contract.ts";
import type { Booted, RunObserver, Stepped } from "./events.ts";
import { JournalGuards } from "./journal-guards.ts";
import { RecoveryGuards } from "./recovery-guards.ts";
import { type Accepted, Said } from "./said.ts";

/** What is known of one view, from the time a correct replica starts in it. */
interface InView {
  readonly view: View;
  /** The highest regency that a correct replica has installed. */
  installed: number;
  /** The instance of each correct synchronizer's SYNC, by regency. */
  readonly synced: Map<number, number>;
}

interface Guards {
  readonly journal: JournalGuards;
  readonly recovery: RecoveryGuards;
  /** The view of its running core. */
  inView: InView;
}

interface Place {
  readonly regency: number;
  readonly instance: number;
}

/** The instance in a batch's header. */
function instanceOf(batch: Uint8Array): number | null {
  try {
    const reader = new Reader(batch);
    reader.u32();
    return reader.u53();
  } catch (error) {
    if (error instanceof Malformed) return null;
    throw error;
  }
}

function newer(a: Place, b: Place): boolean {
  return a.instance > b.instance || (a.instance === b.instance && a.regency > b.regency);
}

export class VotesChecker implements RunObserver {
  readonly #crypto: Crypto;
  readonly #said = new Map<string, Said>();
  readonly #decided = new Map<string, Digest>();
  readonly #views = new Map<number, InView>();
  readonly #guards = new Map<ReplicaId, Guards>();

  constructor(crypto: Crypto) {
    this.#crypto = crypto;
  }

  booted(event: Booted): void {
    const { replica, view, regency } = event;
    const inView = this.#views.get(view.id) ?? { view, installed: 0, synced: new Map() };
    this.#views.set(view.id, inView);
    inView.installed = Math.max(inView.installed, regency);
    const guards = this.#guards.get(replica) ?? {
      journal: new JournalGuards(),
      recovery: new RecoveryGuards(),
      inView,
    };
    this.#guards.set(replica, guards);
    guards.inView = inView;
    guards.journal.booted(event);
    guards.recovery.booted(event, this.#of(replica, view.id));
  }

  stepped(event: Stepped): void {
    const guards = this.#guards.get(event.replica);
    if (!guards) return;
    const { inView } = guards;
    for (const effect of event.effects)
      if (effect.type === "regency") inView.installed = Math.max(inView.installed, effect.regency);
    const broken = guards.journal.stepped(event) ?? guards.recovery.stepped(event);
    if (broken) throw violation(event.replica, `breaks the rule ${broken}`);
  }

  voted(event: { readonly replica: ReplicaId; readonly message: Message; readonly to?: ReplicaId }): void {
    const { replica, message, to } = event;
    // A removed member gets empty answers.
    const view = message.type === "OFFER" ? this.#views.get(message.view)?.view : undefined;
    if (view && to !== undefined && !memberOf(view, to)) return;
    const said = this.#of(replica, message.view);
    if (!this.#record(replica, said, message)) return;
    const guards = this.#guards.get(replica);
    if (!guards) return;
    const broken =
      guards.recovery.sent(message, said) ??
      (message.type === "OFFER" ? null : (guards.journal.sent(message, said) ?? this.#judgeInView(replica, message)));
    if (!broken) return;
    const instance = "instance" in message ? `, instance ${message.instance}` : "";
    throw violation(
      replica,
      `sends ${message.type} (regency ${message.regency}${instance}) against the rule ${broken}`,
    );
  }

  /** False if the message commits its sender to nothing new. */
  #record(replica: ReplicaId, said: Said, message: Message): boolean {
    switch (message.type) {
      case "PROPOSE":
        return this.#propose(replica, said, { regency: message.regency, instance: message.instance }, message.batch);
      case "SYNC":
        return this.#sync(replica, said, message);
      case "WRITE":
        return this.#state(replica, said, "WRITE", message, message.digest);
      case "ACCEPT":
      case "SIGNED_ACCEPT": {
        const isNew = this.#state(replica, said, "ACCEPT", message, message.digest);
        // One that was said before may be sent again after its instance went to another batch.
        const decided = this.#decided.get(`${replica} ${message.instance}`) ?? message.digest;
        if (decided === message.digest) this.#remember(said, message);
        return isNew;
      }
      case "STOPDATA":
        this.#stopData(replica, said, message);
        return true;
      case "STOP":
        if (message.regency <= said.requested) return false;
        said.requested = message.regency;
        return true;
      default:
        return message.type === "OFFER";
    }
  }

  #judgeInView(replica: ReplicaId, message: Message): string | null {
    const inView = this.#views.get(message.view);
    if (!inView) return null;
    const { view, installed, synced } = inView;
    if (message.type === "STOP") return message.regency > installed + view.n ? "BOUNDED_STOP" : null;
    if (message.type === "SYNC") {
      const instance = instanceOf(message.batch) ?? 0;
      synced.set(message.regency, instance);
      if (new Set(message.stopData.map((data) => data.replica)).size < view.reachable) return "ENOUGH_STOPDATA";
      const newest = Math.max(0, ...message.stopData.map(({ record }) => record?.instance ?? 0));
      return newest > 0 && instance !== newest ? "NEWEST_INSTANCE" : null;
    }
    if (!("instance" in message)) return null;
    if (message.type === "PROPOSE" && leaderOf(view, message.regency, message.instance) !== replica) return "OWN_TURN";
    const lowest = (synced.get(message.regency) ?? 0) + (message.type === "PROPOSE" ? 1 : 0);
    return message.instance < lowest ? "ABOVE_SYNC" : null;
  }

  /** An accepted batch need not be reported once another was decided in its instance. */
  decided({ replica, instance, digest }: { replica: ReplicaId; instance: number; digest: Digest }): void {
    this.#decided.set(`${replica} ${instance}`, digest);
    for (const [name, { accepted }] of this.#said) {
      if (!name.startsWith(`${replica} `)) continue;
      for (const [regency, accept] of accepted) {
        if (accept.instance === instance && accept.digest !== digest) accepted.delete(regency);
      }
    }
  }

  unnoticed({ replica }: { readonly replica: ReplicaId }): void {
    for (const [name, { accepted }] of this.#said) if (name.startsWith(`${replica} `)) accepted.clear();
  }

  #of(replica: ReplicaId, view: number): Said {
    const name = `${replica} ${view}`;
    let said = this.#said.get(name);
    if (!said) {
      said = new Said();
      this.#said.set(name, said);
    }
    return said;
  }

  #propose(replica: ReplicaId, said: Said, place: Place, batch: Uint8Array): boolean {
    if (instanceOf(batch) !== place.instance) {
      const { regency, instance } = place;
      throw violation(replica, `proposes, for instance ${instance} in regency ${regency}, a batch of another instance`);
    }
    return this.#state(replica, said, "PROPOSE", place, this.#crypto.sha256(batch));
  }

  /** The PROPOSE of its batch's instance, and the only SYNC of its regency. */
  #sync(replica: ReplicaId, said: Said, { regency, batch }: MessageOf<"SYNC">): boolean {
    const instance = instanceOf(batch);
    if (instance === null) throw violation(replica, `sends a SYNC of regency ${regency} without a batch`);
    const digest = this.#crypto.sha256(batch);
    const known = said.statements.get(`SYNC ${regency}`);
    if (known !== undefined && known !== digest) throw violation(replica, `sends two SYNCs in regency ${regency}`);
    this.#state(replica, said, "PROPOSE", { regency, instance }, digest);
    said.statements.set(`SYNC ${regency}`, digest);
    return known === undefined;
  }

  #state(replica: ReplicaId, said: Said, kind: "PROPOSE" | "WRITE" | "ACCEPT", place: Place, digest: Digest): boolean {
    const { regency, instance } = place;
    const name = `${kind} ${regency} ${instance}`;
    const known = said.statements.get(name);
    if (known === digest) return false;
    if (known !== undefined) {
      throw violation(
        replica,
        `says ${kind} in regency ${regency}, instance ${instance}, for ${short(known)} and for ${short(digest)}`,
      );
    }
    if (regency < said.stopped) {
      throw violation(
        replica,
        `says ${kind} in regency ${regency}, instance ${instance}, after its STOPDATA for regency ${said.stopped}`,
      );
    }
    said.statements.set(name, digest);
    said.regency = Math.max(said.regency, regency);
    said.instance = Math.max(said.instance, instance);
    return true;
  }

  #remember(said: Said, { regency, instance, digest }: Accepted): void {
    const known = said.accepted.get(regency);
    if (!known || instance > known.instance) said.accepted.set(regency, { regency, instance, digest });
  }

  #stopData(replica: ReplicaId, said: Said, { regency, record }: MessageOf<"STOPDATA">): void {
    said.stopped = Math.max(said.stopped, regency);
    said.regency = Math.max(said.regency, regency);
    for (const accepted of said.accepted.values()) {
      if (accepted.regency >= regency) continue;
      if (record && newer(record, accepted)) continue;
      if (record && !newer(accepted, record) && record.digest === accepted.digest) continue;
      const named = record ? `${short(record.digest)} of (${record.instance}, ${record.regency})` : "none";
      throw violation(
        replica,
        `hides in its STOPDATA for regency ${regency} that it accepted ${short(accepted.digest)} ` +
          `of (${accepted.instance}, ${accepted.regency}): it names ${named}`,
      );
    }
  }
}

function short(digest: Digest): string {
  return hex(digest).slice(0, 12);
}

function violation(replica: ReplicaId, what: string): Violation {
  return new Violation("votes", `replica ${replica} ${what}`);
}
