/** Finds where COMMAND begins in `kv lock NAME COMMAND...`, so that only an ambiguous line needs `--`. */
import type { Command, Option } from "commander";
import { usageError } from "../terminal/exit.ts";

/** `lock` and NAME. */
const OWN_WORDS = 2;

/** Also for `--wait=1s` and `-ojson`. */
function optionIn(word: string, options: readonly Option[]): Option | undefined {
  const flag = word.startsWith("--") ? word.split("=")[0] : word.slice(0, 2);
  return options.find(({ long, short }) => flag === long || flag === short);
}

/**
 * Returns `argv` with `--` before COMMAND. This must precede the parsing, which takes `kv`'s options from anywhere.
 * @throws CommandExit (usage) if a word of COMMAND could be meant for `kv`
 */
export function separateCommand(program: Command, argv: readonly string[]): readonly string[] {
  const lock = program.commands.find((command) => command.name() === "lock");
  const options = [...program.options, ...(lock?.options ?? [])];
  let own = 0;
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? "";
    if (/^-./.test(word)) {
      const option = optionIn(word, options);
      // The parser deals with `--`, `--help` and unknown options.
      if (!option) return argv;
      if (option.required && (word === option.long || word === option.short)) at++;
    } else if (own++ === OWN_WORDS) {
      const words = argv.slice(at);
      const unclear = words.find((each) => ["--", "--help", "-h"].includes(each) || optionIn(each, options));
      if (unclear === undefined) return [...argv.slice(0, at), "--", ...words];
      // Only the flag is shown, because its value may be a secret of COMMAND.
      const flag = unclear.startsWith("--") ? unclear.split("=")[0] : unclear.slice(0, 2);
      throw usageError(
        `${flag} could belong to kv or to the command; write: kv lock [OPTIONS] NAME -- COMMAND [ARGUMENTS]`,
      );
    }
  }
  return argv;
}
