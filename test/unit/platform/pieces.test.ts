import { expect, test } from "vitest";
import { Pieces } from "../../../platform/pieces.ts";

test("a message that arrives byte by byte is joined in order, and its early pieces are not kept", () => {
  const bytes = Uint8Array.from({ length: 5_000 }, (_, at) => at % 251);
  const sent = Buffer.from(bytes);
  const pieces = new Pieces();
  for (let at = 0; at < bytes.length; at++) pieces.push(bytes.subarray(at, at + 1));
  // A piece that was kept would show this change.
  bytes.fill(0, 0, 4_000);
  expect([pieces.bytes, pieces.join()]).toEqual([sent.length, sent]);
});
