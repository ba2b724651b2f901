/** A wrapper or test double can use its options with their own types. */
import { expect, expectTypeOf, test } from "vitest";
import type { GetOptions, Kv, Lease, LockOptions, RevokeOptions } from "../../../../client/index.ts";
import { errorOf } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

type OptionsOf<M extends "get" | "lock" | "revokeLease"> = NonNullable<Parameters<Kv<string>[M]>[1]>;

test("a wrapper of Kv reads `owner` and `lease`, and passes its options on", () => {
  const read = (get: OptionsOf<"get">, lock: OptionsOf<"lock">, revoke: OptionsOf<"revokeLease">) => {
    const fields: [boolean | undefined, Lease | undefined, string | undefined] = [get.owner, lock.lease, revoke.owner];
    const options: [GetOptions, LockOptions, RevokeOptions] = [get, lock, revoke];
    return { fields, options };
  };
  expectTypeOf(read).toBeFunction();
  expectTypeOf<RevokeOptions>().toExtend<OptionsOf<"get">>();
});

test("the types refuse an owner, a lock's lease or a receipt's bound that may be undefined", () => {
  expectTypeOf<{ owner: string | undefined }>().not.toExtend<OptionsOf<"revokeLease">>();
  expectTypeOf<{ lease: Lease | undefined }>().not.toExtend<OptionsOf<"lock">>();
  expectTypeOf<{ from: string; to: string | undefined }>().not.toExtend<Parameters<Kv["receipt"]>[0]>();
});

test("a lock refuses the id of a lease", async () => {
  const { clock, kv } = await connectedToService();
  // @ts-expect-error: JavaScript can pass it.
  expect(await errorOf(clock, kv.lock("a", { lease: "0000000000000001" }))).toMatchObject({ code: "INVALID_ARGUMENT" });
});
