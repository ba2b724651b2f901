/** Command lines as scripts produce them from a variable that is empty, missing, quoted or ends in CR. */
import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { expect, test } from "vitest";
import { takesAnyBytes } from "../../../../cli/input/command.ts";
import { refuseScriptMistakes } from "../../../../cli/input/script-mistakes.ts";
import { buildProgram } from "../../../../cli/program.ts";
import { writeOut } from "../../../../cli/terminal/io.ts";
import { readSettings } from "../../../../server/config.ts";
import { allCommands } from "../../../support/all-commands.ts";
import { folderPerTest, kv, testIo } from "../streams.ts";

const folder = folderPerTest();

test.each([
  ["kv put rejects an empty --receipt", ["put", "k", "v", "--receipt", ""], "--receipt is empty"],
  ["kv client limit rejects an empty --sign-only", ["client", "limit", "5", "--sign-only", ""], "--sign-only is empty"],
  [
    "kv client limit rejects a --note followed by another option instead of a value",
    ["client", "limit", "5", "--propose", "--note", "--dry-run"],
    "--note has no value, because --dry-run follows it",
  ],
  ["kv etcd rejects an empty --tls-client-ca", ["etcd", "--tls-client-ca", ""], "--tls-client-ca is empty"],
  ["kv init rejects a --dir wrapped in literal quotes", ["init", "--dir", '"data"'], "--dir has quotes"],
  [
    "kv snapshot save rejects a file name that ends with a carriage return",
    ["snapshot", "save", "night.qsnap\r"],
    "FILE ends with a carriage return",
  ],
  ["kv range rejects an empty --to", ["range", "--to", ""], "--to is empty"],
  ["kv export rejects an empty --prefix", ["export", "--prefix", ""], "--prefix is empty"],
  ["kv lock rejects an empty command", ["lock", "name", "--", ""], "COMMAND is empty"],
])("%s, and names that mistake", async (_, argv, cause) => {
  expect(await kv(argv)).toMatchObject({ code: 2, err: expect.stringContaining(cause) });
});

test("kv ignores the carriage return and trailing spaces of its environment variables", async () => {
  const { err } = await kv(["get", "k"], {
    env: { KV_CLUSTER: "none.json \r", KV_TIMEOUT: "1s \r", KV_SECURE: "0\r", KV_IDENTITY: "\r" },
  });
  expect(err).toContain("cluster file none.json does not exist");
});

test("of kv's free-text options, only --note, --keys and the etcd credentials accept an empty value", () => {
  const all = (command: Command): Command[] => [command, ...command.commands.flatMap(all)];
  const accepted = new Set<string | undefined>();
  for (const command of all(buildProgram(testIo(), () => undefined, allCommands))) {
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
])("kv txn refuses an empty range bound, as from an unset shell variable: %s", async (line, cause) => {
  expect(await kv(["txn"], { stdin: `${line}\n` })).toMatchObject({ code: 2, err: expect.stringContaining(cause) });
});

test.each([
  ["is wrapped in literal double quotes", "QUORATE_DATA_DIR", '"/var/data"', "has quotes"],
  ["is a list wrapped in literal double quotes", "QUORATE_MIRRORED", '"pub/,keys/"', "has quotes"],
  ["is only a carriage return", "QUORATE_DATA_DIR", "\r", "is empty"],
  ["is wrapped in literal single quotes", "QUORATE_CONFIG", "'node.yaml'", "has quotes"],
])("kv-server refuses an environment variable that %s (%s)", (_, name, value, cause) => {
  expect(() => readSettings(null, { env: { [name]: value } })).toThrow(`${name} ${cause}`);
});

test("kv's JSON output escapes non-ASCII characters in a pipe, but not on a terminal", async () => {
  const line = `${JSON.stringify({ key: "köln", value: "900 € 🙂" })}\n`;
  const [pipe, terminal] = [testIo(), testIo({ terminal: true })];
  for (const io of [pipe, terminal]) await writeOut({ ...io, escapesJson: () => true, isVerbatim: () => true }, line);
  expect(pipe.out()).toMatch(/^[ -~]+\n$/);
  expect(JSON.parse(pipe.out())).toEqual(JSON.parse(line));
  expect(terminal.out()).toBe(line);
});

test.each([
  ["delete --prefix a/ --prefix b/", "--prefix is given twice"],
  ["export --prefix a/ --prefix=b/", "--prefix is given twice"],
  ["put k v --ttl 10 --ttl 100", "--ttl is given twice"],
  ["lease revoke 00000000075bcd15 --owner a --owner b", "--owner is given twice"],
  ["put k --version", "and then -- KEY"],
  ["put k --help", "and then -- KEY"],
  ["put -h v", "and then -- KEY"],
  ["delete --version", "and then -- KEY"],
  ["watch -- reboot", "needs KEY or --prefix"],
  ["watch -- key -- true", "needs KEY or --prefix"],
])("kv %s fails", async (line, why) => {
  expect(await kv(line.split(" "))).toMatchObject({ code: 2, err: expect.stringContaining(why) });
});

test.each([
  "put k v --ttl 60 --ttl 1m",
  "export --format env --allow-names a --allow-names b",
  "get k -o json -o raw",
  "lease grant 1m",
])("kv %s is accepted", async (line) => {
  expect((await kv([...line.split(" "), "--cluster", "absent.json"])).err).toContain("absent.json does not exist");
});

test.each(["put --help", "help put", "--version", "get k --help", "put k v --ttl 60 -h"])(
  "kv %s exits with 0",
  async (line) => {
    expect(await kv(line.split(" "))).toMatchObject({ code: 0, err: "" });
  },
);

test.each(["KV_CLUSTER", "KV_CLUSTER_DATA", "KV_IDENTITY", "KV_IDENTITY_DATA"])(
  "an empty %s selects no default, but its partner, an option, and a command without that file work",
  async (name) => {
    const env = { [name]: "" };
    expect(await kv(["init", "--dir", folder.in("c")], { env })).toMatchObject({ code: 0 });
    const [cluster, key] = [folder.in("c/cluster.json"), folder.in("c/client.key")];
    const isKey = name.startsWith("KV_IDENTITY");
    const [file, flag, others] = isKey ? [key, "--identity", ["--cluster", cluster]] : [cluster, "--cluster", []];
    expect(await kv(["delete", "--prefix", "a/", ...others], { env })).toMatchObject({
      code: 2,
      err: expect.stringContaining(`${name} is empty; set it, specify ${flag}`),
    });
    expect(await kv(["id", ...others], { env })).toMatchObject({ code: 2, err: expect.stringContaining(name) });
    expect(await kv(["id", flag, file], { env })).toMatchObject({ code: 0 });
    const partner = name.endsWith("_DATA")
      ? { [name.slice(0, -5)]: file }
      : { [`${name}_DATA`]: readFileSync(file, "utf8") };
    const both = { ...(isKey ? {} : { KV_IDENTITY: key }), ...env, ...partner };
    expect(await kv(["id"], { env: both })).toMatchObject({ code: 0 });
  },
);
