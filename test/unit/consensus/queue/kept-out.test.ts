/** When a queue of requests that no other member has makes a replica cautious (protocol section 4, "Cautious mode"). */
import { expect, test } from "vitest";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { clientOf, forwardOverdue, requestOf } from "./queue-model.ts";

const BYTES = 16 * 1024;
const NOW_US = 1_500_000;

const CASES = [
  { name: "does not restrict its proposals while that client is being served", served: 1, fill: 1, cautious: false },
  {
    name: "proposes only requests that peers have if only other clients are served",
    served: 2,
    fill: 1,
    cautious: true,
  },
  {
    name: "proposes only requests that peers have if that client leaves others no room",
    served: 1,
    fill: 3,
    cautious: true,
  },
];
for (const { name, served, fill, cautious } of CASES) {
  test(`with its queue full of one client's requests that no peer has, a replica ${name}`, () => {
    const queue = new RequestQueue();
    let sequence = 0;
    while (queue.pendingCost < fill * queue.capacity) queue.add(requestOf(1, ++sequence, BYTES), EMPTY, 0, 0);
    const ordered = Array.from({ length: sequence }, (_, at) => requestOf(served, sequence + 1 + at, BYTES));
    queue.decided(ordered, NOW_US);
    expect(queue.room({ client: clientOf(1), bytes: BYTES, cost: BYTES, lot: 0 }, "client")).toBe(false);
    forwardOverdue(queue, NOW_US, 2 * NOW_US);
    expect(queue.keptOutByUnseen(NOW_US)).toBe(cautious);
  });
}
