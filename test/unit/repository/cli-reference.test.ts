// Tier: slow-unit
/**
 * docs/reference/cli.md is the help of `kv` and `kv-server`. `npm run docs` runs this file with `--update`, which
 * writes the page.
 */
import { type Command, Help as Formatter, type Option } from "commander";
import { expect, test } from "vitest";
import { wrapMarkdown } from "../../../build/wrap/prose.ts";
import { buildProgram } from "../../../cli/program.ts";
import { allCommands } from "../../support/all-commands.ts";
import { run } from "../../support/programs.ts";
import { testIo } from "../cli/streams.ts";

const INTRODUCTION = `# Commands

The \`--help\` of every command, as \`npm run docs\` collects it. The options of [kv](#kv) itself work with all its commands,
and [shared options](#shared-options) with those that name them.
[Use kv in scripts](../guides/command-line.md) explains values, locks and signals.`;

/** An option is described once if this many commands have it with the same text. */
const SHARED_BY_MIN = 3;
const HELP_WIDTH = 130;

type Help = readonly [name: string, text: string, shared?: readonly Option[]];

const formatter = new Formatter();
const textOf = (option: Option): string => `${option.flags} ${formatter.optionDescription(option)}`;
const verbsOf = (command: Command): Command[] => command.commands.flatMap((verb) => [verb, ...verbsOf(verb)]);

/** Of several texts for one name, only the commonest is shared, so that the name identifies it. */
function sharedOptions(kv: Command): Option[] {
  const all = verbsOf(kv).flatMap((verb) => verb.options.filter(({ hidden }) => !hidden));
  const texts = all.map(textOf);
  const counted = all.map((option) => ({ option, uses: texts.filter((text) => text === textOf(option)).length }));
  const rarestFirst = counted.filter(({ uses }) => uses >= SHARED_BY_MIN).sort((a, b) => a.uses - b.uses);
  const byName = new Map(rarestFirst.map(({ option }) => [option.long ?? "", option]));
  return [...byName].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, option]) => option);
}

function sharedHelp(options: readonly Option[]): Help {
  const width = Math.max(...options.map(({ flags }) => flags.length));
  formatter.helpWidth = HELP_WIDTH;
  const items = options.map((each) =>
    formatter.formatItem(each.flags, width, formatter.optionDescription(each), formatter),
  );
  return ["Shared options", `Options:\n${items.join("\n")}`];
}

function helpsOf(name: string, command: Command, shared: readonly Option[]): Help[] {
  const isShared = (option: Option): boolean => shared.some((each) => textOf(each) === textOf(option));
  const visible = formatter.visibleOptions(command);
  let text = "";
  command.configureHelp({
    ...command.configureHelp(),
    showGlobalOptions: false,
    helpWidth: HELP_WIDTH,
    visibleOptions: () => visible.filter((option) => !isShared(option)),
  });
  command.configureOutput({
    writeOut: (part) => {
      text += part;
    },
    getOutHasColors: () => false,
  });
  command.outputHelp();
  const verbs = command.commands.flatMap((verb) => helpsOf(`${name} ${verb.name()}`, verb, shared));
  return [[name, text, visible.filter(isShared)], ...verbs];
}

/** `kv-server` starts when it is imported, so it is run as a process. */
async function serverHelp(): Promise<Help> {
  const { code, stdout, stderr } = await run(new URL("../../../server/main.ts", import.meta.url), ["--help"]);
  expect(code, stderr).toBe(0);
  return ["kv-server", stdout];
}

function section([name, text, shared = []]: Help): string {
  const withoutHelp = text
    .replace(/^ {2}(-h, --help|help \[command\]) .*\n/gm, "")
    .replace(/^Options:\n(\n|$(?!\n))/m, "");
  const names = shared.map(({ long }) => `\`${long}\``).join(", ");
  const also = names === "" ? "" : `\n\n[Shared options](#shared-options): ${names}`;
  return `## ${name}\n\n\`\`\`text\n${withoutHelp.trim()}\n\`\`\`${also}`;
}

test("docs/reference/cli.md matches the output of `npm run docs`", async () => {
  const kv = buildProgram(testIo(), () => {}, allCommands);
  const shared = sharedOptions(kv);
  const helps = [...helpsOf("kv", kv, shared), await serverHelp()].toSpliced(1, 0, sharedHelp(shared));
  const names = [...kv.commands.map((verb) => `kv ${verb.name()}`), "kv-server"];
  const contents = names.map((name) => `[${name.replace("kv ", "")}](#${name.replace(" ", "-")})`).join(" · ");
  const page = `${[INTRODUCTION, contents, ...helps.map(section)].join("\n\n")}\n`;
  await expect(wrapMarkdown(page), "run `npm run docs`, and commit what it writes").toMatchFileSnapshot(
    "../../../docs/reference/cli.md",
  );
});
