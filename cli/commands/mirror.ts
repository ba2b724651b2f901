/** `kv mirror`: serves one prefix with proofs over HTTP (docs/operating/mirrors.md). */

import { Option } from "commander";
import { mirroredFault } from "../../protocol/config/mirrored.ts";
import { Command } from "../input/command.ts";
import { WAIT_MAX, wholeSecondsIn } from "../input/durations.ts";
import { chooseCluster, globalsAndFormat } from "../input/globals.ts";
import { type Address, addressParser } from "../input/hosts.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";

const ADDRESS = "127.0.0.1:7300";

interface MirrorOptions {
  readonly prefix?: string;
  readonly all?: true;
  readonly listen: Address;
  /** In seconds. */
  readonly every: number;
}

export function mirrorCommand(io: Io): Command {
  const parseAddress = addressParser(ADDRESS);
  return new Command("mirror")
    .description("serve the keys under a prefix over HTTP, with proofs, until Ctrl-C")
    .option("--prefix <prefix>", 'a prefix that a quorum of replicas lists under "mirrored" in node.yaml')
    .addOption(new Option("--all", 'serve every key; the replicas must list "" under "mirrored"').conflicts("prefix"))
    .addOption(
      new Option("--listen <host:port>", "address to listen on; port 0 picks a free port")
        .argParser(parseAddress)
        .default(parseAddress(ADDRESS), ADDRESS),
    )
    .addOption(
      new Option("--every <duration>", "how often to fetch a new signed tree head, in whole seconds")
        // Replicas sign one tree head per second.
        .argParser(wholeSecondsIn({ min: "1s", max: WAIT_MAX }))
        .default(5, "5s"),
    )
    .helpText({
      notes:
        "Readers verify each response against a quorum-signed tree head, so they need not trust the mirror or a cache in front of it;\n" +
        "see kv get --mirror. Anyone who can reach the address can read the whole prefix, including from a web page. The mirror's\n" +
        "client key needs only read access to the prefix. The command prints its address once it has fetched its first tree head.",
      json: '{"url","prefix","revision":"15","keys":3}',
      examples: ["kv mirror --prefix pub/", "kv mirror --prefix pub/ --listen 127.0.0.1:8080 --every 1s"],
    })
    .action(async (options: MirrorOptions, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const prefix = options.all ? "" : options.prefix;
      if (prefix === undefined) throw usageError("specify --prefix, or serve every key with --all");
      const fault = mirroredFault([prefix]);
      if (fault !== null) throw usageError(`--prefix: ${fault}`);
      if (chooseCluster(globals).file.mode === "cft") {
        const why =
          "a cluster in crash mode has no mirrors, because its replicas trust each other and their signatures prove nothing to readers";
        throw new CommandExit(EXIT.REFUSED, `${why}; read from the cluster itself, or create a cluster in bft mode`);
      }
      const { runMirror } = await import("../mirror/run-mirror.ts");
      await runMirror(globals, io, {
        prefix,
        listen: options.listen,
        everyMs: options.every * 1_000,
        format,
      });
    });
}
