// Tier: simulation
/** A removed member learns nothing new, and retires (protocol section 7, "Removed members"). */
import { describe, expect, it } from "vitest";
import { isRejection } from "../../../protocol/base/errors.ts";
import type { Change } from "../../../protocol/membership/reconfiguration.ts";
import { decodeMessage, encodeMessage, type Message } from "../../../protocol/ordering/messages.ts";
import { VOCABULARY } from "../../../server/network/links/vocabulary.ts";
import { variants } from "../../support/soak.ts";
import { Administrator, addressAt } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;
const REMOVED = 4;

async function startFive(options: { checkpointPeriod: number; commands: number }) {
  const { workload, consensus } = drawOddPlan(9);
  const world = new World({
    seed: 9,
    n: 5,
    f: 1,
    clients: 2,
    workload: { ...workload, commands: options.commands, callers: 2, thinkUs: 150_000 },
    consensus,
    checkpointPeriod: options.checkpointPeriod,
    signedRequests: false,
    observers: () => [],
  });
  const administrator = new Administrator(world);
  const pass = (seconds: number, done?: () => boolean) =>
    world.run({ untilUs: world.nowUs + seconds * SECOND_US, ...(done ? { done } : {}) });
  const change = async (wanted: Change): Promise<void> => {
    const { id } = administrator.view;
    for (let left = 10; left > 0 && administrator.view.id === id; left--) {
      administrator.order(wanted);
      await pass(3, () => administrator.view.id > id);
    }
    expect(administrator.view.id).toBe(id + 1);
    await pass(2);
  };
  world.start();
  await pass(2);
  return { world, pass, change, removed: world.machines[REMOVED] as Machine };
}

/** Five members under load. The last one is down while it is removed, and the others keep running for `seconds`. */
async function afterRemoval(options: { checkpointPeriod: number; seconds: number; furtherViews?: number }) {
  const { world, pass, change, removed } = await startFive({ ...options, commands: 5_000 });
  removed.crash({ keep: "all", linger: false });
  await change({ type: "remove", id: REMOVED });
  for (let view = 0; view < (options.furtherViews ?? 0); view++) {
    await change({ type: "setAddress", id: 1, address: addressAt(`place-${view}`) });
  }
  await pass(options.seconds);
  const member = world.machines[0] as Machine;
  const last = member.host?.views.chain.linkFrom(0)?.instance ?? 0;
  expect(world.decided).toBeGreaterThan(last + 10);
  return { world, pass, removed, member, last };
}

/** The newest instance that a message reveals. */
function newestIn(message: Message): number {
  switch (message.type) {
    case "HISTORY":
      return Math.max(message.from + message.batches.length - 1, message.proof?.certificate.instance ?? 0);
    case "STATUS":
      return message.decided;
    case "OFFER": {
      const places = [message.newest, ...message.checkpoints, ...message.roots];
      return Math.max(message.decided, ...places.map((place) => place?.instance ?? 0));
    }
    case "LINKS":
      return 0;
    default:
      return "instance" in message ? message.instance : Number.POSITIVE_INFINITY;
  }
}

describe("a member that was removed from the cluster", () => {
  it("gets the log up to its removal, and nothing newer, whatever it requests", async () => {
    const { pass, member, last } = await afterRemoval({ checkpointPeriod: 1_000, seconds: 3 });
    const got: Message[] = [];
    member.parts.links.attach({
      machine: REMOVED,
      vocabulary: VOCABULARY,
      onMessages: (_, payloads) => {
        for (const message of payloads.map(decodeMessage)) if (!isRejection(message)) got.push(message);
      },
      onConnected: () => undefined,
      onDisconnected: () => undefined,
    });
    member.replica?.archive.requestRoot(last + 1);
    await pass(2);
    const { replica } = member;
    const [checkpoint] = replica?.archive.offer(replica.core.offerFacts, 0).roots ?? [];
    if (!replica || !checkpoint) throw new Error("the member has no checkpoint");
    expect(checkpoint.instance).toBeGreaterThan(last);
    const place = { view: 1, regency: 0 };
    const { instance, digest } = replica.core.state.lastDecided;
    const questions: Message[] = [
      { type: "FETCH_BATCH", ...place, instance, digest },
      { type: "FETCH_HISTORY", ...place, from: 1, to: instance },
      { type: "FETCH_HISTORY", ...place, from: last - 1, to: instance },
      { type: "FETCH_HISTORY", ...place, from: last + 1, to: instance },
      { type: "FETCH_OFFER", ...place, rootsFrom: instance },
      { type: "FETCH_MANIFEST", ...place, ...checkpoint },
      { type: "FETCH_CHUNK", ...place, ...checkpoint, index: 0 },
      { type: "FETCH_LINKS", view: 0, regency: 0 },
    ];
    for (const question of questions) {
      member.parts.links.send(REMOVED, 0, [encodeMessage(question)]);
      await pass(0.4);
    }
    expect(new Set(got.filter((message) => newestIn(message) > last).map(({ type }) => type))).toEqual(new Set());
    expect(new Set(got.map(({ type }) => type))).toEqual(new Set(["STATUS", "HISTORY", "OFFER", "LINKS"]));
    expect(got.filter(({ type }) => type === "HISTORY").map(newestIn)).toContain(last);
  });

  it.each(
    variants(
      [
        { name: "more view changes followed", checkpointPeriod: 1_000, seconds: 3, furtherViews: 2 },
        { name: "the log was truncated", checkpointPeriod: 16, seconds: 15 },
      ],
      [{ name: "the log is still available", checkpointPeriod: 1_000, seconds: 3 }],
    ).map((each) => [each.name, each] as const),
  )(
    "retires on restart without executing anything after its removal, if it was down then and %s",
    async (_, options) => {
      const { pass, removed, last } = await afterRemoval(options);
      let executed = 0;
      removed.start();
      await pass(30, () => {
        executed = Math.max(executed, removed.executor?.applied.instance ?? 0);
        return removed.retired;
      });
      expect(removed.retired).toBe(true);
      expect(executed).toBeLessThanOrEqual(last);
    },
  );

  it("retires if the next view had only one batch, so that its link has taken the member beyond that view", async () => {
    const { world, pass, change, removed } = await startFive({ checkpointPeriod: 1_000, commands: 0 });
    removed.crash({ keep: "all", linger: false });
    await change({ type: "remove", id: REMOVED });
    await change({ type: "setAddress", id: 1, address: addressAt("elsewhere") });
    const chain = world.machines[0]?.host?.views.chain;
    expect(chain?.linkFrom(1)?.instance).toBe(chain?.firstInstanceOf(1));
    removed.start();
    await pass(30, () => removed.retired);
    expect(removed.retired).toBe(true);
  });
});
