import { buildProgram } from "../../../../cli/program.ts";
import { allCommands } from "../../../support/all-commands.ts";
import { compiled, run } from "../../../support/programs.ts";
import { kv, testIo } from "../../../unit/cli/streams.ts";

export interface Help {
  /** Such as `kv view add`. */
  readonly command: string;
  readonly text: string;
}

/** The entries below a heading of a help, each with the lines that continue it. */
export function sectionOf(text: string, heading: string): string[] {
  const [, section = ""] = new RegExp(`^${heading}:\\n((?: .*\\n?)*)`, "m").exec(text) ?? [];
  return section
    .split(/^ {2}(?=\S)/m)
    .map((entry) => entry.trim())
    .filter((entry) => entry !== "");
}

/** Subcommands list their commands under "Commands"; `kv --help` has a heading for each group. */
function commandsOf(text: string): string[] {
  const groups = buildProgram(testIo(), () => {}, allCommands).commands.map((command) =>
    command.helpGroup().replace(/:$/, ""),
  );
  const entries = ["Commands", ...new Set(groups)].flatMap((heading) => sectionOf(text, heading));
  return entries.map((entry) => entry.replace(/\s.*/s, ""));
}

/** Today's `kv` has about a hundred commands, so it runs in this process. */
async function printed(program: URL, args: readonly string[]): Promise<string> {
  const result = program.href === compiled("cli/main").href ? await kv(args) : await run(program, args);
  if (result.code !== 0) throw new Error(`${args.join(" ")}: ${JSON.stringify(result)}`);
  return "out" in result ? result.out : result.stdout;
}

/** What `--help` prints for a command and for all its subcommands. */
export async function helpsOf(command: string, program: URL): Promise<Help[]> {
  const text = await printed(program, [...command.split(" ").slice(1), "--help"]);
  const helps = [{ command, text }];
  for (const name of commandsOf(text)) {
    if (name !== "help") helps.push(...(await helpsOf(`${command} ${name}`, program)));
  }
  return helps;
}
