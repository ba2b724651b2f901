/**
 * The size of V8's old generation, which holds all keys. V8 reports only the sum of both generations, so the rest
 * follows from Node's options. In doubt the result is too low, because V8 aborts the process at the true limit.
 */
import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";

const MIB = 1024 * 1024;
/** The young generation that server/launch.sh chooses. */
const YOUNG_BYTES = 48 * MIB;
/** V8's default is 96 MiB, but it has been 192. */
const DEFAULT_YOUNG_BYTES_MAX = 192 * MIB;
const YOUNG_SPACES = 3;

export interface HeapSettings {
  /** NODE_OPTIONS, and then the command line. */
  readonly options: string;
  /** V8's limit for both generations. */
  readonly limitBytes: number;
  /** What a percentage refers to. */
  readonly memoryBytes: number;
}

function ownSettings(): HeapSettings {
  return {
    options: `${process.env.NODE_OPTIONS ?? ""} ${process.execArgv.join(" ")}`,
    limitBytes: getHeapStatistics().heap_size_limit,
    memoryBytes: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
  };
}

/** The option's last value, or 0. */
function optionValue(options: string, name: string): number {
  const given = options.replaceAll("_", "-").replaceAll('"', "");
  return Number([...given.matchAll(new RegExp(`--${name}(?:=| +)([\\d.]+)`, "g"))].at(-1)?.[1] ?? 0);
}

export function oldGenerationBytes(settings: HeapSettings = ownSettings()): number {
  const { options, limitBytes, memoryBytes } = settings;
  const percentBytes =
    Math.floor((memoryBytes / MIB / 100) * optionValue(options, "max-old-space-size-percentage")) * MIB;
  if (percentBytes > 0 && percentBytes < limitBytes) return percentBytes;
  const chosenBytes = heapOptionBytes(settings);
  if (chosenBytes !== null) return chosenBytes;
  // V8 rounds a semi-space up to a power of two.
  const youngBytes = YOUNG_SPACES * MIB * 2 ** Math.ceil(Math.log2(optionValue(options, "max-semi-space-size")));
  if (youngBytes > 0 && youngBytes < limitBytes) return limitBytes - youngBytes;
  // Of a heap that is given as a whole, the young generation gets up to 3/16.
  const youngShare = optionValue(options, "max-heap-size") * MIB === limitBytes ? 1 / 4 : 1 / 2;
  return limitBytes - Math.min(DEFAULT_YOUNG_BYTES_MAX, limitBytes * youngShare);
}

/**
 * Node's option `--max-old-space-size`, or null. Also null if V8's limit shows that it had no effect: it was set after
 * the start, as by a .env file, or a percentage takes precedence.
 */
export function heapOptionBytes(
  { options, limitBytes }: Omit<HeapSettings, "memoryBytes"> = ownSettings(),
): number | null {
  const bytes = optionValue(options, "max-old-space-size") * MIB;
  // The rest of the limit is the young generation, whose spaces have whole MiB.
  const youngBytes = limitBytes - bytes;
  const isYoung = youngBytes >= YOUNG_BYTES || youngBytes % (YOUNG_SPACES * MIB) === 0;
  return bytes > 0 && youngBytes > 0 && isYoung ? bytes : null;
}
