/** Requests that reach the log server while it reads the journal for the same replica (protocol section 4.7). */
import { expect, it } from "vitest";
import { LogServer } from "../../../server/archive/log-server.ts";
import { FakeClock, MemoryJournal } from "./fixture.ts";

it("while the log server reads a batch for a peer, it serves that peer's log request and drops its second batch request", async () => {
  const journal = new MemoryJournal();
  journal.grow(3);
  journal.digestAt = async () => journal.base.digest;
  const sent: string[] = [];
  const server = new LogServer(journal, {
    lastFor: () => Number.POSITIVE_INFINITY,
    place: () => ({ view: 0, regency: 0 }),
    send: (_, { type }) => sent.push(type),
    holds: async () => true,
    failed: (error) => sent.push(String(error)),
  });
  for (const { instance, digest } of journal.records.slice(0, 2)) server.batch(1, instance, digest);
  expect(sent, "the first batch is still being read").toEqual([]);
  server.history(1, 1, 3);
  await new FakeClock().run();
  expect(sent.toSorted()).toEqual(["BATCH", "HISTORY"]);
});
