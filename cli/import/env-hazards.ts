/**
 * Finds the lines of an exported `.env` file that a shell or python-dotenv would execute or misread. No list of names
 * can be complete, so a file without a warning is not safe to source either.
 */
import { concat, utf8 } from "../../protocol/base/bytes.ts";
import type { Setting } from "./config-formats.ts";
import { NamedKeys } from "./named-keys.ts";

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

const HAZARDS: readonly { applies(setting: Setting): boolean; text(keys: NamedKeys): string }[] = [
  {
    applies: ([name]) => !/^[A-Za-z_]\w*$/.test(name),
    text: (keys) => `a shell would run the line as a command for ${keys}, whose name is not that of a variable`,
  },
  {
    applies: ([name]) => SPECIAL_NAME.test(name),
    text: (keys) => `a shell or its programs may execute or misread ${keys}, whose name has a special meaning there`,
  },
  {
    applies: ([, value]) => value.endsWith("\\"),
    text: (keys) => `python-dotenv would lose ${keys}, whose value ends in a backslash, and maybe the lines after it`,
  },
  {
    applies: ([, value]) => value.includes("\\\\"),
    text: (keys) => `python-dotenv would read two backslashes as one in ${keys}`,
  },
  {
    applies: ([, value]) => value.includes("${") && value.lastIndexOf("}") > value.indexOf("${"),
    text: (keys) => `python-dotenv would expand \${…} in ${keys}`,
  },
];

export function envWarnings(settings: readonly Setting[], prefix: Uint8Array): string[] {
  return HAZARDS.flatMap(({ applies, text }) => {
    const keys = new NamedKeys("key", NAMED_MAX);
    for (const [name] of settings.filter(applies)) keys.add(concat([prefix, utf8(name)]));
    return keys.count === 0 ? [] : [`${text(keys)}; --format json is exact`];
  });
}
