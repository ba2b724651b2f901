/** Every `kv` command that a message suggests exists, with the options that the message names. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { expect, test } from "vitest";
import { buildProgram } from "../../../cli/program.ts";
import { withProposals } from "../../../cli/terminal/party-advice.ts";
import { allCommands } from "../../support/all-commands.ts";
import { testIo } from "../cli/streams.ts";

const root = join(import.meta.dirname, "../../..");
/** Words after "kv" in sentences about the program itself. */
const PROSE = new Set(["and", "has", "itself", "is", "can", "cannot", "ends", "runs", "does", "was", "to", "or", "in"]);

function faultIn(program: Command, words: readonly string[]): string | null {
  let command = program;
  for (const word of words) {
    const options = [...program.options, ...command.options];
    if (word.startsWith("--")) {
      if (word !== "--help" && !options.some(({ long }) => long === word)) return word;
      continue;
    }
    const verb = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
    if (!verb) return command === program && word !== "help" && !PROSE.has(word) ? word : null;
    command = verb;
  }
  return null;
}

test("messages in the source code suggest only kv commands and options that exist", () => {
  const program = buildProgram(testIo(), () => undefined, allCommands);
  const faults: string[] = [];
  let advised = 0;
  for (const folder of ["protocol", "platform", "storage", "client", "admin", "server", "apps", "cli"]) {
    for (const file of readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })) {
      if (!file.endsWith(".ts")) continue;
      const code = readFileSync(join(root, folder, file), "utf8").replace(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, "");
      for (const [text] of code.matchAll(/"[^"\n]*"|`[^`]*`/g)) {
        for (const [advice, words = ""] of text.matchAll(/(?<![\w./-])kv((?: (?:--)?[a-z][a-z-]*)+)/g)) {
          advised++;
          if (faultIn(program, words.trim().split(" ")) !== null) faults.push(`${folder}/${file}: ${advice}`);
        }
      }
    }
  }
  expect(faults).toEqual([]);
  expect(advised).toBeGreaterThan(100);
});

test("in a multi-party cluster, the kv commands that messages suggest include --propose wherever it is needed", () => {
  const differing = buildProgram(testIo(), () => undefined, allCommands).commands.flatMap((group) =>
    group.commands.flatMap((command) => {
      const words = `kv ${group.name()} ${command.name()}`;
      const proposes = command.options.some(({ long }) => long === "--propose");
      return withProposals(words) === (proposes ? `${words} --propose` : words) ? [] : [words];
    }),
  );
  // A party revokes its own clients alone, and set-addresses is for a cluster without a quorum.
  expect(differing.sort()).toEqual(["kv client revoke", "kv view set-addresses"]);
  for (const text of ["kv view upgrade --propose", "kv view add with --sign-only", "see kv view add --help"])
    expect(withProposals(text)).toBe(text);
});
