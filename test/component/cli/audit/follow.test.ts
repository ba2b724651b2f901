import { appendFileSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, vi } from "vitest";
import { historyIn, readLogFile } from "../../../../apps/audit/log-file.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import type { Certificate } from "../../../../protocol/ordering/messages.ts";
import { provenBatches } from "../../../../server/snapshot/history-proof.ts";
import { Audited, type Behaviour, puts, segment } from "../../../unit/cli/audit/audited.ts";
import { kv } from "../../../unit/cli/streams.ts";

const PATIENT = { timeout: 100_000, interval: 10 };
const OTHER_HISTORY = { exitCode: 4, message: expect.stringContaining("[OTHER_HISTORY]") };

describe("kv audit follow", () => {
  it("keeps every acknowledged write, through restarts, new files and changes of the view", async () => {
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
    "refuses the client": () => ({ status: 401 }),
    "says that the log is gone": () => ({ offer: { logFirst: 1_000, decided: 2_000 } }),
    "says that nothing is decided": () => ({ offer: { decided: 0 } }),
    "claims instances that it never sends": () => ({ offer: { decided: 2 ** 50 }, send: () => null }),
    "sends other instances": ({ history }) => ({ send: (from) => segment(history, from === 1 ? 3 : 1) }),
    "sends batches that it has signed alone": ({ history }) => ({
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
    "puts its own batch under a true certificate": ({ history }) => ({
      send: (from) => ({ ...segment(history, Math.min(from, 12)), batches: [history.record(12).batch] }),
    }),
  };

  it.each(Object.keys(lies))("has no gap and no false batch if a member %s", async (lie) => {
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

  it("does not keep the newest batch, which a new leader may still replace", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 1));
    expect(await audited.check()).toMatchObject({ code: 0, instance: 1 });
  });

  it("takes the new part of an answer that comes late", async () => {
    const audited = await Audited.create();
    const history = puts(audited.history, 2);
    const late = vi.waitFor(() => statSync(join(audited.directory, "00000001.qlog")), PATIENT);
    audited.members.set(0, { send: (from) => late.then(() => segment(audited.history, from)) });
    for (const id of [1, 2, 3]) audited.members.set(id, { send: (from) => (from === 1 ? segment(history, 1) : null) });
    await audited.once(history);
    expect(await audited.check()).toMatchObject({ code: 0, instance: 2, changes: 2 });
  });

  it("takes the log from the only member that has it", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 1));
    for (const id of [0, 1, 2]) audited.members.set(id, { offer: { logFirst: 12 } });
    await audited.once(puts(audited.history, 12));
    expect(await audited.check()).toMatchObject({ code: 0, changes: 13 });
  });

  it("lets no member put off the snapshot by sending a little of a log that the others have cut", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 1));
    for (const id of [0, 1, 2]) audited.members.set(id, { offer: { logFirst: 15 } });
    await audited.once(puts(audited.history, 14), { graceMs: 50 });
    expect(audited.events).toMatchObject([{ type: "snapshot" }]);
  });

  it("lets no member make it search its old files while the cluster grows", async () => {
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

  it("records no gap while only f members say that the log is gone, and the others are down", async () => {
    const audited = await Audited.create();
    await audited.once(puts(audited.history, 1));
    audited.members.set(0, { offer: { logFirst: 5 } });
    for (const id of [1, 2, 3]) audited.members.set(id, { status: 404 });
    const stuck = audited.once(puts(audited.history, 5), { waitMs: 1, graceMs: 0 });
    await expect(stuck).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
    expect(audited.files).toEqual(["00000001.qlog"]);
  });

  it("records a gap when the log is gone, but first waits for a member that is down", async () => {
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
    const log = await kv(["audit", "log", audited.directory]);
    expect(log).toMatchObject({ code: 4, err: `kv: gap: the archive is missing instances 3 to ${last}\n` });
    expect(log.out.trim().split("\n")).toHaveLength(3);
  });

  it("begins a new archive with a snapshot, and without a gap, if the log is cut", async () => {
    const audited = await Audited.create();
    audited.logFirst = 3;
    await audited.once(puts(audited.history, 4));
    await audited.once(puts(audited.history, 1));
    expect(audited.files).toEqual(["00000001.qlog", "00000001.qsnap"]);
    expect(await audited.check()).toMatchObject({ code: 0, changes: 1, executed: [{ after: { instance: 6 } }] });
    expect((await kv(["audit", "log", audited.directory])).err).toContain("the archive begins after revision 4");
  });

  it("says which right it lacks", async () => {
    const audited = await Audited.create();
    for (const id of [0, 1, 2]) audited.members.set(id, { status: 401 });
    await expect(audited.once()).rejects.toMatchObject({ code: "NOT_PERMITTED" });
  });

  it("refuses a second follower, another cluster and crash mode", async () => {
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

describe("a follower's crash", () => {
  it("may cut the last write anywhere, or leave zeros", async () => {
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

  it("is told from damage, which stays as it is", async () => {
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

  it("is not caused by a disk that refuses writes for a while", async () => {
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
      await vi.waitFor(() => expect(audited.said.join()).toMatch(/cannot be written.*trying again/), PATIENT);
      expect(archive.last.instance).toBe(1);
      rmSync(path, { recursive: true });
      renameSync(audited.in("away"), path);
      await vi.waitFor(() => expect(archive.last.instance).toBe(6), PATIENT);
      stop.abort();
      await running;
    });
    expect(await audited.check()).toMatchObject({ code: 0, changes: 5, remarks: [] });
  });
});

describe("all operators, with older disks", () => {
  it.each([0, 2, 3, 4, 10])("cannot pass an audit that has the lost writes, after %i other writes", async (count) => {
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
    const again = await kv(["audit", "follow", audited.directory, "--cluster", audited.keys.clusterPath]);
    expect(again).toMatchObject({ code: 4, err: OTHER_HISTORY.message });
  });

  it("are found before they reach the archive's end again", async () => {
    const audited = await Audited.create();
    const older = puts(audited.history, 2);
    await audited.once(puts(older, 30, "lost"));
    await expect(audited.once(older)).rejects.toMatchObject(OTHER_HISTORY);
    expect(audited.history.last).toBeLessThan(10);
  });

  it("cannot hide behind a gap", async () => {
    const audited = await Audited.create();
    let older = puts(audited.history, 1);
    await audited.once(puts(older, 3, "lost"));
    while (older.last < 10) older = older.decide([]);
    audited.logFirst = 9;
    await audited.once(older);
    expect(await audited.findings()).toEqual(["gap", "contradiction"]);
  });
});

describe("Q old keys of one view", () => {
  it("add nothing to the archive of a follower that knows the next view", async () => {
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
    ["beyond the end of their view", 6, false],
    ["within their view", 1, false],
    ["with a change of the view of their own", 1, true],
  ])("that have deceived a follower %s are found when it learns the next view", async (_, count, rotates) => {
    const audited = await Audited.create();
    const common = puts(audited.history, 1);
    const forged = puts(common, count, "forged");
    await audited.once(rotates ? forged.rotate(3) : forged);
    await expect(audited.once(puts(common, 3).rotate(0, 1))).rejects.toMatchObject(OTHER_HISTORY);
    expect(audited.files).toEqual(["00000001.qlog", "other-history.qlog"]);
  });

  it("that have led a follower beyond the end of their view are found by the view link alone", async () => {
    const audited = await Audited.create();
    const common = puts(audited.history, 1);
    await audited.once(puts(common, 4, "forged"));
    audited.logFirst = 9;
    await expect(audited.once(puts(common.rotate(0), 9))).rejects.toMatchObject(OTHER_HISTORY);
  });

  it.each([
    [1, ["former"]],
    [3, ["contradiction", "unexecuted", "former"]],
    [9, ["unproven", "former"]],
  ])("cannot pass the audit with an archive of %i forged writes", async (count, found) => {
    const audited = await Audited.create();
    const common = puts(audited.history, 1);
    await audited.once(puts(common, count, "forged"));
    puts(common, 3).rotate(0, 1, 2).publishViews();
    expect(await audited.findings()).toEqual([]);
    expect(await audited.findings("--cluster", audited.keys.clusterPath)).toEqual(found);
  });

  it("cannot go on certifying a log that has ended their view", async () => {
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
