/** When a replica asks before it proposes (protocol section 4, "Careful leaders"). */
import { expect, it } from "vitest";
import type { Mode } from "../../../../protocol/ordering/view.ts";
import { Care } from "../../../../server/consensus/forwarding/caution.ts";
import type { Vouching } from "../../../../server/consensus/forwarding/vouching.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import type { CoreContext } from "../../../../server/consensus/state/context.ts";
import { coreView } from "../../../simulation/core-replica.ts";

const SECOND_US = 1_000_000;

function replica({ untilUs = Number.NEGATIVE_INFINITY, mode = "bft" as Mode } = {}) {
  const context = { nowUs: 0, view: coreView(4, 1, mode) };
  const others = { enoughAnswer: true, asked: 0, ask: () => void others.asked++ };
  const queue = new RequestQueue();
  const care = new Care(context as CoreContext, queue, others as unknown as Vouching, untilUs);
  const carefulAt = (seconds: number): boolean => {
    context.nowUs = seconds * SECOND_US;
    care.heartbeat();
    return queue.careful;
  };
  return { care, others, carefulAt };
}

it("lasts for ten minutes after the last deception", () => {
  const { care, carefulAt } = replica();
  expect(carefulAt(1)).toBe(false);
  care.deceived();
  expect([carefulAt(2), carefulAt(300)]).toEqual([true, true]);
  care.deceived();
  expect([carefulAt(899), carefulAt(901)]).toEqual([true, false]);
});

it("goes on in the next view", () => {
  const { care } = replica();
  care.deceived();
  const { carefulAt, others } = replica({ untilUs: care.untilUs });
  expect([carefulAt(10), others.asked, carefulAt(601)]).toEqual([true, 1, false]);
});

it("pauses while fewer than 2f others answer: a leader must not wait for members that cannot", () => {
  const { care, others, carefulAt } = replica();
  care.deceived();
  others.enoughAnswer = false;
  expect([carefulAt(0.5), carefulAt(2)]).toEqual([true, false]);
  others.enoughAnswer = true;
  expect(carefulAt(3)).toBe(true);
});

it("is not for crash mode", () => {
  const { care, others, carefulAt } = replica({ mode: "cft" });
  care.deceived();
  expect([carefulAt(1), others.asked]).toEqual([false, 0]);
});
