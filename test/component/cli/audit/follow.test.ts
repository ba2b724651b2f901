// Tier: component
import { appendFileSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { historyIn, readLogFile } from "../../../../apps/audit/log-file.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import type { Certificate } from "../../../../protocol/ordering/messages.ts";
import { provenBatches } from "../../../../server/snapshot/history-proof.ts";
import { Audited, type Behaviour, puts, segment } from "../../../unit/cli/audit/audited.ts";
import { kv } from "../../../unit/cli/streams.ts";

const LONG_WAIT = { timeout: 100_000, interval: 10 };
const OTHER_HISTORY = { exitCode: 4, message: expect.stringContaining("[OTHER_HISTORY]") };

describe("kv audit follow", () => {
  it("archives every acknowledged write across restarts, file rotation and membership changes", async () => {
    const audited = await Audited.create();
    audited.fileBytes = 4_000;
    await audited.once(puts(audited.history, 7));
    expect(await audited.check()).toMatchObject({ code: 0, instance: 7, changes: 7 });
    await audited.once(puts(puts(audited.history.rotate(0, 1), 4).rotate(2), 5));
    await audited.once();
    expect(audited.files.length).toBeGreaterThan(1);
    expect(audited.events).toEqual([{ type: "view", view: 3 }]);
    expect(audited.said).toEqual([]);
    const { last } = audited.history;
    expect(await audited.check()).toMatchObject({ code: 0, instance: last - 1, changes: 16, statements: 3, view: 3 });
  });

  const lies: Record<string, (audited: Audited) => Behaviour> = {
    "is silent": () => ({ silent: true }),
    "denies it access": () => ({ status: 401 }),
    "claims that its log is truncated": () => ({ offer: { logFirst: 1_000, decided: 2_000 } }),
    "claims that nothing is decided": () => ({ offer: { decided: 0 } }),
    "advertises log entries that it never sends": () => ({ offer: { decided: 2 ** 50 }, send: () => null }),
    "sends other log entries than those requested": ({ history }) => ({
      send: (from) => segment(history, from === 1 ? 3 : 1),
    }),
    "sends batches that only it has signed": ({ history }) => ({
      send(from) {
        const invented = segment(puts(history.put("key/13", "forged", { voters: [0] }), 20), from);
        const certificate = invented.proof?.certificate as Certificate;
        const proof = {
          links: invented.proof?.links ?? [],
          certificate: { ...certificate, votes: certificate.votes.slice(0, 1) },
        };
        return { ...invented, proof };
      },
    }),
    "sends a different batch under a valid certificate": ({ history }) => ({
      send: (from) => ({ ...segment(history, Math.min(from, 12)), batches: [history.record(12).batch] }),
    }),
  };

  it.each(Object.keys(lies))("archives the correct log without a gap if one member %s", async (lie) => {
    const audited = await Audited.create();
    audited.history = puts(audited.history, 12);
    audited.members.set(0, (lies[lie] as (audited: Audited) => Behaviour)(audited));
    await audited.once(audited.history, { graceMs: 0 });
    await audited.once(puts(audited.history, 2), { graceMs: 0 });
    expect(await audited.check()).toMatchObject({
      code: 0,
      instance: 15,
      changes: 14,
      executed: [{ after: { instance: 0 } }],
    });
    expect(audited.files).toEqual(["00000001.qlog"]);
  });

  it("does not archive the newest batch, which a new leader may still replace", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 1));
    expect(await audited.check()).toMatchObject({ code: 0, instance: 1 });
  });

  it("archives the new log entries in a late response that overlaps what other members already sent", async () => {
    const audited = await Audited.create();
    const history = puts(audited.history, 2);
    const late = vi.waitFor(() => statSync(join(audited.directory, "00000001.qlog")), LONG_WAIT);
    audited.members.set(0, { send: (from) => late.then(() => segment(audited.history, from)) });
    for (const id of [1, 2, 3]) audited.members.set(id, { send: (from) => (from === 1 ? segment(history, 1) : null) });
    await audited.once(history);
    expect(await audited.check()).toMatchObject({ code: 0, instance: 2, changes: 2 });
  });

  it("fetches the log from the only member that still has it", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 1));
    for (const id of [0, 1, 2]) audited.members.set(id, { offer: { logFirst: 12 } });
    await audited.once(puts(audited.history, 12));
    expect(await audited.check()).toMatchObject({ code: 0, changes: 13 });
  });

  it("falls back to a snapshot after the grace period if only one slow member still has the missing log", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 1));
    for (const id of [0, 1, 2]) audited.members.set(id, { offer: { logFirst: 15 } });
    await audited.once(puts(audited.history, 14), { graceMs: 50 });
    expect(audited.events).toMatchObject([{ type: "snapshot" }]);
  });

  /** Only member 3 sends log. Each of its answers takes `stepMs` on a clock that otherwise stands still. */
  function trickle(audited: Audited, stepMs: number, onSent: (count: number) => void): void {
    let sent = 0;
    const now = vi.spyOn(performance, "now").mockImplementation(() => sent * stepMs);
    onTestFinished(() => now.mockRestore());
    audited.members.set(3, {
      send(from) {
        onSent(++sent);
        return segment(audited.history, from);
      },
    });
  }

  it.each([
    ["leaves the only member with the log if its large answers never reduce the lag", 100, [{ type: "snapshot" }]],
    ["stays with the only member that has the log while the lag shrinks", 0, []],
  ])("reports its lag, and %s", async (_, growth, events) => {
    const audited = await Audited.create();
    while (audited.history.last < 40) audited.history = audited.history.put("large", new Uint8Array(360_000));
    const offer = { logFirst: 39, decided: 41 };
    for (const id of [0, 1, 2]) audited.members.set(id, { offer });
    trickle(audited, 900, () => {
      offer.decided += growth;
    });
    await audited.once(audited.history, { graceMs: 1_000 });
    expect(audited.events).toMatchObject(events);
    expect(audited.said).toEqual([expect.stringMatching(/^the archive is \d+ instances behind the cluster/)]);
  });

  it("looks for a new view while the only member that it reaches trickles the old log", async () => {
    const audited = await Audited.create();
    const stop = new AbortController();
    audited.history = puts(audited.history, 20);
    for (const id of [0, 1, 2]) audited.members.set(id, { status: 404 });
    trickle(audited, 30_000, (count) => {
      if (count === 1) audited.history = audited.history.rotate(0);
      if (count === 4) stop.abort();
    });
    await audited.following((follower) => follower.follow(0, stop.signal));
    expect(audited.events).toEqual([{ type: "view", view: 1 }]);
  });

  it("does not fetch the log from a member that claims to be behind while the cluster progresses", async () => {
    const audited = await Audited.create();
    const send = vi.fn((from: number) => segment(audited.history, from));
    await audited.following(async (follower) => {
      audited.history = puts(audited.history, 4);
      await follower.catchUp(60_000);
      audited.history = puts(audited.history, 6);
      audited.members.set(1, { offer: { decided: 2 }, send });
      await follower.catchUp(60_000);
    });
    expect(send).not.toHaveBeenCalled();
  });

  it("fails instead of skipping to a snapshot if only f members report a truncated log and the others are down", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 1));
    audited.members.set(0, { offer: { logFirst: 5 } });
    for (const id of [1, 2, 3]) audited.members.set(id, { status: 404 });
    const stuck = audited.once(puts(audited.history, 5), { waitMs: 1, graceMs: 0 });
    await expect(stuck).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
    expect(audited.files).toEqual(["00000001.qlog"]);
  });

  it("records a gap in the archive if the members truncated their logs, but first waits for a member that is down", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 2));
    audited.logFirst = 6;
    audited.members.set(3, { status: 404 });
    await expect(audited.once(puts(audited.history, 5), { waitMs: 1 })).rejects.toMatchObject({
      code: "QUORUM_UNAVAILABLE",
    });
    await audited.once(audited.history, { graceMs: 0 });
    const { last } = audited.history;
    expect(audited.events).toEqual([{ type: "snapshot", instance: last, lostFrom: 3 }]);
    await audited.once(puts(audited.history, 1));
    expect(await audited.check()).toMatchObject({
      ...{ code: 4, whole: false, changes: 3, findings: [{ type: "gap", from: 3, to: last }] },
      executed: [{ last: { instance: 2 } }, { after: { instance: last }, last: { instance: last + 1 } }],
    });
    const log = await kv(["audit", "log", audited.directory, "--any-cluster"]);
    expect(log).toMatchObject({ code: 4, err: `kv: gap: the archive is missing instances 3 to ${last}\n` });
    expect(log.out.trim().split("\n")).toHaveLength(3);
  });

  it("accuses nobody if the view changes while it saves a snapshot", async () => {
    const audited = await Audited.create();
    audited.logFirst = 3;
    audited.whileSaving = (history) => puts(history.rotate(0), 2);
    await audited.once(puts(audited.history, 4));
    await audited.once(puts(audited.history, 1));
    expect(await audited.check()).toMatchObject({ code: 0, changes: 1, view: 1 });
  });

  it("starts a new archive from a snapshot, without a gap, if the members have truncated their logs", async () => {
    const audited = await Audited.create();
    audited.logFirst = 3;
    await audited.once(puts(audited.history, 4));
    await audited.once(puts(audited.history, 1));
    expect(audited.files).toEqual(["00000001.qlog", "00000001.qsnap"]);
    expect(await audited.check()).toMatchObject({ code: 0, changes: 1, executed: [{ after: { instance: 6 } }] });
    expect((await kv(["audit", "log", audited.directory, "--any-cluster"])).err).toContain(
      "the archive begins after revision 4",
    );
    const logFrom = async (revision: string) =>
      (await kv(["audit", "log", audited.directory, "--any-cluster", "--from-revision", revision])).code;
    expect([await logFrom("4"), await logFrom("5")]).toEqual([1, 0]);
    expect((await kv(["audit", "log", audited.directory, "--any-cluster", "--to-revision", "2"])).code).toBe(1);
  });

  it("fails with NOT_PERMITTED when the replicas refuse its key", async () => {
    const audited = await Audited.create();
    for (const id of [0, 1, 2]) audited.members.set(id, { status: 401 });
    await expect(audited.once()).rejects.toMatchObject({ code: "NOT_PERMITTED" });
  });

  it("refuses to run twice on one archive, on another cluster's archive, or in crash mode", async () => {
    const [audited, other, crashing] = [
      await Audited.create(),
      await Audited.create(),
      await Audited.create("--mode", "cft"),
    ];
    await audited.once(puts(audited.history, 1));
    const follow = ({ keys }: Audited) =>
      kv(["audit", "follow", audited.directory, "--once", "--cluster", keys.clusterPath]);
    await audited.following(async () => {
      expect(await follow(audited)).toMatchObject({ code: 2, err: expect.stringContaining("another kv audit follow") });
    });
    expect(await follow(other)).toMatchObject({ code: 2, err: expect.stringContaining("CLUSTER_MISMATCH") });
    for (const verb of ["follow", "check", "log"]) {
      const refused = await kv(["audit", verb, audited.directory, "--cluster", crashing.keys.clusterPath]);
      expect(refused).toMatchObject({ code: 2, err: expect.stringContaining("its log proves nothing") });
    }
    expect(await audited.check()).toMatchObject({ code: 0, instance: 1 });
  });
});

