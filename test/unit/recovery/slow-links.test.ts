/** Timeouts tell a slow link from a silent or trickling member (protocol section 6, "Slow links"). */
import { describe, expect, it } from "vitest";
import type { Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import { AnswerTimeout, SILENCE_US } from "../../../server/recovery/answer-timeout.ts";
import { cluster, flipped, lying } from "./cluster.ts";
import type { Peer } from "./peer.ts";
import type { Run } from "./run.ts";

const TICK_US = 100_000;

const SENDERS = [
  { sends: "nothing", type: "CHUNK", bytes: 0, seconds: 5 },
  { sends: "only unrelated proposals", type: "PROPOSE", bytes: 10_000, seconds: 5 },
  { sends: "an answer that never ends", type: "CHUNK", bytes: 10_000, seconds: 15 },
  { sends: "endless data of unknown type", type: null, bytes: 10_000, seconds: 15 },
  { sends: "the chunk byte by byte", type: "CHUNK", bytes: 1, seconds: null },
  { sends: "a long answer to an earlier request", type: "HISTORY", bytes: 10_000, seconds: null },
] as const;
for (const { sends, type, bytes, seconds } of SENDERS) {
  const verdict = seconds === null ? "does not time out within a minute" : `times out after ${seconds} s`;
  it(`a request for a checkpoint chunk ${verdict} if the peer sends ${sends}`, () => {
    let nowUs = 0;
    const timeout = new AnswerTimeout({ nowUs: () => nowUs }, { type: "CHUNK", bytesMax: 1_000_000 });
    while (timeout.silentUs < SILENCE_US && nowUs < 60_000_000) {
      nowUs += TICK_US;
      timeout.onProgress({ type, bytes });
    }
    expect(nowUs / 1_000_000).toBe(seconds ?? 60);
  });
}

/**
 * Limits the peer's chunks to `bytesPerS`, which may depend on the time. Returns what `Run.until` must call to deliver
 * them.
 */
function throttle(peer: Peer, bytesPerS = (_seconds: number) => 100_000): (run: Run) => void {
  const queue: MessageOf<"CHUNK">[] = [];
  let sent = 0;
  peer.options.lie = lying("CHUNK", (message): Message | null => {
    if (!queue.some(({ index }) => index === message.index)) queue.push(message);
    return null;
  });
  return (run) => {
    const [first] = queue;
    if (!first) return;
    const bytes = (bytesPerS(run.nowUs / 1_000_000) * TICK_US) / 1_000_000;
    run.input({ type: "progress", from: peer.id, progress: { type: "CHUNK", bytes } });
    sent += bytes;
    if (sent < first.chunk.length) return;
    sent = 0;
    queue.shift();
    run.deliver(peer.id, first);
  };
}

describe("state transfer from a slow peer", () => {
  const same = { checkpoints: [400] };

  it("also fetches checkpoint chunks from a faster member that has the same ones", () => {
    const { run, peers } = cluster(1, [same, same, same]);
    expect(run.until(6, throttle(peers[0] as Peer)).right).toBe(true);
    expect(run.donors).toEqual([0]);
    expect(run.of("computeRoot"), "the checkpoint's own root was confirmed").toEqual([]);
  });

  it.each([
    ["silent", lying("CHUNK", () => null), []],
    ["lying", lying("CHUNK", (m) => ({ ...m, chunk: flipped(m.chunk) })), ["1 CHUNK_DIGEST"]],
  ])("asks that peer exactly once for each checkpoint chunk if the second source is %s", (_, lie, blamed) => {
    const { run, peers, history } = cluster(1, [same, { ...same, lie }, { down: true }]);
    expect(run.until(45, throttle(peers[0] as Peer)).right).toBe(true);
    expect(peers[0]?.count("FETCH_CHUNK")).toBe(history.image(400).chunks.length);
    expect([run.dropped, run.blamed]).toEqual([[], blamed]);
  });
});

/** Keeps the correct members from having a common checkpoint, which would be preferred to a false one. */
const earlier = { checkpoints: [390] };

describe("state transfer from an extremely slow peer", () => {
  const same = { checkpoints: [400] };
  const unlike = { ...same, extra: Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`k${at}.`, "x"])) };

  it.each([
    ["chunks that the others have too", same],
    ["chunks that no other member has", unlike],
  ])("is delayed by only seconds if the peer's checkpoint has %s", (_, donor) => {
    const { run, peers } = cluster(1, [donor, same, earlier]);
    expect(
      run.until(
        11,
        throttle(peers[0] as Peer, () => 10),
      ).right,
    ).toBe(true);
  });

  it.each([
    ["its list of chunks (manifest)", "MANIFEST", 1, 21],
    ["a chunk that never ends", "CHUNK", 1_000, 71],
  ] as const)("switches to another peer while the slow one sends %s", (_, type, bytes, seconds) => {
    const { run } = cluster(1, [{ ...unlike, lie: lying(type, () => null) }, same, earlier]);
    run.until(seconds, () => run.input({ type: "progress", from: 0, progress: { type, bytes } }));
    expect([run.right, run.dropped]).toEqual([true, ["0 SLOW"]]);
  });
});

