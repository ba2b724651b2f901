/** For tests that examine the definitions of all commands of `kv`. */
import { type LoadedCommand, loadCommands } from "../../cli/command-table.ts";

export const allCommands: readonly LoadedCommand[] = await loadCommands();
