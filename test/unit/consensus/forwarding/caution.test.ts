/** When a replica asks before it proposes (protocol section 4, "Cautious mode"). */
import { expect, it } from "vitest";
import type { Mode } from "../../../../protocol/ordering/view.ts";
import { Caution } from "../../../../server/consensus/forwarding/caution.ts";
import type { Vouching } from "../../../../server/consensus/forwarding/vouching.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import type { CoreContext } from "../../../../server/consensus/state/context.ts";
import { coreView } from "../../../simulation/core-replica.ts";

const SECOND_US = 1_000_000;

function replica({ untilUs = Number.NEGATIVE_INFINITY, mode = "bft" as Mode } = {}) {
  const context = { nowUs: 0, view: coreView(4, 1, mode) };
  const others = { enoughAnswer: true, asked: 0, ask: () => void others.asked++ };
  const queue = new RequestQueue();
  const caution = new Caution(context as CoreContext, queue, others as unknown as Vouching, untilUs);
  const cautiousAt = (seconds: number): boolean => {
    context.nowUs = seconds * SECOND_US;
    caution.heartbeat();
    return queue.cautious;
  };
  return { caution, others, cautiousAt };
}

it("cautious mode (proposing only requests that enough replicas have) lasts ten minutes after it was last triggered", () => {
  const { caution, cautiousAt } = replica();
  expect(cautiousAt(1)).toBe(false);
  caution.begin();
  expect([cautiousAt(2), cautiousAt(300)]).toEqual([true, true]);
  caution.begin();
  expect([cautiousAt(899), cautiousAt(901)]).toEqual([true, false]);
});

it("cautious mode (proposing only requests that enough replicas have) stays on across a membership change", () => {
  const { caution } = replica();
  caution.begin();
  const { cautiousAt, others } = replica({ untilUs: caution.untilUs });
  expect([cautiousAt(10), others.asked, cautiousAt(601)]).toEqual([true, 1, false]);
});

it("cautious mode (proposing only requests that enough replicas have) pauses while fewer than 2f others answer", () => {
  const { caution, others, cautiousAt } = replica();
  caution.begin();
  others.enoughAnswer = false;
  expect([cautiousAt(0.5), cautiousAt(2)]).toEqual([true, false]);
  others.enoughAnswer = true;
  expect(cautiousAt(3)).toBe(true);
});

it("cautious mode (proposing only requests that enough replicas have) is never entered in crash mode", () => {
  const { caution, others, cautiousAt } = replica({ mode: "cft" });
  caution.begin();
  expect([cautiousAt(1), others.asked]).toEqual([false, 0]);
});
