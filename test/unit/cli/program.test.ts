// Tier: slow-unit
/** Usage, exit codes and help of the whole program, without a cluster. */
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { CommanderError } from "commander";
import { describe, expect, test } from "vitest";
import { buildProgram } from "../../../cli/program.ts";
import { endingOf } from "../../../cli/terminal/exit.ts";
import { ASK_OUTCOME, UnknownOutcomeError } from "../../../client/base/errors.ts";
import { writtenOf } from "../../../client/base/results.ts";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { type ErrorCode, QuorateError } from "../../../protocol/base/errors.ts";
import { allCommands } from "../../support/all-commands.ts";
import { folderPerTest, kv, testIo } from "./streams.ts";

const folder = folderPerTest();

describe("a kv usage error (exit code 2)", () => {
  test.each([
    [
      "suggests put for the misspelled command pit",
      ["pit", "k", "v"],
      /unknown command 'pit' \(Did you mean put\?\); see kv --help/,
    ],
    ["says that --initial excludes a start revision", ["watch", "--initial", "--from-revision", "1"], /cannot be used/],
    ["says that the key is missing in a bare kv put", ["put"], /missing required argument 'key'; see kv put --help/],
    [
      "says that kv get has too many arguments if given two keys",
      ["get", "a", "b"],
      /too many arguments.*; see kv get --help/,
    ],
    [
      "lists the valid output formats for -o xml",
      ["get", "a", "-o", "xml"],
      /choices are simple, json, table, raw; see kv get --help/,
    ],
    [
      "shows valid durations for a --timeout that is none",
      ["--timeout", "soon", "get", "a"],
      /500ms, 30s, 10m, 1h30m or 7d; see kv get --help/,
    ],
    [
      "names an unknown option and points to kv get --help",
      ["get", "a", "--frobnicate"],
      /unknown option '--frobnicate'; see kv get --help/,
    ],
    ["says that kv cas needs --expect", ["cas", "k", "v"], /--expect.*not specified/],
    [
      "says that --if-revision must be positive if it is 0",
      ["put", "k", "v", "--if-revision", "0"],
      /positive integer/,
    ],
    [
      "says that --if-revision and --if-absent exclude each other",
      ["put", "k", "v", "--if-revision", "3", "--if-absent"],
      /cannot be used together/,
    ],
    [
      "says that --prefix and --to exclude each other in kv receipt",
      ["receipt", "--prefix", "a", "--to", "b"],
      /--prefix cannot be used together/,
    ],
    [
      "lists the formats that kv range supports if given -o raw",
      ["range", "-o", "raw"],
      /-o raw is not supported by this command; use simple, json, table/,
    ],
    [
      "says that kv bench cannot have more connections than clients",
      ["bench", "--clients", "2", "--connections", "3"],
      /--connections 3 must not exceed --clients 2/,
    ],
    ["says that kv bench --mix needs a weight above zero", ["bench", "--mix", "put=0"], /at least one weight/i],
    [
      "names the range of --expires if it is too short",
      ["client", "grant", "--expires", "5s"],
      /from 1m to 10y; see kv client grant --help/,
    ],
    [
      "points to the subcommand's help for a bad --timeout between kv view and set-f",
      ["view", "--timeout", "soon", "set-f"],
      /500ms, 30s, 10m, 1h30m or 7d; see kv view set-f --help/,
    ],
    ["suggests kv delete for kv del", ["del", "k"], /^kv: unknown command 'del'; use: kv delete KEY\n$/],
    ["suggests kv put for kv set", ["set", "k", "v"], /^kv: unknown command 'set'; use: kv put KEY VALUE\n$/],
    ["suggests -o for etcdctl's -w", ["get", "k", "-w", "json"], /unknown option '-w'; use: -o FORMAT/],
    [
      "suggests --cluster for etcdctl's --endpoints",
      ["--endpoints=http://127.0.0.1:2379", "get", "k"],
      /use: --cluster FILE/,
    ],
    ["suggests kv range --prefix for kv get --prefix", ["get", "k", "--prefix"], /use: kv range --prefix PREFIX/],
    ["suggests kv client revoke for kv client remove", ["client", "remove", "alice/app"], /use: kv client revoke ID\n/],
    [
      "suggests kv name list for kv party ls, even after a global option",
      ["--timeout", "3s", "party", "ls"],
      /use: kv name list\n/,
    ],
    ["suggests kv lease revoke for kv lease del", ["lease", "del", "put"], /use: kv lease revoke ID\n/],
    [
      "points to kv leader --help, not to kv put, for the unknown kv leader set",
      ["leader", "set", "1"],
      /unknown command 'set'.*; see kv leader --help/,
    ],
    ["points to kv delete --help for etcdctl's --from-key", ["delete", "k", "--from-key"], /see kv delete --help/],
    ["suggests --from-etcd for kv import --endpoints", ["import", "--endpoints", "a"], /use: --from-etcd ENDPOINT/],
    ["suggests --tls-cert for kv etcd --cert", ["etcd", "--cert", "a"], /use: --tls-cert FILE/],
    ["suggests kv compact for etcdctl's compaction", ["compaction", "7"], /use: kv compact REVISION/],
    ["suggests kv count for kv range --count-only", ["range", "--count-only"], /use: kv count --prefix PREFIX/],
    [
      "says that the key is missing in a bare kv delete",
      ["delete"],
      /missing required argument 'key'; see kv delete --help/,
    ],
    [
      "says that a key and --prefix exclude each other in kv delete",
      ["delete", "k", "--prefix", "a"],
      /--prefix cannot be used together with KEY/,
    ],
    [
      "says that kv delete with an empty prefix would delete every key",
      ["delete", "--prefix", ""],
      /an empty prefix would delete every key/,
    ],
    [
      "says that kv watch needs -- before the command to run",
      ["watch", "k", "sh"],
      /too many arguments; put -- before the command/,
    ],
    ["says that --per-revision needs a command", ["watch", "k", "--per-revision"], /needs a command to run/],
    [
      "says that a key and --prefix exclude each other in kv watch",
      ["watch", "k", "--prefix", "a"],
      /--prefix cannot be used together with KEY/,
    ],
    [
      "says that --prefix has no value if -- follows it in kv watch",
      ["watch", "--prefix", "--", "sh"],
      /--prefix has no value/,
    ],
    [
      "says where -- belongs if it precedes watch instead of the command to run",
      ["--", "watch", "a", "sh"],
      /too many arguments; put -- before the command/,
    ],
    [
      "lists the formats that kv watch supports if given -o table",
      ["watch", "-o", "table"],
      /-o table is not supported by this command; use simple, json/,
    ],
    [
      "shows the syntax of kv lock if the command to run is missing",
      ["lock", "name"],
      /name and the command to run: kv lock NAME -- COMMAND/,
    ],
    ["shows the syntax of kv lock if two names precede --", ["lock", "name", "other", "--", "sh"], /NAME -- COMMAND/],
    ["shows the syntax of kv lock if the lock name is missing", ["lock", "--", "sh"], /kv lock NAME -- COMMAND/],
    ["says that the key is empty if kv lock gets an empty lock name", ["lock", "", "--", "sh"], /the key is empty/],
    [
      "gives the valid range for a lease TTL below 5 seconds",
      ["lease", "grant", "4"],
      /from 5s to 9000000000s; see kv lease grant --help/,
    ],
    [
      "says that a lease id has 16 hexadecimal digits if it is too short",
      ["lease", "keep", "75bcd15"],
      /16 hexadecimal digits; see kv lease keep --help/,
    ],
    [
      "says that the transaction is empty if kv txn gets no input",
      ["txn"],
      /the transaction is empty; see kv txn --help/,
    ],
    [
      "suggests -- if the value of kv put begins with a dash",
      ["put", "k", "-x5"],
      /if the value begins with -, write all options first, and then -- KEY VALUE/,
    ],
    [
      "points to kv client --help for an unknown subcommand of kv client",
      ["client", "grunt"],
      /unknown command 'grunt'.*; see kv client --help/,
    ],
  ])("%s", async (_, argv, line) => {
    const { code, out, err } = await kv(argv);
    expect({ code, out }).toEqual({ code: 2, out: "" });
    expect(err).toMatch(line);
    expect(err).toMatch(/^kv: [^\n]+\n$/);
  });

  test("prints the help on stderr if no command is given", async () => {
    const { code, out, err } = await kv([]);
    expect({ code, out }).toEqual({ code: 2, out: "" });
    expect(err).toContain("Usage: kv");
  });
});

