/** Administrators decide whether clients must encrypt (protocol section 2, "Encryption", and section 9). */
import { expect, test } from "vitest";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { type AdministrationResult, decodeAdministrationResult } from "../../../protocol/ordering/administration.ts";
import { encodeClientEncryption } from "../../../protocol/ordering/settings.ts";
import { LEVEL_3 } from "../../support/levels.ts";
import { type Bench, only, request } from "./fixtures.ts";
import { benchAt, NOW, statement } from "./upgrade-fixture.ts";

const ENTRY = "mencryption";

function order(at: Bench, body: Uint8Array, number: number): AdministrationResult {
  const reply = only(at.batch([statement("encryption", body, { number: NOW * 1000 + number })]));
  return decodeAdministrationResult(reply.result ?? EMPTY);
}

test("client encryption is optional by default; administrators can turn it on and off, and the setting persists", () => {
  const at = benchAt(LEVEL_3);
  at.restart();
  expect([at.executor.governed.clientsMustEncrypt, at.store.has(ENTRY)]).toEqual([false, false]);
  for (const [number, required] of [true, false, true].entries()) {
    expect(order(at, encodeClientEncryption(required), 10 + number)).toEqual({ type: "executed" });
    expect(at.executor.governed.clientsMustEncrypt).toBe(required);
    at.restart();
    expect([at.executor.governed.clientsMustEncrypt, [...(at.store.get(ENTRY) ?? [])]]).toEqual([
      required,
      [+required],
    ]);
  }
});

test("a replayed old administrator command does not turn required client encryption off again", () => {
  const at = benchAt(LEVEL_3);
  order(at, encodeClientEncryption(false), 10);
  order(at, encodeClientEncryption(true), 11);
  expect(order(at, encodeClientEncryption(false), 10)).toEqual({ type: "overtaken" });
  expect(at.executor.governed.clientsMustEncrypt).toBe(true);
});

test("a malformed administrator command to require client encryption is rejected and leaves the setting unchanged", () => {
  const at = benchAt(LEVEL_3);
  order(at, encodeClientEncryption(true), 10);
  for (const [index, body] of [EMPTY, Uint8Array.of(2), Uint8Array.of(0, 0)].entries()) {
    expect(order(at, body, 11 + index)).toMatchObject({ type: "refused", code: "INVALID_ARGUMENT" });
  }
  expect(at.executor.governed.clientsMustEncrypt).toBe(true);
});

test("below protocol level 3, the command to require client encryption is rejected as unknown, as in older releases", () => {
  const at = benchAt(LEVEL_3 - 1);
  const message = "the bytes are no statement";
  expect(order(at, encodeClientEncryption(true), 10)).toEqual({ type: "refused", code: "INVALID_ARGUMENT", message });
  at.one(request({ sequence: 1 }));
  at.write();
  expect([at.executor.governed.clientsMustEncrypt, at.store.has(ENTRY)]).toEqual([false, false]);
});
