import { expect, test } from "vitest";
import { bodyOf } from "../../../../admin/members/admin-port.ts";

test("kv stops reading an endless HTTP response from a replica's admin port at the size limit", async () => {
  const endless = new ReadableStream({ pull: (stream) => stream.enqueue(new Uint8Array(1024)) });
  expect(await bodyOf(new Response(endless), 4096)).toBeNull();
  expect(await bodyOf(new Response("four"), 4)).toEqual(Buffer.from("four"));
  expect(await bodyOf(new Response(null), 4)).toHaveLength(0);
});
