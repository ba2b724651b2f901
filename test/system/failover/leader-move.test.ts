// Tier: system
/** `kv status`, `kv leader move` and etcd's MoveLeader on real processes (docs/operating/leader.md). */
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { TestCluster } from "../../support/cluster.ts";
import { type ApiServer, startApiServer } from "../../support/etcd-api-server.ts";
import { eventually } from "../../support/eventually.ts";

async function transfer({ address }: ApiServer, targetID: string) {
  const body = JSON.stringify({ targetID });
  const response = await fetch(`http://${address}/v3/maintenance/transfer-leadership`, { method: "POST", body });
  return ((await response.json()) as { message?: string }).message ?? response.status;
}

test("kv leader move, an administrators' proposal and etcd's MoveLeader each transfer leadership, and each transfer is recorded", async () => {
  const cluster = await TestCluster.start();
  const kv = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await cluster.kv([...args, "--timeout", "60s"]);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  const leads = (leader: number) =>
    eventually(
      async () => {
        const { leaderAdvice } = JSON.parse(await kv("status", "-o", "json"));
        return leaderAdvice?.leader === leader && leaderAdvice.estimates.length === 4 ? true : null;
      },
      { what: `replica ${leader} to lead` },
    );
  await leads(0);
  expect(await kv("leader", "move", "3")).toBe("replica 3 leads instead of replica 0\n");
  expect(await kv("leader", "move", "3", "-o", "json")).toBe('{"leader":3,"previous":3}\n');
  await kv("leader", "move", "2", "--propose", "--yes");
  await leads(2);

  expect(await transfer(await startApiServer(cluster), "1")).toContain("start kv etcd with --admin-key");
  const stranger = ["--admin-key", join(dirname(cluster.clusterPath), "client.key")];
  expect(await transfer(await startApiServer(cluster, 0, stranger), "1")).toContain("too few administrator keys");
  const apiServer = await startApiServer(cluster, 0, ["--admin-key", join(dirname(cluster.clusterPath), "admin.key")]);
  expect(await transfer(apiServer, "9")).toContain("replica 9 is not a member");
  expect(await transfer(apiServer, `${2 ** 32 + 1}`)).toBe("etcdserver: bad leader transferee");
  expect(await transfer(apiServer, "1")).toBe(200);
  await leads(1);
  expect((await kv("proposal", "log")).match(/make replica \d the leader/g)).toHaveLength(4);
});
