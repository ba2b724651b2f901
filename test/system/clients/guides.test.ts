// Tier: system
/** The commands that the guides show for a cluster of `kv dev` print what the guides show. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { temporaryFolder } from "../../support/cluster.ts";
import { blocksOf, stepsOf } from "../../support/pages.ts";
import { Party } from "../../support/parties.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled } from "../../support/programs.ts";

/** First, because it shows the revisions of a new cluster. */
const DEPLOYS = "docs/guides/configuration.md";
const GUIDES = [DEPLOYS, "docs/guides/command-line.md", "docs/guides/proofs.md"];

test.skipIf(process.platform !== "linux")(
  "the guides' commands for a development cluster run as documented",
  { timeout: 300_000 },
  async () => {
    const reader = new Party("reader", { folder: temporaryFolder(), index: 0, ownUser: false });
    const dev = reader.start(`kv dev --base-port ${await freeBasePort(4)}`);
    await dev.line((line) => line.includes("Ctrl-C stops"), 60_000);
    const [settings = ""] = blocksOf(DEPLOYS, "yaml");
    const save = (text: string) => writeFileSync(join(reader.home, "settings.yaml"), text);
    save(settings);
    // Some commands run kv in a pipe or under a lock, where only the PATH finds it.
    const script = `#!/bin/sh\nexec "${process.execPath}" "${fileURLToPath(compiled("cli/main"))}" "$@"\n`;
    writeFileSync(join(reader.home, "kv"), script, { mode: 0o755 });
    const env = { PATH: `${reader.home}:${process.env.PATH}` };

    // A command with a prompt belongs to a cluster of several parties.
    for (const { command, output } of GUIDES.flatMap(stepsOf).filter(({ prompt }) => prompt === "")) {
      // Here the reader edits the file.
      if (command.endsWith("--dry-run")) save(settings.replace("250", "300"));
      const result = await reader.run(command, env);
      expect.soft(result, command).toMatchObject({ code: 0, stdout: expect.stringMatching(output) });
    }
  },
);
