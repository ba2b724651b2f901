// Tier: slow-unit
/** Posting and reading ballots while f replicas lie (protocol section 11, "Proposals and ballots"). */
import { describe, expect, it } from "vitest";
import { Survey } from "../../../admin/ballots/survey.ts";
import { EMPTY, hex } from "../../../protocol/base/bytes.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { BALLOTS_MAX, type Ballot, castBallot, slotOf } from "../../../protocol/governance/ballot.ts";
import {
  encodeBallots,
  encodeHeads,
  encodePostOutcomes,
  FETCH_PATH,
  HEADS_PATH,
  POST_PATH,
} from "../../../protocol/governance/ballot-requests.ts";
import { writeProposal } from "../../../protocol/governance/proposal.ts";
import { variants } from "../../support/soak.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { answering, DOWN, type Liar, Parties, SILENT, WAIT } from "./parties.ts";

const IDS = [0, 1, 2, 3];

/** Lists and sends these ballots, and confirms a post without keeping it. */
function showing(listed: readonly Ballot[], sent = listed): Liar {
  return async (request, truth) => {
    if (request.path === HEADS_PATH) return answering(encodeHeads(listed));
    if (request.path === FETCH_PATH) return answering(encodeBallots(sent));
    return request.path === POST_PATH ? answering(encodePostOutcomes(["kept"])) : truth(request);
  };
}

/** Answers correctly, but later than the other replicas. */
const SLOW: Liar = (request, truth) => new Promise((resolve) => setTimeout(() => resolve(truth(request)), 20));

const read = async (parties: Parties): Promise<string[]> => (await parties.client().box.read(WAIT)).map(slotOf);

describe("administrators' ballots (votes on proposals) with f Byzantine replicas", () => {
  it("are seen by a reader once a quorum stored them, even if the fastest replica hides them", async () => {
    for (const liar of IDS) {
      const parties = new Parties({ level: 0 });
      const [missed, down, holder] = [(liar + 1) % 4, (liar + 2) % 4, (liar + 3) % 4] as const;
      const ballot = parties.approval(0, parties.proposal());
      parties.liars.set(liar, showing([])).set(missed, DOWN);
      await parties.client().box.post([ballot], WAIT);
      parties.liars.delete(missed);
      parties.liars.set(down, DOWN).set(holder, SLOW);
      expect(await read(parties)).toEqual([slotOf(ballot)]);
    }
  });

  it("are written back to the other replicas by a reader that saw them on only one", async () => {
    const parties = new Parties({ level: 0 });
    const ballots = [parties.approval(0, parties.proposal()), parties.approval(0, parties.proposal())];
    for (const ballot of ballots) {
      parties.liars.set(3, showing([ballot]));
      expect(await read(parties)).toContain(slotOf(ballot));
    }
    for (const id of [0, 1, 2]) expect(await parties.store(id).heads()).toHaveLength(2);
  });

  it("are ignored if their content does not match the proposal id, even if validly signed", async () => {
    const parties = new Parties();
    const [proposal, other] = [await parties.approved(parties.proposal(), [0]), parties.proposal()];
    const { id, notAfterMs } = parties.approval(1, proposal);
    const { content } = parties.approval(1, { ...other, notAfterMs });
    parties.liars.set(
      3,
      showing([castBallot(crypto, { vote: "approve", id, notAfterMs, content }, { ...parties.caster(1), nowMs: 1 })]),
    );
    expect(await parties.list()).toMatchObject([
      { id: hex(id), approvals: { length: 1 }, review: { number: proposal.number } },
    ]);
  });

  it("are ignored if forged, and the reader stops fetching from the replica that sent them", async () => {
    const parties = new Parties({ level: 0 });
    const proposal = await parties.approved(parties.proposal(), [0]);
    const own = parties.approval(3, proposal);
    const forged = { ...own, administrator: parties.administrator(1).signKey };
    const stranger = parties.approval(newIdentity(crypto), proposal);
    const changed = { ...own, content: own.content.map((byte) => byte ^ 1) };
    for (const [liar, paths] of [
      [showing([forged]), [HEADS_PATH]],
      [showing([own], [forged]), [HEADS_PATH, FETCH_PATH]],
      [showing([own], [changed]), [HEADS_PATH, FETCH_PATH]],
      [showing([stranger]), [HEADS_PATH, POST_PATH]],
    ] as const) {
      const asked: string[] = [];
      parties.liars.set(3, (request, truth) => {
        asked.push(request.path);
        return liar(request, truth);
      });
      expect(await read(parties)).toEqual([slotOf(parties.approval(0, proposal))]);
      expect(asked).toEqual(paths);
    }
  });

  it("are read without stalling on a replica that lists them first and never sends them", async () => {
    const parties = new Parties({ level: 0 });
    const proposal = await parties.approved(parties.proposal(), [0]);
    const heads = [parties.approval(3, proposal), ...(await parties.store(0).heads())];
    for (const id of [0, 1, 2]) parties.liars.set(id, SLOW);
    parties.liars.set(3, async (request, truth) => {
      if (request.path === HEADS_PATH) return answering(encodeHeads(heads));
      return (request.path === FETCH_PATH ? SILENT : DOWN)(request, truth);
    });
    expect(await read(parties)).toEqual([slotOf(parties.approval(0, proposal))]);
  });

  it("keep an approval in force if a replica replays an older rejection", async () => {
    const parties = new Parties();
    const proposal = parties.proposal();
    parties.liars.set(3, showing([parties.rejection(1, proposal)]));
    await parties.approved(proposal, [1]);
    expect(await parties.info(proposal)).toMatchObject({ approvals: { length: 1 }, rejections: [] });
  });
});

