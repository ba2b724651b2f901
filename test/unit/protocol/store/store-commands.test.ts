/** The results of the store (docs/internals/store.md). */
import { expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { REVISION_CHANGES_MAX } from "../../../../protocol/base/limits.ts";
import { decodeStoreResult, encodeStoreResult, type StoreResult } from "../../../../protocol/store/store-commands.ts";

test("a client can decode a watch response with the maximum number of changes in one revision", () => {
  const deletion = { key: utf8("key"), revision: 7, value: null, createRevision: 0, version: 0, lease: EMPTY };
  const changes = Array.from({ length: REVISION_CHANGES_MAX }, () => deletion);
  const answer: StoreResult = { type: "changes", after: 6, upTo: 7, changes };
  const decoded = decodeStoreResult(encodeStoreResult(answer));
  expect(decoded.type === "changes" && decoded.changes.length).toBe(REVISION_CHANGES_MAX);
});
