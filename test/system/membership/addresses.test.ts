// Tier: system, soak only
/** All addresses change at once, and the cluster comes back by what docs/operating/members.md says, command by command (protocol section 7). */
import { existsSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { connect } from "../../../client/index.ts";
import { FAILOVER, PROXY_WORKS, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";

const MANUAL = new URL("../../../docs/operating/members.md", import.meta.url);
const SECTION = "## Change all addresses";

/** The `kv` commands of the section, in order. @throws Error when there are none */
function commands(text: string): string[][] {
  const [, section = ""] = text.split(`\n${SECTION}\n`);
  const blocks = [...(section.split("\n## ")[0] ?? "").matchAll(/^```sh\n(.*?)^```$/gms)].map(
    ([, block = ""]) => block,
  );
  const lines = blocks.join("").split("\n");
  const found = lines.filter((line) => line.startsWith("kv ")).map((line) => line.replace(/ +#.*$/, ""));
  if (found.length === 0) throw new Error(`docs/operating/members.md has no commands in "${SECTION}"`);
  return found.map((line) => line.split(" ").slice(1));
}

/** Maps the manual's new addresses to loopback. */
const here = (word: string): string => word.replaceAll("10.1.0.", "127.0.1.");

test.skipIf(!PROXY_WORKS)(
  "after the addresses of all replicas change, the documented commands bring the cluster back with its data",
  async () => {
    const cluster = await TestCluster.start(FAILOVER);
    expect(await cluster.kv(["put", "kept", "yes"])).toMatchObject({ code: 0 });
    await cluster.killAll("SIGTERM");

    const [sign, ...afterwards] = commands(readFileSync(MANUAL, "utf8"));
    expect(sign?.slice(0, 2)).toEqual(["view", "set-addresses"]);
    expect(await cluster.kv((sign ?? []).map(here))).toMatchObject({ code: 0, stderr: "" });
    expect(existsSync(`${cluster.clusterPath}.addresses`)).toBe(true);
    const ready = await Promise.all(
      cluster.ids.map((id) => cluster.launch(id).line((line) => line.startsWith(`ready replica=${id} `), 60_000)),
    );
    ready.forEach((line, id) => {
      expect(line).toContain(`clients=ws://127.0.1.${id + 1}:`);
    });
    const kv = await connect({ cluster: cluster.clusterPath, timeoutMs: 30_000 });
    expect(await kv.get("kept")).toMatchObject({ value: "yes" });
    expect(kv.view.id).toBe(0);

    for (const words of afterwards) {
      const args = words.map(here);
      const confirmed = args[0] === "view" && args[1] === "set-address" ? ["--yes"] : [];
      const ended = await cluster.kv([...args, ...confirmed, "--timeout", "30s"], { timeoutMs: 90_000 });
      expect(ended, `${args.join(" ")}: ${ended.stderr}`).toMatchObject({ code: 0 });
    }
    const show = await cluster.kv(["view", "show", "-o", "json", "--timeout", "30s"]);
    const { view, members } = JSON.parse(show.stdout) as { view: number; members: { host: string }[] };
    expect([view, members.map(({ host }) => host)]).toEqual([4, [1, 2, 3, 4].map((last) => `127.0.1.${last}`)]);
    await kv.put("after", "moved");

    // Replica 3 is down, and replica 2 gets an address at which it does not listen. The warning's advice repairs that.
    await cluster.kill(2, "SIGTERM");
    await cluster.startOne(2, { env: { QUORATE_LISTEN_HOST: "127.0.1.3" } });
    await eventually(async () => !(await cluster.kv(["view", "set-f", "0", "--dry-run"])).stdout.includes("warning"));
    await cluster.kill(3);
    const { stderr } = await cluster.kv(["view", "set-address", "2", "--host", "127.0.1.9", "--yes"]);
    const [, advice = ""] =
      /would stop the cluster.*replica 2 .*replica 3 .*: kv (view set-addresses .*)/.exec(stderr) ?? [];
    expect(await cluster.kv(advice.split(" ")), stderr).toMatchObject({ code: 0 });
    await Promise.all([0, 1, 2].map((id) => cluster.kill(id, "SIGTERM")));
    for (const id of [0, 1, 2]) cluster.launch(id);
    expect(await cluster.kv(["put", "after", "repaired", "--timeout", "60s"])).toMatchObject({ code: 0 });
    await kv.close();
  },
  240_000,
);