describe("administrators' ballots (votes on proposals) with more than f replicas unavailable", () => {
  it("cannot be posted or read: QUORUM_UNAVAILABLE gives each replica's reason", async () => {
    const parties = new Parties({ level: 0 });
    const ballot = parties.approval(0, parties.proposal());
    parties.liars.set(0, DOWN);
    parties.files(1).beforeWrite = () => Promise.reject(new Error("ENOSPC"));
    await expect(parties.client().box.post([ballot], WAIT)).rejects.toMatchObject({
      code: "QUORUM_UNAVAILABLE",
      message: expect.stringContaining("replica 0: no answer in time, replica 1: cannot write to its disk"),
    });
    // Replica 2 is the only one that lists the ballot now, so it must deliver it or not count.
    parties.liars.set(3, showing([]));
    parties.liars.set(2, (request, truth) => (request.path === FETCH_PATH ? DOWN(request, truth) : truth(request)));
    await expect(read(parties)).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE", detail: { have: 2, need: 3 } });
  });

  it("are posted after retries if the replicas are only briefly unreachable", async () => {
    const parties = new Parties({ level: 0 });
    let refusals = 6;
    const restarting: Liar = async (request, truth) =>
      refusals-- > 0 ? { problem: "not running", cause: "unreachable" } : truth(request);
    parties.liars.set(0, restarting).set(1, restarting);
    await parties.approved(parties.proposal(), [0]);
    expect(await read(parties)).toHaveLength(1);
  });

  it("are no longer awaited from silent replicas once the caller aborts the read", async () => {
    const parties = new Parties({ level: 0 });
    parties.liars.set(0, SILENT).set(1, SILENT);
    const reading = parties.client().box.read({ ...WAIT, signal: AbortSignal.timeout(5) });
    await expect(reading).rejects.toMatchObject({ code: "ABORTED" });
  });
});

describe("a single malicious administrator", () => {
  it("cannot change another administrator's vote on a proposal, or approve one without signing every step", async () => {
    const parties = new Parties({ threshold: 2 });
    const proposal = await parties.approved(parties.proposal(), [0]);
    const theirs = { administrator: parties.administrator(0).signKey };
    const { box } = parties.client();
    await expect(box.post([{ ...parties.rejection(1, proposal), ...theirs }], WAIT)).rejects.toThrow(
      "signature as invalid",
    );
    const content = writeProposal(new Writer(), proposal).raw(new Uint8Array(64)).finish();
    const { id, notAfterMs } = parties.approval(1, proposal);
    await box.post([castBallot(crypto, { vote: "approve", id, notAfterMs, content }, parties.caster(1))], WAIT);
    expect(await parties.list()).toMatchObject([{ state: "pending", approvals: [{ key: hex(theirs.administrator) }] }]);
  });

  it("cannot break the import of a proposal file by pushing its own vote in that file out of its storage quota", async () => {
    const parties = new Parties();
    const proposal = parties.proposal();
    const [pushedOut, offline] = [parties.approval(3, proposal), parties.approval(0, proposal)];
    const { box } = parties.client();
    const newer = Array.from({ length: BALLOTS_MAX }, () => parties.approval(3, parties.proposal(proposal.steps)));
    await box.post(newer, WAIT);
    await expect(box.post([pushedOut], WAIT)).rejects.toThrow("reached its quota");
    await box.post([pushedOut, offline], WAIT, { carried: true });
    expect(await parties.info(proposal)).toMatchObject({ approvals: [{ key: hex(offline.administrator) }] });
  });

  it("counts as one approval of a proposal, even if it posts a different approval to each replica", async () => {
    const parties = new Parties();
    const proposal = parties.proposal();
    for (const id of IDS) await parties.store(id).post(parties.approval(0, proposal));
    expect(await parties.info(proposal)).toMatchObject({ state: "pending", approvals: { length: 1 } });
  });
});