describe("kv audit follow after crashes and disk faults", () => {
  it("truncates a torn or zero-filled last write and resumes", async () => {
    const audited = await Audited.create();
    const path = join(audited.directory, "00000001.qlog");
    await audited.once(puts(audited.history, 1));
    const { size } = statSync(path);
    await audited.once(puts(audited.history, 1));
    const whole = readFileSync(path);
    const cuts = [1, 15, 16, 17, whole.length - size - 1].map((bytes) => whole.subarray(0, size + bytes));
    for (const left of [...cuts, Buffer.from(whole).fill(0, size), Buffer.from(whole).fill(0, size + 100)]) {
      writeFileSync(path, left);
      if (left.length < whole.length) expect(await audited.check()).toMatchObject({ code: 0, instance: 1 });
      await (await audited.open()).close();
      expect(statSync(path).size).toBe(size);
    }
    await audited.once();
    expect(await audited.check()).toMatchObject({ code: 0, changes: 2, remarks: [] });
  });

  it("distinguishes corruption from a torn write and leaves the corrupted file untouched", async () => {
    const audited = await Audited.create();
    const path = join(audited.directory, "00000001.qlog");
    await audited.once(puts(audited.history, 1));
    const { size } = statSync(path);
    await audited.once(puts(audited.history, 6));
    const whole = readFileSync(path);
    const damaged = Buffer.from(whole).fill(1, size + 2, size + 3);
    writeFileSync(path, damaged);
    await audited.once();
    expect(readFileSync(path)).toEqual(damaged);
    expect(await audited.check()).toMatchObject({ code: 4, changes: 7, findings: [{ type: "damage" }] });
    writeFileSync(path, whole);
    expect(await audited.check()).toMatchObject({ code: 0, changes: 7 });
  });

  it("retries while the disk refuses writes, and resumes without damage", async () => {
    const audited = await Audited.create();
    const path = join(audited.directory, "00000001.qlog");
    await audited.once(puts(audited.history, 1));
    const stop = new AbortController();
    await audited.following(async (follower, archive) => {
      appendFileSync(path, Buffer.alloc(9_000, "the part that fitted"));
      renameSync(path, audited.in("away"));
      mkdirSync(path);
      audited.history = puts(audited.history, 4);
      const running = follower.follow(5, stop.signal);
      await vi.waitFor(() => expect(audited.said.join()).toMatch(/cannot be written.*trying again/), LONG_WAIT);
      expect(archive.last.instance).toBe(1);
      rmSync(path, { recursive: true });
      renameSync(audited.in("away"), path);
      await vi.waitFor(() => expect(archive.last.instance).toBe(6), LONG_WAIT);
      stop.abort();
      await running;
    });
    expect(await audited.check()).toMatchObject({ code: 0, changes: 5, remarks: [] });
  });
});

