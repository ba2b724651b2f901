/** Command lines as scripts produce them from a variable that is empty, missing, quoted or ends in CR. */
import type { Command } from "commander";
import { expect, test } from "vitest";
import { takesAnyBytes } from "../../../../cli/input/exact-arguments.ts";
import { refuseScriptMistakes } from "../../../../cli/input/script-mistakes.ts";
import { buildProgram } from "../../../../cli/program.ts";
import { writeOut } from "../../../../cli/terminal/io.ts";
import { readSettings } from "../../../../server/config.ts";
import { kv, testIo } from "../streams.ts";

test.each([
  [["put", "k", "v", "--receipt", ""], "--receipt is empty"],
  [["client", "limit", "5", "--sign-only", ""], "--sign-only is empty"],
  [["client", "limit", "5", "--propose", "--note", "--dry-run"], "--note has no value, because --dry-run follows it"],
  [["etcd", "--tls-client-ca", ""], "--tls-client-ca is empty"],
  [["init", "--dir", '"data"'], "--dir has quotes"],
  [["snapshot", "save", "night.qsnap\r"], "FILE ends with a carriage return"],
  [["range", "--to", ""], "--to is empty"],
  [["export", "--prefix", ""], "--prefix is empty"],
  [["lock", "name", "--", ""], "COMMAND is empty"],
])("kv %j is rejected with a message that names the scripting mistake", async (argv, cause) => {
  expect(await kv(argv)).toMatchObject({ code: 2, err: expect.stringContaining(cause) });
});

test("names the environment variable whose value ends with a carriage return", async () => {
  const { err } = await kv(["get", "k"], { env: { KV_CLUSTER: "cluster.json\r" } });
  expect(err).toContain("KV_CLUSTER ends with a carriage return");
});

test("of the free-form options, only --note, --keys and the etcd credentials accept an empty value", () => {
  const all = (command: Command): Command[] => [command, ...command.commands.flatMap(all)];
  const accepted = new Set<string | undefined>();
  for (const command of all(buildProgram(testIo(), () => undefined))) {
    for (const option of command.options.filter((each) => each.required && !each.parseArg && !takesAnyBytes(each))) {
      command.setOptionValue(option.attributeName(), "");
      try {
        refuseScriptMistakes(command, []);
        accepted.add(option.long);
      } catch {}
      command.setOptionValue(option.attributeName(), undefined);
    }
  }
  expect([...accepted].sort().join(" ")).toBe("--etcd-cacert --etcd-cert --etcd-key --etcd-user --keys --note");
});

test.each([
  ['delete --from ""', "from is empty"],
  ['delete --from "" --to m', "from is empty"],
  ['delete --from a --to ""', "to is empty"],
])("kv txn refuses %s", async (line, cause) => {
  expect(await kv(["txn"], { stdin: `${line}\n` })).toMatchObject({ code: 2, err: expect.stringContaining(cause) });
});

test.each([
  ["QUORATE_DATA_DIR", '"/var/data"', "has quotes"],
  ["QUORATE_MIRRORED", '"pub/,keys/"', "has quotes"],
  ["QUORATE_DATA_DIR", "/var/data\r", "ends with a carriage return"],
  ["QUORATE_CONFIG", "'node.yaml'", "has quotes"],
])("kv-server refuses %s=%j", (name, value, cause) => {
  expect(() => readSettings(null, { env: { [name]: value } })).toThrow(`${name} ${cause}`);
});

test("JSON output escapes non-ASCII characters in a pipe, but not on a terminal", async () => {
  const line = `${JSON.stringify({ key: "köln", value: "900 € 🙂" })}\n`;
  const [pipe, terminal] = [testIo(), testIo({ terminal: true })];
  for (const io of [pipe, terminal]) await writeOut({ ...io, escapesJson: () => true, isVerbatim: () => true }, line);
  expect(pipe.out()).toMatch(/^[ -~]+\n$/);
  expect(JSON.parse(pipe.out())).toEqual(JSON.parse(line));
  expect(terminal.out()).toBe(line);
});
