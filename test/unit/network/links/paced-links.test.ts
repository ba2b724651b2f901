/** Flow control (protocol section 2), between two ends whose wire the test moves by hand. */

import { describe, expect, it } from "vitest";
import { sameBytes } from "../../../../protocol/base/bytes.ts";
import { LINK_QUEUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { encodeMessage } from "../../../../protocol/ordering/messages.ts";
import { MESSAGE_BYTES_MAX } from "../../../../server/network/links/frames.ts";
import { PacedLinks } from "../../../../server/network/links/paced-links.ts";
import { encodeRecord } from "../../../../server/network/links/pieces.ts";
import { SendWindow } from "../../../../server/network/links/send-window.ts";
import { IGNORED_LINK_EVENTS, NO_LINKS } from "../../../support/network-stubs.ts";
import { randomBytes } from "../../../support/random.ts";

const PLACE = { view: 0, regency: 0 };
const BODY = randomBytes(300_000);
const VOTE = encodeMessage({ type: "ASK", ...PLACE });
const CHUNK = encodeMessage({ type: "CHUNK", ...PLACE, instance: 1, root: "r".repeat(32), index: 0, chunk: BODY });
const propose = (instance: number, batch: Uint8Array = BODY) =>
  encodeMessage({ type: "PROPOSE", ...PLACE, instance, batch, envelopes: [] });

function pair() {
  const timers: { us: number; run: () => void }[] = [];
  const clock = {
    us: 0,
    nowUs: () => clock.us,
    defer: () => undefined,
    at(us: number, run: () => void) {
      timers.push({ us, run });
      return () => undefined;
    },
  };
  const end = () => {
    const seen = {
      wire: [] as Uint8Array[],
      messages: [] as Uint8Array[],
      faults: [] as string[],
      progress: [] as unknown[],
    };
    const nothing = () => undefined;
    const links = new PacedLinks(
      {
        ...IGNORED_LINK_EVENTS,
        onMessage: (_, payload) => seen.messages.push(payload),
        onProgress: (_, { type }) => seen.progress.push(type),
        onConnected: nothing,
        onDisconnected: nothing,
        onFault: nothing,
      },
      clock,
    ).over({
      ...NO_LINKS,
      send: (_, payload) => seen.wire.push(payload),
      flush: nothing,
      punish: (_, code) => seen.faults.push(code),
      connected: () => [0],
      knows: () => true,
      queuedBytes: () => 0,
      close: async () => undefined,
    });
    links.events.onConnected(0);
    return { links, ...seen };
  };
  const [a, b] = [end(), end()];
  const deliver = () => {
    while (a.wire.length > 0) {
      for (const payload of a.wire.splice(0)) b.links.events.onMessage(0, payload);
      b.links.flush();
      for (const payload of b.wire.splice(0)) a.links.events.onMessage(0, payload);
      for (const { us, run } of timers.splice(0)) {
        clock.us = Math.max(clock.us, us);
        run();
      }
    }
  };
  /** The positions in `sent` of what arrives. */
  const order = (sent: Uint8Array[], before = () => {}) => {
    for (const payload of sent) a.links.send(0, payload);
    before();
    deliver();
    return b.messages.splice(0).map((message) => sent.findIndex((payload) => sameBytes(payload, message)));
  };
  return { a, b, clock, timers, deliver, order };
}

describe("flow-controlled links between replicas", () => {
  it("let a vote overtake large messages, and a proposal overtake a checkpoint chunk", () => {
    const { order, a, b } = pair();
    expect(order([CHUNK, propose(1, BODY.subarray(0, 20_000)), propose(2), VOTE])).toEqual([3, 1, 0, 2]);
    expect(new Set(b.progress)).toEqual(new Set(["CHUNK", "PROPOSE"]));
    expect(a.links.queuedBytes(0)).toBe(0);
    expect(a.links.traffic(0).sentBytes).toBe(b.links.traffic(0).receivedBytes);
  });

  it("drop a duplicate message only while the original is in flight", () => {
    const { order } = pair();
    const otherEnd = propose(1, Buffer.concat([BODY.subarray(0, -1), Uint8Array.of(~(BODY.at(-1) ?? 0))]));
    expect(order([propose(1), propose(1), otherEnd, propose(1)])).toEqual([0, 2]);
    expect(order([propose(1)])).toEqual([0]);
  });

  it("send a large message unfragmented on a fast link, and still report progress while it arrives", () => {
    const { order, a, b } = pair();
    order(Array.from({ length: 10 }, (_, instance) => propose(instance)));
    a.links.send(0, CHUNK);
    expect(a.wire.map(({ length }) => length)).toEqual([6, CHUNK.length]);
    b.progress.length = 0;
    for (const payload of a.wire) {
      b.links.events.onProgress(0, { type: null, bytes: 1 });
      b.links.events.onMessage(0, payload);
    }
    expect(b.progress).toEqual(["CHUNK"]);
  });

  it("discard a partly transferred message on reconnect", () => {
    const { order, a, b } = pair();
    a.links.send(0, CHUNK);
    for (const payload of a.wire.splice(0).slice(0, 3)) b.links.events.onMessage(0, payload);
    for (const { links } of [a, b]) {
      links.events.onDisconnected(0);
      links.events.onConnected(0);
    }
    expect(order([CHUNK])).toEqual([0]);
  });

  it("drop proposals that have been queued for 10 s, except the two newest", () => {
    const { order, clock } = pair();
    const proposals = [1, 2, 3, 4, 5].map((instance) => propose(instance));
    expect(
      order(proposals, () => {
        clock.us += 10_000_000;
      }),
    ).toEqual([0, 3, 4]);
  });

  /** Links whose first piece took 80 ms, and whose next ones took `tookMs`. */
  function afterOneProposal(tookMs: number) {
    const links = pair();
    const { a, b, clock, timers } = links;
    a.links.send(0, propose(1));
    for (let waitMs = 80; a.links.queuedBytes(0) > 0; waitMs = tookMs) {
      clock.us += waitMs * 1_000;
      for (const payload of a.wire.splice(0)) b.links.events.onMessage(0, payload);
      b.links.flush();
      for (const payload of b.wire.splice(0)) a.links.events.onMessage(0, payload);
      for (const { run } of timers.splice(0)) run();
    }
    clock.us += 1_000_000;
    a.links.send(0, propose(2));
    const sentBytes = () => a.wire.reduce((sum, { length }) => sum + length, 0);
    return { sentBytes, windowBytes: a.links.traffic(0).windowBytes ?? 0, ...links };
  }

  it("send a full congestion window at once if they have seen no queueing delay", () => {
    const { sentBytes, windowBytes } = afterOneProposal(80);
    expect(sentBytes()).toBeGreaterThanOrEqual(Math.min(windowBytes, BODY.length));
  });

  it("pace a congestion window over time on a saturated link, without waiting for acknowledgements", () => {
    const { sentBytes, windowBytes, clock, timers } = afterOneProposal(150);
    expect(sentBytes()).toBeLessThan(windowBytes / 2);
    for (let timer = timers.shift(); timer; timer = timers.shift()) {
      clock.us = timer.us;
      timer.run();
    }
    expect(sentBytes()).toBeGreaterThanOrEqual(windowBytes);
  });

  it("hold back proposals but not checkpoint chunks while a peer is throttled, and deliver them afterwards", () => {
    const { order, a, b, deliver } = pair();
    a.links.throttle(0, 20_000);
    expect(order([propose(1), CHUNK])).toEqual([1]);
    a.links.throttle(0, null);
    deliver();
    expect(b.messages).toHaveLength(1);
  });

  it("do not let a short unacknowledged message keep a larger buffer alive", () => {
    const { a } = pair();
    const forward = encodeMessage({ type: "FORWARD", ...PLACE, request: BODY.subarray(0, 100), envelope: VOTE });
    a.links.send(0, Buffer.concat([forward, BODY]).subarray(0, forward.length));
    expect(a.wire.at(-1)?.buffer.byteLength).toBe(forward.length);
  });

  it("disconnect a peer that acknowledges nothing once its send queue is full", () => {
    const { a } = pair();
    for (let at = 0; at * BODY.length <= LINK_QUEUE_BYTES_MAX; at++) a.links.send(0, propose(at));
    expect(a.faults).toEqual(["LINK_QUEUE"]);
  });

  it("count the memory of short messages that a peer does not acknowledge, and not only their bytes", () => {
    const { a } = pair();
    const request = new Uint8Array(300);
    for (let at = 0; a.faults.length === 0 && at < LINK_QUEUE_BYTES_MAX / (3 * request.length); at++) {
      new DataView(request.buffer).setUint32(0, at);
      a.links.send(0, encodeMessage({ type: "FORWARD", ...PLACE, request, envelope: new Uint8Array() }));
    }
    expect(a.faults).toEqual(["LINK_QUEUE"]);
  });

  const header = (size: number) => encodeRecord({ type: "CHUNK", size });
  const start = CHUNK.subarray(0, 100);
  it.each([
    ["acknowledges what was not sent", [encodeRecord({ type: "acknowledgement", count: 1 })]],
    ["announces a message above the size limit", [header(MESSAGE_BYTES_MAX + 1)]],
    ["sends a truncated fragment header", [header(1).subarray(0, 3)]],
    ["sends more bytes than the announced message size", [header(150), start, header(150), start]],
    ["changes a message's size between fragments", [header(300), start, header(200), start]],
    ["sends an empty fragment", [header(300), start, header(300), new Uint8Array()]],
    ["fragments a vote, which must be sent whole", [Uint8Array.of(0xff, 2, 0, 0, 1, 0)]],
  ])("disconnect a peer that %s", (_, payloads) => {
    const { b } = pair();
    for (const payload of payloads) b.links.events.onMessage(0, payload);
    expect(b).toMatchObject({ faults: ["LINK_LENGTH"], messages: [] });
  });
});

describe("the congestion window between replicas", () => {
  it.each([
    [1, 1],
    [20, 1],
    [20, 200],
    [1_000, 100],
  ])(
    "saturates a link that slows tenfold to %d Mbit/s (%d ms round trip), with little queueing delay",
    (mbit, roundTripMs) => {
      const window = new SendWindow();
      const acknowledgements: number[] = [];
      let [nowUs, freeUs, sent, queuedUs] = [0, 0, 0, 0];
      while (nowUs < 45e6) {
        for (let bytes = window.room(nowUs); bytes > 0; bytes = window.room(nowUs)) {
          window.sent(bytes, nowUs);
          freeUs = Math.max(freeUs, nowUs) + (bytes * 8) / (nowUs < 3e6 ? 10 * mbit : mbit);
          acknowledgements.push(freeUs + roundTripMs * 1_000);
          if (nowUs < 15e6) continue;
          sent += bytes;
          queuedUs = Math.max(queuedUs, freeUs - nowUs);
        }
        if (window.dueUs > nowUs && window.dueUs < (acknowledgements[0] ?? Number.POSITIVE_INFINITY)) {
          nowUs = window.dueUs;
          continue;
        }
        nowUs = acknowledgements.shift() ?? Number.NaN;
        window.acknowledged(nowUs);
      }
      expect((sent * 8) / 30e6 / mbit).toBeGreaterThan(0.95);
      expect(queuedUs / 1_000).toBeLessThan(300 + roundTripMs);
    },
  );

  function windowAfter(roundTripsS: number[]) {
    const window = new SendWindow();
    let nowUs = 0;
    for (const seconds of roundTripsS) {
      let pieces = 0;
      for (; window.room(nowUs) > 0; pieces++) window.sent(window.room(nowUs), nowUs);
      nowUs += seconds * 1e6;
      for (; pieces > 0; pieces--) window.acknowledged(nowUs);
    }
    return window.bytes;
  }

  it("opens on a link whose every round trip takes seconds", () => {
    expect(windowAfter([10, 10, 10, 10])).toBeGreaterThan(400_000);
  });

  it.each([[[30]], [[0.1, 10, 10, 10]]])("does not take a pause or a queue for distance: %j s", (roundTripsS) => {
    expect(windowAfter(roundTripsS)).toBeLessThan(20_000);
  });
});
