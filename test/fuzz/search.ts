/** The program that main.ts bundles and runs. */
import { searchBoundaries } from "./boundary-search.ts";
import { type Arguments, conclude, readArguments } from "./command-line.ts";
import { ORACLES } from "./oracles/table.ts";

async function search(args: Arguments): Promise<void> {
  const { seconds, seed, oracle, id } = args;
  if (oracle === undefined) process.exitCode = (await searchBoundaries(args)) > 0 ? 1 : 0;
  else if (oracle !== "sustained") {
    const endMs = Date.now() + 1_000 * seconds;
    conclude(await ORACLES[oracle]({ seed, goesOn: () => Date.now() < endMs, say: console.log }, id), args);
  }
}

void search(readArguments());