describe("kv help", () => {
  const all = buildProgram(testIo(), () => {}, allCommands);
  const verbs = all.commands.map((command) => command.name());
  const paths = all.commands.flatMap((verb) => [
    [verb.name()],
    ...verb.commands.map((below) => [verb.name(), below.name()]),
  ]);

  const examplesIn = (help: string): string[] =>
    [...help.matchAll(/^(?:Examples|More examples):\n((?:.+\n)+)/gm)].flatMap(([, lines = ""]) =>
      lines.trimEnd().split("\n"),
    );

  test.each(verbs)("kv %s --help has examples and the global options", async (verb) => {
    const { code, out, err } = await kv([verb, "--help"]);
    expect({ code, err }).toEqual({ code: 0, err: "" });
    expect(out.split("\nExamples:\n")).toHaveLength(2);
    for (const line of examplesIn(out)) expect(line).toMatch(/^ {2}\$ .*\bkv /);
    expect(out).toContain("--timeout <duration>");
  });

  async function helpOf(path: readonly string[]): Promise<string> {
    const io = testIo();
    const program = buildProgram(io, () => {}, allCommands);
    await expect(program.parseAsync([...path, "--help"], { from: "user" })).rejects.toBeInstanceOf(CommanderError);
    return io.out();
  }

  test.each(paths.map((path) => [path.join(" "), path] as const))(
    "every example in kv %s --help is a valid command line",
    async (_, path) => {
      for (const line of examplesIn(await helpOf(path))) {
        for (const part of line.slice(4).split(/ \| | && /)) {
          const id = "00000000075bcd15";
          const words = (part.split(" > ")[0] ?? "").trim().replace("$id", id).split(" ");
          if (words.shift() !== "kv") continue;
          // Parse only: the actions are replaced.
          const program = buildProgram(testIo(), () => {}, allCommands);
          const seen: string[] = [];
          for (const verb of program.commands) {
            for (const command of [verb, ...verb.commands]) command.action(() => void seen.push(verb.name()));
          }
          await program.parseAsync(words, { from: "user" });
          expect(seen, line).toEqual([words.find((word) => verbs.includes(word))]);
        }
      }
    },
  );

  test("lists exactly the expected top-level commands", () => {
    const shown = all.createHelp().visibleCommands(all);
    const wanted = [
      "help init dev put get delete cas range count history watch txn lease lock etcd import export compact retention",
      "status ui snapshot recover client view bench id client-key admin-key sign completion party name proposal",
      "append increment receipt verify mirror audit leader rule offer whoami list restore",
    ];
    expect(shown.map((command) => command.name()).sort()).toEqual(wanted.join(" ").split(" ").sort());
  });

  test("puts every command in a group", async () => {
    const shown = all.createHelp().visibleCommands(all);
    expect(shown.filter((command) => command.helpGroup() === "").map((command) => command.name())).toEqual([]);
    const help = await helpOf([]);
    expect(help).not.toContain("\nCommands:\n");
    const sections = help.split("\n\n");
    for (const command of shown) {
      const section = sections.find((each) => each.startsWith(`${command.helpGroup()}\n`));
      expect(section, command.name()).toContain(`\n  ${command.name()} `);
    }
  });

  const headingsIn = (help: string): string[] =>
    help.match(/^(?:Arguments|Commands|Exit codes|[\w ]*(?:[Ee]xamples|[Oo]ptions))(?=:$)/gm) ?? [];
  const optionsIn = (help: string): string[] => help.match(/(?<=^ {2}(?:-\w, )?)--[\w-]+/gm) ?? [];
  const firstScreen = (help: string): string[] => help.split("\n").slice(0, 24);

  test("the first screen of kv --help has the everyday commands, examples and the way to more help", async () => {
    const help = await helpOf([]);
    const lines = firstScreen(help);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    const screen = lines.join("\n");
    expect(screen.match(/(?<=^ {2})[a-z]+/gm)?.join(" ")).toBe("dev put get delete list range watch status ui");
    expect(screen).toContain("\n  $ kv put greeting hello\n");
    expect(screen).toContain("kv COMMAND --help");
    expect(headingsIn(help)).toEqual(["Examples", "Options", "Exit codes"]);
  });

  test("kv put --help has its examples and common options before the rare and the global ones", async () => {
    const help = await helpOf(["put"]);
    const order = ["Examples", "Arguments", "Common options", "Other options", "More examples", "Global options"];
    expect(headingsIn(help)).toEqual(order);
    expect(optionsIn(firstScreen(help).join("\n"))).toEqual(expect.arrayContaining(["--ttl", "--file", "--if-absent"]));
    const [common = "", other = ""] = help.split("\nOther options:\n");
    expect(optionsIn(common)).toContain("--if-revision");
    expect(optionsIn(other).slice(0, 2)).toEqual(["--base64", "--admin-key"]);
  });

  test.each(paths.map((path) => [path.join(" "), path] as const))(
    "kv %s --help begins with an example, and lists each option once",
    async (_, path) => {
      const help = await helpOf(path);
      expect(headingsIn(help)[0]).toBe("Examples");
      expect(firstScreen(help)).toContainEqual(expect.stringMatching(/^ {2}\$ /));
      const verb = all.commands.find((each) => each.name() === path[0]);
      const command = verb?.commands.find((each) => each.name() === path[1]) ?? verb;
      const options = [...(command?.options ?? []), ...all.options].filter(({ hidden }) => !hidden);
      const listed = help.split("\n\n").filter((section) => /^[\w ]*[Oo]ptions:\n/.test(section));
      expect(optionsIn(listed.join("\n")).sort()).toEqual([...options.map(({ long }) => long), "--help"].sort());
    },
  );

  test.each([
    ["get", "--revision"],
    ["range", "--revision"],
    ["put", "--lease"],
    ["delete", "--prefix"],
  ])("kv %s --help documents %s and uses it in an example", async (verb, flag) => {
    expect((await helpOf([verb])).split(flag)).toHaveLength(3);
  });

  test("kv --version prints the version from package.json", async () => {
    const { version } = JSON.parse(readFileSync(new URL("../../../package.json", import.meta.url), "utf8"));
    expect(await kv(["--version"])).toEqual({ code: 0, out: `${version}\n`, err: "" });
  });
});

