// Tier: system
/**
 * `quorate/server` in one process: four replicas of the example's counter, request verifiers and repliers
 * (docs/guides/own-service.md).
 */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { measureOrdering } from "../../../apps/console/page/probe.ts";
import {
  bytes,
  connect,
  connectService,
  newIdentity,
  type ReplicaReply,
  type ServiceProxy,
} from "../../../client/index.ts";
import { Counter } from "../../../examples/counter/counter.ts";
import { textOf, utf8 } from "../../../protocol/base/bytes.ts";
import {
  loadServerConfig,
  Replica,
  type ReplicaOptions,
  type ReplyToSend,
  type ServerConfig,
} from "../../../server/index.ts";
import { kvService } from "../../../server/service/kv-service.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { SOAK, variants } from "../../support/soak.ts";
import { kv } from "../../unit/cli/streams.ts";

const SILENT = { info: () => undefined, warn: () => undefined, error: () => undefined };

type Hooks = Pick<ReplicaOptions, "verifier" | "replier" | "logger">;

interface Running {
  readonly directory: string;
  readonly replicas: readonly Replica[];
}

function configOf(directory: string, id: number): ServerConfig {
  return loadServerConfig(join(directory, `replica-${id}`, "node.yaml"), { env: {} });
}

/** Replicas of the counter, each with hooks of its own. */
async function started(hooksOf: (id: number) => Hooks, ids: readonly number[] = [0, 1, 2, 3]): Promise<Running> {
  const { directory } = await TestCluster.create();
  const replicas = await Promise.all(
    ids.map((id) =>
      Replica.start({
        config: configOf(directory, id),
        service: (state) => new Counter(state),
        logger: SILENT,
        ...hooksOf(id),
      }),
    ),
  );
  onTestFinished(async () => {
    await Promise.all(replicas.map((replica) => replica.stop()));
  });
  return { directory, replicas };
}

async function connected({ directory, replicas }: Running): Promise<ServiceProxy> {
  await Promise.all(replicas.map((replica) => replica.ready()));
  const options = { cluster: join(directory, "cluster.json"), identity: newIdentity(), timeoutMs: 30_000 };
  const proxy = await connectService(options);
  onTestFinished(() => proxy.close());
  return proxy;
}

const add = async (proxy: ServiceProxy, what: string): Promise<string> =>
  textOf(await proxy.invokeOrdered(utf8(what))) ?? "";

/** Waits until these replicas have the same history, of at least `executed` instances. */
async function agreed(replicas: readonly Replica[], executed: number): Promise<void> {
  await eventually(async () => {
    const all = await Promise.all(replicas.map((replica) => replica.status()));
    const same = new Set(all.map((status) => `${status.executed} ${status.historyDigest}`)).size === 1;
    return same && (all[0]?.executed ?? 0) >= executed;
  });
}

/** Rejects every request that contains the command "+13". */
const rejectsThirteen: Hooks = {
  verifier: ({ commands }) => (commands.some((command) => textOf(command) === "+13") ? "UNLUCKY" : null),
};

test("embedded replicas start, become ready and stop; without a quorum, ready() rejects on abort or stop", async () => {
  const { replicas } = await started(() => ({}));
  await Promise.all(replicas.map((replica) => replica.ready()));
  const [first] = replicas as [Replica];
  expect(first.id).toBe(0);
  expect(await first.status()).toMatchObject({ replica: 0, n: 4, f: 1, quorum: 3, alarms: [] });
  await first.stop();
  const { replicas: alone } = await started(() => ({}), [2]);
  const [lonely] = alone as [Replica];
  const closed = expect(lonely.ready()).rejects.toMatchObject({ code: "CLOSED" });
  const aborted = lonely.ready({ signal: AbortSignal.abort("enough") });
  await expect(aborted).rejects.toMatchObject({ code: "ABORTED", cause: "enough" });
  await lonely.stop();
  await closed;
});

test("a request that every replica's custom request verifier rejects is not executed, and the client gets the reason", async () => {
  const running = await started(() => rejectsThirteen);
  const proxy = await connected(running);
  expect(await add(proxy, "+1")).toBe("1");
  const refused = proxy.invokeOrdered(utf8("+13"));
  await expect(refused).rejects.toMatchObject({ code: "REFUSED", detail: { reason: "UNLUCKY" } });
  expect(await add(proxy, "+1")).toBe("2");
  for (const replica of running.replicas) expect((await replica.status()).regency).toBe(0);
});

test.each(variants([["a follower's", 3]], [["the leader's", 0]]))(
  "a request that only %s custom request verifier rejects is still ordered and executed by all replicas",
  async (_, odd) => {
    const refusals: number[] = [];
    const verifier: ReplicaOptions["verifier"] = (request) => {
      const refusal = rejectsThirteen.verifier?.(request) ?? null;
      if (refusal) refusals.push(request.sequence);
      return refusal;
    };
    const running = await started((id) => (id === odd ? { verifier } : {}));
    const proxy = await connected(running);
    expect(await add(proxy, "+1")).toBe("1");
    expect(await add(proxy, "+13")).toBe("14");
    expect(await add(proxy, "+1")).toBe("15");
    await agreed(running.replicas, 3);
    expect(refusals.length).toBeGreaterThan(0);
  },
);

