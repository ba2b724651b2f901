/** Limits on results are checked before encoding, so a wrong size would change which transactions are refused. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bytesOf, latin1 } from "../../../../protocol/base/bytes.ts";
import { encode } from "../../../../protocol/base/codec.ts";
import { storeResultSchema } from "../../../../protocol/store/store-commands.ts";
import { draftOf, draftOfTransaction } from "../../../../server/service/store/draft.ts";

const number = fc.constantFrom(0, 23, 24, 256, 65_536, 2 ** 32);
const key = fc.constantFrom("", "\xff", "k".repeat(24), "k".repeat(4_096));
const entry = fc.record({
  key,
  value: fc.option(key.map(bytesOf)),
  createRevision: number,
  modRevision: number,
  version: number,
  lease: fc.constantFrom("", "12345678"),
});

test("the draft of a page, also inside transactions, has the size and the bytes of its schema's encoding", async () => {
  const entries = fc.array(entry, { maxLength: 30, size: "max" });
  const property = fc.property(number, fc.option(key), entries, (revision, next, entries) => {
    const wire = entries.map((each) => ({ ...each, key: bytesOf(each.key), lease: bytesOf(each.lease) }));
    const more = next !== null;
    const drafts = [
      draftOf({ type: "page", revision, more, entries }),
      draftOf({ type: "pageAt", revision, next, entries }),
    ];
    const pages = [
      encode(storeResultSchema, { type: "page", revision, more, entries: wire }),
      encode(storeResultSchema, { type: "pageAt", revision, next: more ? bytesOf(next) : null, entries: wire }),
    ];
    const inner = encode(storeResultSchema, { type: "txn", succeeded: more, revision, results: pages });
    const outer = encode(storeResultSchema, { type: "txn", succeeded: true, revision, results: [inner] });
    const draft = draftOfTransaction(true, revision, [draftOfTransaction(more, revision, drafts)]);
    expect(draft.bytes).toBe(outer.length);
    expect(latin1(draft.encode())).toBe(latin1(outer));
  });
  await fc.assert(property);
});
