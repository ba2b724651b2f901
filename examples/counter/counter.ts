/** A whole replicated service: a counter that stays correct even if f replicas lie (docs/guides/own-service.md). */
import { type Service, type ServiceState, textOf, utf8 } from "quorate/server";

/** The command "+5" adds 5 and returns the new total, "?" returns the total, and anything else returns "error". */
export class Counter implements Service {
  readonly #state: ServiceState;
  #total = 0n;

  constructor(state: ServiceState) {
    this.#state = state;
  }

  load(_key: string, value: Uint8Array): void {
    this.#total = BigInt(textOf(value) ?? "");
  }

  execute(command: Uint8Array): Uint8Array {
    const added = /^\+(\d{1,9})$/.exec(textOf(command) ?? "")?.[1];
    if (added === undefined) return this.query(command) ?? utf8("error");
    this.#total += BigInt(added);
    this.#state.set("total", utf8(`${this.#total}`));
    return utf8(`${this.#total}`);
  }

  query(command: Uint8Array): Uint8Array | null {
    return textOf(command) === "?" ? utf8(`${this.#total}`) : null;
  }
}
