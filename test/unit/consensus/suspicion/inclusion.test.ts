// Tier: slow-unit
/** The inclusion rule, and that a correct leader meets it (protocol section 5, "Inclusion"). */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { Inclusion } from "../../../../server/consensus/suspicion/inclusion.ts";
import { clientOf, confirm, PRIORITY, requestOf } from "../queue/queue-model.ts";

const T_US = 1_000_000;
const PRIORITY_BATCH = { requestsMax: 4_000, bytesMax: 166_000 };

function watching({ small = true, rank = 1 }) {
  const inclusion = new Inclusion({ graceUs: T_US, priorityBatch: PRIORITY_BATCH, executionLagMax: 0 });
  const waiting = [{ arrivedUs: 0, sinceUs: T_US, place: { small, rank: 1, backlog: rank, bytes: 0, accounts: 1 } }];
  return { inclusion, isMissed: (accounts = 1) => inclusion.isMissed(waiting, { accounts, fetchUs: 0 }) };
}

describe("the number of batches that may pass a confirmed request", () => {
  it.each([
    { what: "if no other account waits", small: true, accounts: 1, rank: 1, batches: 3 },
    { what: "if nine other accounts wait", small: true, accounts: 10, rank: 1, batches: 3 },
    { what: "if more accounts wait than one priority batch holds", small: true, accounts: 100, rank: 1, batches: 6 },
    { what: "if it is 20th in its account, and nine others wait", small: true, accounts: 10, rank: 20, batches: 9 },
    { what: "if it is large, and one other account waits", small: false, accounts: 2, rank: 1, batches: 24 },
  ])("is $batches $what", ({ small, accounts, rank, batches }) => {
    const { inclusion, isMissed } = watching({ small, rank });
    let count = 0;
    while (!isMissed(accounts)) inclusion.decided(2 * T_US + ++count);
    expect(count).toBe(batches + 1);
  });

  it("does not shrink when the other accounts have been served", () => {
    const { inclusion, isMissed } = watching({});
    isMissed(100);
    for (let count = 1; count <= 6; count++) inclusion.decided(2 * T_US + count);
    expect(isMissed(1)).toBe(false);
  });

  it("counts neither batches within the grace period nor those of an earlier leader", () => {
    const { inclusion, isMissed } = watching({});
    isMissed();
    const decide = (fromUs: number): boolean => {
      for (let at = 1; at <= 10; at++) inclusion.decided(fromUs + at);
      return isMissed();
    };
    expect([decide(2 * T_US - 10), decide(2 * T_US)]).toEqual([false, true]);
    inclusion.leaderChanged(3 * T_US);
    expect([decide(3 * T_US), decide(4 * T_US)]).toEqual([false, true]);
  });
});

it("a correct leader includes every overdue request in a batch before its deadline, under any backlog", async () => {
  const account = fc.record({
    pending: fc.integer({ min: 1, max: 30 }),
    sizes: fc.array(fc.constantFrom(100, 1_300, 5_000, 300_000), { minLength: 1, maxLength: 3 }),
    urgent: fc.boolean(),
  });
  const limits = fc.record({ requestsMax: fc.constantFrom(1, 10, 4_000), bytesMax: fc.constantFrom(48_000, 4e6) });
  const property = fc.property(fc.array(account, { minLength: 1, maxLength: 12 }), limits, (accounts, batch) => {
    const queue = new RequestQueue();
    const priorityBatch = { ...PRIORITY_BATCH, requestsMax: batch.requestsMax };
    const inclusion = new Inclusion({ graceUs: T_US, priorityBatch, executionLagMax: 0 });
    const fetchUs = Math.max(...accounts.flatMap(({ sizes }) => sizes)) * PRIORITY.usPerByte;
    let sequence = 0;
    for (let nowUs = T_US; nowUs < 100 * T_US; nowUs += T_US / 2) {
      for (const [client, { pending, sizes, urgent }] of accounts.entries()) {
        while (queue.pendingOf(clientOf(client)) < pending) {
          const request = requestOf(client, ++sequence, sizes[sequence % sizes.length] as number);
          queue.add(request, new Uint8Array(100), 0, nowUs);
          if (urgent) confirm(queue, [request], nowUs);
        }
      }
      expect(inclusion.isMissed(queue.confirmed(), { accounts: queue.urgentAccounts, fetchUs })).toBe(false);
      const taken = queue.take({ ...batch, overheadBytes: 4, nowUs, timestampMs: 0, priority: PRIORITY });
      const requests = taken.map(({ request }) => request);
      queue.decided(requests, nowUs);
      queue.executed({ requests, costs: new Map(), timestampMs: 0 }, nowUs);
      inclusion.decided(nowUs + 1);
    }
  });
  await fc.assert(property, { numRuns: 40 });
});