describe("kv's global options and input checks", () => {
  const missing = (path: string): RegExp => new RegExp(`^kv: cluster file ${path} does not exist; [^\\n]+\\n$`);

  test("--cluster, before or after the command, takes precedence over KV_CLUSTER", async () => {
    const env = { KV_CLUSTER: "/nowhere/from-env" };
    expect((await kv(["get", "k", "--cluster", "/nowhere/flag"], { env })).err).toMatch(missing("/nowhere/flag"));
    expect((await kv(["--cluster", "/nowhere/flag", "get", "k"], { env })).err).toMatch(missing("/nowhere/flag"));
    const fromEnv = await kv(["get", "k"], { env });
    expect(fromEnv.code).toBe(2);
    expect(fromEnv.err).toMatch(missing("/nowhere/from-env"));
  });

  test("global options can be set by environment variables, and flags take precedence", async () => {
    await kv(["init", "--dir", folder.in("c"), "--replicas", "1"]);
    const env = { KV_CLUSTER: folder.in("c/cluster.json"), KV_IDENTITY: folder.in("alice.key"), KV_OUTPUT: "json" };
    expect((await kv(["client-key", folder.in("alice.key")], { env })).out).toMatch(/^\{"file"/);
    expect(JSON.parse((await kv(["id"], { env })).out)).toMatchObject({ file: env.KV_IDENTITY });
    expect((await kv(["id", "-o", "raw"], { env })).out).toMatch(/^[0-9a-f]{64}$/);
    // A command ignores a KV_OUTPUT format that it does not support, but the same format in -o is an error.
    const dev = ["dev", "--dir", folder.in("c/cluster.json")];
    expect((await kv(dev, { env })).err).not.toContain("not supported by this command");
    expect((await kv([...dev, "-o", "json"], { env })).err).toContain("not supported by this command");
    expect(await kv(["id"], { env: { ...env, KV_TIMEOUT: "soon" } })).toMatchObject({
      code: 2,
      err: "kv: KV_TIMEOUT=soon: Expected a duration such as 500ms, 30s, 10m, 1h30m or 7d.\n",
    });
    expect((await kv(["id"], { env: { ...env, KV_OUTPUT: "xml" } })).err).toMatch(/KV_OUTPUT=xml: .*simple, json/);
  });

  test("an invalid cluster file or a missing key file exits with code 2 and a message", async () => {
    const path = folder.in("cluster.json");
    const get = () => kv(["get", "k", "--cluster", path]);
    for (const [text, line] of [
      ["not json", /is not JSON/],
      ['{"format":2}', /format/],
      ["{}", /format/],
    ] as const) {
      writeFileSync(path, text);
      const { code, err } = await get();
      expect(code).toBe(2);
      expect(err).toMatch(line);
      expect(err).toMatch(/^kv: [^\n]+\n$/);
    }
    await kv(["init", "--dir", folder.in("c"), "--replicas", "1"]);
    const { code, err } = await kv([
      "get",
      "k",
      "--cluster",
      folder.in("c/cluster.json"),
      "--identity",
      folder.in("no.key"),
    ]);
    expect(code).toBe(2);
    expect(err).toMatch(/key file .*no\.key does not exist; .*client-key/);
  });

  test("an empty or over-long store key is rejected without connecting", async () => {
    await kv(["init", "--dir", folder.in("c"), "--replicas", "1"]);
    const cluster = ["--cluster", folder.in("c/cluster.json")];
    expect(await kv(["get", "", ...cluster])).toMatchObject({ code: 2, err: expect.stringContaining("empty") });
    expect(await kv(["put", "k".repeat(4_097), "v", ...cluster])).toMatchObject({ code: 2 });
  });
});

describe("kv's error reporting", () => {
  test.each([
    ["CONFLICT", 4],
    ["REFUSED", 4],
    ["STORAGE_FULL", 4],
    ["TIMEOUT", 3],
    ["UNKNOWN_OUTCOME", 3],
    ["QUORUM_UNAVAILABLE", 3],
    ["DEADLINE", 3],
    ["VALUE_TOO_LARGE", 2],
    ["CONFIG_MISSING", 2],
    ["PORT_IN_USE", 2],
    ["DIRECTORY_EXISTS", 2],
    ["KEY_FILE_PERMISSIONS", 2],
    ["CLUSTER_MISMATCH", 2],
  ] as const)("maps the error %s to exit code %d", (code: ErrorCode, exitCode) => {
    expect(endingOf(new QuorateError(code, "what\n to do"), "get")).toEqual({
      exitCode,
      line: `kv: what to do [${code}]`,
    });
  });

  test("does not append the error code to a message that already contains it", () => {
    const { line } = endingOf(new QuorateError("SESSION_EXPIRED", "the cluster answered SESSION_EXPIRED"), "put");
    expect(line).toBe("kv: the cluster answered SESSION_EXPIRED");
  });

  test("advises reading the key before writing again after UNKNOWN_OUTCOME, and exits with 3", () => {
    const error = new UnknownOutcomeError("UNKNOWN_OUTCOME", `timed out; ${ASK_OUTCOME}`, {
      requestId: { session: 1, sequence: 2 },
    });
    expect(endingOf(error, "put")).toEqual({
      exitCode: 3,
      line: "kv: timed out; the write may still take effect: read the key before writing again [UNKNOWN_OUTCOME]",
    });
  });

  test("names no option of the SDK when --if-absent finds the key", async () => {
    const put = { type: "put", key: EMPTY, value: EMPTY, ifRevision: 0 } as const;
    const error = await Promise.try(() => writtenOf({ type: "conflict", modRevision: 7 }, put)).catch((each) => each);
    expect(endingOf(error, "put")).toEqual({
      exitCode: 4,
      line: "kv: the condition failed: the key must not exist, but it is at revision 7 [CONFLICT]",
    });
  });

  test("exits with 2 for an OS error, with 70 for an unexpected error, and with 0 after printing help", () => {
    const system = Object.assign(new Error("EACCES: permission denied, open 'x'"), { code: "EACCES", syscall: "open" });
    expect(endingOf(system, null)).toEqual({ exitCode: 2, line: "kv: EACCES: permission denied, open 'x'" });
    expect(endingOf(new TypeError("boom"), null)).toMatchObject({
      exitCode: 70,
      line: expect.stringContaining("boom"),
    });
    expect(endingOf(undefined, null).exitCode).toBe(70);
    expect(endingOf(new CommanderError(0, "commander.helpDisplayed", ""), null)).toEqual({ exitCode: 0, line: "" });
  });
});

test("kv client-key creates a private key file and never overwrites it; kv id prints its id", async () => {
  const file = folder.in("alice.key");
  const created = await kv(["client-key", file]);
  expect(created.code).toBe(0);
  const [, id = ""] = /^id {3}([0-9a-f]{64})\nkeys [0-9a-f]{128}\n$/.exec(created.out) ?? [];
  expect(id).not.toBe("");
  expect((statSync(file).mode & 0o777).toString(8)).toBe("600");
  const text = readFileSync(file, "utf8");
  expect(await kv(["client-key", file])).toMatchObject({
    code: 2,
    out: "",
    err: expect.stringContaining("never overwritten"),
  });
  expect(readFileSync(file, "utf8")).toBe(text);
  expect(await kv(["id", file, "-o", "raw"])).toEqual({ code: 0, out: id, err: "" });
  const shown = JSON.parse((await kv(["id", file, "-o", "json"])).out) as { file: string; id: string; keys: string };
  expect(created.out).toBe(`id   ${shown.id}\nkeys ${shown.keys}\n`);
  writeFileSync(file, text.replace('"client"', '"admin"'));
  expect(await kv(["id", file])).toMatchObject({ code: 2, out: "" });
  expect(await kv(["id", folder.in("none")])).toMatchObject({
    code: 2,
    err: expect.stringContaining("does not exist"),
  });
});
