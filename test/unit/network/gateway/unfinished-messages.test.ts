/** What the real parser of `ws` is charged for (protocol section 8). This guards the use of its private fields. */
import type { Writable } from "node:stream";
import { expect, test } from "vitest";
import * as ws from "ws";
import { BUFFER_BYTES, heldBytes, UnfinishedMessages } from "../../../../server/network/gateway/unfinished-messages.ts";

const { Receiver } = ws as unknown as { Receiver: new (options: { isServer: boolean }) => Writable };
const HEADER_BYTES = 8;
const [WHOLE, FIRST, MIDDLE, LAST] = [0x82, 0x02, 0x00, 0x80];

function frame(kind: number, bytes: number): number[] {
  return [kind, 0xfe, bytes >> 8, bytes & 0xff, 1, 2, 3, 4, ...new Uint8Array(bytes)];
}

const large = frame(WHOLE, 60_000);
const small = frame(WHOLE, 4_000);
const header = small.slice(0, HEADER_BYTES);

test.each<[string, number[][], { bytes: number; buffers: number }]>([
  ["nothing for whole messages", [[...large, ...small], small], { bytes: 0, buffers: 0 }],
  ["nothing for a finished message in fragments", [frame(FIRST, 2_000), frame(LAST, 2_000)], { bytes: 0, buffers: 0 }],
  ["the reads of a partial message", [small.slice(0, 1_448), small.slice(1_448, 2_896)], { bytes: 2_896, buffers: 2 }],
  ["the whole read that one byte pins", [[...large, WHOLE]], { bytes: large.length + 1, buffers: 1 }],
  ["the whole read that a mask pins", [[...large, ...header], [0]], { bytes: large.length + 9, buffers: 2 }],
  [
    "fragments, which pin no read",
    [[...large, ...frame(FIRST, 200), ...frame(MIDDLE, 300)]],
    { bytes: 500, buffers: 2 },
  ],
])("a connection is charged %s", (_, reads, { bytes, buffers }) => {
  const receiver = new Receiver({ isServer: true });
  // As from a socket, each read has its own memory.
  for (const read of reads) receiver.write(Buffer.from(Uint8Array.from(read).buffer));
  expect(heldBytes({ _receiver: receiver } as unknown as ws.WebSocket)).toBe(bytes + buffers * BUFFER_BYTES);
});

test("the account with the most bytes loses connections until the rest fits", () => {
  const budget = new UnfinishedMessages(100);
  const evicted: string[] = [];
  const hold = (account: string, bytes: number): void =>
    budget.hold({ account, evict: () => evicted.push(`${account} ${bytes}`) }, bytes);
  hold("oldest", 25);
  for (const bytes of [19, 20, 18, 17]) hold("many", bytes);
  hold("newest", 30);
  expect(evicted).toEqual(["many 20", "many 19"]);
});

test("among many small accounts the oldest message loses, and not a new one that is larger", () => {
  const budget = new UnfinishedMessages(100);
  const evicted: string[] = [];
  const hold = (account: string, bytes: number): void =>
    budget.hold({ account, evict: () => evicted.push(account) }, bytes);
  for (const account of "abcdefghij") hold(account, 10);
  hold("correct", 20);
  expect(evicted).toEqual(["a", "b"]);
});
