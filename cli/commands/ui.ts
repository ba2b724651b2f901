/**
 * `kv ui`: serves the console until Ctrl-C. It is served locally, because a page from a replica could not be trusted.
 */

import { rmSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { Option } from "commander";
import { followViews } from "../cluster/follow.ts";
import { Command } from "../input/command.ts";
import { chooseCluster, chooseIdentity, type Globals, globalsAndFormat } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { newScratchFolder } from "../local/scratch-folder.ts";
import { interruptible, whenAsked } from "../terminal/interrupt.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";

interface UiOptions {
  readonly port: number;
  readonly open: boolean;
}

export function uiCommand(io: Io): Command {
  return new Command("ui")
    .description("open a web console for the cluster, its keys, parties and proposals, until Ctrl-C")
    .addOption(
      new Option("--port <port>", "port to listen on at 127.0.0.1")
        .argParser(integerIn({ min: 0, max: 65_535 }))
        .default(0, "any free port"),
    )
    .option("--no-open", "print the URL without opening a browser")
    .helpText({
      notes:
        "The page connects directly to the replicas with your client key and verifies their responses. It can also fetch receipts and\n" +
        "check files, like kv verify. The URL contains a secret token, so do not share it.\n" +
        "If the cluster runs under kv dev, the page can also stop replicas or make them lie.\n" +
        "Viewing grants, proposals and the record of changes requires a client that can read every key, or --identity admin.key. An\n" +
        "administrator key is never sent to the browser: the page gets the client.key next to the cluster file instead, if there is\n" +
        "one. The console signs nothing.",
      examples: ["kv ui", "kv ui --no-open --port 7999"],
    })
    .action(async (options: UiOptions, command: Command) => {
      const { globals } = globalsAndFormat(command, ["simple"]);
      await serveConsole(io, globals, options);
    });
}

async function serveConsole(io: Io, globals: Globals, { port, open }: UiOptions): Promise<void> {
  const cluster = chooseCluster(globals);
  const identity = chooseIdentity(globals, cluster);
  const { openConsole } = await import("../../apps/console/index.ts");
  const follow = () => followViews(globals, io, cluster);
  const server = await openConsole({ cluster, identity, port, follow, warn: (text) => writeErr(io, `kv: ${text}\n`) });
  try {
    await interruptible(async ({ asked }) => {
      await writeOut(io, `console  ${server.url}\n`);
      writeErr(io, "kv: press Ctrl-C to stop. The address contains a secret token: do not share it.\n");
      const ended = whenAsked(asked);
      // Not awaited: on some systems the opener runs as long as the browser.
      if (open) void show(io, server.url, ended);
      await ended;
    });
  } finally {
    await server.close();
  }
}

/** Prefers the home directory, because snap-packaged browsers cannot read the temporary one. */
function newFolder(): string {
  try {
    return newScratchFolder(homedir(), { visible: true });
  } catch {
    return newScratchFolder(tmpdir(), { visible: true });
  }
}

/** The file that redirects to the page exists only until `ended` resolves. */
async function show(io: Io, url: string, ended: Promise<void>): Promise<void> {
  const { openerOf, openInBrowser, writeRedirect } = await import("../terminal/open-browser.ts");
  const opener = openerOf(io);
  if (opener !== null) {
    const folder = newFolder();
    void ended.then(() => rmSync(folder, { recursive: true, force: true }));
    if (await openInBrowser(opener, writeRedirect(folder, url))) return;
  }
  writeErr(io, "kv: failed to start a browser; open the address yourself\n");
}
