/** The count behind the metric quorate_pending_proposals. */
import { expect, it, vi } from "vitest";
import { castBallot } from "../../../protocol/governance/ballot.ts";
import { STATEMENT_TYPES } from "../../../protocol/ordering/administration.ts";
import { proposalCounter } from "../../../server/governance/pending-proposals.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { DAY_MS, Parties, someGrant } from "./parties.ts";

function setUp(options: { level?: number } = {}) {
  const parties = new Parties(options);
  const { cluster } = parties.keys;
  const counter = proposalCounter(parties.store(0), {
    crypto,
    cluster,
    chain: () => parties.chain,
    nowMs: () => parties.nowMs,
  });
  return { parties, count: () => counter(parties.bench.executor) };
}

it("the pending-proposals metric counts a proposal once, until it is done, void or expired", async () => {
  const { parties, count } = setUp();
  const done = await parties.approved(parties.proposal(), [0, 1, 2]);
  const grant = parties.steps(someGrant());
  await parties.approved(parties.proposal([...grant, ...parties.steps(someGrant())]), [0]);
  await parties.approved(parties.proposal(), [1]);
  expect(await count()).toBe(3);
  await parties.finish(done);
  expect(await count()).toBe(2);
  for (const step of grant) parties.atOnce(step);
  expect(await count()).toBe(1);
  parties.nowMs += 8 * DAY_MS;
  expect(await count()).toBe(0);
});

it("the pending-proposals metric drops a view change once another proposal has changed that view", async () => {
  const { parties, count } = setUp();
  const keys = parties.view.administrators;
  const older = await parties.approved(parties.proposal({ type: "administrators", keys, threshold: 4 }), [0, 1, 2]);
  await parties.approved(parties.proposal({ type: "administrators", keys, threshold: 2 }), [0]);
  expect(await count()).toBe(2);
  await parties.finish(older);
  expect(await count()).toBe(0);
});

it("the pending-proposals metric tolerates malformed administrator votes and reads each vote only once", async () => {
  const { parties, count } = setUp();
  const store = parties.store(0);
  const junk = {
    id: crypto.sha256(new Uint8Array(1)),
    notAfterMs: parties.nowMs + DAY_MS,
    content: new Uint8Array(99),
  };
  await store.post(castBallot(crypto, { vote: "approve", ...junk }, parties.caster(3)));
  await parties.approved(parties.proposal(), [0]);
  expect(await count()).toBe(1);
  for (const type of STATEMENT_TYPES)
    await store.post(parties.approval(3, parties.proposal([{ type, body: new Uint8Array(3).fill(255) }])));
  const first = await count();
  const read = vi.spyOn(store, "read");
  expect([await count(), read.mock.calls.length]).toEqual([first, 0]);
  expect(first).toBeGreaterThan(0);
});
