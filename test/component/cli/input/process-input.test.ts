// Tier: component
/** Whether a process shares its standard input, tested in real shells; and arguments that have lost bytes. */
import { execFileSync } from "node:child_process";
import { chmodSync, writeFileSync } from "node:fs";
import { buildSync } from "esbuild";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { kv, temporaryFolder } from "../../../unit/cli/streams.ts";

let folder: ReturnType<typeof temporaryFolder>;
beforeAll(() => {
  folder = temporaryFolder();
  const source = (path: string): string => JSON.stringify(new URL(`../../../../cli/${path}`, import.meta.url).pathname);
  const contents = `
    import { isPartlyRead } from ${source("input/shared-input.ts")};
    console.log(isPartlyRead() ? "shared" : "own");`;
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

test.each(["s3cr\ufffdt", "s3cr\udce9t"])(
  "kv refuses the argument %j, which has lost a byte, without printing it",
  async (wrong) => {
    for (const argv of [
      ["put", wrong, "v"],
      ["put", "--", "k", wrong],
      ["range", `--prefix=${wrong}`],
      ["snapshot", "save", wrong],
      ["get", "k", "--cluster", wrong],
      ["init", "--dir", wrong],
      ["view", "set-addresses", wrong],
      ["client", "list", "--admin-key", "a", wrong],
    ]) {
      const { code, err } = await kv(argv);
      const place = argv.findIndex((word) => word.includes(wrong)) + 1;
      const advice = ["put", "range", "get"].includes(argv[0] ?? "") ? "--base64" : "rename such a file";
      expect({ code, err }).toEqual({
        code: 2,
        err: expect.stringMatching(`argument ${place} is not UTF-8.*${advice}`),
      });
      expect(err).not.toContain("s3cr");
    }
  },
);
