/**
 * What a Byzantine replica answers to `sign`: a false note with its signature, a true one that is of no use, or none.
 */
import { bytesOf, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import type { Signer } from "../../../protocol/crypto/contract.ts";
import { type Note, type NotedPut, noteText, parseNote } from "../../../protocol/proofs/note.ts";
import { isRefusal } from "../../../protocol/proofs/refusal.ts";
import { DECLINES, decodeSignAnswer, encodeSignAnswer, type SignAnswer } from "../../../protocol/proofs/sign.ts";
import { decodeResults, encodeResults } from "../../../protocol/store/commands.ts";
import type { Notary } from "../../../server/proofs/notary.ts";
import { flipped } from "../byzantine/mutate.ts";
import { fastCrypto } from "../fast-crypto.ts";
import type { Random } from "../random.ts";

type Signed = Extract<SignAnswer, { type: "note" }>;

const FALSE_VALUE = utf8("a lie");
const FALSE_HASH = fastCrypto.sha256(FALSE_VALUE);

interface Liar {
  readonly random: Random;
  readonly share: number;
  readonly sign: Signer;
}

export function lieInNotes(notary: Notary, { random, share, sign }: Liar): void {
  const honest = notary.answer.bind(notary);
  let earlier: Signed | null = null;
  const instead = (signed: Signed): SignAnswer => {
    const older = earlier ?? signed;
    earlier = signed;
    const note = noteIn(signed);
    if (note && random.chance(0.6)) {
      const text = bytesOf(noteText(falsified(note, random)));
      return { ...signed, text, signature: sign(text) };
    }
    return random.pick<SignAnswer>([
      older,
      { ...signed, signature: flipped(signed.signature, random) },
      { ...signed, values: signed.values?.map(() => FALSE_VALUE) ?? [] },
      { ...signed, values: null },
      { type: "declined", reason: random.pick(DECLINES), figure: random.below(1_000) },
    ]);
  };
  notary.answer = (request, replier) => {
    const answered = honest(request, replier);
    if (!answered?.result || !random.chance(share)) return answered;
    // "Not ready", or "no such command".
    if (random.chance(0.2)) return random.pick([{ ...answered, result: null }, null]);
    const answer = decodeSignAnswer(decodeResults(answered.result)[0] as Uint8Array);
    return answer.type === "note"
      ? { ...answered, result: encodeResults([encodeSignAnswer(instead(answer))]) }
      : answered;
  };
}

/** A liar's history is false too, so its own code may have written a malformed note. */
function noteIn({ text }: Signed): Note | null {
  try {
    return parseNote(latin1(text));
  } catch (error) {
    if (isRefusal(error)) return null;
    throw error;
  }
}

function falsified(note: Note, random: Random): Note {
  if (random.chance(0.2)) return { ...note, timeMs: Math.max(0, note.timeMs + random.pick([-3_000, -1, 1, 3_000])) };
  if (random.chance(0.2)) return { ...note, revision: note.revision + 1 + random.below(3) };
  if (note.kind === "tree") return { ...note, root: FALSE_HASH };
  const at = random.below(note.entries.length);
  const change = random.pick([null, { valueHash: FALSE_HASH }, { writer: FALSE_HASH }, { timeMs: 1 }]);
  const entries = note.entries.flatMap((entry, index) =>
    index !== at ? [entry] : change ? [{ ...entry, ...change }] : [],
  );
  return { ...note, entries: entries as NotedPut[] };
}
