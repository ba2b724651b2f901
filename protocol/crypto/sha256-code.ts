/**
 * The compression function of SHA-256 (FIPS 180-4, section 6.2.2) as a WebAssembly module. No branch or address depends
 * on the data. `run(from, to)` hashes the blocks between these addresses into the state, and writes the state to
 * `DIGEST_AT` in big-endian order.
 */
import { type Code, doWhile, encodeModule, get, I32, set, V128, vector, word } from "./wasm-code.ts";

export const BLOCK_BYTES = 64;
export const ROUNDS = 64;

/**
 * Addresses: eight words of state, the round constants, their sums with the message schedule, a block for the digest,
 * the message.
 */
export const STATE_AT = 0;
export const CONSTANTS_AT = 64;
const SCHEDULE_AT = CONSTANTS_AT + 4 * ROUNDS;
export const DIGEST_AT = SCHEDULE_AT + 4 * ROUNDS;
export const MESSAGE_AT = DIGEST_AT + BLOCK_BYTES;

/** Locals: the parameters, the working variables a to h, and the schedule's last 16 words. */
const [FROM, TO, WORKING, WINDOW] = [0, 1, 2, 10];

const repeat = (count: number, code: (index: number) => Code): Code =>
  Array.from({ length: count }, (_, at) => code(at));
const swapBytes = (words: Code): Code => vector.shuffle(words, words, (at) => at ^ 3);
/** Four consecutive words of eight. */
const skipWords = (count: number, low: Code, high: Code): Code => vector.shuffle(low, high, (at) => at + 4 * count);

/** σ0 and σ1: two rotations and a shift. */
function mixSchedule(x: Code, first: number, second: number, shift: number): Code {
  const { xor, shiftLeft, shiftRight } = vector;
  const rotate = (bits: number): Code => xor(shiftRight(x, bits), shiftLeft(x, 32 - bits));
  return xor(rotate(first), rotate(second), shiftRight(x, shift));
}

/** Σ0 and Σ1: three rotations, nested to save registers. */
function mixState(x: Code, first: number, second: number, third: number): Code {
  const { xor, rotateRight } = word;
  return rotateRight(xor(rotateRight(xor(rotateRight(x, third - second), x), second - first), x), first);
}

/** Computes four words of the schedule. The last two depend on the first two. */
function scheduleWords(group: number): Code {
  const { add, load, store, zero } = vector;
  const local = WINDOW + (group % 4);
  const back = (words: number): Code => get(WINDOW + ((group - words / 4) % 4));
  const addSigma1 = (x: Code): Code => set(local, add(get(local), mixSchedule(x, 17, 19, 10)));
  const stored = store(SCHEDULE_AT + 16 * group, add(get(local), load(CONSTANTS_AT + 16 * group)));
  if (group < 4) return [set(local, swapBytes(load(16 * group, get(FROM)))), stored];
  return [
    set(local, add(back(16), mixSchedule(skipWords(1, back(16), back(12)), 7, 18, 3), skipWords(1, back(8), back(4)))),
    addSigma1(skipWords(2, back(4), zero)),
    addSigma1(skipWords(2, zero, get(local))),
    stored,
  ];
}

/** The variables change their roles from round to round, instead of their values. */
function runRound(round: number): Code {
  const { add, and, load, xor } = word;
  const local = (name: string): number => WORKING + (("abcdefgh".indexOf(name) - round) & 7);
  const read = (name: string): Code => get(local(name));
  const choice = xor(and(xor(read("f"), read("g")), read("e")), read("g"));
  const majority = xor(and(xor(read("a"), read("b")), xor(read("b"), read("c"))), read("b"));
  return [
    set(local("h"), add(read("h"), load(SCHEDULE_AT + 4 * round), choice, mixState(read("e"), 6, 11, 25))),
    set(local("d"), add(read("d"), read("h"))),
    set(local("h"), add(read("h"), majority, mixState(read("a"), 2, 13, 22))),
  ];
}

export function encodeSha256Module(): Uint8Array {
  const { add, isLess, load, store } = word;
  const block = [
    repeat(8, (at) => set(WORKING + at, load(STATE_AT + 4 * at))),
    repeat(ROUNDS, (round) => [round % 4 === 0 ? scheduleWords(round / 4) : [], runRound(round)]),
    repeat(8, (at) => store(STATE_AT + 4 * at, add(load(STATE_AT + 4 * at), get(WORKING + at)))),
    set(FROM, add(get(FROM), word.of(BLOCK_BYTES))),
  ];
  return encodeModule({
    parameters: [I32, I32],
    locals: [...new Array<number>(8).fill(I32), ...new Array<number>(4).fill(V128)],
    body: [
      doWhile(block, isLess(get(FROM), get(TO))),
      repeat(2, (half) => vector.store(DIGEST_AT + 16 * half, swapBytes(vector.load(STATE_AT + 16 * half)))),
    ],
  });
}
