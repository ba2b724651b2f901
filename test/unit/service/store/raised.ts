/** A replica's executor at a chosen level, with a clock that the test moves. */
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { decodeResults } from "../../../../protocol/store/commands.ts";
import { decodeStoreResult, encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { Bench, request } from "../fixtures.ts";

const START_MS = 1_800_000_000_000;

export class Raised extends Bench {
  #sequence = 0;
  nowMs = START_MS;

  constructor(level = 2) {
    super({ levelNewest: level, store: new Map(level === 0 ? [] : [["mlevel", Uint8Array.of(0, 0, 0, level)]]) });
    this.batch([], START_MS);
  }

  run(...commands: StoreCommand[]) {
    const bytes = commands.map((command) => encodeStoreCommand(command));
    const reply = this.one(request({ sequence: ++this.#sequence, commands: bytes }), this.nowMs);
    return decodeResults(reply.result as Uint8Array).map(decodeStoreResult);
  }

  /** Batches without requests, one a second. */
  pass(seconds: number): void {
    for (let second = 0; second < seconds; second++) {
      this.nowMs += 1_000;
      this.batch([], this.nowMs);
    }
  }

  keys(): string[] {
    const all = { type: "rangeAt", from: utf8(""), to: null, revision: 0, limit: 0, reverse: false, keysOnly: true };
    const [page] = this.run(all as StoreCommand);
    return page?.type === "pageAt" ? page.entries.map(({ key }) => latin1(key)) : [];
  }
}
