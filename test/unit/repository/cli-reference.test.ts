// Tier: slow-unit
/**
 * docs/reference/cli.md is the help of `kv` and `kv-server`. `npm run docs` runs this file with `--update`, which
 * writes the page.
 */
import type { Command } from "commander";
import { expect, test } from "vitest";
import { wrapMarkdown } from "../../../build/wrap/prose.ts";
import { buildProgram } from "../../../cli/program.ts";
import { run } from "../../support/programs.ts";
import { testIo } from "../cli/streams.ts";

const INTRODUCTION = `# Commands

The \`--help\` of every command, as \`npm run docs\` collects it. The options of [kv](#kv) itself work with all its commands.
[Use kv in scripts](../guides/command-line.md) explains values, locks and signals.`;

type Help = readonly [name: string, text: string];

function helpsOf(name: string, command: Command): Help[] {
  let text = "";
  command.configureHelp({ showGlobalOptions: false, helpWidth: 130 });
  command.configureOutput({
    writeOut: (part) => {
      text += part;
    },
    getOutHasColors: () => false,
  });
  command.outputHelp();
  return [[name, text], ...command.commands.flatMap((verb) => helpsOf(`${name} ${verb.name()}`, verb))];
}

/** `kv-server` starts when it is imported, so it is run as a process. */
async function serverHelp(): Promise<Help> {
  const { code, stdout, stderr } = await run(new URL("../../../server/main.ts", import.meta.url), ["--help"]);
  expect(code, stderr).toBe(0);
  return ["kv-server", stdout];
}

function section([name, text]: Help): string {
  const withoutHelp = text
    .replace(/^ {2}(-h, --help|help \[command\]) .*\n/gm, "")
    .replace(/^Options:\n(\n|$(?!\n))/m, "");
  return `## ${name}\n\n\`\`\`text\n${withoutHelp.trim()}\n\`\`\``;
}

test("docs/reference/cli.md matches the output of `npm run docs`", async () => {
  const kv = buildProgram(testIo(), () => {});
  const helps = [...helpsOf("kv", kv), await serverHelp()];
  const names = [...kv.commands.map((verb) => `kv ${verb.name()}`), "kv-server"];
  const contents = names.map((name) => `[${name.replace("kv ", "")}](#${name.replace(" ", "-")})`).join(" · ");
  const page = `${[INTRODUCTION, contents, ...helps.map(section)].join("\n\n")}\n`;
  await expect(wrapMarkdown(page), "run `npm run docs`, and commit what it writes").toMatchFileSnapshot(
    "../../../docs/reference/cli.md",
  );
});
