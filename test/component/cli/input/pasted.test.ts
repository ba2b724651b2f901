// Tier: component
/** Commands printed for copy and paste: a shell must read every argument literally, whatever it contains. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { chooseCluster } from "../../../../cli/input/globals.ts";
import { stepsText } from "../../../../cli/view/set-addresses.ts";
import { knownAddresses } from "../../../../client/files/known-cluster.ts";
import { shellPath, shellWord } from "../../../../protocol/config/shell-words.ts";
import { folderPerTest, kv, testIo } from "../../../unit/cli/streams.ts";

/** Runs the commands in bash with stub programs, and returns the arguments of each call. */
function pasted(commands: string): string[][] {
  const programs = ["kv", "kv-server", "npx", "rm", "chmod", "words"];
  const shown = programs.map((name) => `${name}() { printf '%s\\0' ${name} "$@"; printf '\\0'; }`).join("\n");
  const out = execFileSync("bash", ["-c", `${shown}\n${commands}`], { encoding: "utf8", cwd: "/" });
  return out
    .split("\0\0")
    .slice(0, -1)
    .map((words) => words.split("\0"));
}

/** The indented lines. */
const commandsIn = (out: string): string => (out.match(/^ {2}\S.*$/gm) ?? []).join("\n");

const folder = folderPerTest();

describe("shell quoting in commands that kv prints", () => {
  test("leaves a safe word unquoted, quotes an empty one, and prefixes a path that starts with a dash", () => {
    expect(shellWord("/srv/kv/cluster.json")).toBe("/srv/kv/cluster.json");
    expect(shellWord("")).toBe("''");
    expect(shellPath("-rf")).toBe("./-rf");
  });

  test("round-trips arbitrary strings through bash", async () => {
    const text = fc.string({ unit: fc.constantFrom(..."ab '\"\\$`!*?~#&;|<>()\n\t\u001b\u009bé世-=") });
    const texts = (await fc.sample(text, { numRuns: 300 })).concat("~", "~root", "a b", "it's", "$(id)", "\\x41\n");
    const words = pasted(`words ${texts.map(shellWord).join(" ")}`);
    // An empty word at the end of the list would look like the end of it.
    expect(words.flat().filter((word) => word !== "")).toEqual(["words", ...texts.filter((word) => word !== "")]);
  });
});

describe("commands printed for copy and paste", () => {
  test("kv init quotes paths with spaces, quotes and wildcards correctly", async () => {
    const dir = folder.in("it's a store");
    const { out } = await kv(["init", "--dir", dir, "--replicas", "1"]);
    expect(pasted(commandsIn(out))).toEqual([
      ["kv-server", "--config", join(dir, "replica-0/node.yaml")],
      ["kv", "--cluster", join(dir, "cluster.json"), "status"],
    ]);
    const joins = folder.in("-rf *");
    const cluster = join(dir, "cluster.json");
    const member = await kv(["init", "--join", "--cluster", cluster, "--dir", joins, "--base-port", "9000"], {
      env: { npm_execpath: "/usr/lib/npm" },
    });
    expect(pasted(commandsIn(member.out))).toEqual([
      ["npx", "kv-server", "--config", join(joins, "node.yaml")],
      ["npx", "kv", "view", "add", join(joins, "join.json"), "--cluster", cluster],
    ]);
    const keys = await kv(["init", "--rotate-key", join(dir, "replica-0/node.yaml")]);
    expect(pasted(commandsIn(keys.out))).toEqual([["kv", "view", "rotate-key", join(dir, "replica-0/rotate.json")]]);
  });

  test("kv view set-addresses prints a complete command for each replica that moved", async () => {
    const cluster = folder.in("a store/cluster.json");
    await kv(["init", "--dir", folder.in("a store"), "--replicas", "4"]);
    const flags = ["--cluster", cluster, "--admin-key", folder.in("a store/admin.key")];
    const { out } = await kv(["view", "set-addresses", "0=10.1.0.1", "3=10.1.0.4,8000,8001,7032", ...flags]);
    expect(pasted(commandsIn(out))).toEqual([
      ["kv", "view", "set-address", "0", "--host", "10.1.0.1", "--cluster", cluster],
      [
        ...["kv", "view", "set-address", "3", "--host", "10.1.0.4", "--client-port", "8000", "--peer-port", "8001"],
        ...["--cluster", cluster],
      ],
    ]);
    const io = testIo();
    const known = await knownAddresses(chooseCluster({ cluster }));
    expect(commandsIn(stepsText("file", known, { io, globals: { output: "simple" } }))).not.toContain("--cluster");
  });
});
