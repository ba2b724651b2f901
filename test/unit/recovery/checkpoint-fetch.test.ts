import { expect, it } from "vitest";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { ChunkBuilder, encodeManifest, imageHeader } from "../../../protocol/ordering/image.ts";
import { CheckpointFetch } from "../../../server/recovery/checkpoint-fetch.ts";
import type { ImageRequest } from "../../../server/recovery/chunk-source.ts";

const INDEXES = Array.from({ length: 30 }, (_, index) => index);
const chunks = INDEXES.map((index) => {
  const builder = new ChunkBuilder();
  builder.add(String(100 + index), new Uint8Array(2 ** 20));
  return builder.take() as Uint8Array;
});
const listed = chunks.map((chunk) => ({ digest: crypto.sha256(chunk), bytes: chunk.length }));

/** The indexes of the staged chunks, if the first chunk arrives after so many others. */
function fetchWithLateChunk(after: number) {
  const place = { view: 0, regency: 0, instance: 1, root: "root" };
  const header = imageHeader(crypto, { instance: 1, digest: "", timestampMs: 0 }, listed);
  const asked = new Set<number>();
  const staged: string[] = [];
  const fetch = new CheckpointFetch({
    crypto,
    view: 0,
    port: { nowUs: () => 0, send: (_, request) => request.type === "FETCH_CHUNK" && asked.add(request.index) },
    silenceUs: () => 1,
    donor: { member: 0, header, root: "root" },
    others: () => [],
    secondariesMax: 1,
    periodUs: 1,
    credibleBytes: () => header.bytes,
    held: new Map(),
    retain: () => {},
    stage: (group) => staged.push(...group.map(({ digest }) => digest)),
    lied: () => expect.unreachable(),
  });
  fetch.onAnswer(0, { type: "MANIFEST", ...place, manifest: encodeManifest(listed) });
  for (const index of [...INDEXES.slice(1, after + 1), 0, ...INDEXES.slice(after + 1)]) {
    fetch.ask();
    expect(asked).toContain(index);
    fetch.onAnswer(0, { type: "CHUNK", ...place, index, chunk: chunks[index] as Uint8Array });
    fetch.onStaged(staged);
  }
  expect(fetch.complete).toBe(true);
  return staged.map((digest) => listed.findIndex((chunk) => chunk.digest === digest));
}

it("stages chunks in key order, although one arrives late", () => {
  expect(fetchWithLateChunk(8)).toEqual(INDEXES);
});

it("goes on fetching and staging while one chunk is withheld", () => {
  expect(fetchWithLateChunk(29).slice(0, 24)).toEqual(INDEXES.slice(1, 25));
});

it("a measured member that later offers the donor's checkpoint takes over the chunks that the donor owes", () => {
  const checkpointOf = (instance: number) => {
    const manifest = listed.slice(instance, 10);
    return {
      manifest,
      root: `${instance}`,
      header: imageHeader(crypto, { instance, digest: "", timestampMs: 0 }, manifest),
    };
  };
  const donor = checkpointOf(1);
  const requests: ImageRequest[] = [];
  let [seconds, offered] = [0, 3];
  const fetch = new CheckpointFetch({
    crypto,
    view: 0,
    port: { nowUs: () => seconds * 1e6, send: (to, request) => to === 1 && requests.push(request) },
    silenceUs: () => Number.POSITIVE_INFINITY,
    donor: { member: 0, ...donor },
    others: () => [{ member: 1, ...checkpointOf(offered) }],
    secondariesMax: 1,
    periodUs: 5e6,
    credibleBytes: () => donor.header.bytes,
    held: new Map(),
    retain: () => {},
    stage: () => {},
    lied: () => expect.unreachable(),
  });
  const place = { view: 0, regency: 0, instance: 1, root: donor.root };
  fetch.onAnswer(0, { type: "MANIFEST", ...place, manifest: encodeManifest(donor.manifest) });
  for (; seconds < 30; seconds++) {
    for (const request of requests.splice(0)) {
      const { instance } = request;
      if (request.type === "FETCH_CHUNK")
        fetch.onAnswer(1, { ...request, type: "CHUNK", chunk: chunks[instance + request.index] as Uint8Array });
      else
        fetch.onAnswer(1, { ...request, type: "MANIFEST", manifest: encodeManifest(checkpointOf(instance).manifest) });
    }
    if (fetch.bytes === checkpointOf(3).header.bytes) offered = 1;
    fetch.ask();
  }
  expect(fetch.bytes).toBe(donor.header.bytes);
});
