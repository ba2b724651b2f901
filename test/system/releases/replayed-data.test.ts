// Tier: external
/**
 * Each release writes the three kinds of log that today's code must execute by the old rules: a journal's tail, a
 * snapshot's log and an audit archive. The cluster is then upgraded as docs/operating/upgrading.md says.
 */

import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { Kv } from "../../../client/index.ts";
import { LEVEL_NEWEST, SINCE } from "../../../protocol/base/levels.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { LEVEL_OF, MISSING, RELEASES, type Release, releasedSdk, SKIPPED } from "../../support/released-package.ts";
import { linesOf, salvaged } from "../../support/salvage.ts";
import { kv as kvInProcess } from "../../unit/cli/streams.ts";
import { expectMarksOf, sendProbes } from "./level-probes.ts";

/** With four replicas and this period, replicas 0 and 1 take their first checkpoints at these instances. */
const CHECKPOINT_PERIOD = 128;
const [LOG_AFTER, LOG_END] = [31, 63];
/** This replica loses all writes to its state store, so it must replay its whole journal. */
const REPLAYING = 3;
const WRITERS = 8;
const ACKNOWLEDGED_MIN = 40;
const OPTIONS = ["--timeout", "60s", "-o", "json"];

type Line = Record<string, unknown>;

/** What the release itself said before it was killed. */
interface Written {
  /** All keys before the final load. */
  readonly entries: readonly Line[];
  readonly record: readonly Line[];
  /** Keys of the final load; each is its own value. */
  readonly acknowledged: readonly string[];
  readonly unanswered: readonly string[];
}

const fileOf = (cluster: TestCluster, name: string): string => join(cluster.folder, name);
const isOfLoad = ({ key }: Line): boolean => String(key).startsWith("load/");

/** The fields that all releases, and all of today's listings, have in common. */
function entryOf({ key, value, createRevision, modRevision, version }: Line): Line {
  return { key, value, revisions: `${createRevision} ${modRevision} ${version}` };
}

/** Without the texts that `kv` makes up. */
function statementsIn([log]: readonly Line[]): Line[] {
  return ((log?.entries ?? []) as Line[]).map(({ title: _, fields: __, ...statement }) => statement);
}

/** Runs in this process, so that planted bugs reach it. */
async function today(cluster: TestCluster, ...args: string[]): Promise<Line[]> {
  const { code, out, err } = await kvInProcess(["--cluster", cluster.clusterPath, ...OPTIONS, ...args]);
  expect(code, `kv ${args.join(" ")}: ${out}${err}`).toBe(0);
  return linesOf(out);
}

async function dumped(cluster: TestCluster, file: string): Promise<Line[]> {
  return (await today(cluster, "snapshot", "dump", file)).filter(({ type }) => type === "key").map(entryOf);
}

async function advanceBeyond(cluster: TestCluster, client: Kv<string>, instance: number): Promise<void> {
  for (let { executed } = await cluster.status(0); executed <= instance; { executed } = await cluster.status(0))
    await client.get("nothing", { ordered: true });
}

