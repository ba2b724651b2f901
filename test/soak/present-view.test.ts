// Tier: system, soak only
/** Recovery depends on the current membership, not on the initial one (protocol section 7). */
import { copyFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { FAILOVER, TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { change, prepared } from "../support/joining.ts";
import { compiled, run } from "../support/programs.ts";

const TIMEOUT_MS = 400_000;

async function votes(cluster: TestCluster, id: number): Promise<void> {
  let shown = "";
  const probe = async (): Promise<true | null> => {
    shown = (await cluster.kv(["status"])).stdout;
    return new RegExp(`^${id} .*voting`, "m").test(shown) || null;
  };
  await eventually(probe, { what: () => `replica ${id} to vote:\n${shown}`, everyMs: 500 });
}

test(
  "in a cluster grown from one replica to four, every member recovers from a lost disk, including the first",
  async () => {
    const cluster = await TestCluster.start({ ...FAILOVER, replicas: 1 });
    const members = [{ folder: cluster.home(0), program: cluster.server(0) }];
    for (const id of [1, 2, 3]) {
      const member = await prepared(cluster, id);
      members.push(member);
      await change(cluster, ["add", join(member.folder, "join.json")]);
    }
    await change(cluster, ["set-f", "1"]);
    const kv = await cluster.connect();
    await kv.put("kept", "from before");

    for (const [id, { folder, program }] of members.entries()) {
      const config = join(folder, "node.yaml");
      await program.kill("SIGTERM");
      if (id === 0) {
        const watched = await cluster.kv(["view", "show", "--timeout", "30s"]);
        expect(watched.stdout, `kv does not need the founder: ${watched.stderr}`).toMatch(/^3 .* yes /m);
      }
      if (id < 2) rmSync(join(folder, "data"), { recursive: true });
      else {
        const recovered = await cluster.kv(["recover", "--replica", `${id}`, "--config", config, "--yes"]);
        expect(recovered, recovered.stderr).toMatchObject({ code: 0 });
      }
      cluster.launch(id, { home: folder });
      await votes(cluster, id);
      await kv.put(`after/${id}`, "written");
    }
    expect((await kv.get("kept"))?.value).toBe("from before");

    const folder = members[3]?.folder ?? "";
    const validate = () => run(compiled("server/main"), ["config", "validate", "--config", join(folder, "node.yaml")]);
    rmSync(join(folder, "cluster.json.views"), { force: true });
    expect((await validate()).stdout).toContain("is valid: replica 3 (not a member of view 0)");
    copyFileSync(`${cluster.clusterPath}.views`, join(folder, "cluster.json.views"));
    expect((await validate()).stdout).toContain("is valid: replica 3 of 4, f=1");
  },
  TIMEOUT_MS,
);

test(
  "the last member of a shrunken cluster refuses to start without its journal",
  async () => {
    const cluster = await TestCluster.start({ ...FAILOVER, replicas: 2 });
    await change(cluster, ["remove", "1"]);
    expect(await cluster.kv(["put", "acknowledged", "by one replica"])).toMatchObject({ code: 0 });
    await cluster.kill(0, "SIGKILL");
    rmSync(join(cluster.home(0), "data", "journal"), { recursive: true });
    const server = cluster.launch(0);
    expect((await server.exited).code).not.toBe(0);
    expect(server.stderr).toContain("the only replica has lost its journal");
  },
  TIMEOUT_MS,
);
