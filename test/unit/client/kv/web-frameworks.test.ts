// Tier: slow-unit
/**
 * What web frameworks need: results and errors have a JSON form, and errors are recognized by every copy of the SDK.
 */
import { deepStrictEqual } from "node:assert";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { bytes } from "../../../../client/base/codecs.ts";
import { ConflictError, QuorateError, UnknownOutcomeError } from "../../../../client/base/errors.ts";
import type { InvalidEntry } from "../../../../client/base/kv-types.ts";
import { RefusedError, withRefusal } from "../../../../client/base/refusals.ts";
import { op } from "../../../../client/kv/operations.ts";
import { enableJsonForms } from "../../../../protocol/base/json-form.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { awaitResult } from "../fixture.ts";
import { signingCluster } from "../proofs/signing-cluster.ts";
import { connectedToService } from "../real-store.ts";

const sent = (value: unknown): unknown => JSON.parse(JSON.stringify(value));
const requestId = { session: 1, sequence: 2 };
const refusal = () => withRefusal(new QuorateError("NOT_PERMITTED", "no"), { type: "now" });

test("by default, a program's replacer gets the bigints, bytes and errors, as with 0.6.0", async () => {
  const tag = (_: string, value: unknown) => {
    if (typeof value === "bigint") return `${value}n`;
    if (value instanceof Uint8Array) return [...value];
    return value instanceof ConflictError ? { failed: value.revision } : value;
  };
  const { clock, kv } = await connectedToService(() => LEVEL_NEWEST);
  const written = await awaitResult(clock, kv.put("a", "1"), 500);
  const updating = kv.withCodec(bytes).update("a", () => Uint8Array.of(0xff));
  const updated = await awaitResult(clock, updating, 500);
  expect(JSON.parse(JSON.stringify([written, updated, new ConflictError(7n)], tag))).toEqual([
    { revision: "1n", createRevision: "1n", version: "1n" },
    { value: [0xff], revision: "2n" },
    { failed: "7n" },
  ]);
});

