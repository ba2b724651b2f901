// Tier: external, soak only
/** The proposals and `--sign-only` files that the last release's `kv` writes are standard. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { isStandard } from "../../../admin/review/finding.ts";
import type { ProposalInfo } from "../../../client/index.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, run } from "../../support/programs.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { LAST_RELEASE, MISSING, SKIPPED } from "../../support/released-package.ts";

/** CLIENT stands for a client's id. */
type Commands = readonly string[];

const SINGLE: Commands = [
  "client grant --key-file app.pub --read b --write a",
  "client revoke CLIENT",
  "client limit 500",
  "retention set --seconds 86400 --changes 200000 --bytes 268435456",
  "view rotate-key replica-2/rotate.json --yes",
  "view set-f 0 --yes",
  "view set-address 1 --host 127.0.0.2 --yes",
  "view set-administrators admin.key --threshold 1 --yes",
  "leader move 1",
];
const WITH_FIVE_MEMBERS: Commands = ["view remove 1 --yes"];
const OF_PARTIES: Commands = [
  "client grant --key-file app.pub --read a --name dave/shop",
  "party add erin/erin.party.json",
  "party add erin/erin.party.json --clients none",
  "party replace dave erin/erin.party.json --clients all",
  "party remove dave",
  "party replace dave dave/dave.party.json",
];
const PROPOSED: Commands = [
  "view add new/join.json --yes",
  "view replace 1 new/join.json --yes",
  "name set 0=alice/a",
  "name set 0=alice/a 1=bob/b",
  "view add new/join.json --name erin",
  "view replace 1 new/join.json --name bob",
  "view set-administrators admin.key new.key --name alice dave",
  "put a 1",
  "put a 2 --no-compare",
  "txn",
  "delete a",
  "delete --prefix a",
  "compact 1",
  "rule set names/ owned --shared",
  "rule delete old/",
  "rule quota * 1GiB",
  "rule quota alice none",
  "party replace dave erin/erin.party.json --successor erin",
  "party remove dave --successor alice",
  "party successor dave alice",
  "party successor dave --none",
  "client revoke dave",
];
const TXN = "if a value = 0\nput b 1\nput .quorate/offer/a alice\ndelete c\ndelete --prefix d\n";
const BOTH_KEYS = "--yes --admin-key admin.key dave.key";

const forced = (command: string): string =>
  /^(view (?!upgrade)|party (add|re))/.test(command) ? `${command} --force` : command;

test.skipIf(MISSING !== null)(
  `the proposals and --sign-only files of the last release are standard${SKIPPED}`,
  { timeout: 600_000 },
  async () => {
    const released = releasedPrograms(LAST_RELEASE);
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
      const stdin = command.startsWith("txn") ? TXN : "";
      const { code, stdout, stderr } = await run(program, args, { cwd: cluster.directory, stdin, timeoutMs: 120_000 });
      expect.soft(code, `kv ${command}\n${stderr}`).toBe(0);
      return stdout;
    };
    const today = async (command: string) => JSON.parse(await kv(`${command} -o json`, compiled("cli/main")));
    const addClient = async (name: string): Promise<string> => {
      await kv(`client-key ${name}.key`);
      const keys = await kv(`id ${name}.key -o json`);
      writeFileSync(join(cluster.directory, `${name}.pub`), keys);
      await kv(`client grant --key-file ${name}.pub --read a`);
      return JSON.parse(keys).id;
    };
    const [app, spare] = [await addClient("app"), await addClient("spare")];
    const offered = (all: Commands) => all.map((command) => command.replace("CLIENT", app));
    let files = 0;
    const checkFiles = async (all: Commands): Promise<void> => {
      for (const command of offered(all)) {
        await kv(`${forced(command)} --sign-only ${++files}.json`);
        const { risks } = await today(`sign ${files}.json --dry-run`);
        expect.soft(isStandard({ risks }), command).toBe(true);
      }
    };
    const checkProposals = async (all: Commands): Promise<void> => {
      const commands = new Map<string, string>();
      for (const command of offered(all))
        commands.set(JSON.parse(await kv(`${forced(command)} --propose --yes -o json`)).id, command);
      const { proposals }: { proposals: ProposalInfo[] } = await today("proposal list");
      // A closed proposal has no risks, so it would pass as standard.
      const standard = proposals.filter(({ state, review }) => state === "pending" && isStandard(review));
      expect.soft(standard.flatMap(({ id }) => commands.get(id) ?? []).sort()).toEqual(offered(all).sort());
    };

    await kv("put a 0");
    for (const name of ["dave", "new"]) await kv(`admin-key ${name}.key`);
    await kv("view set-administrators admin.key dave.key --threshold 2 --yes");
    await kv(`init --join --dir new --base-port ${basePort + 40}`);
    await kv("init --rotate-key replica-2/node.yaml");
    await kv(
      `name set 0=alice 1=bob 2=carol 3=dave admin.key=alice dave.key=dave ${app}=dave ${spare}=dave ${BOTH_KEYS}`,
    );
    // Only what exists can be deleted.
    for (const command of ["rule set old/ owned --shared", "rule quota alice 1GiB", "party successor dave bob"])
      await kv(`${command} ${BOTH_KEYS}`);
    for (const name of ["erin", "dave"])
      await kv(`party init ${name} --join --host 127.0.0.1 --dir ${name} --base-port ${basePort + 40}`);
    await checkFiles(SINGLE);
    await checkProposals([...SINGLE, ...OF_PARTIES, ...PROPOSED]);
    // A list of addresses is not a statement, and has no review.
    await kv("view set-addresses 1=127.0.0.2 --sign-only addresses.json");
    await kv("sign addresses.json --dry-run", compiled("cli/main"));

    await cluster.startOne(4, { home: join(cluster.directory, "new"), program: released.server });
    await kv(forced(`view add new/join.json ${BOTH_KEYS}`));
    await checkFiles(WITH_FIVE_MEMBERS);
    await checkProposals([...WITH_FIVE_MEMBERS, "party remove dave"]);
  },
);