describe("a slow donor of a false checkpoint is replaced", () => {
  const same = { checkpoints: [400] };
  const extra = Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`k${String(at).padStart(2, "0")}.`, "x"]));

  it.each([
    ["sends nearly all of it quickly, and the rest byte by byte", (seconds: number) => (seconds < 3 ? 1_000_000 : 10)],
    ["halves its rate again and again", (seconds: number) => 250_000 * 2 ** (-seconds / 5)],
  ])("within a minute and one comparison if it %s", (_, bytesPerS) => {
    const { run, peers } = cluster(1, [{ ...same, extra }, same, earlier]);
    expect(run.until(67, throttle(peers[0] as Peer, bytesPerS)).right).toBe(true);
    expect(run.dropped).toEqual(["0 SLOW"]);
  });

  it("when the other members become fast, although they were slow when first measured", () => {
    const { run, peers } = cluster(1, [{ ...same, extra }, same, earlier]);
    const others = (seconds: number): number => (seconds < 130 ? 12_000 : 20_000_000);
    const deliveries = peers.map((peer) => throttle(peer, peer.id === 0 ? () => 6_000 : others));
    run.until(280, () => {
      for (const deliver of deliveries) deliver(run);
    });
    expect([run.right, run.dropped]).toEqual([true, ["0 SLOW"]]);
  });
});

describe("state transfer when all members are equally slow", () => {
  const transfer = (bytesPerS: (seconds: number) => number) => {
    const { run, peers, history } = cluster(1, []);
    const deliveries = peers.map((peer) => throttle(peer, bytesPerS));
    run.until(1_000, () => {
      for (const deliver of deliveries) deliver(run);
    });
    expect(run.right).toBe(true);
    return { run, chunks: history.image(400).chunks.length };
  };

  it("keeps fetching from the first peer, and requests at most one chunk twice", () => {
    const { run, chunks } = transfer(() => 4_000);
    expect(run.dropped).toEqual([]);
    expect(run.sent("FETCH_CHUNK").length).toBeLessThanOrEqual(chunks + 1);
  });

  it("completes despite pauses longer than the initial silence timeout", () => {
    const { run } = transfer((seconds) => (seconds % 10 < 2 ? 50_000 : 0));
    expect(run.dropped.filter((drop) => !drop.endsWith("STALLED"))).toEqual([]);
    expect(run.dropped.length).toBeLessThanOrEqual(4);
  });
});

describe("a checkpoint that all members have", () => {
  const same = { checkpoints: [400] };

  it("is preferred to a false one, and fetched from all of them, each chunk once", () => {
    const { run, peers, history } = cluster(2, [
      { ...same, extra: { evil: "1" } },
      same,
      same,
      same,
      { down: true },
      { down: true },
    ]);
    expect([run.until(5).right, run.donors, run.of("computeRoot")]).toEqual([true, [1], []]);
    const { length } = history.image(400).chunks;
    const sent = peers.slice(1, 4).map((peer) => peer.count("FETCH_CHUNK"));
    expect(sent.reduce((sum, count) => sum + count)).toBe(length);
    expect(sent.filter((count) => count > 0)).toHaveLength(Math.min(3, Math.ceil(length / 2)));
  });

  it("is not delayed by a second because one of them is silent", () => {
    const { run } = cluster(1, [same, { ...same, lie: lying("CHUNK", () => null) }, same]);
    expect(run.until(1).right).toBe(true);
  });
});