async function killUnderLoad(cluster: TestCluster, client: Kv<string>) {
  const acknowledged: string[] = [];
  const unanswered = new Set<string>();
  const write = async (writer: number): Promise<void> => {
    for (let put = 0; ; put++) {
      const key = `load/${writer}/${put}`;
      unanswered.add(key);
      await client.put(key, key);
      unanswered.delete(key);
      acknowledged.push(key);
    }
  };
  const writers = Promise.allSettled(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
  await eventually(() => acknowledged.length >= ACKNOWLEDGED_MIN, { everyMs: 5 });
  await cluster.killAll("SIGKILL");
  await client.close();
  await writers;
  return { acknowledged, unanswered: [...unanswered] };
}

/** Uses only the release's own server, `kv` and SDK. */
async function writeAndCrash(cluster: TestCluster, release: Release): Promise<Written> {
  const { server, kv } = releasedPrograms(release);
  const level = LEVEL_OF[release];
  const old = async (...args: string[]): Promise<Line[]> => {
    const { code, stdout, stderr } = await cluster.kv([...OPTIONS, ...args], { program: kv });
    expect(code, stderr).toBe(0);
    return linesOf(stdout);
  };
  await cluster.startAll(() => ({ program: server }));
  // How far the state store lags at a kill depends on timing, so the kill is followed by a return to this copy.
  const [state, earlyState] = [join(cluster.home(REPLAYING), "data/state"), fileOf(cluster, "state")];
  cluster.signal(REPLAYING, "SIGSTOP");
  cpSync(state, earlyState, { recursive: true });
  cluster.signal(REPLAYING, "SIGCONT");

  const client = await releasedSdk(release).connect({ cluster: cluster.clusterPath, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  // A replica without a checkpoint takes one some seconds after its start, and that root would end the log early.
  await client.put("first", "1");
  await cluster.agreement();
  await old("snapshot", "save", fileOf(cluster, "first.qsnap"));
  for (const id of cluster.ids) await cluster.reports(id, ({ checkpoints }) => Boolean(checkpoints?.newest));
  await advanceBeyond(cluster, client, LOG_AFTER);
  await sendProbes(cluster, release, level);
  expect((await cluster.agreement()).executed, "the probes are in the snapshot's log").toBeLessThan(LOG_END);
  await advanceBeyond(cluster, client, LOG_END + 1);
  await cluster.reports(0, ({ checkpoints }) => checkpoints?.newest?.instance === LOG_AFTER);
  await cluster.reports(1, ({ checkpoints }) => checkpoints?.newest?.instance === LOG_END);
  // Without --stale, the replicas would take a common checkpoint, which needs no log.
  await old("snapshot", "save", fileOf(cluster, "backup.qsnap"), "--stale");

  const entries: Line[] = [];
  for await (const entry of client.range({})) entries.push(entryOf({ ...entry }));
  expectMarksOf(
    level,
    entries.map(({ key }) => key),
  );
  let record: Line[] = [];
  if (level >= SINCE.statementRecord) {
    writeFileSync(fileOf(cluster, "receipt"), (await client.receipt({ prefix: "" })).text);
    await old("audit", "follow", fileOf(cluster, "archive"), "--once");
    record = statementsIn(await old("proposal", "log"));
    expect(record).toContainEqual(expect.objectContaining({ type: "grant" }));
  }

  await cluster.agreement();
  const load = await killUnderLoad(cluster, client);
  rmSync(state, { recursive: true });
  cpSync(earlyState, state, { recursive: true });
  return { entries, record, ...load };
}

async function checkSnapshot(cluster: TestCluster, { entries }: Written): Promise<void> {
  const file = fileOf(cluster, "backup.qsnap");
  expect(await today(cluster, "snapshot", "verify", file)).toMatchObject([
    { checkpoint: LOG_AFTER, instance: LOG_END, signedBy: [{ replica: 0 }, { replica: 1 }], contradictedBy: [] },
  ]);
  expect(await dumped(cluster, file)).toEqual(entries);
}

async function checkArchive(cluster: TestCluster, { entries }: Written): Promise<void> {
  const archive = fileOf(cluster, "archive");
  const [checked] = await today(cluster, "audit", "check", archive, fileOf(cluster, "receipt"));
  expect(checked).toMatchObject({
    whole: true,
    executed: [{ after: { instance: 0 } }],
    receipts: [{ verdict: "true" }],
  });
  expect(checked?.instance).toBeGreaterThan(LOG_END);
  const keys = new Map<unknown, Line>();
  for (const change of await today(cluster, "audit", "log", archive)) {
    if (change.type === "put") keys.set(change.key, entryOf({ modRevision: change.revision, ...change }));
    if (change.type === "delete") keys.delete(change.key);
  }
  expect(keys).toEqual(new Map(entries.map((entry) => [entry.key, entry])));
}

/** Salvage replays the journal's tail on a copy. */
async function checkJournal(cluster: TestCluster, { entries }: Written): Promise<void> {
  const file = fileOf(cluster, "salvaged.qsnap");
  await salvaged(join(cluster.home(REPLAYING), "node.yaml"), file);
  expect((await dumped(cluster, file)).filter((entry) => !isOfLoad(entry))).toEqual(entries);
}

async function checkKeys(cluster: TestCluster, { entries, acknowledged, unanswered }: Written): Promise<void> {
  const found = await today(cluster, "range");
  expect(found.filter((entry) => !isOfLoad(entry)).map(entryOf)).toEqual(entries);
  const load = found.filter(isOfLoad).filter(({ key }) => !unanswered.includes(String(key)));
  expect(load).toMatchObject(acknowledged.toSorted().map((key) => ({ key, value: key, version: 1 })));
}

async function checkUpgrade(cluster: TestCluster, level: number, written: Written): Promise<void> {
  await cluster.startAll();
  const recovered = cluster.log(REPLAYING).find(({ msg }) => msg === "recovered from the data directory");
  expect(Number(recovered?.instance) - Number(recovered?.replayed), "the stored instance").toBeLessThan(LOG_AFTER);
  expect(recovered?.instance).toBeGreaterThan(LOG_END);
  await checkKeys(cluster, written);

  await today(cluster, "snapshot", "save", fileOf(cluster, "before-the-upgrade.qsnap"));
  const { executed } = await cluster.agreement();
  expect(await today(cluster, "view", "upgrade", "--yes")).toMatchObject([
    { before: { level }, after: { level: LEVEL_NEWEST } },
  ]);
  // An UPGRADE makes all compare their roots: that of the replayed state, and those that the release had stored.
  for (const id of cluster.ids) {
    await cluster.reports(id, (status) => status.level === LEVEL_NEWEST);
    await cluster.reports(id, ({ checkpoints }) => (checkpoints?.confirmed?.instance ?? 0) > executed);
    expect(await cluster.metric(id, "quorate_root_mismatches_total")).toBe(0);
  }
  await checkKeys(cluster, written);
  const [{ clients } = {}] = await today(cluster, "client", "list");
  const granted = (clients as Line[]).filter(({ state }) => state === "granted");
  expect(granted).toMatchObject([{ read: [{ text: "counted/" }], write: [{ text: "own/" }] }]);
  const record = statementsIn(await today(cluster, "proposal", "log"));
  // The record is newest first, and has gained one UPGRADE for each level.
  expect(record.slice(LEVEL_NEWEST - Math.max(level, SINCE.statementRecord - 1))).toEqual(written.record);
}

test.skipIf(MISSING).for(RELEASES)(
  `the journals, snapshot and archive of a killed cluster of release %s replay exactly, and it reaches the newest level${SKIPPED}`,
  { timeout: 300_000 },
  async (release) => {
    const cluster = await clusterMadeBy(releasedPrograms(release), {
      mode: "bft",
      replicas: 4,
      basePort: await freeBasePort(4),
      checkpointPeriod: CHECKPOINT_PERIOD,
      clients: "listed",
    });
    const level = LEVEL_OF[release];
    const written = await writeAndCrash(cluster, release);
    await checkSnapshot(cluster, written);
    if (level >= SINCE.statementRecord) await checkArchive(cluster, written);
    await checkJournal(cluster, written);
    await checkUpgrade(cluster, level, written);
  },
);
