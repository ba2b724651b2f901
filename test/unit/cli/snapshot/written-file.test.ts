// Tier: slow-unit
/** A save without a log verifies its chunks as they arrive, and then only reads the file back. */

import { readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { Draft } from "../../../../apps/backup/draft.ts";
import type { Plan } from "../../../../apps/backup/plan.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { decodeManifest } from "../../../../protocol/ordering/image.ts";
import { confirmWritten, verifySnapshot } from "../../../../server/snapshot/verify.ts";
import { fillHeap } from "../../../support/full-heap.ts";
import { folderPerTest } from "../streams.ts";
import { cluster, clusterFile, FakeHistory, LAST } from "./snapshot-fixture.ts";

const folder = folderPerTest();
const truth = new FakeHistory();
const { header, root, manifest, chunks } = truth.checkpoint(LAST);
const options = () => ({ file: folder.in("s"), crypto, clusterFile, scratchParent: folder.path });

async function begun(draft = new Draft(folder.in("s"), clusterFile)): Promise<Draft> {
  await draft.begin(ViewChain.of(cluster.view), { header, root } as Plan, decodeManifest(manifest));
  return draft;
}

async function add(draft: Draft, some: readonly Uint8Array[]): Promise<void> {
  for (const chunk of some) await draft.addChunk(crypto.sha256(chunk), chunk);
}

async function written(signers = [0, 1]): Promise<Uint8Array> {
  const draft = await begun();
  await add(draft, chunks.toReversed());
  await draft.writer.addRoots(signers.map((replica) => truth.rootBy(replica, LAST)));
  return await draft.writer.finish();
}

/** A negative position counts from the end. */
function damage(position: number): void {
  const bytes = readFileSync(folder.in("s"));
  const at = position < 0 ? bytes.length + position : position;
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(folder.in("s"), bytes);
}

test("has the summary of a whole verification", async () => {
  expect(chunks.length).toBeGreaterThan(1);
  const { summary, endsView } = await confirmWritten(options(), await written());
  const whole = await verifySnapshot(options());
  await whole.state.close();
  expect({ summary, endsView }).toEqual({ summary: whole.summary, endsView: whole.endsView });
  expect(summary).toMatchObject({ standing: "current", instance: LAST, entries: 97 });
});

test("fails with MEMORY_FULL if the keys do not fit in the heap", async () => {
  const sha256 = await written();
  fillHeap();
  await expect(confirmWritten(options(), sha256)).rejects.toMatchObject({ code: "MEMORY_FULL" });
});

test("needs W signed roots, and the file that was written", async () => {
  const sha256 = await written([0]);
  await expect(confirmWritten(options(), sha256)).rejects.toThrow("signed by 1 of the 2");
  await written();
  await expect(confirmWritten(options(), sha256)).rejects.toThrow("differs from what was written");
});

test("notices damage anywhere in the file", async () => {
  const sha256 = await written();
  const bytes = readFileSync(folder.in("s"));
  const firstChunk = bytes.indexOf(chunks[0] as Uint8Array);
  for (const position of [0, 20, firstChunk - 1, firstChunk, firstChunk + 3, bytes.length >> 1, -50, -1]) {
    damage(position);
    await expect(confirmWritten(options(), sha256), `${position}`).rejects.toMatchObject({ code: "SNAPSHOT_INVALID" });
    damage(position);
  }
});

test("notices damage to a chunk that came early, or is kept from an earlier plan", async () => {
  const draft = await begun();
  await add(draft, chunks.slice(1));
  damage(-1);
  await expect(add(draft, chunks.slice(0, 1))).rejects.toThrow("damaged on this machine's disk");
  await draft.abandon();
  await expect(begun(draft)).rejects.toThrow("damaged on this machine's disk");
  await draft.abandon();
});

test("a file that lacks a chunk is refused", async () => {
  const draft = await begun();
  await add(draft, chunks.slice(0, -1));
  await draft.writer.addRoots([0, 1].map((replica) => truth.rootBy(replica, LAST)));
  await expect(confirmWritten(options(), await draft.writer.finish())).rejects.toThrow("not those of its manifest");
});
