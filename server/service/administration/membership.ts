/**
 * The view in force (protocol section 7). A RECONFIGURE is alone in its batch, and the new view applies after it. The
 * new view depends only on the old view and that batch.
 *
 * After the first change, the entry `mview` has the view (`bytes`), the digest of the statement that made it (32
 * bytes), and the result of that statement (`bytes`).
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { STATEMENT_BODY_BYTES_MAX } from "../../../protocol/base/limits.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { nextView, reconfigurationResult } from "../../../protocol/membership/next-view.ts";
import { hasStaleReady } from "../../../protocol/membership/ready-age.ts";
import { completeReconfiguration } from "../../../protocol/membership/reconfiguration.ts";
import {
  type AdministrationResult,
  encodeAdministrationResult,
  statementDigest,
} from "../../../protocol/ordering/administration.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { decodeView, encodeView, type View } from "../../../protocol/ordering/view.ts";
import { META_SPACE, type ReplicatedState } from "../state.ts";
import { statementOf } from "./administration.ts";

export const VIEW_KEY = `${META_SPACE}view`;
const VIEW_BYTES_MAX = 64 * 1024;

export class Membership {
  readonly #crypto: Crypto;
  #view: View;
  /** The statement that created the view, and its result, for retries. */
  #made: { readonly statement: Digest; readonly result: Uint8Array } | null = null;
  #dirty = false;

  constructor(crypto: Crypto, genesis: View) {
    this.#crypto = crypto;
    this.#view = genesis;
  }

  get view(): View {
    return this.#view;
  }

  /** @throws Malformed */
  load(value: Uint8Array): void {
    const reader = new Reader(value);
    this.#view = decodeView(this.#crypto, this.#view.cluster, reader.bytes(VIEW_BYTES_MAX));
    const statement = reader.rawLatin1(32) as Digest;
    const result = Uint8Array.from(reader.bytes(STATEMENT_BODY_BYTES_MAX));
    reader.end();
    this.#made = { statement, result };
  }

  execute(batch: Batch, request: Request): Uint8Array {
    const known = this.lookup(request);
    if (known) return known;
    const next = nextView(this.#crypto, this.#view, batch);
    const result = answer(reconfigurationResult(next));
    if ("view" in next) {
      this.#view = next.view;
      this.#made = { statement: this.#digestOf(request), result };
      this.#dirty = true;
    }
    return result;
  }

  lookup(request: Request): Uint8Array | null {
    return this.#made && this.#digestOf(request) === this.#made.statement ? this.#made.result : null;
  }

  /** The refusal of a RECONFIGURE that was made for another view, has expired or has a stale READY; otherwise null. */
  obsolete(request: Request, at: { readonly level: number; readonly timestampMs: number }): Uint8Array | null {
    const signed = statementOf(request);
    if (signed?.type !== "reconfigure") return null;
    const body = decoded(() => completeReconfiguration(signed));
    if (isRejection(body)) return null;
    if (body.expected !== this.#view.digest) return answer(reconfigurationResult({ refused: "OTHER_VIEW" }));
    if (at.timestampMs > signed.notAfterMs) return answer(reconfigurationResult({ refused: "EXPIRED" }));
    return hasStaleReady(request, at) ? answer(reconfigurationResult({ refused: "READY_AGE" })) : null;
  }

  writeChanges(state: ReplicatedState): void {
    if (!this.#dirty || !this.#made) return;
    const { statement, result } = this.#made;
    state.set(VIEW_KEY, new Writer(1024).bytes(encodeView(this.#view)).rawLatin1(statement).bytes(result).view());
    this.#dirty = false;
  }

  #digestOf(request: Request): Digest {
    const signed = statementOf(request);
    return signed && !signed.attached ? statementDigest(this.#crypto, this.#view.cluster, signed) : request.digest;
  }
}

const answer = (result: AdministrationResult): Uint8Array => new Uint8Array(encodeAdministrationResult(result));
