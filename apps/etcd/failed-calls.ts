/**
 * Counts the Lock and Campaign calls of this API server that wrote a key and then failed. Each call writes the key
 * once, so if the count reaches the key's version, no client can have got the lock with it.
 */
import { latin1 } from "../../protocol/base/bytes.ts";
import type { StoreResultOf } from "../../protocol/store/store-commands.ts";

export interface Failures {
  readonly count: number;
  readonly latest: StoreResultOf<"written">;
}

interface TrackedCall {
  /** Returns the known failures since the key was created, including this one. */
  fail(written: StoreResultOf<"written">): Failures;
  end(): void;
}

export class FailedCalls {
  /** A key is remembered only while a call with it is running. */
  readonly #keys = new Map<string, { running: number; failures?: Failures }>();

  begin(key: Uint8Array): TrackedCall {
    const name = latin1(key);
    const calls = this.#keys.get(name) ?? { running: 0 };
    this.#keys.set(name, calls);
    calls.running++;
    return {
      fail: (written) => {
        calls.failures = addFailure(calls.failures, written);
        return calls.failures;
      },
      end: () => {
        if (--calls.running === 0) this.#keys.delete(name);
      },
    };
  }
}

function addFailure(known: Failures | undefined, written: StoreResultOf<"written">): Failures {
  // Versions start again when the key is deleted.
  if (known?.latest.createRevision !== written.createRevision) return { count: 1, latest: written };
  return { count: known.count + 1, latest: written.version > known.latest.version ? written : known.latest };
}
