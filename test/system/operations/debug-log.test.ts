// Tier: system
/** What real replicas log at level `trace` (docs/operating/monitoring.md, "Debug a replica"). */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { newIdentity } from "../../../client/index.ts";
import { loadServerConfig, Replica } from "../../../server/index.ts";
import { kvService } from "../../../server/service/kv-service.ts";
import { FAILOVER, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";

const KEY = "confidential-key";
const VALUE = "confidential-value";

function configOf(cluster: TestCluster, id: number): ReturnType<typeof loadServerConfig> {
  return loadServerConfig(join(cluster.home(id), "node.yaml"), { env: {} });
}

/** How the bytes could appear in JSON, also as part of a longer array. */
function spell(secret: string | Uint8Array): string[] {
  const bytes = Buffer.from(secret);
  const base64 = [0, 1, 2].map((skipped) => bytes.subarray(skipped, skipped + 12).toString("base64"));
  return [JSON.stringify(bytes.toString("latin1")).slice(1, -1), bytes.toString("hex"), bytes.join(), ...base64];
}

function findLeaks(lines: readonly object[], secrets: readonly (string | Uint8Array)[]): string[] {
  // JSON writes a Uint8Array as an object with numeric keys.
  const text = JSON.stringify(lines).replace(/"\d+":/g, "");
  return secrets.flatMap(spell).filter((spelling) => text.includes(spelling));
}

test("the log explains a leader change and a recovery, without keys, values or secrets", async () => {
  const cluster = await TestCluster.start({ settings: { ...FAILOVER.settings, logLevel: "trace" } });
  const identity = newIdentity();
  const kv = await cluster.connect({ identity });
  await kv.put(KEY, VALUE);
  const { leader } = await cluster.leadership();
  cluster.signal(leader, "SIGSTOP");
  await kv.put(KEY, VALUE);
  expect(await kv.get(KEY)).toMatchObject({ value: VALUE });
  await cluster.wipe(leader);
  const earlier = cluster.log(leader);
  await cluster.startOne(leader);
  await cluster.isBack(leader);
  const readLines = () => [...earlier, ...cluster.ids.flatMap((id) => cluster.log(id))];
  await eventually(() => {
    const expected = [
      { level: 20, msg: expect.stringMatching(/^suspecting the leader: \w/), leader },
      { level: 20, msg: "the leader missed a deadline", timeoutMs: expect.any(Number) },
      { level: 20, msg: "asking a peer for the log" },
      { level: 10, input: expect.objectContaining({ type: "request" }) },
      { level: 10, effects: expect.arrayContaining([expect.objectContaining({ type: "decide" })]) },
    ];
    for (const line of expected) expect(readLines()).toContainEqual(expect.objectContaining(line));
    return true;
  });
  const identities = [identity, ...cluster.ids.map((id) => configOf(cluster, id).identity)];
  const secrets = identities.flatMap(({ signSeed, boxSecret }) => [signSeed, boxSecret]);
  expect(findLeaks(readLines(), [KEY, VALUE, ...secrets])).toEqual([]);
});

test("the log explains a refusal, without the text of the request verifier", async () => {
  const cluster = await TestCluster.create({ replicas: 1, settings: { logLevel: "trace" } });
  const lines: object[] = [];
  const write = (detail: object, msg: string): void => void lines.push({ ...detail, msg });
  const replica = await Replica.start({
    config: configOf(cluster, 0),
    service: kvService,
    verifier: ({ commands }) => (Buffer.concat(commands).includes(KEY) ? `${KEY} is reserved` : null),
    logger: { trace: write, debug: write, info: write, warn: write, error: write },
  });
  onTestFinished(() => replica.stop());
  const kv = await cluster.connect();
  await expect(kv.put(KEY, VALUE)).rejects.toThrow();
  const msg = "refusing a request: the request verifier rejected it";
  expect(lines).toContainEqual(expect.objectContaining({ msg, status: "REFUSED" }));
  expect(findLeaks(lines, [KEY, VALUE])).toEqual([]);
});
