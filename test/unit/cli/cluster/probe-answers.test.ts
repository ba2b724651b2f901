/** The reads with which `kv status` finds a replica that lies only to clients. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { type Probed, probeAnswers } from "../../../../cli/cluster/probe-answers.ts";
import type { Globals } from "../../../../cli/input/globals.ts";
import type { Io } from "../../../../cli/terminal/io.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { connect, newIdentity } from "../../../../client/connect.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { CLOSE_CODES } from "../../../../protocol/gateway/client-frames.ts";
import type { ReportedStatus } from "../../../../protocol/status.ts";
import { encodeResult, encodeResults } from "../../../../protocol/store/commands.ts";
import { decodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { type Behaviour, behaviours, FakeCluster } from "../../client/fake-replicas.ts";
import { inVirtualTime } from "../virtual-time.ts";

/** Longer than a test may take, so a probe that waits for it fails. */
const NEVER_MS = 3_600_000;
const result = encodeResults([
  encodeResult({ type: "found", value: utf8("invented"), createRevision: 1, modRevision: 1, version: 1 }),
]);
const invents: Behaviour = () => ({ status: "OK", body: "full", result });

const newCluster = () => new FakeCluster({ n: 4, mode: "bft", clock: systemClock() });

async function probe(cluster: FakeCluster, timeoutMs = NEVER_MS, service: string | null = "store"): Promise<Probed> {
  const folder = mkdtempSync(join(tmpdir(), "probe-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const io = { network: { transport: cluster } } as unknown as Io;
  const choice = { path: join(folder, "cluster.json"), file: cluster.file };
  const status = { service, state: "voting" } as ReportedStatus;
  const replicas = cluster.replicas.map(({ id, down }) => ({ replica: id, status: down ? null : status }));
  const seen = { n: 4, f: 1, mode: "bft", replicas } as const;
  const probed = await probeAnswers({} as Globals, io, choice, { seen, timeoutMs });
  const kinds = cluster.replicas.flatMap(({ received }) => received.map(({ request }) => request.kind));
  expect(kinds.filter((kind) => kind !== "unordered")).toEqual([]);
  expect(cluster.openChannels).toBe(0);
  return probed;
}

async function named(cluster: FakeCluster, timeoutMs = NEVER_MS): Promise<number[]> {
  const { wrongAnswers, answerCheck } = await probe(cluster, timeoutMs);
  expect(answerCheck).toEqual({ state: "complete" });
  return wrongAnswers.map(({ signKey }) => cluster.file.members.findIndex((member) => member.signKey === signKey));
}

test("names nobody in a correct cluster, and does not wait for a replica that is down", async () => {
  const cluster = newCluster();
  expect(await named(cluster)).toEqual([]);
  cluster.replica(1).down = true;
  expect(await named(cluster)).toEqual([]);
});

test.for([0, 3])("names replica %i, which invents values in an empty store", async (liar) => {
  const cluster = newCluster();
  cluster.replica(liar).behaviour = invents;
  expect(await named(cluster)).toEqual([liar]);
});

test("names a replica that lies only about a stored key", async () => {
  const cluster = newCluster();
  const kv = await connect({ cluster: cluster.file, identity: newIdentity(), transport: cluster });
  await kv.put("k", "v");
  await kv.close();
  for (const { received } of cluster.replicas) received.length = 0;
  cluster.replica(2).behaviour = (honest, request, replica) => {
    const command = decodeStoreCommand(request.commands[0] as Uint8Array);
    return command.type === "get" && command.key.length === 1 ? invents(honest, request, replica) : honest;
  };
  expect(await named(cluster)).toEqual([2]);
});

test("is incomplete if the replicas are silent, refuse the key or are down", async () => {
  const incomplete = { wrongAnswers: [], answerCheck: { state: "incomplete" } };
  const cluster = newCluster();
  for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
  expect(await probe(cluster, 50)).toMatchObject(incomplete);
  for (const replica of cluster.replicas) replica.closeCode = CLOSE_CODES.NOT_A_CLIENT;
  expect(await probe(cluster)).toMatchObject(incomplete);
  for (const replica of cluster.replicas) replica.down = true;
  expect(await probe(cluster)).toMatchObject(incomplete);
});

test.for([
  ["other", "skipped"],
  [null, "incomplete"],
])("sends nothing if the reported service is %s", async ([service, state]) => {
  const cluster = newCluster();
  expect((await probe(cluster, NEVER_MS, service)).answerCheck.state).toBe(state);
  expect(cluster.replicas.flatMap(({ received }) => received)).toEqual([]);
});

test("names a liar although each round takes most of the timeout", async () => {
  await inVirtualTime(async () => {
    const cluster = newCluster();
    for (const replica of cluster.replicas)
      replica.behaviour = (honest) => ({ ...honest, ...(replica.id === 2 && { result }), delayMs: 1_500 });
    expect(await named(cluster, 2_000)).toEqual([2]);
  });
});

test.for<[string, Behaviour]>([
  ["silence", behaviours.silent],
  ["another status", behaviours.says("NOT_READY")],
  ["a digest alone", () => ({ status: "OK", body: "digest", result })],
])("lists a replica as unchecked that evades the reads with %s", async ([, behaviour]) => {
  await inVirtualTime(async () => {
    const cluster = newCluster();
    cluster.replica(2).behaviour = behaviour;
    expect((await probe(cluster, 2_000)).answerCheck).toMatchObject({ state: "incomplete", unchecked: [2] });
  });
});

/** Only one replica sends such a value in full. */
async function storeLargeValue(cluster: FakeCluster): Promise<void> {
  const kv = await connect({ cluster: cluster.file, identity: newIdentity(), transport: cluster });
  await kv.put("k", "v".repeat(2_000));
  await kv.close();
  for (const { received } of cluster.replicas) received.length = 0;
}

test.for([0, 1, 2, 3])("names replica %i, which forges only a large value", async (liar) => {
  const cluster = newCluster();
  await storeLargeValue(cluster);
  cluster.replica(liar).behaviour = (honest) =>
    honest.result.length < 2_000 ? honest : { ...honest, result: honest.result.with(1_000, 0) };
  expect(await named(cluster)).toEqual([liar]);
});

test.for([0, 1, 2, 3])("checks the others' large values while replica %i is not ready", async (id) => {
  const cluster = newCluster();
  await storeLargeValue(cluster);
  cluster.replica(id).behaviour = behaviours.says("NOT_READY");
  expect((await probe(cluster)).answerCheck).toMatchObject({ state: "incomplete", unchecked: [id] });
});

test("checks a near replica that demands a signature before the others answer", async () => {
  await inVirtualTime(async () => {
    const cluster = newCluster();
    for (const replica of cluster.replicas) replica.behaviour = (honest) => ({ ...honest, delayMs: 100 });
    cluster.replica(0).behaviour = (honest, request, { received }) => {
      const { envelope } = received.find((each) => each.request === request) ?? {};
      return envelope?.authenticator.type === "signature" ? honest : { ...honest, status: "MUST_SIGN" };
    };
    expect(await named(cluster, 2_000)).toEqual([]);
  });
});

/** Each replica answers its first `count` gets of the key at a revision of its own, as during writes. */
async function clusterUnderWrites(count: number, delayMs = 0): Promise<FakeCluster> {
  const cluster = newCluster();
  await storeLargeValue(cluster);
  for (const replica of cluster.replicas) {
    const revisions = { createRevision: 1, modRevision: 2 + replica.id, version: 2 + replica.id };
    const newer = encodeResults([encodeResult({ type: "found", value: utf8("newer"), ...revisions })]);
    let gets = 0;
    replica.behaviour = (honest, request) => {
      const command = decodeStoreCommand(request.commands[0] as Uint8Array);
      const differs = command.type === "get" && command.key.length === 1 && gets++ < count;
      return { ...honest, delayMs, ...(differs && { body: "full", result: newer }) };
    };
  }
  return cluster;
}

test("reads again if writes keep correct replicas from agreeing", async () => {
  expect(await named(await clusterUnderWrites(3))).toEqual([]);
});

test.for([0, 300])("gives up in time if replicas that answer after %i ms never agree", async (delayMs) => {
  await inVirtualTime(async () => {
    const cluster = await clusterUnderWrites(Number.POSITIVE_INFINITY, delayMs);
    const clock = systemClock();
    const startMs = clock.monotonicMs();
    const { answerCheck } = await probe(cluster, 2_000);
    expect(answerCheck).toMatchObject({ state: "incomplete", reason: expect.stringContaining("no quorum gave equal") });
    expect(clock.monotonicMs() - startMs).toBeLessThan(4_000);
  });
});
