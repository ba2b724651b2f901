/** `kv verify`: checks receipts and evidence from the cluster file alone (docs/reference/receipts.md). */

import { Option } from "commander";
import { Command } from "../input/command.ts";
import { chooseCluster, globalsAndFormat } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";

export function verifyCommand(io: Io): Command {
  return new Command("verify")
    .description("verify receipts or evidence offline, and show what they prove")
    .argument("<file...>", "a receipt, a saved mirror response, or evidence; - for stdin")
    .option("--former-view", "accept a file whose proof relies on replica keys that have been replaced")
    .addOption(new Option("--current", "reject such a file; this is the default").conflicts("formerView"))
    .option("--evidence <file>", "if receipts contradict each other, write the evidence to this new file")
    .helpText({
      notes:
        "The command needs only the cluster file, and no key. It also reads CLUSTER.views, so that replaced keys cannot sign for a\n" +
        "later time, and takes names from charter.json. It compares the receipts with each other, and names the replicas that signed a\n" +
        "contradiction. The exit code is 4 if a file is invalid or relies on replaced keys, or if two receipts contradict each other.\n" +
        "A receipt proves the state only at its own time: the keys may have changed since.",
      json:
        '{"valid":true,"cluster","knownView":0,"files":[{"file","valid":true,"type":"receipt","current":true,"kind":"keys",' +
        '"revision":"3","timeMs","after":null,"ranges":[{"from":{"text","hex"},"to"}],"entries":[{"type":"put","key","revision",' +
        '"timeMs","writer","writerName","value","valueHash","createRevision","version"}],"view":0,"newestView":0,"signers":' +
        '[{"replica":0,"signKey","current":true,"name"}]}],"contradictions":[{"between":[0,1],"why","current","culprits":[],' +
        '"dissenters":[]}]}; an invalid file has "reason" and "message"; type "contradiction" has "contradictions"; ' +
        'type "votes" has "culprit", "view", "regency", "instance" and "keyKnown"',
      examples: [
        "kv verify greeting.receipt --cluster cluster.json",
        "kv verify greeting.receipt --former-view -o json",
        "kv verify mine.receipt theirs.receipt --evidence liars.evidence",
      ],
    })
    .action(async (paths: string[], options: { formerView?: true; evidence?: string }, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const { verifyFiles } = await import("../receipt/verify-files.ts");
      await verifyFiles(io, { ...options, paths, format, cluster: chooseCluster(globals) });
    });
}
