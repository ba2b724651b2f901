import { expect, test } from "vitest";
import { type Digest, hex, latin1 } from "../../../protocol/base/bytes.ts";
import { PlainClients } from "../../../server/health/plain-clients.ts";

const DAY_MS = 86_400_000;

function idOf(number: number): Digest {
  const bytes = new Uint8Array(32);
  new DataView(bytes.buffer).setUint32(0, number);
  return latin1(bytes) as Digest;
}

const nameOf = (number: number): string => hex(Uint8Array.from(idOf(number), (byte) => byte.charCodeAt(0)));

function memory() {
  const clock = { nowMs: 100 * DAY_MS };
  return { clock, clients: new PlainClients(() => clock.nowMs) };
}

test("a replica lists a client as unencrypted while it is connected, and for 7 days afterwards", () => {
  const { clock, clients } = memory();
  const startMs = clock.nowMs;
  for (const client of [1, 2, 1]) clients.connected(idOf(client));
  clock.nowMs += 30 * DAY_MS;
  expect(clients.status.newest).toEqual([1, 2].map((client) => ({ client: nameOf(client), lastMs: clock.nowMs })));
  clients.disconnected(idOf(1));
  clients.disconnected(idOf(2));
  const leftMs = clock.nowMs;
  clock.nowMs += 7 * DAY_MS;
  // Client 1 still has its other connection.
  expect(clients.status).toEqual({
    count: 2,
    newest: [
      { client: nameOf(1), lastMs: clock.nowMs },
      { client: nameOf(2), lastMs: leftMs },
    ],
  });
  clock.nowMs++;
  expect(clients.status.count).toBe(1);
  clients.disconnected(idOf(1));
  clock.nowMs += 7 * DAY_MS + 1;
  expect(clients.status).toEqual({ count: 0, newest: [] });
  expect(clock.nowMs).toBeGreaterThan(startMs);
});

test("a replica also lists the unencrypted clients that it refused, newest first, up to a fixed limit", () => {
  const { clock, clients } = memory();
  clients.connected(idOf(0));
  for (let client = 1; client <= 1_500; client++) {
    clock.nowMs++;
    clients.tried(idOf(client));
  }
  clients.tried(idOf(1_000));
  const { count, newest } = clients.status;
  expect(count).toBe(1_001);
  expect(newest.length).toBe(20);
  expect(newest.slice(0, 4).map(({ client }) => client)).toEqual([0, 1_000, 1_500, 1_499].map(nameOf));
});
