// Tier: system
/**
 * Every server that `kv` starts refuses connections beyond the socket budget, and says so once
 * (docs/operating/sizing.md).
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { socketBudget } from "../../../platform/socket-budget.ts";
import { TestCluster } from "../../support/cluster.ts";
import { compiled, Program } from "../../support/programs.ts";

const DESCRIPTORS = 128;
const sharedCluster = TestCluster.shared({ replicas: 1, settings: { mirrored: ["pub/"] } });

test.skipIf(process.platform !== "linux").each([
  ["etcd", "--listen", "127.0.0.1:0"],
  ["mirror", "--prefix", "pub/", "--listen", "127.0.0.1:0"],
  ["ui", "--no-open"],
])("kv %s keeps file descriptors for itself while connections leak, and logs the refusals once", async (...args) => {
  const cluster = await sharedCluster();
  const kv = [process.execPath, fileURLToPath(compiled("cli/main")), "--cluster", cluster.clusterPath];
  const program = new Program("sh", ["-c", `ulimit -n ${DESCRIPTORS}; exec "$@"`, "sh", ...kv, ...args]);
  const sockets: Socket[] = [];
  onTestFinished(async () => {
    for (const socket of sockets) socket.destroy();
    await program.kill("SIGTERM");
  });
  const line = await program.line((text) => text.includes("http://"), 60_000);
  const port = Number(/127\.0\.0\.1:(\d+)/.exec(line)?.[1]);
  while (sockets.length < DESCRIPTORS) {
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    sockets.push(socket.resume());
    await once(socket, "connect");
  }
  const { clients } = socketBudget(DESCRIPTORS);
  await expect.poll(() => sockets.filter(({ destroyed }) => !destroyed).length).toBe(clients);
  await program.kill("SIGTERM");
  expect(program.stderr.split("\n").filter((text) => text.includes("CONNECTIONS_FULL"))).toEqual([
    expect.stringMatching(`^kv: .* ${clients} connections .* the open file limit is ${DESCRIPTORS}; raise it`),
  ]);
});
