/** The batch hooks of a service, and services that keep their state in memory (docs/guides/own-service.md). */
import { describe, expect, test } from "vitest";
import { textOf, utf8 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeResults } from "../../../protocol/store/commands.ts";
import type { OrderedBatch, Service, ServiceState } from "../../../server/service/contract.ts";
import { type SnapshottedService, snapshotted } from "../../../server/service/snapshotted.ts";
import { ALICE, Bench, BOB, dump, request, resolve } from "./fixtures.ts";

const run = (bench: Bench, sequence: number, ...texts: string[]): string[] => {
  const reply = bench.one(request({ sequence, commands: texts.map(utf8) }));
  return decodeResults(reply.result ?? new Uint8Array(0)).map((bytes) => textOf(bytes) ?? "");
};

describe("a custom replicated service", () => {
  /** Logs the calls that it gets. */
  class Recorder implements Service {
    readonly lines: string[] = [];
    readonly #state: ServiceState;
    constructor(state: ServiceState) {
      this.#state = state;
    }
    load(): void {}
    beginBatch({ instance, timestampMs, requests }: OrderedBatch): void {
      const whole = requests.map(({ client, commands }) => `${client === ALICE ? "a" : "b"}:${commands.map(textOf)}`);
      this.lines.push(`begin ${instance} @${timestampMs} ${whole.join(" ")}`);
    }
    execute(command: Uint8Array): Uint8Array {
      this.lines.push(`${textOf(command)}`);
      return command;
    }
    endBatch(): void {
      this.lines.push("end");
      this.#state.set("lines", utf8(`${this.lines.length}`));
    }
    query(): null {
      return null;
    }
  }

  test("gets beginBatch, each new command and endBatch in order, even for an empty batch", () => {
    let recorder: Recorder | undefined;
    const bench = new Bench({
      service: (state) => {
        recorder = new Recorder(state);
        return recorder;
      },
    });
    const first = request({ sequence: 1, commands: [utf8("x"), utf8("y")] });
    bench.batch([first, request({ client: BOB, commands: [utf8("z")] })], 7);
    expect(recorder?.lines.splice(0)).toEqual(["begin 1 @7 a:x,y b:z", "x", "y", "z", "end"]);
    // A duplicate is passed to beginBatch but not executed. The service never sees a RESOLVE.
    bench.batch([first, resolve({ sequence: 5 }), request({ sequence: 2, commands: [utf8("w")] })], 8);
    expect(recorder?.lines.splice(0)).toEqual(["begin 2 @8 a:x,y a:w", "w", "end"]);
    bench.batch([], 9);
    expect(recorder?.lines).toEqual(["begin 3 @9 ", "end"]);
    bench.write();
    expect(bench.store.get("klines")).toEqual(utf8("2"));
  });

  test("by default uses the consensus instance as its revision and treats every command as growing the state", () => {
    const bench = new Bench({ service: (state) => new Recorder(state) });
    bench.one(request());
    expect(bench.executor.revision).toBe(1);
    expect(bench.executor.screening.grows(request())).toBe(true);
  });
});

