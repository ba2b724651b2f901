/** Timeouts tell a slow link from a silent or trickling member (protocol section 6, "Slow links"). */
import { describe, expect, it } from "vitest";
import type { Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import { AnswerTimeout } from "../../../server/recovery/answer-timeout.ts";
import { LogRequests } from "../../../server/recovery/log-requests.ts";
import { cluster, flipped, lying } from "./cluster.ts";
import { GENESIS } from "./history.ts";
import type { Peer } from "./peer.ts";
import type { Run } from "./run.ts";

const TICK_US = 100_000;
const PLACE = { view: 0, regency: 0 };

it.each([
  { sends: "nothing", type: "CHUNK", bytes: 0, seconds: 1 },
  { sends: "other messages", type: "PROPOSE", bytes: 10_000, seconds: 1 },
  { sends: "single bytes", type: "CHUNK", bytes: 1, seconds: 1.1 },
  { sends: "an endless answer", type: "CHUNK", bytes: 10_000, seconds: 11 },
  { sends: "endless frames", type: null, bytes: 10_000, seconds: 11 },
] as const)("a member that sends $sends is given up after $seconds s", ({ type, bytes, seconds }) => {
  let nowUs = 0;
  const clock = { nowUs: () => nowUs, linkBytesPerSMin: 100_000 };
  const timeout = new AnswerTimeout(clock, { type: "CHUNK", bytesMax: 1_000_000, silenceUs: 1_000_000 });
  while (!timeout.expired && nowUs < 60_000_000) {
    nowUs += TICK_US;
    timeout.onProgress({ type, bytes });
  }
  expect(nowUs / 1_000_000).toBe(seconds);
});

describe("a range of the log", () => {
  const answer = (from: number): MessageOf<"HISTORY"> => {
    return { type: "HISTORY", ...PLACE, from, previous: GENESIS, batches: [new Uint8Array(2_000_000)], proof: null };
  };

  it.each([
    { name: "stays with a member at the least bandwidth", bytesPerS: 480_000, quicker: false, stays: true },
    { name: "is taken from it if another was far quicker", bytesPerS: 480_000, quicker: true, stays: false },
    { name: "is taken from a member that leaves the link idle", bytesPerS: 160_000, quicker: false, stays: false },
  ])("$name", ({ bytesPerS, quicker, stays }) => {
    let nowUs = 0;
    const requests = new LogRequests({ nowUs: () => nowUs, linkBytesPerSMin: 160_000, send: () => undefined });
    if (quicker) {
      requests.ask(0, PLACE, { from: 1, to: 1 });
      requests.answered(0, answer(1));
    }
    requests.ask(1, PLACE, { from: 2, to: 9 });
    for (; nowUs < 6_000_000; nowUs += TICK_US) {
      requests.onProgress(1, { type: "HISTORY", bytes: bytesPerS / 10 });
      requests.expire();
      requests.replaceSlow({ n: 4 });
    }
    expect([requests.open.has(1), requests.avoids(1)]).toEqual([stays, !stays]);
    expect(requests.answered(1, answer(2)), "a late answer is used").toBe(true);
  });
});

/** Limits the peer's chunks to 100 KB/s. Returns what `Run.until` must call to deliver them. */
function throttle(peer: Peer): (run: Run) => void {
  const queue: MessageOf<"CHUNK">[] = [];
  let sent = 0;
  peer.options.lie = lying("CHUNK", (message): Message | null => {
    queue.push(message);
    return null;
  });
  return (run) => {
    const [first] = queue;
    if (!first) return;
    run.input({ type: "progress", from: peer.id, progress: { type: "CHUNK", bytes: 10_000 } });
    sent += 10_000;
    if (sent < first.chunk.length) return;
    sent = 0;
    queue.shift();
    run.deliver(peer.id, first);
  };
}

describe("a slow donor", () => {
  const same = { checkpoints: [400] };

  it("is overtaken by a member with the same chunks", () => {
    const { run, peers } = cluster(1, [same, same, same]);
    expect(run.until(6, throttle(peers[0] as Peer)).right).toBe(true);
    expect(run.donors).toEqual([0]);
    expect(run.of("computeRoot"), "the checkpoint's own root was confirmed").toEqual([]);
  });

  it.each([
    ["silent", lying("CHUNK", () => null), []],
    ["lying", lying("CHUNK", (m) => ({ ...m, chunk: flipped(m.chunk) })), ["1 CHUNK_DIGEST"]],
  ])("is asked once for each chunk, also for those of a %s secondary source", (_, lie, blamed) => {
    const { run, peers, history } = cluster(1, [same, { ...same, lie }, { down: true }]);
    expect(run.until(45, throttle(peers[0] as Peer)).right).toBe(true);
    expect(peers[0]?.count("FETCH_CHUNK")).toBe(history.image(400).chunks.length);
    expect([run.dropped, run.blamed]).toEqual([[], blamed]);
  });
});
