/** The public types of `connectMirror`. */
import type { Codec } from "../base/codecs.ts";
import type { ErrorCode } from "../base/errors.ts";
import type { Bounds, Entry, InvalidOptions, Key } from "../base/kv-types.ts";
import type { VerifyOptions } from "./trust.ts";

/** Options of `connectMirror()`. Only `cluster` and `urls` are required. */
export interface MirrorOptions<T> extends VerifyOptions {
  /**
   * Mirrors of one prefix, or caches in front of them. They are tried in this order, beginning with the one that
   * answered last, unless it is slow.
   */
  readonly urls: readonly string[];
  /** The maximum difference between a head's time and this machine's clock. 60,000 by default. */
  readonly maxAgeMs?: number | undefined;
  /** Rejects answers older than this revision, for example the `revision` of an earlier reader. */
  readonly minRevision?: bigint | undefined;
  /** The timeout for each request, and how long a read waits for mirrors that are behind. 10,000 by default. */
  readonly timeoutMs?: number | undefined;
  /** Decodes values. UTF-8 text by default. */
  readonly codec?: Pick<Codec<T>, "decode"> | undefined;
  /** Called for each mirror that failed during a read that another mirror then answered. */
  readonly onFault?: ((fault: MirrorFault) => void) | undefined;
  /**
   * Called each time a mirror's valid answers have together taken `lagMs` too long. A full page may take a second, or a
   * tenth of `timeoutMs` if that is less. The reader then tries another mirror, unless it has found the others no
   * faster.
   */
  readonly onLag?: ((lagMs: number, url: string) => void) | undefined;
}

/** Why a mirror's answer was not accepted. The error of a failed read lists them in `detail.faults`. */
export interface MirrorFault {
  readonly url: string;
  readonly code: ErrorCode;
  readonly message: string;
}

/** Options of every read from a mirror. */
export interface MirrorReadOptions extends InvalidOptions {
  /** The minimum revision of the answer. To read your own write, pass its `revision`: the read waits for it. */
  readonly minRevision?: bigint | undefined;
  /** Aborts the read. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `Mirror.page`. The keys must be within the mirrored prefix. */
export interface MirrorPageOptions extends Bounds, MirrorReadOptions {
  /** Only this key. Not together with `prefix`, `from` or `to`. */
  readonly key?: Key;
  /** The maximum number of entries. A page ends after 1,000 entries or 1 MiB anyway. */
  readonly limit?: number | undefined;
  /** The `continuation` of the previous page. The bounds must stay the same. */
  readonly continuation?: string | undefined;
}

/** Options of `Mirror.range`. The keys must be within the mirrored prefix. */
export interface MirrorRangeOptions extends Bounds, MirrorReadOptions {
  /** The maximum number of entries. By default there is no limit. */
  readonly limit?: number | undefined;
  /** How many entries each request fetches. By default a full page. */
  readonly pageSize?: number | undefined;
}

/** A key with its value, revisions and stamp, as a mirror has proven them. */
export interface MirrorEntry<T> extends Entry<T> {
  /** The id of the client that wrote this version. Null if it has no stamp. */
  readonly writer: string | null;
  /** The agreed time of this version, in milliseconds since 1970. Null if it has no stamp. */
  readonly timeMs: number | null;
}

/** All entries of a range up to `continuation`, at one revision, and the head that proves them. */
export interface MirrorPage<T> {
  readonly entries: MirrorEntry<T>[];
  /** Pass this to the next call to get the next page. Null if the range has no more keys. */
  readonly continuation: string | null;
  /** The store revision to which the entries belong. */
  readonly revision: bigint;
  /** The agreed time at which this revision was the newest one, in milliseconds since 1970. */
  readonly timeMs: number;
  /** The view whose members signed the head. */
  readonly view: number;
  /** The ids of the replicas that signed it: at least a quorum. */
  readonly signers: readonly number[];
  /** The mirror that answered. */
  readonly url: string;
  /** The answer with its view links, for `verifyReceipt` and `kv verify`. */
  readonly receipt: string;
}
