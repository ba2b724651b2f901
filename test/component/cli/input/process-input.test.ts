// Tier: component
/** Whether a process shares its standard input, and the exact bytes of its arguments. Tested in real shells. */
import { execFileSync } from "node:child_process";
import { chmodSync, writeFileSync } from "node:fs";
import { buildSync } from "esbuild";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { argumentBytes, exactArguments } from "../../../../cli/input/exact-arguments.ts";
import { kv, temporaryFolder } from "../../../unit/cli/streams.ts";

let folder: ReturnType<typeof temporaryFolder>;
beforeAll(() => {
  folder = temporaryFolder();
  const source = (path: string): string => JSON.stringify(new URL(`../../../../cli/${path}`, import.meta.url).pathname);
  const contents = `
    import { argumentBytes, exactArguments } from ${source("input/exact-arguments.ts")};
    import { isPartlyRead } from ${source("input/shared-input.ts")};
    const shown = exactArguments(process.argv.slice(2)).map((text) => Buffer.from(argumentBytes(text)).toString("hex"));
    console.log(isPartlyRead() ? "shared" : "own", ...shown);`;
  const { outputFiles } = buildSync({
    stdin: { contents, resolveDir: folder.path },
    bundle: true,
    platform: "node",
    format: "cjs",
    write: false,
  });
  writeFileSync(folder.in("look"), `#!${process.execPath}\n${outputFiles[0]?.text}`);
  chmodSync(folder.in("look"), 0o755);
  writeFileSync(folder.in("list"), "a 1\nb\nc 3\n");
  writeFileSync(
    folder.in("npx-cli.js"),
    `require("child_process").spawnSync("sh", ["-c", "look"], { stdio: "inherit" });`,
  );
});
afterAll(() => folder.remove());

function shell(script: string): string {
  const env = { ...process.env, PATH: `${folder.path}:${process.env.PATH}` };
  return execFileSync("bash", ["-c", script], { cwd: folder.path, env, encoding: "utf8", input: "" }).trim();
}

describe.skipIf(process.platform !== "linux")("kv's check whether a calling script also reads its stdin", () => {
  test.each([
    ["a pipe", "date | look"],
    ["a file", "look <list"],
    ["a here-string", "look <<<text"],
    ["a pipe through a wrapper such as timeout or npx", "date | timeout 9 look; date | node npx-cli.js"],
    ["a separate pipe inside a shell read loop", "while read -r k; do date | look; done <list"],
    ["a pipe or a file through a script", "date | bash -c 'look; true'; bash -c 'look; true' <list"],
    ["a pipe that a shell loop also reads, a known blind spot", "cat list | while read -r k; do look; done"],
    ["/dev/null or a closed descriptor", "look </dev/null; look <&-"],
  ])("treats stdin as not shared if it is %s", (_, script) => {
    expect(new Set(shell(script).split("\n"))).toEqual(new Set(["own"]));
  });

  test.each([
    ["a shell loop that reads a file", "while read -r k; do look; done <list"],
    ["a shell loop that reads a file, when started through npx", "while read -r k; do node npx-cli.js; done <list"],
  ])("detects that stdin is shared with %s", (_, script) => {
    expect(new Set(shell(script).split("\n"))).toEqual(new Set(["shared"]));
  });
});

describe("kv's command-line arguments", () => {
  test.skipIf(process.platform !== "linux")("keep every byte, even if they are not valid UTF-8", () => {
    const words = "$'caf\\xe9' $'caf\\xe8' café '' $'\\xef\\xbf\\xbd' $'\\xed\\xa0\\x80' $'a\\xf0\\x9f\\x98\\x80\\xff'";
    expect(shell(`look ${words} </dev/null`)).toBe("own 636166e9 636166e8 636166c3a9  efbfbd eda080 61f09f9880ff");
  });

  test("are rejected with a hint to use --base64 if they are not UTF-8 and the OS does not expose their raw bytes", () => {
    const [text = "", plain] = exactArguments(["caf\ufffd", "café"], () => {
      throw new Error("no /proc");
    });
    expect(plain).toBe("café");
    expect(() => argumentBytes(text)).toThrow(/this system does not preserve; use --base64/);
    const others = exactArguments(["caf\ufffd"], () => Buffer.from("node\0another\0"));
    expect(() => argumentBytes(others[0] ?? "")).toThrow(/--base64/);
  });

  test("must be UTF-8 unless they are keys or values, so that no file name is altered", async () => {
    const wrong = "caf\udce9";
    for (const argv of [
      ["snapshot", "save", wrong],
      ["get", "k", "--cluster", wrong],
      ["init", "--dir", wrong],
      ["view", "set-addresses", wrong],
      ["client", "list", "--admin-key", "a", wrong],
    ]) {
      const { code, err } = await kv(argv);
      expect({ code, err }).toEqual({ code: 2, err: expect.stringContaining('"caf\\xe9" is not UTF-8') });
    }
  });
});
