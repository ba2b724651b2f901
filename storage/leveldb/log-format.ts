/**
 * The format of LevelDB's log files and of its file list.
 *
 * @see https://github.com/google/leveldb/blob/main/doc/log_format.md
 */
import { checksumHolds } from "./tables.ts";

const BLOCK_BYTES = 32 * 1024;
/** A record is cut into *fragments* at block boundaries. Each has this header: u32 checksum, u16 length, u8 type. */
export const HEADER_BYTES = 7;
/** A record is one whole fragment, or a first, any number of middle ones and a last. */
const WHOLE = 1;
const FIRST = 2;
const LAST = 4;

interface Fragment {
  readonly type: number;
  readonly at: number;
  readonly end: number;
}

/** A block ends with padding if no header fits. */
function headerFrom(offset: number): number {
  const left = BLOCK_BYTES - (offset % BLOCK_BYTES);
  return left < HEADER_BYTES ? offset + left : offset;
}

function isIntact(log: Buffer, at: number, length: number): boolean {
  const end = at + HEADER_BYTES + length;
  return end <= log.length && checksumHolds(log.readUInt32LE(at), log.subarray(at + 6, end));
}

/** Up to the first incomplete or damaged one. */
function* fragmentsFrom(log: Buffer, offset: number): Iterable<Fragment> {
  for (let at = headerFrom(offset); at + HEADER_BYTES <= log.length;) {
    const length = log.readUInt16LE(at + 4);
    if (!isIntact(log, at, length)) return;
    const end = at + HEADER_BYTES + length;
    yield { type: log.readUInt8(at + 6), at, end };
    at = headerFrom(end);
  }
}

const beginsRecord = ({ type }: Fragment): boolean => type === WHOLE || type === FIRST;

/** Up to the first incomplete or damaged one. */
export function* recordsIn(log: Buffer): Iterable<Buffer> {
  let parts: Buffer[] = [];
  for (const fragment of fragmentsFrom(log, 0)) {
    const { type, at, end } = fragment;
    if (beginsRecord(fragment)) parts = [];
    parts.push(log.subarray(at + HEADER_BYTES, end));
    if (type === WHOLE || type === LAST) yield Buffer.concat(parts);
  }
}

/**
 * Whether an intact record begins after a damaged one. Each write is synced before the next, so a crash can tear only
 * the last. LevelDB would silently drop the rest of the damaged block, and with it writes that were acknowledged.
 *
 * It looks only where a header must be. A search at every offset could find a record inside a client's value, and take
 * a torn write for damage.
 */
export function hasDamagedRecord(log: Buffer): boolean {
  let intactUpTo = 0;
  for (const { end } of fragmentsFrom(log, 0)) intactUpTo = end;
  const at = headerFrom(intactUpTo);
  if (at + HEADER_BYTES > log.length) return false;
  const offsets = [at + HEADER_BYTES + lengthOf(log, at)];
  for (let block = at - (at % BLOCK_BYTES) + BLOCK_BYTES; block < log.length; block += BLOCK_BYTES) offsets.push(block);
  return offsets.some((offset) => {
    for (const fragment of fragmentsFrom(log, offset)) {
      if (beginsRecord(fragment)) return true;
      // The next block has its own offset.
      if (fragment.end % BLOCK_BYTES === 0) break;
    }
    return false;
  });
}

/** The length of a damaged fragment. If one byte of the length itself is wrong, the checksum shows the right one. */
function lengthOf(log: Buffer, at: number): number {
  const stated = log.readUInt16LE(at + 4);
  for (let byte = 0; byte < 256; byte++) {
    for (const length of [(stated & 0xff00) | byte, (stated & 0xff) | (byte << 8)])
      if (isIntact(log, at, length)) return length;
  }
  return stated;
}
