// Tier: external
/** Programs as they were written for the first release compile and run. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connectService, Kv, utf8 } from "../../../../client/index.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { decodeResult, encodeCommand } from "../../../../protocol/store/commands.ts";
import {
  bytesOf,
  type Digest,
  type ExecutionContext,
  KvService,
  kvService,
  Replica,
  type Service,
  type ServiceFactory,
  type ServiceState,
} from "../../../../server/index.ts";
import { TestCluster } from "../../../support/cluster.ts";

const SILENT = { info: () => undefined, warn: () => undefined, error: () => undefined };

/** Forwards only the calls that the first release had. */
function around(inner: Service): Service {
  return {
    load: (key, value) => inner.load(key, value),
    execute: (command, { instance, timestampMs, client, replyFull }) =>
      inner.execute(command, { instance, timestampMs, client, replyFull }),
    query: (command) => inner.query(command),
    accessRules: inner.accessRules,
  };
}

class Counting extends KvService {
  batches = 0;

  override endBatch(): void {
    this.batches++;
  }
}

test.each<[string, ServiceFactory, number]>([
  ["new KvService(state)", (state) => new KvService(state), LEVEL_NEWEST],
  ["kvService(state)", (state) => kvService(state), LEVEL_NEWEST],
  ["a wrapper around KvService", (state) => around(new KvService(state)), 0],
  ["a KvService subclass", (state) => new Counting(state), 0],
])(
  "the first release's API still works: a replica embedded with %s serves a new Kv() client, also after a restart",
  async (_, service, level) => {
    const cluster = await TestCluster.create({ replicas: 1 });
    const start = () => Replica.start({ config: join(cluster.home(0), "node.yaml"), service, logger: SILENT });
    let replica = await start();
    onTestFinished(() => replica.stop());
    const proxy = await connectService({ cluster: cluster.clusterPath, timeoutMs: 60_000 });
    const kv = new Kv(proxy, utf8, { orderedReads: true, consistency: "linearizable" });
    onTestFinished(() => kv.close());
    await kv.put("a", "1");
    const { revision } = await kv.put("a", "2");
    await replica.stop();
    replica = await start();
    expect(await kv.get("a")).toMatchObject({ value: "2", modRevision: revision });
    expect(await kv.level()).toBe(level);
  },
);

test("the first release's API still works: KvService runs with a caller-supplied state and execution context", () => {
  const entries = new Map<string, Uint8Array>();
  const state: ServiceState = {
    get: (key) => entries.get(key),
    set: (key, value) => void entries.set(key, Uint8Array.from(value)),
    delete: (key) => void entries.delete(key),
  };
  const context: ExecutionContext = { instance: 1, timestampMs: 0, client: "client" as Digest, replyFull: false };
  const put = encodeCommand({ type: "put", key: bytesOf("a"), value: bytesOf("1"), ifRevision: null });
  expect(decodeResult(new KvService(state).execute(put, context))).toMatchObject({ type: "written", modRevision: 1 });
  const again = kvService(state);
  for (const key of [...entries.keys()].sort()) again.load(key, entries.get(key) as Uint8Array);
  const found = again.execute(encodeCommand({ type: "get", key: bytesOf("a") }), context);
  expect(decodeResult(found)).toMatchObject({ type: "found", modRevision: 1 });
});

test("ExecutionContext.allRights is still typed as a boolean, as services for the level-5 release expect", () => {
  const mayDoAll = (context: ExecutionContext): boolean => context.allRights;
  const context = { instance: 1, timestampMs: 0, client: "client" as Digest, replyFull: false };
  expect(mayDoAll({ ...context, allRights: true })).toBe(true);
});
