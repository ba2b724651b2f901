/** Real data directories with known contents, for the tests of storage on LevelDB. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";
import { hex } from "../../../protocol/base/bytes.ts";
import type { InstanceRecord, Storage } from "../../../storage/base/contract.ts";
import { openStorage, prepareDirectory } from "../../../storage/directory/on-disk.ts";
import type { StorageHarness } from "./contract.ts";
import { asAppend, FOUNDING, historyOf, plain } from "./history.ts";

export const CLUSTER_ID = hex(FOUNDING.cluster);

export async function temporary(): Promise<string> {
  return mkdtemp(join(tmpdir(), "quorate-storage-"));
}

/** A new directory for the tests of the contract. */
export async function harness(): Promise<StorageHarness> {
  const root = await temporary();
  const directory = join(root, "data");
  await prepareDirectory({ directory, clusterId: CLUSTER_ID });
  return {
    open: (founding = FOUNDING) => openStorage({ directory, founding }),
    lose: async () => {
      await rm(directory, { recursive: true });
    },
    dispose: () => rm(root, { recursive: true, force: true }),
  };
}

/** A small deterministic generator, so that a failure can be replayed. */
export function generator(seed: number): (below: number) => number {
  let state = seed >>> 0;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

/**
 * Appends and closes `sessions` times, so that old records are in tables and the newest in LevelDB's log. Every fifth
 * instance also writes a regency. With `keep`, each session ends by truncating all but the newest `keep` instances.
 */
export async function fill(
  directory: string,
  options: { perSession: number; sessions: number; bytes: number; keep?: number },
): Promise<InstanceRecord[]> {
  const { perSession, sessions, bytes, keep } = options;
  await prepareDirectory({ directory, clusterId: CLUSTER_ID });
  const records = historyOf({ count: perSession * sessions, bytes });
  for (let session = 0; session < sessions; session++) {
    const storage = await openStorage({ directory, founding: FOUNDING });
    for (const record of records.slice(session * perSession, (session + 1) * perSession)) {
      const { instance, digest } = record;
      const regency = { type: "regency", view: 0, regency: instance } as const;
      await storage.journal.append(instance % 5 === 0 ? [regency, asAppend(record)] : [asAppend(record)]);
      await storage.state.write({ changes: changesAt(instance), applied: { instance, digest, timestampMs: instance } });
    }
    if (keep) await storage.journal.truncate(storage.journal.last - keep + 1);
    await storage.close();
  }
  return records;
}

/** Every instance adds a key, overwrites one, and deletes one. */
export function changesAt(instance: number): Map<string, Uint8Array | null> {
  return new Map<string, Uint8Array | null>([
    [`key ${instance}`, Buffer.alloc(200, String(instance))],
    ["newest", Buffer.from(String(instance))],
    [`key ${instance - 3}`, null],
  ]);
}

function stateAt(instance: number): Map<string, string> {
  const state = new Map<string, string>();
  for (let each = 1; each <= instance; each++) {
    for (const [key, value] of changesAt(each)) {
      if (value) state.set(key, Buffer.from(value).toString("latin1"));
      else state.delete(key);
    }
  }
  return new Map([...state].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Checks that both stores hold an exact prefix of what `fill` wrote. @throws QuorateError STORAGE_DAMAGED */
export async function expectPrefix(storage: Storage, records: readonly InstanceRecord[]): Promise<void> {
  const { base, last, regency, newestAccepted, forgotten } = storage.journal.atOpen;
  const end = Math.max(base.instance, last);
  expect(base.digest).toBe(records[base.instance - 1]?.digest ?? FOUNDING.genesis);
  const range = { from: base.instance + 1, to: end, maxRecords: end, maxBytes: 1e9 };
  expect((await storage.journal.range(range)).map(plain)).toEqual(records.slice(base.instance, end).map(plain));
  if (!forgotten) {
    expect(plain(newestAccepted)).toEqual(plain(records[end - 1] ?? null));
    expect(regency.regency).toBe(end - (end % 5));
  }
  const state = new Map<string, string>();
  for await (const chunk of storage.state.chunks({ from: "", to: "\xff" })) {
    for (const [key, value] of chunk) {
      state.set(key, Buffer.from(value).toString("latin1"));
      expect(Buffer.from(storage.state.get(key) ?? "missing").toString("latin1")).toBe(state.get(key));
    }
  }
  expect(state).toEqual(stateAt(storage.state.applied.instance));
}
