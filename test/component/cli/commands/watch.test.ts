// Tier: component
/** `kv watch`: what it prints of each change, and the commands that it runs, which are real processes. */
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { describe, expect, test } from "vitest";
import { handleChanges as handleUntil, runFor, type Watcher } from "../../../../cli/commands/watch.ts";
import { changeJson, changeLine, type ShownChange } from "../../../../cli/terminal/change-text.ts";
import { interruptible } from "../../../../cli/terminal/interrupt.ts";
import type { Progress } from "../../../../client/commands/watch-types.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { folderPerTest, testIo } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();

const put = (key: string | Uint8Array, value: string | Uint8Array, revision = 15n): ShownChange => ({
  type: "put",
  keyBytes: typeof key === "string" ? utf8(key) : key,
  value: typeof value === "string" ? utf8(value) : value,
  revision,
  createRevision: 12n,
  version: 3n,
});
const quiet = { io: testIo(), wanted: {} };
/** As the command runs it. */
const handleChanges = async (kv: Watcher, options: Omit<Parameters<typeof handleUntil<ShownChange>>[1], "asked">) =>
  (await interruptible(({ asked }) => handleUntil(kv, { ...options, asked }))) ?? 0;
const deletion = (key: string): ShownChange => ({ type: "delete", keyBytes: utf8(key), revision: 16n });

/** Yields these changes, then waits until it is aborted. */
function watcher(
  changes: readonly (ShownChange | Progress)[],
  onIdle: () => void = () => {},
): Watcher & { asked: object[] } {
  const asked: object[] = [];
  return {
    asked,
    async *watch({ signal, ...wanted }) {
      asked.push(wanted);
      yield* changes;
      const aborted = new Promise((_, reject) => {
        const abort = () => reject(new QuorateError("ABORTED", "aborted by the caller's signal"));
        if (signal.aborted) abort();
        else signal.addEventListener("abort", abort);
      });
      onIdle();
      await aborted;
    },
  };
}

describe("kv watch output", () => {
  test("prints each change on one line with control characters escaped", () => {
    expect(changeLine(put("a", "x\ty\n\u001b[2J"))).toBe("15\tput\ta\tx\\ty\\n\\x1b[2J");
    expect(changeLine(deletion("a\nb"))).toBe("16\tdelete\ta\\nb");
  });

  test("prints all fields of a change as JSON, with binary keys and values in base64", () => {
    expect(JSON.parse(changeJson(put("a", "x")))).toEqual({
      type: "put",
      key: "a",
      value: "x",
      revision: "15",
      createRevision: "12",
      version: 3,
    });
    const odd = put(Uint8Array.of(0xff), Uint8Array.of(0, 0xfe));
    expect(JSON.parse(changeJson(odd))).toMatchObject({ keyBase64: "/w==", valueBase64: "AP4=" });
    expect(changeJson(deletion("a"))).toBe('{"type":"delete","key":"a","revision":"16"}');
  });
});

describe("kv watch", () => {
  test.for([
    [true, 0, "put listed"],
    [true, 2, "put listed delete put"],
    [false, 0, ""],
    [false, 2, "put delete"],
  ] as const)("with initial: %s and --count %i ends after: %s", async ([initial, count, expected]) => {
    const progress: Progress = { type: "progress", revision: 15n };
    const kv = watcher([put("a", "1"), progress, deletion("a"), progress, put("a", "2")]);
    const seen: string[] = [];
    const handle = async ({ type }: ShownChange): Promise<number> => {
      seen.push(type);
      return 0;
    };
    const onListed = async (): Promise<void> => void seen.push("listed");
    expect(await handleChanges(kv, { ...quiet, wanted: { initial }, count, handle, onListed })).toBe(0);
    expect(seen.join(" ")).toBe(expected);
  });

  test("names no revision to resume from if the command fails for an existing key", async () => {
    const io = testIo();
    expect(
      await handleChanges(watcher([put("a", "1")]), { io, wanted: { initial: true }, handle: async () => 7 }),
    ).toBe(7);
    expect(io.err()).toBe("kv: the command exited with code 7 for the existing key a; start again with --initial\n");
  });

  test("exits with 0 on Ctrl-C and removes its signal listener", async () => {
    const before = process.listenerCount("SIGINT");
    const seen: bigint[] = [];
    const kv = watcher([put("a", "1", 3n), put("b", "2", 4n)], () => process.emit("SIGINT"));
    const wanted = { prefix: utf8("p/"), fromRevision: 3n };
    const code = await handleChanges(kv, {
      ...quiet,
      wanted,
      handle: async ({ revision }) => {
        seen.push(revision);
        return 0;
      },
    });
    expect({ code, seen, asked: kv.asked }).toEqual({
      code: 0,
      seen: [3n, 4n],
      asked: [{ ...wanted, onLag: expect.any(Function) }],
    });
    expect(process.listenerCount("SIGINT")).toBe(before);
  });

  test("exits with the exit code of its per-change command if that fails, without handling the next change", async () => {
    const io = testIo();
    const seen: bigint[] = [];
    const handle = async ({ revision }: ShownChange): Promise<number> => {
      seen.push(revision);
      return 7;
    };
    const code = await handleChanges(watcher([put("a", "1", 3n), put("b", "2", 4n)]), { ...quiet, io, handle });
    expect({ code, seen }).toEqual({ code: 7, seen: [3n] });
    expect(io.err()).toBe("kv: the command exited with code 7 for a change at revision 3\n");
  });

  test("names the unhandled change and fails when a signal also ended its per-change command", async () => {
    const io = testIo();
    const handle = async (): Promise<number> => {
      process.emit("SIGINT");
      return 130;
    };
    expect(await handleChanges(watcher([put("a", "1"), put("b", "2")]), { ...quiet, io, handle })).toBe(130);
    expect(io.err()).toBe("kv: the command exited with code 130 for a change at revision 15\n");
  });

  test("fails with the watch's own error, such as COMPACTED", async () => {
    const compacted = new QuorateError("COMPACTED", "gone");
    const kv: Watcher = {
      // biome-ignore lint/correctness/useYield: it fails at once
      async *watch() {
        throw compacted;
      },
    };
    await expect(handleChanges(kv, { ...quiet, handle: async () => 0 })).rejects.toBe(compacted);
  });
});

