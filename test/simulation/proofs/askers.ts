/**
 * Carries out the `ProofsPlan` of a world, on the connections of its clients. One program takes receipts and heads as
 * the SDK and a mirror do, and verifies them. Another asks for any pair of revision and time, mostly close to the
 * moment of a change. checkers/notes.ts judges what the replicas sign for them.
 */

import { utf8 } from "../../../client/base/codecs.ts";
import { Commands } from "../../../client/commands/commands.ts";
import { Scope } from "../../../client/commands/scope.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { collectNote } from "../../../client/proofs/collect.ts";
import type { ReceiptOptions } from "../../../client/proofs/receipt-types.ts";
import { collectedText, takeReceipt } from "../../../client/proofs/receipts.ts";
import { trustOf } from "../../../client/proofs/trust.ts";
import { verifiedReceipt } from "../../../client/proofs/verified-receipt.ts";
import { prefixEnd } from "../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { TIME_AHEAD_MS_MAX } from "../../../protocol/base/time-ahead.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { checkEvidence } from "../../../protocol/proofs/note-evidence.ts";
import { isRefusal } from "../../../protocol/proofs/refusal.ts";
import type { Question } from "../../../protocol/proofs/sign.ts";
import type { Trust } from "../../../protocol/proofs/verify.ts";
import type { KeyRange } from "../../../protocol/store/key-ranges.ts";
import { NAMED_BY_NOTES } from "../checkers/accusations.ts";
import type { DecidedStore } from "../checkers/decided-store.ts";
import { Violation } from "../contract.ts";
import { type Random, seeded } from "../random.ts";
import type { World } from "../world.ts";
import { lieInNotes } from "./false-notes.ts";
import { MIRRORED, type ProofsPlan } from "./plan.ts";

const THINK_US = 500_000;
const RETRY_US = 300_000;
const TIMEOUT_MS = 2_000;
/** The hostile program needs no answer. */
const HOSTILE_TIMEOUT_MS = 25;
const HOSTILE_AT_ONCE = 2;
const SECOND_MS = 1_000;
const SELECTIONS: readonly ReceiptOptions[] = [
  { key: "k0" },
  { key: "s/c" },
  { key: "absent" },
  { prefix: "k" },
  { prefix: "s/" },
  { from: "k1", to: "s/b" },
  { ranges: ["k1", { prefix: "s/a/" }, { prefix: "s/l/" }] },
];

type Action = (kv: Kv<string>) => Promise<void>;

export class Askers {
  readonly #world: World;
  readonly #plan: ProofsPlan;
  readonly #store: DecidedStore;
  readonly #random: Random;
  /** Of an outsider that has only the cluster file. */
  readonly #trust: Trust;
  readonly #named = new Set<ReplicaId>();
  #healed = false;
  /** What has yet to succeed in the healed world. */
  #wanted = ["receipt", "head"];
  #lastError = "";

