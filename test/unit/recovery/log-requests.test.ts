/** A slow source of the log is compared with another, not with a fixed rate (protocol section 6, "Slow links"). */
import { expect, it } from "vitest";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { LogRequests, RANGE_INSTANCES } from "../../../server/recovery/log-requests.ts";
import { GENESIS } from "./history.ts";

const STEP_US = 50_000;
const PLACE = { view: 0, regency: 0 };

interface Setting {
  readonly batches: number;
  readonly batchBytes: number;
  /** Each member's rate. Member 0 is asked first. */
  readonly bytesPerS: (member: number, seconds: number) => number;
  /** The members below this one never finish an answer. */
  readonly faulty?: number;
  /** Shorter answers have no proof. */
  readonly provenFrom?: number;
  /** All connections break at this interval. */
  readonly resetUs?: number;
}

/** Fetches the batches as catch-up does. Returns the time taken, and the bytes received for each byte needed. */
function fetchLog({ batches, batchBytes, bytesPerS, faulty = 0, provenFrom = 1, resetUs }: Setting) {
  const f = Math.max(1, faulty);
  const members = Array.from({ length: 3 * f }, (_, id) => id);
  const batch = new Uint8Array(batchBytes);
  const sending = new Map<number, { readonly answer: MessageOf<"HISTORY">; sent: number }>();
  const arrived = new Set<number>();
  let nowUs = 0;
  const requests = new LogRequests({
    nowUs: () => nowUs,
    linkBytesPerSMin: 160_000,
    send(member, message) {
      if (message.type !== "FETCH_HISTORY" || sending.has(member)) return;
      const { from, to } = message;
      const answered = new Array<Uint8Array>(Math.min(to, batches) - from + 1).fill(batch);
      sending.set(member, {
        answer: { type: "HISTORY", ...PLACE, from, previous: GENESIS, batches: answered, proof: null },
        sent: 0,
      });
    },
  });
  const deliver = (): void => {
    for (const [member, transit] of sending) {
      const { answer } = transit;
      const bytes = (bytesPerS(member, nowUs / 1_000_000) * STEP_US) / 1_000_000;
      transit.sent += bytes;
      if (member < faulty || transit.sent < answer.batches.length * batchBytes) {
        requests.onProgress(member, { type: "HISTORY", bytes });
        continue;
      }
      sending.delete(member);
      if (!requests.answered(member, answer)) continue;
      if (answer.batches.length < provenFrom) requests.avoid(member, "its batches have no proof");
      else for (const at of answer.batches.keys()) arrived.add(answer.from + at);
    }
  };
  for (let next = 1; nowUs < 1_000_000_000; nowUs += STEP_US) {
    if (resetUs && nowUs % resetUs === 0) {
      sending.clear();
      for (const member of members) requests.connected(member);
    }
    deliver();
    while (arrived.has(next)) next++;
    if (next > batches) break;
    requests.expire();
    requests.review({ weakQuorum: f + 1 }, next);
    const open = [...requests.open.values()].filter(({ to }) => to >= next);
    const to = Math.min(next + RANGE_INSTANCES, ...open.map(({ from }) => from)) - 1;
    const [source] = requests.eligible(members.filter((member) => !requests.avoids(member)));
    if (to >= next && source !== undefined) requests.ask(source, PLACE, { from: next, to });
  }
  return { seconds: nowUs / 1_000_000, amplification: requests.receivedBytes / (batches * batchBytes) };
}

it.each([0, 20, 100_000, 1_000_000])(
  "a faulty peer that sends %i bytes a second without ever finishing delays log catch-up by only about a second",
  (rate) => {
    for (const batches of [1, 5, 200]) {
      const bytesPerS = (member: number): number => (member === 0 ? rate : 10_000_000);
      expect(fetchLog({ batches, batchBytes: 300, faulty: 1, bytesPerS }).seconds).toBeLessThan(1.4);
    }
  },
);

it.each([0, 20, 100_000])(
  "two faulty peers that send %i bytes a second without ever finishing delay log catch-up by only about two seconds",
  (rate) => {
    const bytesPerS = (member: number): number => (member < 2 ? rate : 10_000_000);
    expect(fetchLog({ batches: 5, batchBytes: 300, faulty: 2, bytesPerS }).seconds).toBeLessThan(2.5);
  },
);

it("log catch-up moves more batches away from a very slow peer if the first ones cannot be verified on their own", () => {
  const bytesPerS = (member: number): number => (member === 0 ? 20 : 10_000_000);
  expect(fetchLog({ batches: 5, batchBytes: 300, faulty: 1, provenFrom: 5, bytesPerS }).seconds).toBeLessThan(5);
});

it("log catch-up switches from a slow peer to a much faster one for large batches", () => {
  const bytesPerS = (member: number): number => (member === 0 ? 300_000 : 10_000_000);
  expect(fetchLog({ batches: 8, batchBytes: 500_000, bytesPerS }).seconds).toBeLessThan(2);
});

it.each([
  ["far below the minimum bandwidth", () => 10_000],
  ["that pauses for 3 s", (_: number, seconds: number) => (seconds % 20 < 17 ? 20_000 : 0)],
])("on a link %s, log catch-up downloads each batch only about once", (_, bytesPerS) => {
  expect(fetchLog({ batches: 40, batchBytes: 100_000, bytesPerS }).amplification).toBeLessThan(1.1);
});

it("log catch-up shrinks its requests until the answers complete on connections that keep resetting", () => {
  const { seconds } = fetchLog({ batches: 200, batchBytes: 10_000, bytesPerS: () => 20_000, resetUs: 20_000_000 });
  expect(seconds).toBeLessThan(200);
});