if (SOAK)
  test("a leader that proposes a request that all other verifiers reject is replaced, and the request is not executed", async () => {
    const running = await started((id) => (id === 0 ? {} : rejectsThirteen));
    const proxy = await connected(running);
    expect(await add(proxy, "+1")).toBe("1");
    await expect(proxy.invokeOrdered(utf8("+13"))).rejects.toMatchObject({ code: "REFUSED" });
    const [first] = running.replicas as [Replica];
    await eventually(async () => (await first.status()).regency > 0);
    expect(await add(proxy, "+1")).toBe("2");
    await agreed(running.replicas, 2);
  });

test("an exception in a custom request verifier rejects the request with VERIFIER_FAILED, and the replica keeps serving", async () => {
  const failures: string[] = [];
  const running = await started(() => ({
    logger: { ...SILENT, error: (_detail, message) => failures.push(message) },
    verifier: ({ commands }) => {
      if (commands.some((command) => command.length > 4)) throw new Error("too long for me");
      return null;
    },
  }));
  const proxy = await connected(running);
  const refused = proxy.invokeOrdered(utf8("+100000"));
  await expect(refused).rejects.toMatchObject({ code: "REFUSED", detail: { reason: "VERIFIER_FAILED" } });
  expect(await add(proxy, "+1")).toBe("1");
  expect(failures).toContain("the request verifier failed; refusing the request");
});

test("an embedded replica's replier hook sees each result and can withhold the reply, but the reply is sent if the hook throws", async () => {
  const told: ReplyToSend[] = [];
  const running = await started((id) => {
    if (id === 0) {
      const replier: ReplicaOptions["replier"] = (reply) => {
        told.push(reply);
        return "withhold";
      };
      return { replier };
    }
    const throwing = (): never => {
      throw new Error("no");
    };
    return id === 1 ? { replier: throwing } : {};
  });
  const proxy = await connected(running);
  const heard: ReplicaReply[] = [];
  const result = await proxy.invokeOrdered(utf8("+5"), { onReply: (reply) => heard.push(reply) });
  expect(textOf(result)).toBe("5");
  await agreed(running.replicas, 1);
  // The quorum needs all three other replicas, including the one whose replier throws.
  // A replica may have replied twice, after a retry.
  expect([...new Set(heard.map(({ replica }) => replica))].sort()).toEqual([1, 2, 3]);
  const [first] = told;
  expect(first).toMatchObject({ status: "OK", repeated: false });
  expect(first?.commands.map(textOf)).toEqual(["+5"]);
  expect(first?.results?.map(textOf)).toEqual(["5"]);
  // Unordered reads do not pass through the replier.
  expect(textOf(await proxy.invokeUnordered(utf8("?")))).toBe("5");
});

test("a replica with a custom service refuses to start in a cluster restored from a key-value snapshot", async () => {
  const { directory } = await started(() => ({}), []);
  const config = configOf(directory, 0);
  const origin = { clusterId: "11".repeat(32), snapshot: "00".repeat(32), revisionOffset: 0 } as never;
  const founded = { ...config, cluster: { ...config.cluster, origin } };
  const start = Replica.start({ config: founded, service: (state) => new Counter(state), logger: SILENT });
  await expect(start).rejects.toMatchObject({ code: "CONFIG_INVALID" });
});

test("commands that look at a cluster send nothing to its own service", async () => {
  const calls = [vi.spyOn(Counter.prototype, "execute"), vi.spyOn(Counter.prototype, "query")];
  onTestFinished(() => void vi.restoreAllMocks());
  const running = await started(() => ({}));
  const proxy = await connected(running);
  const cluster = join(running.directory, "cluster.json");
  const run = (command: string) => kv([...command.split(" "), "--cluster", cluster, "--timeout", "30s"]);
  for (const command of ["status", "view show", "proposal list", "client list"])
    expect(await run(command), command).toMatchObject({ code: 0 });
  rmSync(join(running.directory, "admin.key"));
  expect((await run("client revoke alice/shop")).code).not.toBe(0);
  const page = await connect({ cluster, codec: bytes, timeoutMs: 30_000 });
  onTestFinished(() => page.close());
  for (const _ of [1, 2]) await eventually(async () => (await measureOrdering(page)).writeMs !== null);
  for (const call of calls) expect(call).not.toHaveBeenCalled();
  await add(proxy, "+1");
  expect(calls[0]).toHaveBeenCalled();
});

test("kv-server does not start on the data of another service, and leaves it alone", async () => {
  const { directory, replicas } = await started(() => ({}), [0]);
  await replicas[0]?.stop();
  const config = configOf(directory, 0);
  await expect(Replica.start({ config, service: kvService, logger: SILENT })).rejects.toThrow("your own service");
  expect(existsSync(join(config.dataDir, "aside"))).toBe(false);
});
