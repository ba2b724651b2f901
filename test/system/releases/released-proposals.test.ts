// Tier: external, soak only
/** The proposals and `--sign-only` files that a released `kv` writes are standard. The first release has neither. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { isStandard } from "../../../client/governance/finding.ts";
import type { ProposalInfo } from "../../../client/index.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, run } from "../../support/programs.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { MISSING, RELEASES, SKIPPED } from "../../support/released-package.ts";

/** Each command comes with the level of the first release that has it. CLIENT stands for a client's id. */
type Commands = readonly (readonly [since: number, command: string])[];

const SINGLE: Commands = [
  [5, "client grant --key-file app.pub --read b --write a"],
  [5, "client revoke CLIENT"],
  [5, "client limit 500"],
  [5, "client encryption required --yes"],
  [5, "retention set --seconds 86400 --changes 200000 --bytes 268435456"],
  [6, "view add new/join.json --yes"],
  [5, "view set-f 0 --yes"],
  [5, "view set-address 1 --host 127.0.0.2 --yes"],
  [5, "view set-administrators admin.key --threshold 1 --yes"],
  [7, "leader move 1"],
];
const PROPOSED: Commands = [
  [6, "client grant --key-file app.pub --read a --name dave/shop"],
  [6, "name set 0=alice/a 1=bob/b"],
  [6, "view replace 1 new/join.json --name bob"],
  [6, "view set-administrators admin.key new.key --name alice dave"],
  [6, "party add erin/erin.party.json"],
  [6, "party add erin/erin.party.json --clients none"],
  [6, "party replace dave erin/erin.party.json --clients all"],
  [6, "party remove dave"],
  [7, "put a 1"],
  [7, "delete --prefix a"],
  [7, "compact 1"],
  [7, "rule set names/ owned --shared"],
  [7, "rule delete names/"],
  [7, "rule quota * 1GiB"],
  [8, "party replace dave erin/erin.party.json --successor erin"],
  [8, "party successor dave alice"],
];

test.skipIf(MISSING !== null).for(RELEASES.slice(1).map((release, at) => ({ release, level: 5 + at })))(
  `the proposals and --sign-only files of release $release are standard${SKIPPED}`,
  { timeout: 600_000 },
  async ({ release, level }) => {
    const released = releasedPrograms(release);
    const basePort = await freeBasePort(5);
    const cluster = await clusterMadeBy(released, {
      mode: "bft",
      replicas: 4,
      basePort,
      checkpointPeriod: 128,
      clients: "listed",
    });
    await Promise.all(cluster.ids.map((id) => cluster.startOne(id, { program: released.server })));
    const kv = async (command: string, program: URL = released.kv): Promise<string> => {
      const args = ["--cluster", "cluster.json", "--timeout", "60s", ...command.split(" ")];
      const { code, stdout, stderr } = await run(program, args, { cwd: cluster.directory, timeoutMs: 120_000 });
      expect.soft(code, `kv ${command}\n${stderr}`).toBe(0);
      return stdout;
    };
    const today = async (command: string) => JSON.parse(await kv(`${command} -o json`, compiled("cli/main")));
    await kv("client-key app.key");
    const app = await kv("id app.key -o json");
    const { id } = JSON.parse(app);
    writeFileSync(join(cluster.directory, "app.pub"), app);
    await kv("client grant --key-file app.pub --read a");
    await kv("put a 0");
    for (const name of ["dave", "new"]) await kv(`admin-key ${name}.key`);
    await kv(`init --join --dir new --base-port ${basePort + 40}`);
    if (level > 5) {
      await kv(`name set 0=alice 1=bob 2=carol 3=dave ${id}=dave/app`);
      await kv(`party init erin --join --host 127.0.0.1 --dir erin --base-port ${basePort + 40}`);
    }
    await kv(`view set-administrators admin.key dave.key --threshold 2 --yes${level > 5 ? " --name alice dave" : ""}`);
    const offered = (all: Commands) =>
      all.flatMap(([since, command]) => (since <= level ? [command.replace("CLIENT", id)] : []));

    for (const [at, command] of offered(SINGLE).entries()) {
      await kv(`${command} --sign-only ${at}.json`);
      expect.soft((await today(`sign ${at}.json --dry-run`)).risks, command).toEqual([]);
    }
    if (level === 5) return;
    const commands = offered([...SINGLE, ...PROPOSED]);
    for (const command of commands) {
      const force = /^(view|party (add|re))/.test(command) ? " --force" : "";
      await kv(`${command} --propose --yes${force}${/ (add|replace) /.test(command) ? " --drop-old-clients" : ""}`);
    }
    const { proposals }: { proposals: ProposalInfo[] } = await today("proposal list");
    expect(proposals).toHaveLength(commands.length);
    expect(proposals.filter(({ review }) => !isStandard(review))).toEqual([]);
  },
);
