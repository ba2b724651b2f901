/** `kv completion`: a shell script that completes commands, options and their choices, made from their definitions. */
import { Argument, type Option, type Command as Parser } from "commander";
import { shellWord } from "../../protocol/config/shell-words.ts";
import { Command } from "../input/command.ts";
import { type Io, writeOut } from "../terminal/io.ts";

const SHELLS = ["bash", "zsh", "fish"] as const;
type Shell = (typeof SHELLS)[number];

export function completionCommand(io: Io): Command {
  return new Command("completion")
    .description("print a shell completion script")
    .addArgument(new Argument("<shell>", "shell to generate the script for").choices(SHELLS))
    .helpText({
      notes:
        "bash, in ~/.bashrc:  source <(kv completion bash)\n" +
        "zsh, in ~/.zshrc:    source <(kv completion zsh)\n" +
        "fish:                kv completion fish > ~/.config/fish/completions/kv.fish",
      examples: ["kv completion bash"],
    })
    .action(async (shell: Shell, _options: object, command: Parser) => {
      const program = command.parent as Parser;
      await writeOut(
        io,
        shell === "fish" ? fishScript(program) : `${shell === "zsh" ? ZSH : ""}${bashScript(program)}`,
      );
    });
}

/** A preamble that lets zsh run the bash completion script. */
const ZSH = `autoload -U +X compinit && compinit
autoload -U +X bashcompinit && bashcompinit
`;

interface CommandPath {
  /** The words after `kv`, for example `client grant`; empty for `kv` itself. */
  readonly path: string;
  readonly command: Parser;
}

function verbsOf(command: Parser): Parser[] {
  const visible = command.createHelp().visibleCommands(command);
  return command.commands.filter((verb) => visible.includes(verb));
}

function pathsIn(command: Parser, path = ""): CommandPath[] {
  const below = verbsOf(command).flatMap((verb) => pathsIn(verb, `${path} ${verb.name()}`.trim()));
  return [{ path, command }, ...below];
}

function optionsOf({ command }: CommandPath, program: Parser): Option[] {
  const own = command === program ? [] : command.options;
  return [...own, ...program.options].filter(({ hidden }) => !hidden);
}

const takesValue = (option: Option): boolean => option.required || option.optional;

function bashScript(program: Parser): string {
  const paths = pathsIn(program);
  const choices = new Map<string, string>();
  const silent = new Set<string>();
  for (const option of paths.flatMap((each) => optionsOf(each, program)).filter(takesValue)) {
    const flags = [option.short, option.long].filter((flag) => flag !== undefined).join("|");
    if (option.argChoices) choices.set(flags, option.argChoices.join(" "));
    else silent.add(flags);
  }
  const verbs = paths.slice(1).map(({ path }) => shellWord(path));
  const words = paths.map((each) => {
    const flags = optionsOf(each, program).map(({ long }) => long);
    const names = verbsOf(each.command).map((verb) => verb.name());
    return `      ${shellWord(each.path)}) verbs='${names.join(" ")}' flags='${[...flags, "--help"].join(" ")}' ;;`;
  });
  return `_kv() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD - 1]} place= word verbs flags at
  COMPREPLY=()
  for ((at = 1; at < COMP_CWORD; at++)); do
    word="\${place:+$place }\${COMP_WORDS[at]}"
    case "$word" in
      ${verbs.join("|")}) place=$word ;;
    esac
  done
  case "$previous" in
${[...choices].map(([flags, values]) => `    ${flags}) COMPREPLY=($(compgen -W '${values}' -- "$current")); return ;;`).join("\n")}
    ${[...silent].join("|")}) return ;;
  esac
  case "$place" in
${words.join("\n")}
  esac
  case "$current" in
    -*) COMPREPLY=($(compgen -W "$flags" -- "$current")) ;;
    *) [ -z "$verbs" ] || COMPREPLY=($(compgen -W "$verbs" -- "$current")) ;;
  esac
}
complete -o default -F _kv kv
`;
}

function fishScript(program: Parser): string {
  const lines = pathsIn(program).flatMap((each) => {
    const names = verbsOf(each.command).map((verb) => verb.name());
    const inside = each.path.split(" ").filter((verb) => verb !== "");
    const seen = inside.map((verb) => `__fish_seen_subcommand_from ${verb}`);
    const notBelow = names.length > 0 ? [`not __fish_seen_subcommand_from ${names.join(" ")}`] : [];
    const condition = shellWord([...seen, ...notBelow].join("; and ") || "true");
    const verbs = verbsOf(each.command).map(
      (verb) => `complete -c kv -n ${condition} -f -a ${verb.name()} -d ${fishText(verb.description())}`,
    );
    const own = each.command === program ? program.options : each.command.options;
    const when = shellWord(seen.join("; and ") || "true");
    return [...verbs, ...own.filter(({ hidden }) => !hidden).map((option) => fishOption(option, when))];
  });
  return `${lines.join("\n")}\n`;
}

function fishOption(option: Option, condition: string): string {
  const { short, long, argChoices, description } = option;
  const names = [short && `-s ${short.slice(1)}`, long && `-l ${long.slice(2)}`].filter(Boolean).join(" ");
  const value = argChoices ? ` -x -a '${argChoices.join(" ")}'` : takesValue(option) ? " -r" : "";
  return `complete -c kv -n ${condition} ${names}${value} -d ${fishText(description)}`;
}

/** Unlike other shells, fish escapes with a backslash inside single quotes. */
function fishText(text: string): string {
  return `'${text.replace(/[\\']/g, "\\$&")}'`;
}
