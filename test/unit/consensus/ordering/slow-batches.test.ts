/** A follower whose batches arrive over long and lossy links (protocol section 5, "Slow links and disks"). */

import { describe, expect, it } from "vitest";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { startInView } from "../../../../server/consensus/agreement/restart.ts";
import { type RunningInstance, VotingRound } from "../../../../server/consensus/agreement/running-instance.ts";
import { type ContextOptions, CoreContext } from "../../../../server/consensus/state/context.ts";
import type { Input } from "../../../../server/consensus/state/contract.ts";
import { transferOf } from "../../../../server/consensus/state/measurements.ts";
import { Core } from "../../../../server/replica/core.ts";
import { coreView, GENESIS, signerOf } from "../../../simulation/core-replica.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { RELEASE_CONSENSUS } from "../../../simulation/release.ts";
import { IDLE_DRIVER, UNMEASURED_LINKS } from "../../../support/core-options.ts";

const [LEADER, SELF] = [0, 3];
const START_US = 1_000_000;

function optionsAt(roundTripMs: number): ContextOptions {
  const view = coreView(4);
  return {
    view,
    self: SELF,
    ...IDLE_DRIVER,
    crypto: fastCrypto,
    signer: signerOf(SELF),
    authenticate: () => "authentic",
    settled: () => false,
    levelNewest: LEVEL_NEWEST,
    level: () => LEVEL_NEWEST,
    firstInstance: 1,
    viewAt: () => view,
    links: () => ({ ...UNMEASURED_LINKS, roundTripMs: () => roundTripMs }),
    options: RELEASE_CONSENSUS,
  };
}

class Follower {
  /** The members that it has asked for the batch, in order. */
  readonly asked: number[] = [];
  readonly #core: Core;

  constructor({ roundTripMs }: { readonly roundTripMs: number }) {
    const lastDecided = { instance: 0, digest: GENESIS, timestampMs: 0 };
    const start = startInView({ lastDecided, newest: null, hear: 0, returning: null });
    this.#core = new Core(optionsAt(roundTripMs), start);
    this.tickAt(0);
  }

  step(input: Input): void {
    for (const effect of this.#core.step(input)) {
      if (effect.type === "send" && effect.message.type === "FETCH_BATCH") this.asked.push(effect.to);
    }
  }

  tickAt(ms: number): void {
    this.step({ type: "tick", nowUs: START_US + ms * 1_000, wallMs: ms });
  }

  /** The others accept a batch that this replica does not have. */
  missesBatch(): void {
    const digest = fastCrypto.sha256(Uint8Array.of(1));
    for (const from of [0, 1, 2])
      this.step({ type: "message", from, message: { type: "ACCEPT", view: 0, regency: 0, instance: 1, digest } });
  }
}

describe("a follower that lacks a batch that the others have accepted", () => {
  it.each([
    [200, 0],
    [1_400, 400],
  ])(
    "asks a second member for it after %i ms without an answer, if the round-trip time is %i ms",
    (waitMs, roundTripMs) => {
      const follower = new Follower({ roundTripMs });
      follower.missesBatch();
      follower.tickAt(waitMs - 100);
      expect(follower.asked).toEqual([0]);
      follower.tickAt(waitMs);
      expect(follower.asked).toEqual([0, 1]);
    },
  );

  it("asks the leader for it last if the leader's proposal has stalled partway", () => {
    const follower = new Follower({ roundTripMs: 0 });
    follower.step({ type: "progress", from: LEADER, progress: { type: "PROPOSE", bytes: 50_000 } });
    follower.missesBatch();
    expect(follower.asked, "it waits while the proposal is arriving").toEqual([]);
    for (const ms of [1_000, 1_200, 1_400]) follower.tickAt(ms);
    expect(follower.asked).toEqual([1, 2, LEADER]);
  });
});

describe("the time that a follower allows for a large proposal", () => {
  const BYTES = 40_000;

  /** Both times are multiples of the proposal's transfer time at the minimum rate. */
  function allowedTimes(state: "arriving" | "complete", tookTimes: number): number {
    const context = new CoreContext(optionsAt(0));
    const leastUs = context.arrivals.transferUs(BYTES);
    const lastUs = START_US + tookTimes * leastUs;
    const round = new VotingRound(0);
    round.arrival = { sinceUs: START_US, lastUs, bytes: BYTES };
    if (state === "complete") {
      const proposal = { candidate: { bytes: new Uint8Array(BYTES) }, envelopes: [], sinceUs: lastUs };
      round.proposal = proposal as unknown as VotingRound["proposal"];
    }
    const period = transferOf(context, { round, instance: 1 } as RunningInstance) ?? expect.unreachable();
    return (period.untilUs - period.fromUs) / leastUs;
  }

  it("grows while the proposal keeps arriving, up to 16 times its transfer time at the minimum rate", () => {
    expect([0.5, 15, 20].map((times) => allowedTimes("arriving", times))).toEqual([1, 15, 16]);
  });

  it("is twice the observed time once the proposal is complete, because other members may get it at half the rate", () => {
    expect(allowedTimes("complete", 3)).toBe(6);
  });
});
