/** How a replica stores ballots (protocol section 11, "Proposals and ballots"). */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { EMPTY, hex, utf8 } from "../../../protocol/base/bytes.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import {
  BALLOT_BYTES_MAX,
  BALLOT_KEPT_MS,
  BALLOTS_BYTES_MAX,
  BALLOTS_MAX,
  type Ballot,
  type BallotHead,
  castBallot,
  slotOf,
} from "../../../protocol/governance/ballot.ts";
import {
  encodeBallots,
  encodeSlots,
  FETCH_PATH,
  FETCHED_MAX,
  HEADS_PATH,
  POST_PATH,
  POSTED_MAX,
} from "../../../protocol/governance/ballot-requests.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import type { Member } from "../../../protocol/ordering/view.ts";
import { ballotFiles } from "../../../server/governance/ballot-files.ts";
import type { BallotStore } from "../../../server/governance/ballot-store.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { DAY_MS, Parties, WAIT } from "./parties.ts";

const slotsIn = async (store: BallotStore): Promise<Set<string>> => new Set((await store.heads()).map(slotOf));
const slotsOf = (...ballots: readonly BallotHead[]): Set<string> => new Set(ballots.map(slotOf));

/** Replicas do not read the content, so it may be anything. */
function filler(parties: Parties, by: number, bytes = 10): Ballot {
  const what = { id: crypto.sha256(crypto.random(8)), notAfterMs: parties.nowMs + DAY_MS };
  return castBallot(crypto, { vote: "approve", content: new Uint8Array(bytes), ...what }, parties.caster(by));
}

function setUp(): { parties: Parties; store: BallotStore } {
  const parties = new Parties({ level: 0 });
  return { parties, store: parties.store(0) };
}

describe("posting an administrator's ballot (vote on a proposal) to a replica", () => {
  it("does not read a large stored ballot from disk to answer a small request", async () => {
    const { parties, store } = setUp();
    const large = filler(parties, 0, 500_000);
    await store.post(large);
    const read = vi.spyOn(parties.files(0), "read");
    const { id, notAfterMs } = large;
    const small = (vote: Ballot["vote"]) =>
      castBallot(crypto, { vote, id, notAfterMs, content: EMPTY }, parties.caster(0));
    expect([await store.post(small("reject")), await store.post(small("approve"))]).toEqual(["approved", "kept"]);
    expect(read).not.toHaveBeenCalled();
  });

  it("rejects a non-administrator's ballot, a forged one, an expired one and one that expires too late", async () => {
    const { parties, store } = setUp();
    const proposal = parties.proposal();
    const until = (notAfterMs: number): Ballot => parties.approval(0, { ...proposal, notAfterMs });
    expect(await store.post(parties.approval(newIdentity(crypto), proposal))).toBe("stranger");
    expect(await store.post(until(parties.nowMs - 1))).toBe("expired");
    expect(await store.post(until(parties.nowMs + 31 * DAY_MS))).toBe("ahead");
    expect(
      await store.post({ ...parties.approval(0, proposal), administrator: parties.administrator(1).signKey }),
    ).toBe("forged");
    expect(parties.files(0).content.size).toBe(0);
    expect(await store.post(until(parties.nowMs + 30 * DAY_MS))).toBe("kept");
  });

  it("lets an approval replace a rejection but never replaces an approval, even with concurrent posts", async () => {
    const { parties, store } = setUp();
    const proposal = parties.proposal();
    const [rejection, approval] = [parties.rejection(0, proposal), parties.approval(0, proposal)];
    const later = [
      parties.rejection(0, proposal),
      castBallot(
        crypto,
        { vote: "approve", id: approval.id, notAfterMs: approval.notAfterMs, content: EMPTY },
        parties.caster(0),
      ),
    ];
    expect(await store.post(rejection)).toBe("kept");
    await Promise.all([approval, ...later].map((ballot) => store.post(ballot)));
    expect(await store.post(rejection)).toBe("approved");
    parties.restart();
    expect((await parties.store(0).heads()).map(({ signature }) => hex(signature))).toEqual([hex(approval.signature)]);
  });

  it("is acknowledged only once written; a full disk keeps the old ballot and logs one warning", async () => {
    const { parties, store } = setUp();
    const proposal = parties.proposal();
    const [rejection, approval] = [parties.rejection(0, proposal), parties.approval(0, proposal)];
    await store.post(rejection);
    parties.files(0).beforeWrite = () => Promise.reject(new Error("ENOSPC"));
    expect([await store.post(approval), await store.post(approval)]).toEqual(["disk", "disk"]);
    expect(await store.heads()).toMatchObject([{ vote: "reject" }]);
    expect(parties.warnings).toEqual(["failed to write a ballot; check the disk"]);
    parties.files(0).beforeWrite = () => undefined;
    expect(await store.post(approval)).toBe("kept");
  });
});

