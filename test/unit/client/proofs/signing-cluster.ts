/** Fake replicas that run the real store at level 6, each with a real notary, and may lie about notes. */

import { utf8 as text } from "../../../../client/base/codecs.ts";
import type { Clock } from "../../../../client/base/ports.ts";
import { Commands } from "../../../../client/commands/commands.ts";
import { Scope } from "../../../../client/commands/scope.ts";
import type { ReceiptOptions } from "../../../../client/proofs/receipt-types.ts";
import { takeReceipt } from "../../../../client/proofs/receipts.ts";
import { verifyReceipt } from "../../../../client/proofs/verify-receipt-node.ts";
import { bytesOf, EMPTY, latin1 } from "../../../../protocol/base/bytes.ts";
import { type Note, noteText, parseNote } from "../../../../protocol/proofs/note.ts";
import {
  type Decline,
  decodeSignAnswer,
  encodeSignAnswer,
  hasSignTag,
  type SignAnswer,
} from "../../../../protocol/proofs/sign.ts";
import { decodeResults, encodeResults } from "../../../../protocol/store/commands.ts";
import { Notary } from "../../../../server/proofs/notary.ts";
import { LEVEL_6 } from "../../../support/levels.ts";
import { type Answer, crypto, FakeClock, FakeCluster, type FakeReplica } from "../fake-replicas.ts";
import { awaitResult, opened } from "../fixture.ts";

export type NoteAnswer = Extract<SignAnswer, { type: "note" }>;
/** What a replica sends instead of its signed note. */
export type Lie = (honest: NoteAnswer, replica: FakeReplica) => Answer[];

export function saying(answer: SignAnswer, more: Partial<Answer> = {}): Answer[] {
  return [{ status: "OK", body: "full", result: encodeResults([encodeSignAnswer(answer)]), ...more }];
}

export const NOT_READY: Answer = { status: "NOT_READY", body: "full", result: EMPTY };

export function declining(reason: Decline, figure = 0): Lie {
  return () => saying({ type: "declined", reason, figure });
}

/** Signs a modified note with the replica's real key. */
export function signing(change: (note: Note) => Note, more: Partial<Answer> = {}): Lie {
  return (honest, { identity }) => {
    const text = bytesOf(noteText(change(parseNote(latin1(honest.text)))));
    return saying({ type: "note", text, signature: crypto.signer(identity.signSeed)(text), values: [] }, more);
  };
}

export const hidingKeys = signing((note) => ({ ...note, entries: [] }));

export class SigningCluster extends FakeCluster {
  readonly lies = new Map<number, Lie>();
  /** The replica of each `sign` request, in the order of arrival. */
  readonly asked: number[] = [];
  /** The replicas that sent values, in that order. */
  readonly sentValues: number[] = [];
  /** Called before a `sign` request is answered. */
  onSign: () => void = () => undefined;

  constructor(options: Partial<ConstructorParameters<typeof FakeCluster>[0]> & { clock: Clock }) {
    super({ level: LEVEL_6, ...options });
    this.onUnordered = ({ replica, request, answer }) => {
      if (!hasSignTag(request.commands[0] ?? EMPTY)) return false;
      this.asked.push(replica.id);
      this.onSign();
      const signed = this.#notaryOf(replica).answer(request, replica.received.at(-1)?.envelope.replier ?? 0);
      if (signed === null) return false;
      for (const said of signed.result ? this.#said(replica, signed.result) : [NOT_READY])
        answer({ ...said, whole: true });
      return true;
    };
  }

  #said(replica: FakeReplica, result: Uint8Array): Answer[] {
    const honest = decodeSignAnswer(decodeResults(result)[0] ?? EMPTY);
    if (honest.type !== "note") return saying(honest);
    if (honest.values) this.sentValues.push(replica.id);
    return this.lies.get(replica.id)?.(honest, replica) ?? saying(honest);
  }

  #notaryOf({ id, view, identity }: FakeReplica): Notary {
    const { executor } = this;
    const { applied, history, level } = executor;
    return new Notary(
      {
        crypto,
        cluster: { genesis: this.cluster.genesis, view },
        self: id,
        signer: crypto.signer(identity.signSeed),
        executor: { applied, history, level, view, rightsOf: (client) => executor.rightsOf(client) },
        clock: this.clock,
        keepsOtherHistory: () => false,
      },
      { readiness: { answersReads: true }, core: { otherHistory: null, time: { clockCorrectionMs: 0 } } },
    );
  }
}

export async function signingCluster(options: Partial<ConstructorParameters<typeof FakeCluster>[0]> = {}) {
  const clock = new FakeClock();
  const cluster = new SigningCluster({ ...options, clock });
  const kv = await awaitResult(clock, opened(cluster, clock));
  const commands = new Commands(kv.service, { clock, orderedReads: false, consistency: "linearizable" });
  /** `kv.receipt` loads its code first, which takes real time. */
  const receipt = (asked: ReceiptOptions, scope = new Scope(text)) => takeReceipt(commands, scope, asked);
  return {
    clock,
    cluster,
    kv,
    receipt,
    put: (key: string, value: string) => awaitResult(clock, kv.put(key, value), 1_000),
    /** Gets and verifies a receipt, which must arrive within `ms`. */
    verified: async (asked: ReceiptOptions, ms = 0) =>
      verifyReceipt((await awaitResult(clock, receipt(asked), ms)).text, { cluster: cluster.file }),
  };
}
