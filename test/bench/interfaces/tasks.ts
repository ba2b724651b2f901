/** The inputs of the benchmark `interfaces`, and what each interface must do with them. */
import { drawValue } from "../scale/writes.ts";

export type Pair = readonly [key: string, value: string];

export interface Input {
  /** The prefix of `pairs`. */
  readonly prefix: string;
  readonly pairs: readonly Pair[];
  /** The revision of the first pair. */
  readonly revision: bigint;
  /** Of get and put. */
  readonly one: Pair;
  /** The puts of a transaction, which also compares `one`. */
  readonly group: readonly Pair[];
  readonly contenders: number;
}

/** In this order, the tasks that add keys come last before a restore. */
export const CLIENT_TASKS = [
  ...(["get", "put", "transaction", "list", "watch", "lock", "export"] as const),
  ...(["increment", "append", "release", "import"] as const),
];

/** Each task checks its result. An interface lacks the tasks for which it has no call of its own. */
export type Tasks = Partial<Record<(typeof CLIENT_TASKS)[number], (input: Input) => Promise<unknown>>>;

export interface Interface {
  readonly tasks: Tasks;
  close(): Promise<unknown> | undefined;
}

export const SIZES = {
  small: { keys: 37, valueBytes: 61, oneBytes: 43, puts: 3, putBytes: 29, contenders: 1 },
  large: { keys: 43_000, valueBytes: 310, oneBytes: 870_000, puts: 110, putBytes: 2_300, contenders: 7 },
} as const;

export type Size = (typeof SIZES)[keyof typeof SIZES];

export function drawPairs(prefix: string, count: number, valueBytes: number): Pair[] {
  return Array.from({ length: count }, (_, at) => [`${prefix}host-${(at * 7_919) % count}`, drawValue(valueBytes)]);
}

/** etcd's default limit is 128 operations. */
const IMPORT_PUTS = 100;
const IMPORT_WIDTH = 8;

/** How a program loads many keys with either library. */
export async function putInGroups(pairs: readonly Pair[], put: (group: readonly Pair[]) => Promise<unknown>) {
  let next = 0;
  const run = async (): Promise<void> => {
    while (next < pairs.length) {
      next += IMPORT_PUTS;
      await put(pairs.slice(next - IMPORT_PUTS, next));
    }
  };
  await Promise.all(Array.from({ length: IMPORT_WIDTH }, run));
}

/** The same pairs outside the listed prefix. */
export const copiesOf = ({ pairs }: Input): Pair[] => pairs.map(([key, value]) => [`copy/${key}`, value]);

export const together = (count: number, work: () => Promise<unknown>): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, work));

/** The value of a numbered entry, and of a release. */
export const entryOf = ({ group }: Input): string => group[0]?.[1] ?? "";

/** What a program of etcd needs to count. */
interface Swapping {
  read(key: string): Promise<{ readonly value: number; readonly modRevision: number }>;
  /** Puts the pairs if the key is unchanged. */
  swap(key: string, modRevision: number, pairs: readonly Pair[]): Promise<boolean>;
}

/** etcd has no counters or numbered entries, so each contender repeats a compare-and-swap on a counter. */
export function swappingTasks({ read, swap }: Swapping): Tasks {
  const count = async (key: string, more: (number: string) => Pair[]): Promise<void> => {
    for (;;) {
      const { value, modRevision } = await read(key);
      const next = String(value + 1);
      if (await swap(key, modRevision, [[key, next], ...more(next.padStart(10, "0"))])) return;
    }
  };
  const task = (key: string, prefixes: readonly string[]) => (input: Input) =>
    together(input.contenders, () => count(key, (number) => prefixes.map((each) => [each + number, entryOf(input)])));
  return {
    increment: task("swapped/counter", []),
    append: task("swapped/last", ["swapped/log/"]),
    release: task("pkg/swapped", ["pkg/swapped/", "swapped/releases/"]),
  };
}
