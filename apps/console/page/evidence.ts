/**
 * Collects evidence that a replica contradicts the others: its answers to this page, and the others' reports. A reporting replica may lie,
 * so an accusation needs a weak quorum, which includes a correct replica.
 */
import type { StatusAnswer } from "../../../client/admin/replica-status.ts";

export const KINDS = ["reads", "frames", "votes", "messages", "history"] as const;
export type Kind = (typeof KINDS)[number];

/** How long a contradiction is shown after it was last seen. */
const SHOWN_MS = 60_000;

/** Faults that no correct replica commits. Other codes also count delays and late messages. */
const DISHONEST =
  /SIGNATURE|VOTE_CONFLICT|CERTIFICATE|DIVERGES|LINK_INVALID|PROPOSE_(INVALID|ENVELOPES|CLUSTER|UPGRADE)/;

export interface Contradiction {
  readonly replica: number;
  readonly kind: Kind;
  readonly lastMs: number;
  readonly count: number;
  /** The replicas that reported it; empty if this page observed it directly. */
  readonly witnesses: readonly number[];
  /** The number of an instance or the code of the newest fault; may be empty. */
  readonly what: string;
}

/** After a faulty replica is restarted, the others may report its earlier faults for this long. */
const FORGIVEN_MS = 10_000;

/** A replica counts as answering for this long after its last reply to this page. */
const ANSWERING_MS = 10_000;

/** One replica's reply to a request that all correct replicas answer identically. */
export interface Reply {
  readonly replica: number;
  readonly answer: string;
}

interface Seen {
  lastMs: number;
  count: number;
  readonly witnesses: Map<number, number>;
  what: string;
}

export class Evidence {
  readonly #seen = new Map<string, Seen>();
  /** The last reported counts, by reporter, accused replica and code. */
  readonly #faults = new Map<string, number>();
  readonly #frames = new Map<number, number>();
  readonly #repliedMs = new Map<number, number>();
  readonly #forgivenUntilMs = new Map<number, number>();
  /** By reporter: the newest instance whose votes it has reported. */
  readonly #votesUpTo = new Map<number, number>();

  #add(replica: number, kind: Kind, fact: { nowMs: number; witness?: number; what?: string; count?: number }): void {
    const { nowMs, witness, what = "", count = 1 } = fact;
    if (nowMs < (this.#forgivenUntilMs.get(replica) ?? 0)) return;
    const name = `${replica} ${kind}`;
    const seen = this.#seen.get(name) ?? { lastMs: nowMs, count: 0, witnesses: new Map(), what };
    seen.lastMs = nowMs;
    seen.count += count;
    seen.what = what;
    if (witness !== undefined) seen.witnesses.set(witness, nowMs);
    this.#seen.set(name, seen);
  }

  answering(nowMs: number): ReadonlySet<number> {
    const recent = [...this.#repliedMs].filter(([, repliedMs]) => nowMs - repliedMs <= ANSWERING_MS);
    return new Set(recent.map(([replica]) => replica));
  }

  /** Drops all evidence against a replica, and ignores new evidence for `FORGIVEN_MS`. */
  forget(replica: number, nowMs: number): void {
    this.#forgivenUntilMs.set(replica, nowMs + FORGIVEN_MS);
    for (const kind of KINDS) this.#seen.delete(`${replica} ${kind}`);
  }

  /** Every reply that differs from a quorum's is a contradiction. */
  read(replies: readonly Reply[], quorum: number, nowMs: number): void {
    for (const { replica } of replies) this.#repliedMs.set(replica, nowMs);
    const counts = new Map<string, number>();
    for (const { answer } of replies) counts.set(answer, (counts.get(answer) ?? 0) + 1);
    const [right] = [...counts].find(([, count]) => count >= quorum) ?? [];
    if (right === undefined) return;
    for (const { replica, answer } of replies) if (answer !== right) this.#add(replica, "reads", { nowMs });
  }

  /** Records a contradiction for each replica whose count of invalid frames, kept by the SDK, has grown. */
  connections(states: readonly { readonly replica: number; readonly faults: number }[], nowMs: number): void {
    for (const { replica, faults } of states) {
      const more = faults - (this.#frames.get(replica) ?? 0);
      if (more > 0) this.#add(replica, "frames", { nowMs, count: more });
      this.#frames.set(replica, faults);
    }
  }

  /** Collects from the status reports: invalid messages, votes for undecided batches, and differing histories. */
  reports(answers: readonly StatusAnswer[], nowMs: number): void {
    for (const { replica: witness, status } of answers) {
      for (const { replica, code, count } of status?.faults ?? []) {
        const name = `${witness} ${replica} ${code}`;
        const before = this.#faults.get(name);
        this.#faults.set(name, count);
        // Skip a replica's first report: it counts all faults since startup, which may be days old.
        if (before === undefined || count <= before || !DISHONEST.test(code)) continue;
        this.#add(replica, "messages", { nowMs, witness, what: code, count: count - before });
      }
      if (!status) continue;
      // Votes in a first report are ignored too: they may predate the page.
      const upTo = this.#votesUpTo.get(witness) ?? Number.POSITIVE_INFINITY;
      const steps = status.steps ?? [];
      this.#votesUpTo.set(witness, Math.max(0, ...steps.map(({ instance }) => instance)));
      for (const { instance, otherVotes } of steps) {
        if (instance <= upTo) continue;
        for (const replica of otherVotes) this.#add(replica, "votes", { nowMs, witness, what: String(instance) });
      }
    }
    this.#compareHistories(answers, nowMs);
  }

  /** Replicas that have executed the same instance must have the same history digest. */
  #compareHistories(answers: readonly StatusAnswer[], nowMs: number): void {
    const said = new Map<number, Map<string, number[]>>();
    const say = (instance: number, digest: string, replica: number): void => {
      const digests = said.get(instance) ?? new Map<string, number[]>();
      digests.set(digest, [...(digests.get(digest) ?? []), replica]);
      said.set(instance, digests);
    };
    for (const { replica, status } of answers) {
      if (!status) continue;
      if (status.historyDigest !== "") say(status.executed, status.historyDigest, replica);
      for (const { instance, digest } of status.steps ?? [])
        if (instance !== status.executed) say(instance, digest, replica);
    }
    for (const [instance, digests] of said) {
      const [most, ...others] = [...digests.values()].sort((a, b) => b.length - a.length);
      for (const replica of others.flat()) {
        for (const witness of most ?? []) this.#add(replica, "history", { nowMs, witness, what: String(instance) });
      }
    }
  }

  /** The contradictions to show: seen by this page itself, or reported by `weakQuorum` replicas. */
  contradictions(weakQuorum: number, nowMs: number): Contradiction[] {
    const found: Contradiction[] = [];
    for (const [name, { lastMs, count, witnesses, what }] of this.#seen) {
      if (nowMs - lastMs > SHOWN_MS) {
        this.#seen.delete(name);
        continue;
      }
      const [replica = "", kind = ""] = name.split(" ");
      const own = kind === "reads" || kind === "frames";
      const recent = [...witnesses].filter(([, seenMs]) => nowMs - seenMs <= SHOWN_MS).map(([witness]) => witness);
      const others = recent.filter((witness) => witness !== Number(replica)).sort((a, b) => a - b);
      if (!own && others.length < weakQuorum) continue;
      found.push({ replica: Number(replica), kind: kind as Kind, lastMs, count, witnesses: others, what });
    }
    return found.sort((a, b) => a.replica - b.replica || KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind));
  }
}
