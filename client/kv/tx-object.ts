/** The `tx` that the function of `Kv.transact` gets. It fills an attempt's sets, and notices reads without `await`. */

import { latin1 } from "../../protocol/base/bytes.ts";
import { invalidArgument } from "../../protocol/base/errors.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import { textOfKey } from "../base/arguments.ts";
import { forRewriting } from "../base/codecs.ts";
import type { Key } from "../base/kv-types.ts";
import { checkSurplus } from "../base/options.ts";
import type { Clock } from "../base/ports.ts";
import type { Scope } from "../commands/scope.ts";
import { checkCall } from "./kv-options.ts";
import type { ReadSet } from "./read-set.ts";
import type { Namespace, Transaction } from "./transact-types.ts";
import type { WriteSet } from "./write-set.ts";

/** Returns null for anything but a `Kv` of the transaction's connection. */
export type FindScope = <T>(namespace: Namespace<T>) => Scope<T> | null;

export interface Attempt {
  readonly reads: ReadSet;
  readonly writes: WriteSet;
}

/**
 * A promise that knows whether anybody has asked for its result. `await` calls `then` only on a subclass. The codecs
 * cannot replace this: they never see a promise that was spread, put into a string, or tested by an `if`.
 */
class WatchedRead<T> extends Promise<T> {
  #isAwaited = false;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  get isAwaited(): boolean {
    return this.#isAwaited;
  }

  /** Keeps a failure from ending the process, without counting as an await. */
  ignoreFailure(): void {
    void super.then(undefined, () => undefined);
  }

  // biome-ignore lint/suspicious/noThenProperty: it is a promise.
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#isAwaited = true;
    return super.then(onValue, onError);
  }
}

/** Runs the caller's function with a `tx` that works only until the function ends. */
export async function runAttempt<R>(
  clock: Clock,
  { reads, writes }: Attempt,
  findScope: FindScope,
  run: (tx: Transaction) => R | Promise<R>,
): Promise<R> {
  let isOpen = true;
  let pending = 0;
  const results: { readonly key: Key; readonly value: WatchedRead<unknown> }[] = [];
  const storedValues = new Map<string, Uint8Array | null>();
  const requireScope = <T>(namespace: Namespace<T>): Scope<T> => {
    if (!isOpen)
      throw invalidArgument("the transaction has ended; use tx only until the function of transact() returns");
    const scope = findScope(namespace);
    if (scope) return scope;
    throw invalidArgument('the first argument must be a Kv of the transaction\'s connection, as in tx.get(kv, "key")');
  };
  const read = async <T>(namespace: Namespace<T>, key: Key): Promise<T | null> => {
    const scope = requireScope(namespace);
    const whole = scope.key(key);
    const written = writes.find(whole);
    pending++;
    try {
      const stored = await (written ? written.value : reads.read(whole));
      // A copy, because a codec may decode in place.
      const value = stored && scope.decode(textOfKey(scope.seen(whole)), new Uint8Array(stored));
      if (!written) storedValues.set(latin1(whole), stored);
      return value;
    } finally {
      // Each read ends in its own pass of the event loop, even of a known key. So the code that awaits it has either
      // run before the function returns, or the read is still pending. Otherwise a forgotten await could commit half of
      // the writes.
      await new Promise<void>((resolve) => clock.turnEnd(resolve));
      pending--;
    }
  };
  const tx: Transaction = {
    get<T>(namespace: Namespace<T>, key: Key, surplus?: unknown): Promise<T | null> {
      checkSurplus("tx.get", surplus, "pass options to transact()");
      if (!isOpen) return read(namespace, key);
      const value = new WatchedRead<T | null>((resolve, reject) => read(namespace, key).then(resolve, reject));
      // If several reads fail together, the function awaits only the first.
      value.ignoreFailure();
      results.push({ key, value });
      return value;
    },
    put(namespace, key, value, options = {}) {
      checkCall("tx.put", options);
      const scope = requireScope(namespace);
      const strict = forRewriting(scope.codec);
      const stored = strict !== scope.codec && storedValues.get(latin1(scope.key(key)));
      if (stored) scope.withCodec(strict).decode(textOfKey(scope.seen(scope.key(key))), stored);
      writes.put(scope, key, value, options);
    },
    delete(namespace, key, surplus?: unknown) {
      checkSurplus("tx.delete", surplus, "pass conditions to transact()");
      writes.delete(requireScope(namespace), key);
    },
  };
  try {
    const value = await run(tx);
    // A key whose read failed cannot be compared, so a fallback value could overwrite it.
    if (reads.errors.length > 0) throw reads.errors[0];
    // As after `keys.forEach(async ...)`: the writes that depend on this read are still missing.
    if (pending > 0) throw invalidArgument("the function of transact() did not await a tx.get(); nothing was written");
    // As after `{ ...tx.get(kv, key) }`, the writes may have been computed from a promise instead of its value.
    const unused = results.find((each) => !each.value.isAwaited);
    if (unused && writes.drafts.length > 0)
      throw invalidArgument(
        `the function of transact() did not await tx.get() of ${shown(unused.key)}; nothing was written`,
      );
    return value;
  } finally {
    isOpen = false;
  }
}

function shown(key: Key): string {
  return typeof key === "string" ? JSON.stringify(key) : ArrayBuffer.isView(key) ? keyText(latin1(key)) : "a key";
}
