import { describe, expect, it } from "vitest";
import type { Certificate, HistoryProof } from "../../../protocol/ordering/messages.ts";
import { LogServer } from "../../../server/archive/log-server.ts";
import { MemoryJournal } from "./fixture.ts";

const LAST = 10;

/**
 * The proof for `range` from a log in which the `certified` instances have certificates, of which only the `valid` ones
 * verify.
 */
async function proofOf(range: { from: number; upTo: number }, certified: readonly number[], valid: readonly number[]) {
  const journal = new MemoryJournal();
  journal.grow(LAST);
  journal.records = journal.records.map((record) => {
    const { view, instance, regency, digest } = record;
    const certificate: Certificate = { view, instance, regency, digest, votes: [] };
    return certified.includes(instance) ? { ...record, certificate } : record;
  });
  journal.digestAt = async (instance) =>
    journal.records.find((one) => one.instance === instance)?.digest ?? journal.base.digest;
  const server = new LogServer(journal, {
    lastFor: () => Number.POSITIVE_INFINITY,
    place: () => ({ view: 0, regency: 0 }),
    send: () => undefined,
    holds: async ({ instance }) => valid.includes(instance),
    failed: (error) => {
      throw error;
    },
  });
  const { batches, proof } = await server.segment(range.from, range.upTo);
  expect(batches.length).toBe(range.upTo - range.from + 1);
  return placeOf(proof, journal);
}

function placeOf(proof: HistoryProof | null, { records }: MemoryJournal) {
  if (!proof) return null;
  const { instance } = proof.certificate;
  const linked = records.slice(instance - proof.links.length, instance);
  expect(proof.links).toEqual(linked.map((record) => record.batchDigest));
  return { instance, links: proof.links.length };
}

describe("the proof sent with a log segment to a lagging replica", () => {
  it("is the nearest quorum certificate after the segment", async () => {
    expect(await proofOf({ from: 2, upTo: 4 }, [3, 4, 6, 9], [3, 4, 6, 9])).toEqual({ instance: 6, links: 2 });
  });

  it("is the segment's highest quorum certificate if none follows the segment", async () => {
    expect(await proofOf({ from: 2, upTo: 10 }, [3, 4], [3, 4])).toEqual({ instance: 4, links: 0 });
  });

  it("skips invalid quorum certificates, trying later ones first and then earlier ones", async () => {
    expect(await proofOf({ from: 2, upTo: 4 }, [3, 4, 6, 9], [3, 4, 9])).toEqual({ instance: 9, links: 5 });
    expect(await proofOf({ from: 2, upTo: 4 }, [3, 4, 6, 9], [3])).toEqual({ instance: 3, links: 0 });
  });

  it("is omitted if no quorum certificate is valid", async () => {
    expect(await proofOf({ from: 2, upTo: 4 }, [3, 4, 6, 9], [])).toBeNull();
  });
});
