/**
 * Refuses the settings that a shell, Docker or python-dotenv would execute or misread in a `.env` file. A file without
 * quotes is not safe for a shell, and no list of names covers what a program later does with a variable.
 */
import { concat, utf8 } from "../../protocol/base/bytes.ts";
import type { Setting } from "../../protocol/config/deployed-settings.ts";
import { LineError } from "../input/jsonl.ts";
import { NamedKeys } from "../terminal/named-keys.ts";

const NAMED_MAX = 20;

const SPECIAL_NAMES = [
  // Evaluated as arithmetic, which runs the command in `x[$(command)]`, or not assignable.
  "OPTIND S?RANDOM HISTCMD SECONDS LINENO MAILCHECK E?[UG]ID PPID GROUPS SHELLOPTS FUNCNAME DIRSTACK PIPESTATUS _",
  "BASH(_\\w+|OPTS|PID)? EPOCH(SECONDS|REALTIME) COMP_WORDBREAKS SHLVL HIST(SIZE|FILE|FILESIZE) FUNCNEST",
  // The same in zsh and ksh.
  "COLUMNS LINES SAVEHIST KEYTIMEOUT LISTMAX TMOUT USERNAME ARGC ZSH_\\w+ status argv (c?d|f|module_)?path",
  // Expanded or run later, or deciding which code runs.
  "PS[0-4] R?PROMPT[2-4]? PROMPT_COMMAND MAILPATH ENV ZDOTDIR HOME SHELL IFS (CD|F)?PATH (GLOB|EXEC)IGNORE",
  "POSIXLY_CORRECT (LD|DYLD)_\\w+ GCONV_PATH NODE_(OPTIONS|PATH) PYTHON(PATH|HOME|STARTUP) PERL5(OPT|LIB) RUBY(OPT|LIB)",
  "(JAVA_TOOL|JDK_JAVA|_JAVA)_OPTIONS",
];
const SPECIAL_NAME = new RegExp(`^(${SPECIAL_NAMES.join(" ").replaceAll(" ", "|")})$`);

export interface EnvOptions {
  /** False for readers that take the rest of the line as it is. */
  readonly quotes?: boolean | undefined;
  /** Names to write although a shell treats them specially. */
  readonly allowNames?: readonly string[] | undefined;
}

interface Hazard {
  readonly applies: (text: string) => boolean;
  readonly text: (keys: NamedKeys) => string;
}

const NAME_HAZARDS: readonly Hazard[] = [
  {
    applies: (name) => !/^[A-Za-z_]\w*$/.test(name),
    text: (keys) => `a shell would run the line as a command for ${keys}, whose name is not that of a variable`,
  },
  {
    applies: (name) => SPECIAL_NAME.test(name),
    text: (keys) => `a shell or its programs may execute or misread ${keys}, whose name has a special meaning there`,
  },
];

const LINE_BREAK: Hazard = {
  applies: (value) => /[\n\r\0]/.test(value),
  text: (keys) => `Docker would misread ${keys}, whose value has several lines or a NUL`,
};

const QUOTING_HAZARDS: readonly Hazard[] = [
  {
    // Quotes do not stop arithmetic from expanding a subscript, and any script can declare any name an integer.
    applies: (value) => {
      const subscript = value.search(/\w\[/);
      return subscript >= 0 && /[$`]/.test(value.slice(subscript, value.lastIndexOf("]") + 1));
    },
    text: (keys) => `a shell that takes the value for a number would run a command in ${keys}`,
  },
  {
    applies: (value) => value.endsWith("\\"),
    text: (keys) => `python-dotenv would lose ${keys}, whose value ends in a backslash, and maybe the lines after it`,
  },
  {
    applies: (value) => value.includes("\\\\"),
    text: (keys) => `python-dotenv would read two backslashes as one in ${keys}`,
  },
  {
    applies: (value) => value.includes("${") && value.lastIndexOf("}") > value.indexOf("${"),
    text: (keys) => `python-dotenv would expand \${…} in ${keys}`,
  },
];

/** @throws LineError */
export function checkEnv(settings: readonly Setting[], prefix: Uint8Array, options: EnvOptions): void {
  const { quotes = true, allowNames = [] } = options;
  const refuse = ({ text }: Hazard, found: readonly Setting[], otherwise: string): void => {
    const keys = new NamedKeys("key", NAMED_MAX);
    for (const [name] of found) keys.add(concat([prefix, utf8(name)]));
    if (keys.count > 0) throw new LineError(`${text(keys)}; use --format json${otherwise}`);
  };
  for (const hazard of NAME_HAZARDS) {
    const found = settings.filter(([name]) => hazard.applies(name) && !allowNames.includes(name));
    refuse(hazard, found, ", or list the names that you expect in --allow-names");
  }
  for (const hazard of [LINE_BREAK, ...(quotes ? QUOTING_HAZARDS : [])]) {
    const found = settings.filter(([, value]) => hazard.applies(value));
    refuse(hazard, found, "");
  }
}
