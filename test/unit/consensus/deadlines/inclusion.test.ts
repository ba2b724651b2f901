/** The inclusion deadline, and that a correct leader meets it (protocol section 5, "Deadlines"). */
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Confirmed, Inclusion } from "../../../../server/consensus/deadlines/inclusion.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { clientOf, confirm, requestOf } from "../queue/queue-model.ts";

const T_US = 1_000_000;
const M_US = 12 * T_US;
const PRIORITY_BATCH = { requestsMax: 4_000, bytesMax: 166_000 };

function watching(bytes: number, rank = 1) {
  const inclusion = new Inclusion({ graceUs: T_US, transferUsMax: M_US, priorityBatch: PRIORITY_BATCH });
  const waiting: Confirmed[] = [{ request: requestOf(0, 1, bytes), arrivedUs: 0, sinceUs: T_US, rank }];
  /** Decides batches of these accounts after the grace. Returns how many it takes to miss the deadline. */
  const batchesUntilMissed = (accounts: number): number => {
    const served = Array.from({ length: accounts }, (_, at) => clientOf(at + 1));
    let count = 0;
    while (!inclusion.judge(waiting, null, 0).missed) inclusion.passed(2 * T_US + ++count, null, served);
    return count;
  };
  return { inclusion, waiting, batchesUntilMissed };
}

describe("the leader's deadline for including a pending request in a batch", () => {
  const MISSES = [
    { what: "empty batches", bytes: 100, accounts: 0, rank: 1, batches: 4 },
    { what: "batches that serve nine other clients", bytes: 100, accounts: 9, rank: 1, batches: 4 },
    {
      what: "batches that serve 100 other clients, too many for one batch of overdue requests",
      bytes: 100,
      accounts: 100,
      rank: 1,
      batches: 7,
    },
    {
      what: "batches that serve nine other clients, if the request is 20th in its client's backlog",
      bytes: 100,
      accounts: 9,
      rank: 20,
      batches: 10,
    },
    {
      what: "batches that serve two other clients, if the request is large",
      bytes: 10_000,
      accounts: 2,
      rank: 1,
      batches: 25,
    },
  ];
  for (const { what, bytes, accounts, rank, batches } of MISSES) {
    it(`is missed after ${batches} ${what}`, () => {
      expect(watching(bytes, rank).batchesUntilMissed(accounts)).toBe(batches);
    });
  }

  it("counts neither batches within the grace period nor those of an earlier leader", () => {
    const { inclusion, waiting } = watching(100);
    const decide = (fromUs: number): boolean => {
      for (let at = 1; at <= 10; at++) inclusion.passed(fromUs + at, null, []);
      return inclusion.judge(waiting, null, 0).missed;
    };
    expect([decide(2 * T_US - 10), decide(2 * T_US)]).toEqual([false, true]);
    inclusion.leaderChanged(3 * T_US);
    expect([decide(3 * T_US), decide(4 * T_US)]).toEqual([false, true]);
  });

  it.each([
    ["is extended only once for the transfer time of batches that skip a small request", 100, 9 * T_US + 4 * T_US],
    ["is extended for the transfer time of each batch that skips a large request", 10_000, Number.POSITIVE_INFINITY],
  ])("%s", (_, bytes, untilUs) => {
    const { inclusion, waiting } = watching(bytes);
    inclusion.passed(9 * T_US, { fromUs: 0, untilUs: M_US }, [clientOf(1)]);
    const running = { fromUs: 9 * T_US, untilUs: 9 * T_US + M_US };
    expect(inclusion.judge(waiting, running, 0).transferUntilUs).toBe(untilUs);
  });
});

it("a correct leader includes every overdue request in a batch before its deadline, under any backlog", () => {
  const account = fc.record({
    pending: fc.integer({ min: 1, max: 30 }),
    sizes: fc.array(fc.constantFrom(100, 1_300, 5_000, 300_000), { minLength: 1, maxLength: 3 }),
    urgent: fc.boolean(),
  });
  const limits = fc.record({ requestsMax: fc.constantFrom(1, 10, 4_000), bytesMax: fc.constantFrom(48_000, 4e6) });
  const property = fc.property(fc.array(account, { minLength: 1, maxLength: 12 }), limits, (accounts, batch) => {
    const queue = new RequestQueue();
    const priorityBatch = { ...PRIORITY_BATCH, requestsMax: batch.requestsMax };
    const inclusion = new Inclusion({ graceUs: T_US, transferUsMax: M_US, priorityBatch });
    let sequence = 0;
    for (let nowUs = T_US; nowUs < 100 * T_US; nowUs += T_US / 2) {
      for (const [client, { pending, sizes, urgent }] of accounts.entries()) {
        while (queue.pendingOf(clientOf(client)) < pending) {
          const request = requestOf(client, ++sequence, sizes[sequence % sizes.length] as number);
          queue.add(request, new Uint8Array(100), 0, nowUs);
          if (urgent) confirm(queue, [request], nowUs);
        }
      }
      expect(inclusion.judge(queue.confirmed(), null, 0).missed).toBe(false);
      const priority = { beforeUs: nowUs - T_US / 2, bytesMax: priorityBatch.bytesMax };
      const taken = queue.take({ ...batch, overheadBytes: 4, nowUs, timestampMs: 0, priority });
      const requests = taken.map(({ request }) => request);
      queue.decided(requests, nowUs);
      queue.executed({ requests, costs: new Map(), timestampMs: 0 }, nowUs);
      inclusion.passed(
        nowUs + 1,
        null,
        requests.map(({ client }) => client),
      );
    }
  });
  fc.assert(property, { numRuns: 40 });
});