describe("a custom service that stores its state as a chunked snapshot", () => {
  /** Text in memory: "=text" replaces it, ">text" adds to it, "?" reads it. */
  class Text implements SnapshottedService {
    #text = "";
    snapshots = 0;
    snapshot(): Uint8Array {
      this.snapshots++;
      return utf8(this.#text);
    }
    install(snapshot: Uint8Array): void {
      this.#text = textOf(snapshot) ?? "";
    }
    execute(command: Uint8Array): Uint8Array {
      const text = textOf(command) ?? "";
      if (text.startsWith("=")) this.#text = text.slice(1);
      else if (text.startsWith(">")) this.#text += text.slice(1);
      else return this.query(command) ?? utf8("error");
      return utf8("ok");
    }
    query(command: Uint8Array): Uint8Array | null {
      return textOf(command) === "?" ? utf8(this.#text) : null;
    }
  }

  const KIB = 1024;
  const service = snapshotted(() => new Text());
  const keys = (bench: Bench): string[] => [...bench.store.keys()].filter((key) => key.startsWith("k"));

  test.each([0, 1, 16 * KIB - 1, 16 * KIB, 16 * KIB + 1, 100_000])(
    "restores a %d-byte state after a restart",
    (size) => {
      const bench = new Bench({ service });
      const text = "abcdefgh".repeat(size / 8 + 1).slice(0, size);
      run(bench, 1, `=${text}`);
      bench.restart();
      expect(run(bench, 2, "?")).toEqual([text]);
    },
  );

  test("leaves no stale chunks after its state grows and shrinks", () => {
    const grown = new Bench({ service });
    run(grown, 1, `=${"x".repeat(70_000)}`);
    grown.restart();
    run(grown, 2, "=y");
    grown.restart();
    run(grown, 3, `>${"z".repeat(20_000)}`);
    const fresh = new Bench({ service });
    run(fresh, 1, "=");
    run(fresh, 2, `=y${"z".repeat(20_000)}`);
    run(fresh, 3, "?");
    for (const bench of [grown, fresh]) bench.write();
    const entries = (bench: Bench) => dump(bench.store).filter((line) => line.startsWith("6b"));
    expect(entries(grown).length).toBe(3);
    expect(entries(grown)).toEqual(entries(fresh));
  });

  test("writes only the chunks that changed, and none for empty or read-only batches", () => {
    const bench = new Bench({ service });
    run(bench, 1, `=${"x".repeat(100_000)}`);
    bench.write();
    run(bench, 2, ">y");
    const changed = [...(bench.executor.takeGroup()?.changes.keys() ?? [])].filter((key) => key.startsWith("k"));
    expect(changed).toHaveLength(2);
    bench.batch([]);
    run(bench, 3, "?");
    const kept = [...(bench.executor.takeGroup()?.changes.keys() ?? [])].filter((key) => key.startsWith("k"));
    expect(kept).toEqual([]);
  });

  test.each([
    ["a missing chunk", (store: Map<string, Uint8Array>) => store.delete("k\0\0\0\u0000")],
    ["a truncated chunk", (store: Map<string, Uint8Array>) => store.set("k\0\0\0\u0001", utf8("short"))],
    ["an extra chunk", (store: Map<string, Uint8Array>) => store.set("k\0\0\0\u0007", utf8("more"))],
    ["a malformed length entry", (store: Map<string, Uint8Array>) => store.set("k", utf8("?"))],
  ])("fails to load with %s", (_what, corrupt) => {
    const bench = new Bench({ service });
    run(bench, 1, `=${"x".repeat(40_000)}`);
    bench.write();
    expect(keys(bench)).toHaveLength(4);
    corrupt(bench.store);
    expect(() => bench.restart()).toThrow("the stored state contains an invalid entry");
  });

  test("reports a missing last chunk as STORAGE_DAMAGED before executing or answering anything", () => {
    const bench = new Bench({ service });
    run(bench, 1, `=${"x".repeat(40_000)}`);
    bench.write();
    bench.store.delete("k\0\0\0\u0002");
    bench.restart();
    const damaged = expect.objectContaining({
      code: "STORAGE_DAMAGED",
      detail: { store: "state", code: "SNAPSHOT_INCOMPLETE" },
    });
    expect(() => run(bench, 2, "?")).toThrow(damaged);
    expect(() => bench.executor.query(request({ kind: "unordered", commands: [utf8("?")] }))).toThrow(damaged);
  });

  test("stores identical entries for identical command histories, with and without restarts in between", () => {
    const [one, other] = [new Bench({ service }), new Bench({ service })];
    for (let at = 1; at <= 30; at++) {
      for (const bench of [one, other]) run(bench, at, `>${"n".repeat(at * 97)}`);
      if (at % 7 === 0) other.restart();
    }
    for (const bench of [one, other]) bench.write();
    const digest = (bench: Bench) => nodeCrypto.sha256(utf8(dump(bench.store).join("\n")));
    expect(digest(one)).toBe(digest(other));
  });
});
