/** `kv` on fake replicas with the real service. */
import { writeFileSync } from "node:fs";
import { onTestFinished } from "vitest";
import { systemClock } from "../../../../client/base/clock.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { crypto, FakeCluster } from "../../client/fake-replicas.ts";
import { RuledService } from "../../client/ruled-service.ts";
import { kv as run, temporaryFolder } from "../streams.ts";

export function newCluster(level: number = LEVEL_NEWEST, policy: Record<string, string> = {}) {
  const folder = temporaryFolder();
  onTestFinished(folder.remove);
  const transport = new FakeCluster({
    clock: systemClock(),
    n: 4,
    service: (state) => new RuledService(state, () => level, policy),
  });
  const cluster = folder.in("cluster.json");
  writeFileSync(cluster, clusterFileText(transport.file));
  writeFileSync(folder.in("client.key"), keyFileText("client", newIdentity(crypto)), { mode: 0o600 });
  const network = { transport, fetch };
  const kv = (line: string, stdin: string | Uint8Array = "", terminal = false) =>
    run(["--cluster", cluster, "--timeout", "20s", ...line.split(" ")], { stdin, network, terminal });
  return { kv, folder, cluster, network, listed: async () => (await kv("range")).out };
}