describe("looking up a governance proposal by id", () => {
  it("accepts an id prefix only while it is unambiguous", async () => {
    const parties = new Parties();
    const proposal = parties.proposal();
    const byPrefix = new Map<string, string>();
    let note = "";
    const prefix = (): string => parties.idOf({ ...proposal, note }).slice(0, 4);
    for (let count = 0; !byPrefix.has(prefix()); note = `${count++}`) byPrefix.set(prefix(), note);
    const twin = await parties.approved({ ...proposal, note }, [0]);
    const find = async (digits: string) => (await Survey.take(parties.client(), WAIT)).find(digits).proposal.note;
    expect(await find(prefix().toUpperCase())).toBe(note);
    await parties.approved({ ...proposal, note: byPrefix.get(prefix()) as string }, [1]);
    await expect(find(prefix())).rejects.toMatchObject({ detail: { reason: "AMBIGUOUS" } });
    expect(await find(parties.idOf(twin))).toBe(note);
    await expect(find("0".repeat(64))).rejects.toMatchObject({ detail: { reason: "NOT_FOUND" } });
    await expect(find("7f")).rejects.toThrow("4 to 64 hexadecimal digits");
  });

  it("fails with UNKNOWN_STEP if the proposal has a step type from a later release", async () => {
    const parties = new Parties();
    const proposal = parties.proposal([{ type: "revoke", body: EMPTY }]);
    const { id, notAfterMs, content } = parties.approval(0, proposal);
    const later = Uint8Array.from(content).fill(200, 22, 23);
    await parties
      .client()
      .box.post([castBallot(crypto, { vote: "approve", id, notAfterMs, content: later }, parties.caster(0))], WAIT);
    await expect(parties.info(proposal)).rejects.toMatchObject({ detail: { reason: "UNKNOWN_STEP" } });
  });
});

const FLOODS = variants([4], [16]);
it.each(FLOODS)(
  "listing proposals fetches each vote once, even if %i administrators fill their vote quotas and a replica lies",
  async (count) => {
    const parties = new Parties({ administrators: count, threshold: 3 });
    const step = { type: "revoke", body: new Uint8Array(32) } as const;
    const flood = (by: number, length: number): Ballot[] =>
      Array.from({ length }, () => parties.approval(by, parties.proposal([step])));
    const hidden = flood(0, 4 * BALLOTS_MAX);
    const ballots = [...Array(count).keys()].flatMap((by) => flood(by, BALLOTS_MAX));
    await parties.client().box.post(ballots, WAIT);
    parties.liars.set(3, showing(hidden, hidden.slice(-BALLOTS_MAX)));
    parties.traffic.clear();
    let verified = 0;
    const counting = {
      ...crypto,
      verify: (...args: Parameters<typeof crypto.verify>) => ++verified > 0 && crypto.verify(...args),
    };
    const client = parties.client(parties.administrator(0), counting);
    const { length } = await parties.list(client);
    expect(length).toBeGreaterThanOrEqual(ballots.length);
    expect(verified).toBeLessThanOrEqual(ballots.length + BALLOTS_MAX);
    // A slow machine may ask a second replica for some.
    expect(parties.traffic.get(FETCH_PATH)?.bytes).toBeLessThan(2 * encodeBallots(ballots).length);

    // The next listing of this client needs only the heads, and correct replicas get nothing that they would refuse.
    parties.liars.set(3, DOWN);
    parties.traffic.clear();
    verified = 0;
    expect(await parties.list(client)).toHaveLength(ballots.length);
    expect([verified, parties.traffic.get(FETCH_PATH), parties.traffic.get(POST_PATH)]).toEqual([
      0,
      undefined,
      undefined,
    ]);
  },
);