describe("the command that kv watch runs for a change", () => {
  const run = async (change: Parameters<typeof runFor>[0], script: string, terminal = false) => {
    const io = testIo({ terminal, env: { ...process.env, OUT: folder.in("out"), KV_VERSION: "inherited" } });
    const words = ["sh", "-c", script];
    const code = await runFor(change, { words, io, globals: { cluster: "other/cluster.json" } });
    return { code, io };
  };
  const written = (): string => readFileSync(folder.in("out"), "utf8");

  test("gets the change in its environment, and the value on standard input", async () => {
    const script = `{ echo "$KV_CHANGE $KV_KEY $KV_REVISION $KV_CREATE_REVISION \${KV_VERSION-none} $KV_CLUSTER"; cat; } >"$OUT"`;
    expect((await run(put("a b", "x\0y"), script)).code).toBe(0);
    expect(written()).toBe(`put a b 15 12 3 ${resolve("other/cluster.json")}\nx\0y`);
    expect((await run(deletion("$(id)"), script)).code).toBe(0);
    expect(written()).toBe(`delete $(id) 16  none ${resolve("other/cluster.json")}\n`);
  });

  test("gets the changes of a revision as JSON lines, and no variables of a single change", async () => {
    const changes = [put("a", "x\ny", 16n), deletion("b")];
    const script = `{ echo "$KV_CHANGE $KV_REVISION \${KV_KEY-none} \${KV_VERSION-none}"; cat; } >"$OUT"`;
    await run({ type: "revision", revision: 16n, changes }, script);
    expect(written()).toBe(`revision 16 none none\n${changes.map(changeJson).join("\n")}\n`);
  });

  test("gets a binary key escaped in KV_KEY and unaltered in KV_KEY_BASE64", async () => {
    const script = `printf '%s %s' "$KV_KEY" "$KV_KEY_BASE64" >"$OUT"`;
    for (const [key, shown] of [
      [Uint8Array.of(0x61, 0xff), "a\\xff"],
      [utf8("a\0b"), "a\\x00b"],
      [utf8("-é\n"), "-é\n"],
    ] as const) {
      await run(put(key, ""), script);
      expect(written()).toBe(`${shown} ${Buffer.from(key).toString("base64")}`);
    }
  });

  test("does not fail if it exits without reading a large value from standard input", async () => {
    expect((await run(put("a", "x".repeat(1024 * 1024)), "exec true")).code).toBe(0);
  });

  test("has control characters in its output escaped on a terminal", async () => {
    const { io } = await run(put("a", "é\u001b[2J\n"), "cat; cat >&2 </dev/null; printf 'e\\033c\\303' >&2", true);
    expect({ out: io.out(), err: io.err() }).toEqual({ out: "é\\x1b[2J\n", err: "e\\x1bc\ufffd" });
  });

  test("passes its exit code on to kv, or 128 plus the number of the signal that killed it", async () => {
    expect((await run(put("a", ""), "exit 3")).code).toBe(3);
    expect((await run(put("a", ""), "kill -TERM $$")).code).toBe(143);
  });

  test.each([
    [
      "127 if it does not exist",
      false,
      "no-such-program\u001b",
      127,
      /^kv: the command no-such-program\\x1b was not found\n/,
    ],
    ["127 if it does not exist, also on a terminal", true, "no-such-program", 127, /was not found/],
    ["126 if it is not executable", false, "/", 126, /^kv: the command \/ cannot be started \(EACCES\)\n/],
  ])("is reported with exit code %s", async (_, terminal, word, code, line) => {
    const io = testIo({ terminal, env: process.env });
    expect(await runFor(put("a", "x"), { words: [word], io, globals: {} })).toBe(code);
    expect(io.err()).toMatch(line);
  });
});
