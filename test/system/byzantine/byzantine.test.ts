// Tier: system
/** A lying replica changes no client's answer (protocol section 1): f = 1 of four, real processes, real keys. */
import { expect, test } from "vitest";
import type { Kv } from "../../../client/index.ts";
import { bundled } from "../../support/bundled.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { Load } from "../../support/load.ts";
import { SOAK, searched, variants } from "../../support/soak.ts";

const LIAR = await bundled(new URL("../../support/lying-replica.ts", import.meta.url));

/** Increments a counter by compare-and-swap until told to stop. Returns the number of increments. */
async function count(kv: Kv<string>, key: string, going: () => boolean): Promise<number> {
  let raised = 0;
  while (going()) {
    const entry = await kv.get(key);
    const value = String(Number(entry?.value ?? "0") + 1);
    const { swapped } = await kv.cas(key, { expect: entry?.modRevision ?? "absent", value });
    if (swapped) raised++;
  }
  return raised;
}

for (const liar of variants([3], [1])) {
  test(`clients get correct answers while replica ${liar} lies, and it votes again after restarting as a correct replica`, async () => {
    const cluster = await TestCluster.start({ liar: { replica: liar, program: LIAR } });
    const correct = cluster.ids.filter((id) => id !== liar);
    const connections = [await cluster.connect(), await cluster.connect()];
    const load = new Load({ connections, writers: 10, readers: 4, strict: true, putTimeoutMs: 30_000 });
    let going = true;
    const counts = connections.map((kv) => count(kv, "counter", () => going));
    await load.progress(searched(500, 250));
    going = false;
    const raised = (await Promise.all(counts)).reduce((sum, own) => sum + own, 0);
    const reader = await cluster.connect();
    expect((await reader.get("counter"))?.value).toBe(String(raised));
    expect((await reader.get("counter", { ordered: true }))?.value).toBe(String(raised));
    await expectLiesDetected(cluster, { liar, correct });

    expect(await cluster.kill(liar, "SIGTERM")).toEqual({ code: 0, signal: null });
    await cluster.startOne(liar);
    // The liar's votes for future instances are still stored, so move past those instances.
    await load.progress(200, 60_000);
    await load.stop();
    await cluster.agreement();
    // It abstains wherever it may have voted as a liar. Only after that can it complete a quorum.
    await cluster.votes(liar);
    await cluster.kill(correct.at(-1) as number, "SIGKILL");
    await load.verify(reader);
    const seen: string[] = [];
    for await (const { key } of reader.range({ keysOnly: true })) seen.push(key);
    expect(seen).toEqual(["counter", ...Array.from({ length: 10 }, (_, index) => `load/000${index}`)]);
  });
}

if (SOAK)
  test("a lagging replica catches up on the correct history although a peer lies about its progress, batches and proofs", async () => {
    const late = 3;
    const cluster = await TestCluster.start({
      liar: { replica: 1, program: LIAR, args: ["--lies", "status,history"] },
    });
    const load = new Load({ connections: [await cluster.connect()], writers: 10, strict: true, putTimeoutMs: 30_000 });
    for (let round = 0; round < 3; round++) {
      await load.progress(100, 60_000);
      await cluster.kill(late, "SIGKILL");
      await load.progress(200, 60_000);
      const target = (await cluster.status(0)).executed;
      await cluster.startOne(late);
      await eventually(async () => (await cluster.status(late)).executed >= target);
    }
    await load.stop();
    await cluster.agreement([0, 2, late]);
    await load.verify(await cluster.connect());
  });

/**
 * Every correct replica counts and logs the lies, blames only the liar, and stays ready; `kv status` names the liar.
 */
async function expectLiesDetected(
  cluster: TestCluster,
  { liar, correct }: { liar: number; correct: readonly number[] },
): Promise<void> {
  for (const replica of correct) {
    await eventually(async () => (await cluster.metric(replica, "quorate_rejected_total", `from="${liar}"`)) > 0);
    await eventually(async () => (await cluster.metric(replica, "quorate_lies_total", `replica="${liar}"`)) > 0);
    await eventually(() => cluster.log(replica).some(({ peer, kind, level }) => peer === liar && kind && level === 50));
    for (const fault of await cluster.faults(replica)) {
      if (fault.from !== String(liar)) expect(fault, `a correct replica is blamed by ${replica}`).toBeNull();
    }
    await eventually(async () => expect(await cluster.http(replica, "/readyz?verbose")).toMatchObject({ code: 200 }));
  }
  await eventually(async () => {
    const { code, stdout } = await cluster.kv(["status", "-o", "json"]);
    expect(code).toBe(5);
    expect(JSON.parse(stdout).verdicts).toMatchObject([
      { replica: liar, witnesses: correct, kinds: expect.any(Array) },
    ]);
  });
}