describe("kv audit when all replicas are rolled back to older disks", () => {
  it.each([0, 2, 3, 4, 10])(
    "detects and saves proof that archived writes were lost, if the cluster has made %i writes since",
    async (count) => {
      const audited = await Audited.create();
      const older = puts(audited.history, 2);
      await audited.once(puts(older, 4, "lost"));
      const kept = readFileSync(join(audited.directory, "00000001.qlog"));
      await expect(audited.once(puts(older, count, "other"))).rejects.toMatchObject(OTHER_HISTORY);
      expect(readFileSync(join(audited.directory, "00000001.qlog"))).toEqual(kept);
      const [proof] = (await readLogFile(join(audited.directory, "other-history.qlog"))).histories;
      const other = historyIn(proof as Uint8Array);
      const last = other && provenBatches(crypto, older.chain, other).at(-1);
      expect(last?.digest).toBe(audited.history.record(last?.instance ?? 0).digest);
      expect(await audited.check()).toMatchObject({ code: 4, changes: 6, findings: [{ type: "contradiction" }] });
      expect(await audited.findings("--cluster", audited.keys.clusterPath)).toEqual(["contradiction"]);
      const again = await kv(["audit", "follow", audited.directory, "--cluster", audited.keys.clusterPath]);
      expect(again).toMatchObject({ code: 4, err: OTHER_HISTORY.message });
    },
  );

  it("detects the rollback while the cluster's log is still shorter than the archive", async () => {
    const audited = await Audited.create();
    const older = puts(audited.history, 2);
    await audited.once(puts(older, 30, "lost"));
    await expect(audited.once(older)).rejects.toMatchObject(OTHER_HISTORY);
    expect(audited.history.last).toBeLessThan(10);
  });

  it("detects the rollback even across a gap in the archive", async () => {
    const audited = await Audited.create();
    let older = puts(audited.history, 1);
    await audited.once(puts(older, 3, "lost"));
    while (older.last < 10) older = older.decide([]);
    audited.logFirst = 9;
    await audited.once(older);
    expect(await audited.findings()).toEqual(["gap", "contradiction"]);
  });
});