  /** Before the machines start. */
  constructor(world: World, plan: ProofsPlan, store: DecidedStore) {
    this.#world = world;
    this.#plan = plan;
    this.#store = store;
    this.#random = seeded(plan.seed);
    this.#trust = trustOf(world.crypto, { cluster: world.file });
    for (const machine of world.machines) {
      if (machine.trusted) continue;
      const lying = { random: seeded(this.#random.below(2 ** 31)), share: plan.lieShare };
      machine.corruptReplica = (replica, sign) => lieInNotes(replica.notary, { sign, ...lying });
    }
  }

  start(safetyUs: number): void {
    const { scheduler } = this.#world;
    this.#guard(this.#repeat((kv) => (this.#random.chance(0.7) ? this.#receipt(kv, this.#options()) : this.#head(kv))));
    this.#guard(this.#repeat((kv) => this.#pester(kv)));
    if (this.#plan.setBackMs === 0) return;
    const setBack = (): void => void (this.#healed || this.#world.setClocksBack(this.#plan.setBackMs));
    scheduler.after((this.#random.next() * safetyUs) / 3, setBack);
  }

  /** After the world healed: one more receipt and one more head, however long that takes. */
  finish(): void {
    this.#healed = true;
    this.#guard(this.#finish());
  }

  get finished(): boolean {
    return this.#wanted.length === 0;
  }

  get standing(): string {
    return `a ${this.#wanted[0]} (${this.#lastError})`;
  }

  #guard(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.#world.scheduler.fail(error));
  }

  async #repeat(action: Action): Promise<void> {
    while (!this.#healed) {
      await this.#try(action);
      await this.#world.scheduler.sleep(-THINK_US * Math.log(1 - this.#random.next()));
    }
  }

  async #finish(): Promise<void> {
    const { scheduler, trace } = this.#world;
    for (const action of [(kv) => this.#receipt(kv, { prefix: "s/" }), (kv) => this.#head(kv)] satisfies Action[]) {
      let arrived = await this.#try(action);
      while (!arrived && !this.#signsNothing) {
        await scheduler.sleep(RETRY_US);
        arrived = await this.#try(action);
      }
      trace.count(`proofs: ${this.#wanted.shift()} after healing ${arrived ? "arrived" : "cannot be signed"}`);
    }
  }

  /** Replicas must not sign in crash mode, nor while agreed time is far ahead of their clocks. */
  get #signsNothing(): boolean {
    const { machines, view } = this.#world;
    return view.mode === "cft" || machines.some(({ wallMs }) => this.#store.agreedMs > wallMs + TIME_AHEAD_MS_MAX);
  }

  async #try(action: Action): Promise<boolean> {
    const { kv } = this.#random.pick(this.#world.clients);
    if (!kv) return false;
    try {
      await action(kv);
      return true;
    } catch (error) {
      if (isRefusal(error)) throw new Violation("receipts", `what a client collected is refused: ${error.message}`);
      if (!(error instanceof QuorateError)) throw error;
      this.#world.trace.count(`proofs: ${error.code} ${error.detail.reason ?? ""}`.trimEnd());
      this.#lastError = error.message;
      return false;
    }
  }

  // ---- the correct program

  #options(): ReceiptOptions {
    const random = this.#random;
    const revision = Math.max(1, this.#recent());
    return {
      ...random.pick(SELECTIONS),
      ...(random.chance(0.4) ? { revision: BigInt(revision) } : {}),
      ...(random.chance(0.35) ? { changesAfter: BigInt(Math.max(0, revision - 1 - random.below(8))) } : {}),
      graceMs: random.pick([0, 200]),
    };
  }

  async #receipt(kv: Kv<string>, options: ReceiptOptions): Promise<void> {
    // `kv.receipt` first imports this function, which takes real time, so a seed would not always be the same run.
    const { clock } = this.#world;
    const commands = new Commands(kv.service, { clock, orderedReads: false, consistency: "linearizable" });
    const { text, evidence } = await takeReceipt(commands, new Scope(utf8), { timeoutMs: TIMEOUT_MS, ...options });
    const { entries, revision } = verifiedReceipt(this.#trust, text, { formerView: true });
    if (
      entries.some((entry) => entry.type === "put" && entry.valueBytes === null) ||
      revision !== (options.revision ?? revision)
    ) {
      throw new Violation("receipts", "a receipt lacks a value, or is for another revision than was asked for");
    }
    this.#world.trace.count("proofs: receipts verified");
    if (evidence) this.#accuse(evidence.text);
  }

  #accuse(evidence: string): void {
    const { machines, trace } = this.#world;
    for (const { culprits, dissenters, why } of checkEvidence(this.#trust, evidence).findings) {
      for (const { id } of [...culprits, ...dissenters]) {
        if (machines[id]?.trusted)
          throw new Violation("evidence", `a client names replica ${id}, which is correct: ${why}`);
        if (!this.#named.has(id)) trace.count(NAMED_BY_NOTES);
        this.#named.add(id);
      }
    }
  }

  async #head(kv: Kv<string>): Promise<void> {
    const { timeMs } = await kv.now({ timeoutMs: TIMEOUT_MS });
    const question = { kind: "tree", ranges: [this.#tree()], timeMs: timeMs - (timeMs % SECOND_MS) } as const;
    const collected = await collectNote(kv.service, question, { timeoutMs: TIMEOUT_MS });
    verifiedReceipt(this.#trust, collectedText(this.#world.crypto, collected), { formerView: true });
    this.#world.trace.count("proofs: heads verified");
  }

  // ---- the hostile program

  async #pester(kv: Kv<string>): Promise<void> {
    const ask = async (): Promise<void> => {
      const asked = collectNote(kv.service, this.#anyQuestion(), { timeoutMs: HOSTILE_TIMEOUT_MS });
      await asked.catch((error: unknown) => (error instanceof QuorateError ? null : Promise.reject(error)));
    };
    await Promise.all(Array.from({ length: HOSTILE_AT_ONCE }, ask));
  }

  #anyQuestion(): Question {
    const random = this.#random;
    const store = this.#store;
    const revision = random.chance(0.15) ? random.below(store.revision + 3) : this.#recent();
    const near = store.made(revision + random.below(2))?.timeMs ?? store.agreedMs;
    const timeMs = Math.max(0, near + random.pick([-2_000, -1, 0, 0, 1, 2_000]));
    const ranges = [this.#tree()];
    if (random.chance(0.3))
      return { kind: "tree", ranges, timeMs: timeMs - (random.chance(0.9) ? timeMs % SECOND_MS : 0) };
    const moment = { ranges, revision, timeMs: random.chance(0.1) ? null : timeMs };
    if (random.chance(0.6)) return { kind: "keys", ...moment };
    return { kind: "changes", after: Math.max(0, revision - random.below(12)), ...moment };
  }

  #recent(): number {
    return Math.max(0, this.#store.revision - this.#random.pick([0, 0, 1, this.#random.below(25)]));
  }

  #tree(): KeyRange {
    const from = this.#random.pick(MIRRORED);
    return { from, to: prefixEnd(from) };
  }
}
