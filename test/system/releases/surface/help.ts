import { run } from "../../../support/programs.ts";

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

/** What `--help` prints for a command and for all verbs below it. */
export async function helpsOf(command: string, program: URL): Promise<Help[]> {
  const { code, stdout: text, stderr } = await run(program, [...command.split(" ").slice(1), "--help"]);
  if (code !== 0) throw new Error(`${command} --help: ${stderr}`);
  const helps = [{ command, text }];
  for (const [verb] of sectionOf(text, "Commands").map((entry) => entry.split(" "))) {
    if (verb !== "help") helps.push(...(await helpsOf(`${command} ${verb}`, program)));
  }
  return helps;
}