describe("kv audit facing batches forged with a quorum of retired replica keys", () => {
  it("archives none of them if it already knows that the keys were retired", async () => {
    const audited = await Audited.create();
    const common = puts(audited.history, 2);
    const forged = puts(common.rotate(0).withChain(common.chain), 20, "forged");
    await audited.once(puts(common.rotate(1), 1));
    audited.members.set(0, { offer: { decided: 20 }, send: (from) => segment(forged, from) });
    await audited.once(puts(audited.history, 3));
    expect(await audited.check()).toMatchObject({ code: 0, changes: 6 });
    expect(audited.said).toEqual([expect.stringContaining("replica 0 provided no proof for its log")]);
  });

  it.each([
    ["extend past the keys' retirement", 6, false],
    ["predate the keys' retirement", 1, false],
    ["include a forged membership change", 1, true],
  ])("detects archived ones that %s, once it learns the real view", async (_, count, rotates) => {
    const audited = await Audited.create();
    const common = puts(audited.history, 1);
    const forged = puts(common, count, "forged");
    await audited.once(rotates ? forged.rotate(3) : forged);
    await expect(audited.once(puts(common, 3).rotate(0, 1))).rejects.toMatchObject(OTHER_HISTORY);
    expect(audited.files).toEqual(["00000001.qlog", "other-history.qlog"]);
    expect(await audited.findings("--cluster", audited.keys.clusterPath)).toContain("contradiction");
  });

  it("detects those past the keys' retirement from the signed membership change alone, without the log", async () => {
    const audited = await Audited.create();
    const common = puts(audited.history, 1);
    await audited.once(puts(common, 4, "forged"));
    audited.logFirst = 9;
    await expect(audited.once(puts(common.rotate(0), 9))).rejects.toMatchObject(OTHER_HISTORY);
    expect(await audited.findings("--cluster", audited.keys.clusterPath)).toEqual(["contradiction"]);
  });

  it.each([
    [1, ["former"]],
    [3, ["contradiction", "unexecuted", "former"]],
    [9, ["unproven", "former"]],
  ])("fails an archive with %i of them only when --cluster supplies the current membership", async (count, found) => {
    const audited = await Audited.create();
    const common = puts(audited.history, 1);
    await audited.once(puts(common, count, "forged"));
    puts(common, 3).rotate(0, 1, 2).publishViews();
    expect(await audited.findings()).toEqual([]);
    expect(await audited.findings("--cluster", audited.keys.clusterPath)).toEqual(found);
  });

  it("rejects those that follow, in the same log, the membership change that retired the keys", async () => {
    const audited = await Audited.create();
    const common = puts(audited.history, 1);
    await audited.once(puts(common.rotate(0).withChain(common.chain), 2, "forged"));
    expect(await audited.check()).toMatchObject({
      code: 4,
      changes: 1,
      findings: [{ type: "contradiction" }, { from: 3 }],
    });
  });
});