describe("a replica's storage quota for ballots (votes on proposals)", () => {
  it("limits an administrator's ballots by bytes and count without evicting those of another", async () => {
    const { parties, store } = setUp();
    const other = parties.approval(1, parties.proposal());
    await store.post(other);
    const own = Array.from({ length: 12 }, () => filler(parties, 0, BALLOT_BYTES_MAX - 1_000));
    for (const ballot of own) expect(await store.post(ballot)).toBe("kept");
    expect(await slotsIn(store)).toEqual(slotsOf(other, ...own.slice(-BALLOTS_BYTES_MAX / BALLOT_BYTES_MAX)));
    const many = Array.from({ length: 2 * BALLOTS_MAX }, () => filler(parties, 0));
    for (const ballot of many) await store.post(ballot);
    expect(await slotsIn(store)).toEqual(slotsOf(other, ...many.slice(-BALLOTS_MAX)));
    expect(parties.files(0).content.size).toBe(BALLOTS_MAX + 1);
  });

  it("evicts expired ballots first, then rejections, then the oldest approvals", async () => {
    const { parties, store } = setUp();
    const [oldest, ...others] = Array.from({ length: BALLOTS_MAX - 2 }, () => filler(parties, 0)) as [Ballot];
    const rejection = parties.rejection(0, parties.proposal());
    const expiring = parties.approval(0, parties.proposal(undefined, { notAfterMs: parties.nowMs + 1_000 }));
    for (const ballot of [oldest, ...others, rejection, expiring]) await store.post(ballot);
    parties.nowMs += 2_000;
    for (const leaving of [expiring, rejection, oldest]) {
      expect(await slotsIn(store)).toContain(slotOf(leaving));
      await store.post(filler(parties, 0));
      expect(await slotsIn(store)).not.toContain(slotOf(leaving));
    }
    expect(await store.post(rejection)).toBe("quota");
  });

  it("rejects replayed older ballots instead of evicting newer ones", async () => {
    const { parties, store } = setUp();
    const ballots = Array.from({ length: BALLOTS_MAX + 3 }, () => filler(parties, 0));
    for (const ballot of ballots) await store.post(ballot);
    for (const ballot of ballots.slice(0, 3)) expect(await store.post(ballot)).toBe("quota");
    expect(await slotsIn(store)).toEqual(slotsOf(...ballots.slice(3)));
  });

  it("bounds an administrator's pending disk writes without delaying those of another", async () => {
    const { parties, store } = setUp();
    const flooder = hex(parties.administrator(0).signKey);
    parties.files(0).beforeWrite = (name) => (name.startsWith(flooder) ? new Promise(() => undefined) : undefined);
    const flood = Array.from({ length: 40 }, () => store.post(filler(parties, 0)));
    expect(await flood.at(-1)).toBe("busy");
    expect(await store.post(filler(parties, 1))).toBe("kept");
    expect(await store.heads()).toHaveLength(1);
  });
});

describe("a replica's store of ballots (votes on proposals)", () => {
  it("deletes a ballot three days after it expires", async () => {
    const { parties, store } = setUp();
    const ballot = filler(parties, 0);
    await store.post(ballot);
    parties.nowMs = ballot.notAfterMs + BALLOT_KEPT_MS;
    expect(await store.heads()).toHaveLength(1);
    parties.nowMs++;
    expect(await store.heads()).toEqual([]);
    expect(parties.files(0).content.size).toBe(0);
  });

  it("deletes a removed administrator's ballots, but keeps ballots from views the replica has not learned yet", async () => {
    const { parties, store } = setUp();
    const newcomer = newIdentity(crypto);
    await store.post(filler(parties, 3));
    const keys = [...[0, 1, 2].map((index) => parties.administrator(index)), newcomer].map(({ signKey }) => signKey);
    for (const step of parties.proposal({ type: "administrators", keys }).steps) parties.atOnce(step);
    const ballot = parties.approval(newcomer, parties.proposal());
    await store.post(ballot);
    expect(await slotsIn(store)).toEqual(slotsOf(ballot));
    expect(parties.files(0).content.size).toBe(1);

    const { chain } = parties;
    parties.chain = ViewChain.of(chain.genesis);
    parties.restart();
    expect(await parties.store(0).heads()).toEqual([]);
    parties.chain = chain;
    expect(await slotsIn(parties.store(0))).toEqual(slotsOf(ballot));
  });
});

