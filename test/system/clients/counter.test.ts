// Tier: system, soak only
/**
 * The counter of examples/, as docs/guides/own-service.md starts it: four processes, of which one is killed and one
 * loses its disk.
 */
import { expect, onTestFinished, test } from "vitest";
import { connectService, newIdentity, type ServiceProxy } from "../../../client/index.ts";
import { textOf, utf8 } from "../../../protocol/base/bytes.ts";
import { bundled } from "../../support/bundled.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { fetched, SHORT_PERIOD } from "../../support/lost-data.ts";
import { run } from "../../support/programs.ts";

const program = await bundled(new URL("../../../examples/counter/server.ts", import.meta.url));
const client = await bundled(new URL("../../../examples/counter/client.ts", import.meta.url));
const CLIENTS = 4;

async function connected(cluster: TestCluster): Promise<ServiceProxy> {
  const proxy = await connectService({ cluster: cluster.clusterPath, identity: newIdentity(), timeoutMs: 60_000 });
  onTestFinished(() => proxy.close());
  return proxy;
}

/** Every client increments the counter `times` times in sequence. Returns the replies. */
async function count(proxies: readonly ServiceProxy[], times: number): Promise<number[]> {
  const answers: number[] = [];
  const add = async (proxy: ServiceProxy): Promise<void> => {
    for (let at = 0; at < times; at++) answers.push(Number(textOf(await proxy.invokeOrdered(utf8("+1")))));
  };
  await Promise.all(proxies.map(add));
  return answers;
}

const inOrder = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + 1 + at);
const sorted = (answers: readonly number[]): number[] => [...answers].sort((a, b) => a - b);

test("the example counter applies every increment exactly once while a replica is killed, restarted and wiped", async () => {
  const settings = { checkpointPeriod: SHORT_PERIOD, requestTimeoutMs: 2_000 };
  const cluster = await TestCluster.create({ settings });
  await cluster.startAll(() => ({ program }));
  const proxies = await Promise.all(Array.from({ length: CLIENTS }, () => connected(cluster)));

  const killed = count(proxies, 20);
  await cluster.kill(3, "SIGKILL");
  let total = 20 * CLIENTS;
  expect(sorted(await killed)).toEqual(inOrder(0, total));

  await cluster.startOne(3, { program });
  await cluster.votes(3);
  await cluster.agreement();

  await cluster.wipe(3);
  // Enough that the others truncate their logs: only a checkpoint brings the total back.
  const times = 3 * SHORT_PERIOD;
  expect(sorted(await count(proxies, times))).toEqual(inOrder(total, total + times * CLIENTS));
  total += times * CLIENTS;
  for (const id of [0, 1, 2]) await cluster.reports(id, ({ log }) => (log?.first ?? 0) > 1);
  await cluster.startOne(3, { program });
  await cluster.votes(3);
  await eventually(() => fetched(cluster, 3));
  await cluster.agreement();

  // From now on, every quorum needs the replica that lost its data.
  await cluster.kill(1, "SIGKILL");
  const [first] = proxies as [ServiceProxy];
  expect(textOf(await first.invokeUnordered(utf8("?")))).toBe(`${total}`);
  const { code, stdout } = await run(client, ["--cluster", cluster.clusterPath, "5"]);
  expect({ code, stdout }).toEqual({ code: 0, stdout: `${total + 5}\n` });
  expect(textOf(await first.invokeOrdered(utf8("no command")))).toBe("error");
  for (const id of [0, 2, 3]) expect(await cluster.kill(id, "SIGTERM")).toEqual({ code: 0, signal: null });
});
