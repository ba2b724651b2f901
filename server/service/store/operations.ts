/** Executes *operations*: the commands that a transaction may contain, except inner transactions. */

import { EMPTY } from "../../../protocol/base/bytes.ts";
import { assertNever } from "../../../protocol/base/errors.ts";
import type { StoreOperation } from "../../../protocol/store/operations.ts";
import type { OperationResult } from "./draft.ts";
import type { Overlay } from "./overlay.ts";
import { Reads } from "./reads.ts";
import { requireKey, requireLease, requireValue } from "./refusal.ts";
import { type WriteOptions, Writes } from "./writes.ts";

/** Runs the stateless checks. @throws Refusal */
export function requireValid(operation: StoreOperation, level: number): void {
  if ("key" in operation) requireKey(operation.key);
  if ("value" in operation && operation.value) requireValue(operation.value, level);
  if ("lease" in operation && operation.lease) requireLease(operation.lease);
}

export class Operations {
  readonly #reads: Reads;
  readonly #writes: Writes;

  constructor(view: Overlay, options: WriteOptions) {
    this.#reads = new Reads(view, options.work);
    this.#writes = new Writes(view, options);
  }

  /** @throws Refusal */
  execute(operation: StoreOperation): OperationResult {
    switch (operation.type) {
      case "get":
        return this.#reads.get(operation);
      case "getAt":
        return this.#reads.getAt(operation);
      case "range":
        return this.#reads.range(operation);
      case "rangeAt":
        return this.#reads.rangeAt(operation);
      case "count":
        return this.#reads.count(operation);
      case "put":
        return this.#writes.set({ ...operation, lease: EMPTY });
      case "set":
        return this.#writes.set(operation);
      case "delete":
        return this.#writes.delete(operation);
      case "deleteRange":
        return this.#writes.deleteRange(operation);
      default:
        return assertNever(operation);
    }
  }
}
