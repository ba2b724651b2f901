/** The part of the contract about the start of the log (storage/base/contract.ts): `truncate`, `base`, `digestAt`. */
import { describe, expect, it } from "vitest";
import { InvariantViolation } from "../../../protocol/base/errors.ts";
import type { Storage } from "../../../storage/base/contract.ts";
import { appendAll, asAppend, at, FOUNDING, historyOf, plain } from "./history.ts";

export function truncationContract(harness: { storage(): Storage; reopen(): Promise<Storage> }): void {
  const { storage, reopen } = harness;
  const journal = () => storage().journal;

  describe("journal truncation", () => {
    it("drops exactly the records below the given instance, also after reopening", async () => {
      const records = historyOf({ count: 30 });
      await appendAll(storage(), records.slice(0, 25));
      const before = journal().logBytes;
      await journal().truncate(11);
      expect(journal().logBytes / before).toBeCloseTo(15 / 25, 1);
      for (const next of [async () => storage(), reopen]) {
        const { journal } = await next();
        expect(journal.base).toEqual({ instance: 10, digest: at(records, 10).digest });
        expect(journal.last).toBe(25);
        expect(await journal.read(10)).toBeNull();
        for (let instance = 11; instance <= 25; instance++) {
          expect(plain(await journal.read(instance))).toEqual(plain(at(records, instance)));
        }
        expect(await journal.range({ from: 10, to: 20, maxRecords: 9, maxBytes: 1e9 })).toEqual([]);
        expect(await journal.digestAt(10)).toBe(at(records, 10).digest);
        expect(await journal.digestAt(25)).toBe(at(records, 25).digest);
        expect([await journal.digestAt(9), await journal.digestAt(26)]).toEqual([null, null]);
      }
      const summary = journal().atOpen;
      expect(summary).toMatchObject({ first: 11, last: 25, base: { instance: 10 } });
      expect(plain(summary.newestAccepted)).toEqual(plain(at(records, 25)));
      expect(journal().logBytes / before).toBeCloseTo(15 / 25, 1);
      await appendAll(storage(), records.slice(25));
      expect((await reopen()).journal.atOpen).toMatchObject({ first: 11, last: 30 });
      expect(storage().repairs).toEqual([]);
    });

    it("keeps the newest quorum certificate of the dropped records, across later truncations", async () => {
      const records = historyOf({ count: 40, accepted: (instance) => instance === 3 || instance === 7 });
      await appendAll(storage(), records);
      await journal().truncate(5);
      expect((await reopen()).journal.atOpen.keptCertificate).toMatchObject({ instance: 3 });
      expect(journal().atOpen.newestAccepted?.instance).toBe(7);
      await journal().truncate(20);
      await journal().truncate(30);
      const summary = (await reopen()).journal.atOpen;
      expect(summary.newestAccepted).toBeNull();
      expect(summary.keptCertificate).toMatchObject({ instance: 7, digest: at(records, 7).digest });
      expect(summary.keptCertificate?.votes.map(({ signature }) => Buffer.from(signature))).toEqual(
        at(records, 7).certificate?.votes.map(({ signature }) => signature),
      );
    });

    it("is reflected in the summary, like all appends since opening", async () => {
      await appendAll(storage(), historyOf({ count: 20, accepted: (instance) => instance === 3 || instance === 17 }));
      await journal().truncate(8);
      void journal().append([
        { type: "wanted", view: 0, regency: 2 },
        { type: "forgotten", until: 21, regency: 1 },
      ]);
      const { newestAccepted, keptCertificate, ...summary } = await journal().summarize();
      expect([newestAccepted?.instance, keptCertificate?.instance]).toEqual([17, 3]);
      expect(summary).toMatchObject({ last: 20, regency: { wanted: 2 }, forgotten: { until: 21 }, cleanStop: null });
      expect((await reopen()).journal.atOpen).toMatchObject(summary);
    });

    it("is applied in call order with concurrent appends", async () => {
      const records = historyOf({ count: 20 });
      const regency = journal().append([{ type: "regency", view: 0, regency: 2 }]);
      await Promise.all([
        appendAll(storage(), records.slice(0, 10)),
        journal().truncate(8),
        appendAll(storage(), records.slice(10)),
        journal().truncate(15),
        journal().append([asAppend({ ...at(records, 17), regency: 2 })]),
        regency,
      ]);
      expect((await reopen()).journal.atOpen).toMatchObject({ first: 15, last: 20, regency: { view: 0, regency: 2 } });
      expect((await journal().read(17))?.regency).toBe(2);
      expect(storage().repairs).toEqual([]);
    });

    it("does nothing for records already dropped, and throws InvariantViolation outside the log", async () => {
      await appendAll(storage(), historyOf({ count: 9 }));
      await journal().truncate(4);
      await journal().truncate(4);
      await journal().truncate(2);
      expect(journal().base.instance).toBe(3);
      expect(() => journal().truncate(10)).toThrow(InvariantViolation);
      expect(() => journal().append([asAppend(at(historyOf({ count: 9 }), 3))])).toThrow(InvariantViolation);
    });

    it("keeps the leader term and the lost-votes marker, but invalidates a clean-shutdown record", async () => {
      await appendAll(storage(), historyOf({ count: 9 }));
      await journal().append([{ type: "regency", view: 1, regency: 4 }]);
      await journal().append([{ type: "forgotten", until: 20, regency: 5 }]);
      await journal().append([{ type: "cleanStop", messages: [Buffer.from("word")] }]);
      await journal().truncate(9);
      expect((await reopen()).journal.atOpen).toMatchObject({
        regency: { view: 1, regency: 4 },
        forgotten: { until: 20, regency: 5 },
        cleanStop: null,
        first: 9,
      });
    });

    it("keeps the journal intact through repeated appends, truncations and reopens", async () => {
      const records = historyOf({ count: 200, bytes: 10 });
      for (let from = 0; from < 200; from += 20) {
        await appendAll(storage(), records.slice(from, from + 20));
        await journal().append([{ type: "regency", view: 0, regency: from }]);
        await journal().append([asAppend({ ...at(records, from + 20), regency: from })]);
        if (from > 0) await journal().truncate(from);
        if (from % 60 === 0) await reopen();
        expect(storage().repairs).toEqual([]);
      }
      expect((await reopen()).journal.atOpen).toMatchObject({ first: 180, last: 200, founding: FOUNDING });
    });

    it("does not make a concurrent range read fail or return wrong records", async () => {
      const records = historyOf({ count: 300, bytes: 10 });
      await appendAll(storage(), records);
      const reading = journal().range({ from: 1, to: 300, maxRecords: 300, maxBytes: 1e9 });
      const truncated = journal().truncate(290);
      const found = await reading;
      await truncated;
      expect(found.map(plain)).toEqual(records.slice(0, found.length).map(plain));
    });
  });
}