describe("with enableJsonForms, the JSON form", () => {
  beforeEach(() => {
    enableJsonForms();
    return () => enableJsonForms(false);
  });

  test("of each result has revisions as text", async () => {
    const { clock, kv } = await connectedToService(() => LEVEL_NEWEST);
    const json = async (call: Promise<unknown>) => sent(await awaitResult(clock, call, 500));
    const entry = { key: "a", value: "1", createRevision: "1", modRevision: "1", version: 1 };
    const page = { entries: [entry], revision: "1", continuation: null };
    expect(await json(kv.put("a", "1"))).toEqual({ revision: "1", createRevision: "1", version: 1 });
    expect(await json(kv.page())).toEqual(page);
    expect(await json(kv.cas("a", { expect: "absent", value: "2" }))).toEqual({ swapped: false, revision: "1" });
    const inner = kv.txn().do(op.delete("x"), op.deleteRange({ prefix: "y" }));
    expect(await json(kv.txn().do(op.page({}), op.put("b", "1"), inner).commit())).toMatchObject({
      succeeded: true,
      revision: "2",
      results: [page, { revision: "2" }, { results: [{ deleted: false }, { deleted: 0 }] }],
    });
    const updating = kv.withCodec(bytes).update("a", () => Uint8Array.of(0xff));
    expect(await json(updating)).toEqual({ valueBase64: "/w==", revision: "3" });
    const invalid: InvalidEntry[] = [];
    await json(kv.get("a", { onInvalid: (each) => invalid.push(each) }));
    expect(sent(invalid)).toMatchObject([
      { key: "a", valueBase64: "/w==", error: { code: "DECODE_FAILED", detail: { key: "a", revision: "3" } } },
    ]);
    expect(await json(kv.delete("a"))).toEqual({ deleted: true, revision: "4" });
    expect(await json(kv.deletePrefix("b"))).toEqual({ deleted: 1, revision: "5" });
    expect(await json(kv.historyState())).toMatchObject({ revision: "5", oldest: expect.any(String) });
    expect(await json(kv.now())).toEqual({ revision: "5", timeMs: expect.any(Number) });
    const lease = await awaitResult(clock, kv.lease(60), 500);
    expect(sent(lease)).toMatchObject({ id: lease.id, seconds: 60 });
    expect(await json(kv.tryLock("job", { lease }))).toEqual({ fencingNumber: "6" });
    expect(await json(kv.revokeLease(lease))).toEqual({ deleted: 1, revision: "7" });
  });

  test("leaves a result a plain object, to which a program may assign its own form", async () => {
    const { clock, kv } = await connectedToService();
    const written = await awaitResult(clock, kv.cas("a", { expect: "absent", value: "1" }));
    for (const each of [written, structuredClone(written)]) deepStrictEqual(each, { swapped: true, revision: 1n });
    expect(sent(Object.assign(written, { toJSON: () => "own" }))).toBe("own");
  });

  test("of a receipt, and of what it proves, has no bigints or arrays of bytes", async () => {
    const { clock, kv, put, receipt, verified } = await signingCluster();
    await put("a", "1");
    await awaitResult(clock, kv.delete("a"), 1_000);
    expect(sent(await awaitResult(clock, receipt({ key: "a" })))).toMatchObject({ revision: "2" });
    const proven = sent(await verified({ prefix: "a", changesAfter: 0n }));
    expect(proven).toMatchObject({
      revision: "2",
      after: "0",
      ranges: [{ from: "a", to: "b" }],
      entries: [
        { type: "put", key: "a", value: "1", modRevision: "1", version: 1 },
        { type: "delete", key: "a", modRevision: "2" },
      ],
    });
    expect(JSON.stringify(proven)).not.toContain('"0":');
  });

  test("of an error has its fields and its message, but neither stack nor cause", () => {
    const conflict = new ConflictError(7n);
    const { message } = conflict;
    const detail = { revision: "7" };
    expect(sent(conflict)).toEqual({ name: "ConflictError", code: "CONFLICT", message, revision: "7", detail });
    expect([sent(conflict.detail), conflict.detail]).toEqual([detail, { revision: 7n }]);
    const unknown = new UnknownOutcomeError("ABORTED", "why", { requestId, cause: new Error("secret") });
    const fields = { outcome: "unknown", requestId };
    expect(sent(unknown)).toEqual({ name: unknown.name, code: "ABORTED", message: "why", detail: fields, ...fields });
    expect(sent(refusal())).toMatchObject({ code: "NOT_PERMITTED", refusal: { reason: "other" } });
  });
});

describe("instanceof", () => {
  test("recognizes exactly the matching errors of another copy of the SDK", async () => {
    vi.resetModules();
    const other = {
      ...(await import("../../../../client/base/errors.ts")),
      ...(await import("../../../../client/base/refusals.ts")),
    };
    expect(other.QuorateError).not.toBe(QuorateError);
    const types = [other.QuorateError, other.ConflictError, other.UnknownOutcomeError, other.RefusedError];
    const matches = (value: unknown): string => types.map((type) => Number(value instanceof type)).join("");
    const unknown = new UnknownOutcomeError("CLOSED", "", { requestId });
    const errors = [new QuorateError("CONFLICT", ""), new ConflictError(1n), unknown, refusal()];
    expect(errors.map(matches)).toEqual(["1000", "1100", "1010", "1001"]);
    for (const value of [null, undefined, "text", new Error(), sent(unknown)]) expect(matches(value)).toBe("0000");
  });

  test("tells a program's subclass from its base class", () => {
    class Own extends ConflictError {}
    const own = new Own(1n);
    expect([own instanceof Own, own instanceof ConflictError]).toEqual([true, true]);
    expect([new ConflictError(1n) instanceof Own, own instanceof RefusedError]).toEqual([false, false]);
  });
});
