// Tier: system
/**
 * The commands and programs of the README, the tour and the SDK guide run as printed, and print what the pages show.
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { findDevControl } from "../../../apps/console/dev-control.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { runProgram } from "../../support/guide-reader.ts";
import { blocksOf, PROGRAM_PAGES, type Step, stepsOf } from "../../support/pages.ts";
import { Party } from "../../support/parties.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program } from "../../support/programs.ts";

const RUNS_UNTIL_CTRL_C = /^npx (kv watch|kv-server) /;
/** The status that replicas report may be slightly out of date. */
const MAY_LAG = /^npx kv status/;

/** The lines of the README's `sh` blocks, in order and without comments. */
const README_COMMANDS = blocksOf("README.md", "sh")
  .join("")
  .trim()
  .split("\n")
  .map((line) => line.replace(/ +#.*/, ""));

function start(command: string, cwd: string): Program {
  const exec = (program: URL): string => `exec "${process.execPath}" "${fileURLToPath(program)}" `;
  const script = command
    .replace(/^npx kv /, exec(compiled("cli/main")))
    .replace(/^npx kv-server /, exec(compiled("server/main")));
  const program = new Program("sh", ["-c", script], { cwd, env: { KV_TIMEOUT: "60s" } });
  onTestFinished(async () => void (await program.kill("SIGTERM")));
  return program;
}

async function follow({ command, output }: Omit<Step, "prompt">, cwd: string): Promise<void> {
  const toEnd = async (): Promise<object> => {
    const program = start(command, cwd);
    return { ...(await program.exited), stdout: program.stdout, stderr: program.stderr };
  };
  const shown = { code: String(output).includes("ACCUSED") ? 5 : 0, stdout: expect.stringMatching(output) };
  if (RUNS_UNTIL_CTRL_C.test(command)) {
    const program = start(command, cwd);
    await eventually(() => expect(program.stdout, command).toMatch(output));
  } else if (MAY_LAG.test(command)) await eventually(async () => expect(await toEnd(), command).toMatchObject(shown));
  else expect(await toEnd(), command).toMatchObject(shown);
}

test("the commands and programs in the README, the tour and the SDK guide run as documented", {
  timeout: 300_000,
}, async () => {
  const [readme, tour] = [stepsOf("README.md"), stepsOf("docs/start.md")];
  expect(tour.slice(0, readme.length), "the tour begins with the README's commands").toEqual(readme);

  const folder = temporaryFolder();
  const dev = start(`npx kv dev --base-port ${await freeBasePort(4)}`, folder);
  await dev.line((line) => line.includes("Ctrl-C stops"), 60_000);
  const [, pid = ""] = /^replica 3 +ready +pid (\d+)/m.exec(dev.stdout) ?? [];
  for (const { command, output } of tour) {
    // Here the reader presses "Make it lie".
    if (command.includes("no lie"))
      expect(await findDevControl(join(folder, ".kv/cluster.json"))?.change(2, "lying")).toMatchObject({ status: 200 });
    await follow({ command: command.replace("PID", pid), output }, folder);
  }
  for (const page of PROGRAM_PAGES) await runProgram(page, folder);
  const local = README_COMMANDS.filter((command) => command.startsWith("npx "));
  expect(local).toHaveLength(2);
  for (const command of local) await follow({ command, output: /./ }, folder);
});

test.skipIf(process.platform !== "linux")(
  "the README's commands for a cluster of four parties succeed",
  { timeout: 300_000 },
  async () => {
    const commands = README_COMMANDS.slice(README_COMMANDS.findLastIndex((command) => /^np[mx] /.test(command)) + 1);
    const [init = "", found = "", serve = "", ...afterwards] = commands;
    const [folder, basePort] = [temporaryFolder(), await freeBasePort(4)];
    const all = ["alice", "bob", "carol", "dave"].map(
      (name, index) => new Party(name, { folder, index, ownUser: false }),
    );
    const succeeds = async (party: Party, command: string, env = {}) =>
      expect(await party.run(command, env), command).toMatchObject({ code: 0 });

    for (const [index, party] of all.entries()) {
      const address = `--host ${party.host} --base-port ${basePort + 10 * index}`;
      await succeeds(party, init.replace(/--host \S+/, address).replace("alice", party.name));
      party.send(`q/${party.name}.party.json`, all);
    }
    await Promise.all(all.map((party) => succeeds(party, found)));
    await Promise.all(all.map((party) => party.start(serve).line((line) => line.startsWith("ready "), 60_000)));

    await succeeds(all[0] as Party, "echo 'dark: true' > settings.yaml");
    const env: Record<string, string> = {};
    expect(afterwards.length).toBeGreaterThan(3);
    for (const command of afterwards) {
      const [, name, value = ""] = /^export (\w+)=(\S+)$/.exec(command) ?? [];
      if (name) env[name] = value;
      else await succeeds(all[0] as Party, command, env);
    }
  },
);
