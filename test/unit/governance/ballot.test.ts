/** The formats of proposals and ballots (protocol section 11, "Proposals and ballots"). */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { concat, utf8 } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import {
  approvalIn,
  BALLOT_BYTES_MAX,
  type Ballot,
  decodeBallot,
  encodeBallot,
  isGenuine,
} from "../../../protocol/governance/ballot.ts";
import {
  excessOf,
  NOTE_BYTES_MAX,
  PROPOSAL_BYTES_MAX,
  PROPOSAL_STEPS_MAX,
  type Proposal,
  proposalId,
  readProposal,
  statementsOf,
  writeProposal,
} from "../../../protocol/governance/proposal.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { Parties, someGrant } from "./parties.ts";

const parties = new Parties({ level: 0 });
const { cluster } = parties.keys;
const proposal = parties.proposal(someGrant("bob/app"), { note: "für Bob" });
const steps = (count: number, bytes: number) => Array(count).fill({ type: "grant", body: new Uint8Array(bytes) });

describe("a governance proposal", () => {
  it("gives its steps consecutive sequence numbers and the same expiry time", () => {
    const { number, notAfterMs } = proposal;
    expect(statementsOf(proposal)).toMatchObject([
      { type: "grant", number, notAfterMs },
      { type: "name", number: number + 1, notAfterMs },
    ]);
  });

  it("has an id that depends on the cluster and on every field", () => {
    const changes: Partial<Proposal>[] = [
      {},
      { number: proposal.number + 1 },
      { notAfterMs: proposal.notAfterMs + 1 },
      { note: "" },
      { dropsOldClients: !proposal.dropsOldClients },
      { steps: proposal.steps.toReversed() },
      { steps: proposal.steps.slice(1) },
    ];
    const ids = changes.map((change) => proposalId(crypto, cluster, { ...proposal, ...change }));
    expect(new Set([...ids, proposalId(crypto, crypto.sha256(utf8("other")), proposal)]).size).toBe(changes.length + 1);
  });

  it("has a canonical encoding: mutated bytes are rejected or re-encode to the same bytes", async () => {
    const bytes = writeProposal(new Writer(), proposal).finish();
    await fc.assert(
      fc.property(fc.nat(bytes.length - 1), fc.nat(255), (at, byte) => {
        const changed = Uint8Array.from(bytes).fill(byte, at, at + 1);
        const reader = new Reader(changed);
        const read = decoded(() => readProposal(reader));
        if (!isRejection(read))
          expect([...writeProposal(new Writer(), read).finish()]).toEqual([...changed.subarray(0, reader.at)]);
      }),
      { numRuns: 500 },
    );
  });

  it.each<[string, Partial<Proposal>]>([
    ["no steps", { steps: [] }],
    ["too many steps", { steps: steps(PROPOSAL_STEPS_MAX + 1, 1) }],
    ["too many bytes", { steps: steps(2, PROPOSAL_BYTES_MAX / 2 + 1) }],
    ["too long a note", { note: "ü".repeat(NOTE_BYTES_MAX / 2 + 1) }],
    ["a sequence number that overflows for its later steps", { number: Number.MAX_SAFE_INTEGER }],
  ])("is refused if it has %s", (_, change) => {
    expect(excessOf({ ...proposal, ...change })).not.toBeNull();
    const bytes = writeProposal(new Writer(), { ...proposal, ...change }).finish();
    expect(isRejection(decoded(() => readProposal(new Reader(bytes))))).toBe(true);
  });
});

describe("an administrator's ballot (vote on a proposal)", () => {
  it("stays within its size limit when it approves the largest possible proposal", () => {
    const largest = {
      steps: steps(PROPOSAL_STEPS_MAX, PROPOSAL_BYTES_MAX / PROPOSAL_STEPS_MAX),
      note: "a".repeat(NOTE_BYTES_MAX),
    };
    const bytes = encodeBallot(parties.approval(0, { ...proposal, ...largest }));
    expect(bytes.length).toBeLessThan(BALLOT_BYTES_MAX);
    expect(approvalIn(crypto, cluster, decodeBallot(crypto, bytes) as Ballot)).toMatchObject({
      proposal: { note: largest.note },
    });
  });

  it.each([
    ["an approval", parties.approval(0, proposal)],
    ["a rejection", parties.rejection(0, proposal)],
  ])("is invalid as %s if any byte is changed, removed or added, or in another cluster", (_, ballot) => {
    const counts = (bytes: Uint8Array, where = cluster): boolean => {
      const read = decodeBallot(crypto, bytes);
      return !isRejection(read) && isGenuine(crypto, where, read);
    };
    const bytes = encodeBallot(ballot);
    expect(counts(bytes)).toBe(true);
    expect(counts(bytes, crypto.sha256(utf8("other")))).toBe(false);
    expect(counts(concat([bytes, Uint8Array.of(0)]))).toBe(false);
    for (let at = 0; at < bytes.length; at++) {
      expect(counts(bytes.subarray(0, at)), `cut at ${at}`).toBe(false);
      expect(counts(bytes.map((byte, index) => (index === at ? byte ^ 1 : byte))), `byte ${at}`).toBe(false);
    }
  });
});
