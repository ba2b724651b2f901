/** State transfer and snapshots in crash mode (protocol sections 4 and 6): members are trusted, files are not. */
import { describe, expect, it } from "vitest";
import { Failures } from "../../../apps/backup/failures.ts";
import { choosePlan } from "../../../apps/backup/plan.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { provenBatches } from "../../../server/snapshot/history-proof.ts";
import { lying } from "./cluster.ts";
import { crypto, History, signedRoot, viewOfSize } from "./history.ts";
import { Peer } from "./peer.ts";
import { Run } from "./run.ts";

const VIEW = viewOfSize(3, 1, "cft");

describe("state transfer in crash mode", () => {
  it("trusts a single peer's checkpoint without comparing state hashes", () => {
    const history = new History(VIEW, 300);
    const peers = [
      new Peer({ id: 0, history, checkpoints: [120] }),
      new Peer({ id: 1, history, checkpoints: [], neverTakes: true }),
    ];
    const run = new Run({ history, self: 2, peers }).until(20);
    expect(run.right).toBe(true);
    expect(run.of("computeRoot")).toEqual([]);
    expect(run.donors).toEqual([0]);
  });

  it("succeeds with only one other member running", () => {
    const history = new History(VIEW, 300);
    const peers = [new Peer({ id: 0, history, checkpoints: [120] }), new Peer({ id: 1, history, down: true })];
    expect(new Run({ history, self: 2, peers }).until(20).right).toBe(true);
  });

  it("falls back to replaying the log after a delay if the only member with a checkpoint crashes", () => {
    const history = new History(VIEW, 300);
    const dies = new Peer({ id: 0, history, checkpoints: [120], lie: lying("MANIFEST", () => null) });
    const peers = [dies, new Peer({ id: 1, history, checkpoints: [], height: 0, neverTakes: true })];
    const run = new Run({ history, self: 2, peers, optional: true }).until(3);
    expect(run.donors).toEqual([0]);
    dies.options.down = true;
    run.until(20);
    expect([run.dropped, run.of("needless")]).toEqual([["0 STALLED"], []]);
    run.until(15);
    expect([run.dropped, run.of("needless").length]).toEqual([["0 STALLED"], 1]);
  });

  it("accepts the checkpoint alone after a delay if no member serves the log after it", () => {
    const history = new History(VIEW, 300);
    const peers = [
      new Peer({ id: 0, history, checkpoints: [120], height: 120 }),
      new Peer({ id: 1, history, checkpoints: [], neverTakes: true, lie: lying("HISTORY", () => null) }),
    ];
    const run = new Run({ history, self: 2, peers, withoutStatus: true }).until(8);
    expect(run.transfer.state.target).toBeGreaterThan(120);
    expect(run.accepted).toBeNull();
    run.until(12);
    expect(run.accepted?.place.instance).toBe(120);
    expect(run.right).toBe(true);
  });

  it("does not adopt another member's record of an accepted batch, since that batch is missing locally", () => {
    const history = new History(VIEW, 300);
    const peers = [0, 1].map((id) => new Peer({ id, history, checkpoints: [120 + id] }));
    const run = new Run({ history, self: 2, peers }).until(20);
    expect(run.accepted).toMatchObject({ certificate: null });
  });
});

describe("backup snapshots in crash mode", () => {
  it("treat no batch in a peer's log as verified, because crash mode votes carry no signatures", () => {
    const answer = (view: typeof VIEW): MessageOf<"HISTORY"> => {
      const peer = new Peer({ id: 0, history: new History(view, 20) });
      return peer.answer({ type: "FETCH_HISTORY", view: 0, regency: 0, from: 1, to: 10 }) as MessageOf<"HISTORY">;
    };
    expect(provenBatches(crypto, ViewChain.of(VIEW), answer(VIEW))).toEqual([]);
    const bft = viewOfSize(4, 1);
    expect(provenBatches(crypto, ViewChain.of(bft), answer(bft))).toHaveLength(10);
  });

  it("need only one replica's checkpoint and that replica's signed state hash", () => {
    const history = new History(VIEW, 40);
    const offers = [0, 1].map((replica) => {
      const { header, root } = history.image(20 + replica);
      const roots = [{ replica, ...signedRoot(replica, 20 + replica, root) }];
      return {
        replica,
        isAhead: false,
        decided: 40,
        accepted: 40,
        logFirst: 1,
        checkpoints: [header],
        roots,
        proven: 39,
      };
    });
    const question = {
      crypto,
      chain: ViewChain.of(VIEW),
      offers,
      failures: new Failures(VIEW, { waitedMs: 0 }),
      least: 0,
      proven: 39,
    };
    expect(choosePlan(question)).toMatchObject({ donor: 1, end: 21 });
    question.failures.exclude(1);
    expect(choosePlan(question)).toMatchObject({ donor: 0, end: 20 });
  });
});
