/** The command line of `kv lock`, and the advice of refused writes. */
import { expect, test } from "vitest";
import { loadCommands } from "../../../../cli/command-table.ts";
import { buildProgram } from "../../../../cli/program.ts";
import { separateCommand } from "../../../../cli/running/command-start.ts";
import { kv, testIo } from "../streams.ts";
import { newCluster } from "./fake-cluster.ts";

const program = buildProgram(testIo(), () => undefined, await loadCommands("lock"));
const separated = (line: string): string => separateCommand(program, line.split(" ")).join(" ");

test.each([
  ["lock job ./run", "lock job -- ./run"],
  ["lock job sh -c true", "lock job -- sh -c true"],
  ["lock job rsync -a --delete - b", "lock job -- rsync -a --delete - b"],
  ["lock --wait 0 -E0 job run", "lock --wait 0 -E0 job -- run"],
  ["--cluster lock --secure lock job --wait=1s run", "--cluster lock --secure lock job --wait=1s -- run"],
])("kv %s needs no --", (line, meant) => {
  expect(separated(line)).toBe(meant);
});

test.each(["lock job -- curl -o out -- x", "lock job", "lock --ttl 10 job -- run", "lock job --help"])(
  "kv %s is parsed as it is",
  (line) => {
    expect(separated(line)).toBe(line);
  },
);

test.each([
  ["run --wait 5s", "--wait"],
  ["run --timeout=secret", "--timeout"],
  ["curl -o out", "-o"],
  ["ssh -osecret", "-o"],
  ["run --version", "--version"],
  ["run --help", "--help"],
  ["df -h", "-h"],
  ["name -- run", "--"],
])("kv lock job %s is refused, because %s could be meant for kv", async (words, flag) => {
  expect(await kv(["lock", "job", ...words.split(" ")])).toEqual({
    code: 2,
    out: "",
    err: `kv: ${flag} could belong to kv or to the command; write: kv lock [OPTIONS] NAME -- COMMAND [ARGUMENTS]\n`,
  });
});

const JOINT = { "rule/config/": "joint" };

test.each(["", "--wait 0 "])("a refused kv lock %snames the lock's prefix instead of its own key", async (wait) => {
  const { code, err } = await newCluster(undefined, JOINT).kv(`lock ${wait}config/job true`);
  expect(code).toBe(4);
  expect(err).toMatch(
    /^kv: cannot take the lock: .* may not write keys under "config\/job\/" .*choose another lock name/,
  );
});

test("a write under a joint rule advises --propose only on a command that has it", async () => {
  const { kv: on } = newCluster(undefined, JOINT);
  expect((await on("put config/a 1")).err).toContain("; use --propose");
  expect((await on("cas config/a 1 --expect absent")).err).toContain("; use kv put --propose");
  expect((await on("import -", '{"key":"config/a","value":"1"}\n')).err).toContain("; use kv put --propose");
});
