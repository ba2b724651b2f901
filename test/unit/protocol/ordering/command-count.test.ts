/** The number of commands in a request, from which replicas compute its cost (protocol section 8). */
import { expect, test } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { countCommands } from "../../../../protocol/ordering/command-count.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { compare, get, put, txn } from "../../service/store/fixture.ts";

const many = <T>(length: number, make: () => T): T[] => Array.from({ length }, make);
const countOf = (...commands: Parameters<typeof encodeStoreCommand>[0][]): number =>
  countCommands(commands.map(encodeStoreCommand));

test("the command count for a request's cost includes comparisons and both branches of nested transactions", () => {
  expect(countOf(put("a", "1"), get("a"))).toBe(2);
  expect(countOf(txn([], []))).toBe(1);
  const inner = txn([compare("a", "version", "=", 1)], [put("a", "1"), put("b", "1")]);
  expect(countOf(txn([compare("a", "version", "=", 1)], [get("a"), inner], [get("b")]), get("a"))).toBe(9);
});

test("the command count for a request's cost is capped at 10,000 for large transactions", () => {
  const large = txn(
    [],
    many(1_000, () => put("a", "1")),
  );
  expect(countOf(...many(20, () => large))).toBe(10_000);
});

test("the command count for a request's cost counts each unknown, empty or truncated command as one", () => {
  const cut = encodeStoreCommand(txn([], [get("a"), get("b")])).subarray(0, 6);
  expect(countCommands([utf8("a command of another service"), new Uint8Array(0), cut])).toBe(3);
});