describe("a replica's files of ballots (votes on proposals)", () => {
  function onDisk(): { parties: Parties; folder: string; open: () => BallotStore } {
    const dataDir = mkdtempSync(join(tmpdir(), "quorate-ballots-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true }));
    const parties = new Parties({ level: 0 });
    return { parties, folder: join(dataDir, "ballots"), open: () => parties.storeOver(ballotFiles(dataDir)) };
  }

  it("are kept at startup if valid and deleted if corrupt or partial, while unrelated files stay", async () => {
    const { parties, folder, open } = onDisk();
    const ballots = Array.from({ length: 5 }, () => filler(parties, 0));
    const [intact, cut, changed, large, misnamed] = ballots.map((ballot) =>
      join(folder, hex(slotOf(ballot))),
    ) as string[] as [string, string, string, string, string];
    const first = open();
    expect(await first.heads()).toEqual([]);
    for (const ballot of ballots) await first.post(ballot);
    expect(statSync(intact).mode & 0o077).toBe(0);
    truncateSync(cut, 100);
    writeFileSync(changed, readFileSync(changed).fill(1, 80, 81));
    truncateSync(large, 1024 ** 3);
    writeFileSync(misnamed, readFileSync(intact));
    writeFileSync(`${intact}.new`, "half");
    writeFileSync(join(folder, "notes.txt"), "mine");
    expect(await slotsIn(open())).toEqual(slotsOf(ballots[0] as Ballot));
    expect(new Set(readdirSync(folder).map((name) => join(folder, name)))).toEqual(
      new Set([intact, join(folder, "notes.txt")]),
    );
    expect(parties.warnings).toHaveLength(4);
  });

  it("are not served if corrupted or deleted at runtime, and are rewritten on the next post", async () => {
    const { parties, folder, open } = onDisk();
    const store = open();
    const ballot = filler(parties, 0);
    await store.post(ballot);
    truncateSync(join(folder, hex(slotOf(ballot))), 190);
    expect(await store.read((await store.heads())[0] as BallotHead)).toBeNull();
    expect(await store.heads()).toEqual([]);
    await store.post(ballot);
    rmSync(folder, { recursive: true });
    expect(await store.post(ballot)).toBe("kept");
    expect(await slotsIn(open())).toEqual(slotsOf(ballot));
  });
});

describe("the HTTP routes for ballots (votes on proposals)", () => {
  it("reject non-administrators, malformed bodies and too many items, and limit the response size", async () => {
    const { parties, store } = setUp();
    const member = parties.view.members[0] as Member;
    const ask = (path: string, body: Uint8Array, by = parties.administrator(0)) =>
      parties.client(by).members.ask(member, { path, body, bytesMax: BALLOT_BYTES_MAX, ...WAIT });
    for (const path of [HEADS_PATH, FETCH_PATH, POST_PATH]) {
      expect(await ask(path, EMPTY, newIdentity(crypto))).toMatchObject({ status: 403 });
    }
    const many = Array.from({ length: POSTED_MAX + 1 }, () => filler(parties, 0));
    expect(await ask(POST_PATH, encodeBallots(many))).toMatchObject({ status: 400 });
    expect(await ask(POST_PATH, encodeBallots(many.slice(0, 2)).subarray(0, -1))).toMatchObject({ status: 400 });
    expect(await ask(FETCH_PATH, utf8("short"))).toMatchObject({ status: 400 });
    expect(await store.heads()).toEqual([]);
    const large = filler(parties, 0, BALLOT_BYTES_MAX / 2);
    await store.post(large);
    const slots = (count: number): Uint8Array => encodeSlots(Array(count).fill(slotOf(large)));
    expect(await ask(FETCH_PATH, slots(FETCHED_MAX + 1))).toMatchObject({ status: 400 });
    expect(await ask(FETCH_PATH, slots(FETCHED_MAX))).toMatchObject({ status: 200, body: { length: large.sizeBytes } });
  });
});
