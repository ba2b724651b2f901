/** The value of `kv put` and `kv cas` is text unless an option says otherwise, and never an empty pipe. */
import { mkdirSync, writeFileSync } from "node:fs";
import { devNull } from "node:os";
import { Command } from "commander";
import { expect, test } from "vitest";
import { fileOption, readValue } from "../../../../cli/input/value-input.ts";
import { newCluster } from "../commands/fake-cluster.ts";
import { folderPerTest, kv, testIo } from "../streams.ts";

const folder = folderPerTest();

async function given(words: string[], io = testIo()): Promise<string> {
  const put = new Command("put").argument("<key>").argument("[value]").addOption(fileOption());
  new Command().addCommand(put).parse(["put", ...words], { from: "user" });
  return Buffer.from(await readValue(put.processedArgs[1], io, put)).toString("latin1");
}

test("a value is the argument, the bytes of --file, or stdin", async () => {
  writeFileSync(folder.in("file"), Uint8Array.of(0, 255));
  expect(await given(["k", "text"])).toBe("text");
  expect(await given(["k", ""])).toBe("");
  expect(await given(["k", "--file", folder.in("file")])).toBe("\x00\xff");
  expect(await given(["k", "--file", "-"], testIo({ stdin: "given\n", sharesStdin: true }))).toBe("given\n");
  expect(await given(["k"], testIo({ stdin: "piped\n" }))).toBe("piped\n");
});

test.each([`@${import.meta.filename}`, "@-", "-", "--file=admin.key"])(
  "%s is text after --, and refused without it",
  async (text) => {
    expect(await given(["--", "k", text])).toBe(text);
    expect(await given(["k", "--", text])).toBe(text);
    for (const verb of [["put"], ["cas", "--expect", "absent"]]) {
      for (const after of [[], ["--"]]) {
        const refused = { code: 2, err: expect.stringContaining("write all options first, and then -- KEY VALUE") };
        expect(await kv([...verb, "k", text, ...after], { stdin: "rest" })).toMatchObject(refused);
      }
    }
  },
);

test("a value that begins with @ is text if it names no file", async () => {
  const belowFile = `@${import.meta.filename}/x`;
  for (const text of ["@daily", "@", "@@", "@scope/package", `@${folder.path}`, belowFile, `@${"x".repeat(5_000)}`])
    expect(await given(["k", text])).toBe(text);
});

test("the advice for an ambiguous value stores it, with its options", async () => {
  const { kv: on } = newCluster();
  const text = `@${import.meta.filename}`;
  expect(await on(`put --ttl 60 -- k ${text}`)).toMatchObject({ code: 0 });
  expect(JSON.parse((await on("get k -o json")).out)).toMatchObject({ value: text, lease: expect.any(String) });
  const late = { code: 2, err: expect.stringContaining("write all options before --") };
  expect(await on(`put -- k ${text} --ttl 60`)).toMatchObject(late);
});

test.each(["", "\n", "\r\n"])("a regular file that holds %j is stored as it is", async (text) => {
  writeFileSync(folder.in("file"), text);
  expect(await given(["k", "--file", folder.in("file")])).toBe(text);
});

test("an empty input is refused from stdin, and from a file that is not regular", async () => {
  for (const words of [[], ["--file", "-"], ["--file", devNull]])
    await expect(given(["k", ...words], testIo({ stdin: "" }))).rejects.toThrow("is empty; to store an empty value");
});

test("a missing value is not read from the file of a shell loop", async () => {
  const list = testIo({ stdin: "c 3\nd 4\n", sharesStdin: true });
  await expect(given(["k"], list)).rejects.toThrow(/VALUE is missing.* --file - to read standard input/);
});

test("a value is refused if it is too large, given twice, or in a missing file or a directory", async () => {
  const large = "x".repeat(1536 * 1024 + 1);
  await expect(given(["k", large])).rejects.toMatchObject({ code: "VALUE_TOO_LARGE" });
  await expect(given(["k"], testIo({ stdin: large }))).rejects.toMatchObject({ code: "VALUE_TOO_LARGE" });
  expect(await given(["k"], testIo({ stdin: large.slice(1) }))).toHaveLength(1536 * 1024);
  await expect(given(["k", "v", "--file", "-"])).rejects.toThrow("either VALUE or --file");
  await expect(given(["k", "--file", folder.in("no")])).rejects.toThrow("does not exist");
  mkdirSync(folder.in("dir"));
  await expect(given(["k", "--file", folder.in("dir")])).rejects.toThrow("is a directory");
});

test.each(["\n", "\r\n"])("the line end %j is refused on stdin, but accepted as an argument", async (text) => {
  await expect(given(["k"], testIo({ stdin: text }))).rejects.toThrow("is only a line end");
  expect(await given(["k", text])).toBe(text);
});
