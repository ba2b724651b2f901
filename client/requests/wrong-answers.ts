/**
 * Counts the answers that no correct replica gives (protocol section 3, "Wrong answers"). Invariants:
 * 1. Only an authenticated OK is judged, and only against the confirmed OK for the same request.
 * 2. The MAC does not cover a reply's body, so a body is evidence only if it matches the digest.
 * 3. A replica counts at most once for each request. Counting changes no vote, route or connection.
 * 4. Late replies are compared with a private copy, because a codec or program may change the bytes that it gets.
 */
import { EMPTY, sameBytes } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import type { Reply } from "../../protocol/gateway/client-frames.ts";
import { decodeResults } from "../../protocol/store/commands.ts";
import { decodeStoreResult, type StoreResult } from "../../protocol/store/store-commands.ts";
import type { Surroundings } from "./polls.ts";
import type { Votes } from "./quorum.ts";

/** An answer that contradicts a quorum's, and that no correct replica gives. */
export interface WrongAnswer {
  readonly replica: number;
  /** When the client saw it, in milliseconds since 1970. */
  readonly timeMs: number;
}

/**
 * Late replies are judged for this many ordered and this many unordered requests, if the result is not larger than
 * this.
 */
const RECENT_MAX = 128;
const KEPT_BYTES_MAX = 16 * 1024;

export interface WrongAnswerOptions {
  /** Whether the service is the key-value store. The queries of another service are never judged. */
  readonly isStore?: boolean | undefined;
  readonly onWrongAnswer?: ((answer: WrongAnswer) => void) | undefined;
}

type Options = WrongAnswerOptions & Pick<Surroundings, "clock" | "crypto" | "replicas">;

/** A confirmed result. It is reused, and refers to no request, so that it keeps little alive. */
class Confirmed {
  requestDigest = "";
  resultDigest = "";
  /** The position at which a correct replica gave the result, or -1. */
  position = -1;
  judged: Set<number> | null = null;
  #buffer: Uint8Array = EMPTY;
  #length = 0;

  get result(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Reuses the buffer, because an allocation would cost more than the copy. */
  keep(result: Uint8Array): void {
    if (result.length > this.#buffer.length) this.#buffer = new Uint8Array(result.length);
    this.#buffer.set(result);
    this.#length = result.length;
  }
}

export class WrongAnswers {
  readonly #options: Options;
  readonly #recent: (Confirmed | undefined)[] = new Array(2 * RECENT_MAX);

  constructor(options: Options) {
    this.#options = options;
  }

  /** `votes` have confirmed `result`, and `reply` is one of those for it. */
  confirmed(votes: Votes, reply: Reply, result: Uint8Array): void {
    const { replicas, isStore } = this.#options;
    const { mode, n, weakQuorum } = replicas.view;
    if (mode === "cft" || (reply.kind !== "ordered" && !(reply.kind === "unordered" && isStore))) return;
    const slot = slotOf(reply);
    const truth = this.#recent[slot] ?? new Confirmed();
    truth.requestDigest = reply.requestDigest;
    truth.resultDigest = reply.resultDigest;
    truth.position = reply.kind === "ordered" ? -1 : votes.positionOf(reply.resultDigest, weakQuorum);
    truth.judged = null;
    for (let at = 0; at < n; at++) {
      this.#judge(truth, result, at, votes.retracted?.[at]);
      this.#judge(truth, result, at, votes.at(at));
    }
    const isKept = result.length <= KEPT_BYTES_MAX;
    if (isKept) truth.keep(result);
    this.#recent[slot] = isKept ? truth : undefined;
  }

  /** A reply to a finished request. It is authenticated only if it differs. */
  late(at: number, reply: Reply): void {
    const truth = this.#recent[slotOf(reply)];
    if (truth?.requestDigest !== reply.requestDigest || truth.resultDigest === reply.resultDigest) return;
    if (this.#options.replicas.connections[at]?.hasSent(reply)) this.#judge(truth, truth.result, at, reply);
  }

  #judge(truth: Confirmed, result: Uint8Array, at: number, reply: Reply | undefined): void {
    if (reply?.status !== "OK" || reply.resultDigest === truth.resultDigest || truth.judged?.has(reply.replica)) return;
    const { clock, crypto, replicas, onWrongAnswer } = this.#options;
    const connection = replicas.connections[at];
    const isWrong =
      reply.kind === "ordered" ||
      (reply.kind === "unordered" &&
        crypto.sha256(reply.result) === reply.resultDigest &&
        misreads(truth, result, reply));
    if (!isWrong || !connection) return;
    truth.judged = (truth.judged ?? new Set<number>()).add(reply.replica);
    const answer = { replica: reply.replica, timeMs: Math.floor(clock.wallMs()) };
    connection.lies = { wrongAnswers: connection.lies.wrongAnswers + 1, lastWrongAnswerMs: answer.timeMs };
    // In a microtask, so that the listener can neither re-enter the session nor break it.
    Promise.resolve(answer)
      .then(onWrongAnswer)
      .catch(() => undefined);
  }
}

/** The kinds have separate slots, so a late reply is judged by the rules of its request's kind. */
function slotOf({ kind, sequence }: Reply): number {
  return (sequence % RECENT_MAX) + (kind === "unordered" ? RECENT_MAX : 0);
}

export function resultsIn(bytes: Uint8Array): Uint8Array[] {
  const results = decoded(() => decodeResults(bytes));
  return isRejection(results) ? [] : results;
}

export function storeResultOf(bytes: Uint8Array): StoreResult | null {
  const result = decoded(() => decodeStoreResult(bytes));
  return isRejection(result) ? null : result;
}

/** The confirmed result shows which command was asked. Refusals depend on rights and levels, which have no revision. */
function misreads(truth: Confirmed, result: Uint8Array, reply: Reply): boolean {
  const results = resultsIn(reply.result);
  return resultsIn(result).some((bytes, index) => {
    const other = results[index] ?? EMPTY;
    const [right, given] = [storeResultOf(bytes), storeResultOf(other)];
    if (right?.type === "noop") return given?.type !== "refused" && !sameBytes(bytes, other);
    const [a, b] = [valueIn(right), valueIn(given)];
    if (!a || !b || (a.revision !== b.revision && reply.position !== truth.position)) return false;
    return a.value && b.value ? !sameBytes(a.value, b.value) : a.value !== b.value;
  });
}

/** The value that a successful read of one key claims for a revision; null if the key did not exist. */
function valueIn(result: StoreResult | null): { revision: number; value: Uint8Array | null } | null {
  if (result?.type === "found") return { revision: result.modRevision, value: result.value };
  if (result?.type === "absent") return { revision: result.revision, value: null };
  if (result?.type !== "entryAt" && result?.type !== "stampedEntryAt") return null;
  return { revision: result.revision, value: result.entry?.value ?? null };
}
