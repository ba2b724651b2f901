/**
 * `Kv.receipt`: collects the replicas' signatures into a receipt (protocol section 12, "Signing notes"). It orders one
 * `now` request, unless the caller specifies a revision.
 */

import { latin1 } from "../../protocol/base/bytes.ts";
import { hasCode, invalidArgument, QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { encodeLink } from "../../protocol/membership/view-chain.ts";
import { type Member, memberOf } from "../../protocol/ordering/view.ts";
import { entriesOf, NOTE_RANGES_MAX } from "../../protocol/proofs/note.ts";
import { noteEvidence } from "../../protocol/proofs/note-evidence.ts";
import { noteKey, receiptText, type SignedNote } from "../../protocol/proofs/receipt.ts";
import type { Question } from "../../protocol/proofs/sign.ts";
import { joinedRanges, type KeyRange, rangeOfKey } from "../../protocol/store/key-ranges.ts";
import { readRevisionOf } from "../base/arguments.ts";
import type { Bounds, CallOptions, Key } from "../base/kv-types.ts";
import { expected } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import { historyStateOf } from "../commands/history.ts";
import type { Scope } from "../commands/scope.ts";
import { type Collected, collectNote } from "./collect.ts";
import { declinedError } from "./declines.ts";
import type { Receipt, ReceiptOptions } from "./receipt-types.ts";

/** Attempts per receipt: if the revision is compacted before the replicas sign, the client retries with a later one. */
const ATTEMPTS_MAX = 3;

export async function takeReceipt(
  commands: Commands,
  scope: Scope<unknown>,
  options: ReceiptOptions,
): Promise<Receipt> {
  const { service, clock } = commands;
  const ranges = rangesOf(scope, options);
  const after = options.changesAfter === undefined ? null : Number(options.changesAfter);
  const { graceMs } = options;
  const named = readRevisionOf(options.revision);
  if (named !== 0 && after !== null && after > named)
    throw invalidArgument("changesAfter must not be greater than revision");
  if (service.view.mode === "cft") throw declinedError("CRASH_MODE");
  const endMs = clock.monotonicMs() + (options.timeoutMs ?? service.polling.timeoutMs);
  const left = (): CallOptions => ({ signal: options.signal, timeoutMs: Math.max(1, endMs - clock.monotonicMs()) });
  for (let attempt = 1; ; attempt++) {
    const { revision, timeMs } = named === 0 ? await now(commands, left()) : { revision: named, timeMs: null };
    if (after !== null && after > revision) throw futureRevision(revision, after);
    const moment = { ranges, revision, timeMs };
    const question: Question = after === null ? { kind: "keys", ...moment } : { kind: "changes", after, ...moment };
    const explain = named === 0 ? undefined : () => requireReached(commands, named, left());
    try {
      const collected = await collectNote(service, question, { graceMs, explain, ...left() });
      return receiptOf(service.polling.polls.surroundings.crypto, collected);
    } catch (error) {
      const isOvertaken = named === 0 && after === null && hasCode(error, "COMPACTED");
      if (!isOvertaken || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

function now(commands: Commands, options: CallOptions): Promise<{ revision: number; timeMs: number }> {
  const momentOf = expected("now");
  return commands.repeat(options, () => ({ type: "now" }) as const, momentOf);
}

/**
 * Asks a quorum whether the revision exists, since one replica may just be lagging. Also fails if the service is not a
 * key-value store.
 */
async function requireReached(commands: Commands, revision: number, options: CallOptions): Promise<void> {
  const asked = { consistency: "linearizable", ...options } as const;
  const state = await commands.read(asked, () => ({ type: "history" }) as const, historyStateOf);
  if (state.revision < revision) throw futureRevision(Number(state.revision), revision);
}

function futureRevision(newest: number, wanted: number): QuorateError {
  return new QuorateError("FUTURE_REVISION", `the store is at revision ${newest}, and has not reached ${wanted}`);
}

function rangesOf(scope: Scope<unknown>, options: ReceiptOptions): KeyRange[] {
  const asked: readonly (Key | Bounds)[] = options.ranges ?? [options.key ?? options];
  const joined = joinedRanges(asked.map((one) => rangeOf(scope, one)));
  if (joined.length === 0)
    throw invalidArgument("the range is empty, so a receipt would prove nothing; from must be less than to");
  if (joined.length <= NOTE_RANGES_MAX) return joined;
  throw invalidArgument(
    `a receipt has at most ${NOTE_RANGES_MAX} separate ranges, not ${joined.length}; use prefixes, or several receipts`,
  );
}

export function rangeOf(scope: Scope<unknown>, one: Key | Bounds): KeyRange {
  const isBounds = typeof one === "object" && one !== null && !ArrayBuffer.isView(one);
  if (!isBounds) return rangeOfKey(latin1(scope.key(one)));
  const { from, to } = scope.range(one);
  return { from: latin1(from), to: to && latin1(to) };
}

/**
 * The receipt's text, with all view links and each value once. `proof` is the Merkle proof, if the note is a tree head.
 */
export function collectedText(crypto: Crypto, collected: Collected, proof: Uint8Array | null = null): string {
  const { note, chain } = collected;
  const puts = entriesOf(note).filter((entry) => entry.type === "put");
  const values = new Map(collected.values.map((value, at) => [puts[at]?.valueHash, value]));
  const links = chain.linksFrom(0).map(encodeLink);
  return receiptText({ links, values: [...values.values()], proof, ...signedNoteOf(crypto, collected) });
}

export function signedNoteOf(
  crypto: Crypto,
  signed: Pick<Collected, "view" | "text" | "note" | "signatures">,
): SignedNote {
  const { view, text, note } = signed;
  const keyOf = (replica: number) => noteKey(crypto, note.genesis, memberOf(view, replica) as Member);
  return { text, signatures: signed.signatures.map(({ replica, signature }) => ({ signature, ...keyOf(replica) })) };
}

function receiptOf(crypto: Crypto, collected: Collected): Receipt {
  const { note, signatures, view, chain, differing } = collected;
  const others = differing.map(({ text, replica, signature }) =>
    signedNoteOf(crypto, { note, view, text, signatures: [{ replica, signature }] }),
  );
  const trust = { crypto, genesis: note.genesis, chain };
  return asResult({
    text: collectedText(crypto, collected),
    revision: BigInt(note.revision),
    timeMs: note.timeMs,
    view: note.view,
    signers: signatures.map(({ replica }) => replica),
    evidence: others.length === 0 ? null : noteEvidence(trust, signedNoteOf(crypto, collected), others),
  });
}
