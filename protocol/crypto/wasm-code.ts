/**
 * The few WebAssembly instructions that sha256-code.ts needs, as functions that return their encoding (WebAssembly 2.0,
 * section 5).
 */

export type Code = number | readonly Code[];

export const I32 = 0x7f;
export const V128 = 0x7b;
const VECTOR = 0xfd;
const END = 0x0b;

/** LEB128 of a number that is not negative, valid both as signed and as unsigned. */
function encodeNumber(value: number): Code {
  return value < 0x40 ? value : [0x80 | (value & 0x7f), encodeNumber(value >>> 7)];
}

const foldWith =
  (operator: Code) =>
  (first: Code, ...others: Code[]): Code => [first, others.map((other) => [other, operator])];

export const get = (local: number): Code => [0x20, local];
export const set = (local: number, value: Code): Code => [value, 0x21, local];
export const doWhile = (body: Code, condition: Code): Code => [0x03, 0x40, body, condition, 0x0d, 0, END];

/** Instructions on one 32-bit word. */
export const word = {
  of: (value: number): Code => [0x41, encodeNumber(value)],
  load: (address: number): Code => [word.of(0), 0x28, 0, encodeNumber(address)],
  store: (address: number, value: Code): Code => [word.of(0), value, 0x36, 0, encodeNumber(address)],
  isLess: foldWith(0x49),
  add: foldWith(0x6a),
  and: foldWith(0x71),
  xor: foldWith(0x73),
  rotateRight: (value: Code, bits: number): Code => [value, word.of(bits), 0x78],
};

/** Instructions on four words at once. */
export const vector = {
  zero: [VECTOR, 0x0c, new Array<number>(16).fill(0)] as Code,
  load: (offset: number, base: Code = word.of(0)): Code => [base, VECTOR, 0x00, 0, encodeNumber(offset)],
  store: (address: number, value: Code): Code => [word.of(0), value, VECTOR, 0x0b, 0, encodeNumber(address)],
  /** Picks 16 of the 32 bytes of both vectors. */
  shuffle: (low: Code, high: Code, byteAt: (index: number) => number): Code => [
    [low, high, VECTOR, 0x0d],
    Array.from({ length: 16 }, (_, index) => byteAt(index)),
  ],
  xor: foldWith([VECTOR, 0x51]),
  add: foldWith([VECTOR, 0xae, 0x01]),
  shiftLeft: (value: Code, bits: number): Code => [value, word.of(bits), VECTOR, 0xab, 0x01],
  shiftRight: (value: Code, bits: number): Code => [value, word.of(bits), VECTOR, 0xad, 0x01],
};

function flatten(code: Code, bytes: number[] = []): number[] {
  if (typeof code === "number") bytes.push(code);
  else for (let at = 0; at < code.length; at++) flatten(code[at] as Code, bytes);
  return bytes;
}

const encodeList = (items: readonly Code[]): Code => [encodeNumber(items.length), items];
const encodeName = (name: string): Code => encodeList([...name].map((letter) => letter.charCodeAt(0)));
const encodeSection = (id: number, items: readonly Code[]): Code => [id, encodeList(flatten(encodeList(items)))];

/** A module that exports a `memory` of 64 KiB and one function without a result, `run`. */
export function encodeModule(run: { parameters: number[]; locals: number[]; body: Code }): Uint8Array {
  const code = flatten([encodeList(run.locals.map((type) => [1, type])), run.body, END]);
  const [header, types, functions, memories, exports, bodies] = [[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0], 1, 3, 5, 7, 10];
  const start = flatten([
    header,
    encodeSection(types, [[0x60, encodeList(run.parameters), 0]]),
    encodeSection(functions, [0]),
    encodeSection(memories, [[1, 1, 1]]),
    encodeSection(exports, [
      [encodeName("run"), 0, 0],
      [encodeName("memory"), 2, 0],
    ]),
    encodeSection(bodies, [encodeList(code)]),
  ]);
  return new Uint8Array(start);
}
