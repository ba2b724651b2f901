/** The Debian package index as records: every stanza once, byte for byte, however the input is chunked. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { recordsOf, stanzas } from "../../bench/faults/debian-index.ts";

async function* pieces(parts: readonly string[]): AsyncGenerator<string> {
  yield* parts;
}

const stanza = (name: string, more = ""): string => `Package: ${name}\nVersion: 1.0-1\nArchitecture: amd64${more}`;

test("the Debian index parser returns the same stanzas however the input is chunked", async () => {
  const wanted = [stanza("a"), stanza("b", "\nDescription: x\n y\n ."), stanza("c")];
  const text = `${wanted.join("\n\n")}\n\n`;
  await fc.assert(
    fc.property(fc.array(fc.nat(text.length), { maxLength: 8 }), async (cuts) => {
      const edges = [0, ...cuts.sort((x, y) => x - y), text.length];
      const parts = edges.slice(1).map((end, index) => text.slice(edges[index], end));
      const found: string[] = [];
      for await (const part of stanzas(pieces(parts))) found.push(part);
      expect(found).toEqual(wanted);
    }),
  );
});

test("Debian index records have unique package/version/architecture keys, and byte-exact values", async () => {
  const umlaut = Buffer.from(stanza("ä"), "utf8").toString("latin1");
  const records: string[][] = [];
  for await (const { key, value } of recordsOf(pieces([umlaut, stanza("b"), stanza("b")]))) {
    records.push([Buffer.from(key).toString(), Buffer.from(value).toString("latin1")]);
  }
  expect(records.map(([key]) => key)).toEqual(["ä/1.0-1/amd64", "b/1.0-1/amd64", "b/1.0-1/amd64#2"]);
  expect(records[0]?.[1]).toBe(umlaut);
});
