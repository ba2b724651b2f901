// Tier: slow-unit
/**
 * LevelDB must return the last written value of each entry, including the client table, while entries are overwritten
 * and deleted and checkpoints are read (decision 050). Set `GROUPS=2000` for a longer run.
 */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Digest, utf8 } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { Request } from "../../../../protocol/ordering/request.ts";
import { encodeCommand } from "../../../../protocol/store/commands.ts";
import { Executor } from "../../../../server/service/executor.ts";
import type { StateSnapshot, Storage } from "../../../../storage/base/contract.ts";
import { openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { searched } from "../../../support/soak.ts";
import { CLUSTER, kv, request, viewWith } from "../../service/fixtures.ts";
import { CLUSTER_ID, temporary } from "../directories.ts";
import { FOUNDING } from "../history.ts";

const GROUPS = Number(process.env.GROUPS ?? searched(20, 10));
const KEYS = 3_000;
const CLIENTS = 400;
const REQUESTS = 200;
const VALUE_BYTES = 4_000;
const CHECKPOINT_EVERY = 5;
const START_MS = 1_000_000_000_000;

let root: string;
beforeEach(async () => {
  root = await temporary();
});
afterEach(() => rm(root, { recursive: true, force: true }));

/** Digests of what every entry was last set to. */
type Written = Map<string, Digest>;

async function digestsOf(state: Pick<StateSnapshot, "chunks">): Promise<Written> {
  const found: Written = new Map();
  for await (const chunk of state.chunks({ from: "", to: "\u00ff" })) {
    for (const [key, value] of chunk) found.set(key, nodeCrypto.sha256(value));
  }
  return found;
}

/** Keys that differ: a failure must not print megabytes. */
function differences(found: Written, written: Written): string[] {
  const keys = new Set([...found.keys(), ...written.keys()]);
  return [...keys].filter((key) => found.get(key) !== written.get(key));
}

/** A deterministic random number generator. */
function numbers(seed: number): (below: number) => number {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

function executorOn(storage: Storage): Executor {
  const { state } = storage;
  const founding = { cluster: CLUSTER, clients: "open", view: viewWith([]), maxClients: CLIENTS / 2 } as const;
  return new Executor({ crypto: nodeCrypto, ...founding, stored: state, applied: state.applied, service: kv });
}

it("the state store returns the last written values under load with checkpoints, also after a restart", async () => {
  const directory = join(root, "data");
  await prepareDirectory({ directory, clusterId: CLUSTER_ID });
  let storage = await openStorage({ directory, founding: FOUNDING });
  const written: Written = new Map();
  const level = new Map([["mlevel", Uint8Array.of(0, 0, 0, 1)]]);
  await storage.state.write({
    changes: level,
    applied: { instance: 1, digest: FOUNDING.genesis, timestampMs: START_MS },
  });
  for (const [key, value] of level) written.set(key, nodeCrypto.sha256(value));
  const executor = executorOn(storage);
  const below = numbers(GROUPS);
  const sequences = new Map<string, number>();
  const next = (): Request => {
    const name = `client ${below(CLIENTS)}`;
    const sequence = (sequences.get(name) ?? 0) + 1;
    sequences.set(name, sequence);
    const key = utf8(`key ${below(KEYS)}`);
    const value = new Uint8Array(VALUE_BYTES).fill(below(256));
    const command = below(10) < 3 ? { type: "delete" as const, key } : { type: "put" as const, key, value };
    const commands = [encodeCommand({ ...command, ifRevision: null })];
    const client = nodeCrypto.sha256(utf8(name));
    return request({ client, session: START_MS * 1_000, sequence, ackedBelow: Math.max(1, sequence - 2), commands });
  };
  let checkpoint: { snapshot: StateSnapshot; shown: Promise<Written>; expected: Written } | null = null;
  const compareCheckpoint = async () => {
    if (!checkpoint) return;
    expect(differences(await checkpoint.shown, checkpoint.expected)).toEqual([]);
    await checkpoint.snapshot.close();
  };
  for (let group = 1; group <= GROUPS; group++) {
    const { instance } = executor.applied;
    const requests = Array.from({ length: REQUESTS }, next);
    executor.execute({ instance: instance + 1, timestampMs: START_MS + group, requests }, FOUNDING.genesis);
    const taken = executor.takeGroup();
    if (!taken) throw new Error("nothing was executed");
    await storage.state.write(taken);
    for (const [key, value] of taken.changes) {
      if (value) written.set(key, nodeCrypto.sha256(value));
      else written.delete(key);
    }
    executor.groupDurable();
    for (const key of taken.changes.keys()) {
      const value = storage.state.get(key);
      expect(value && nodeCrypto.sha256(value), key).toBe(written.get(key));
    }
    if (group % CHECKPOINT_EVERY !== 0) continue;
    await compareCheckpoint();
    const snapshot = await storage.state.snapshot();
    // Read while the next groups are written.
    checkpoint = { snapshot, shown: digestsOf(snapshot), expected: new Map(written) };
  }
  await compareCheckpoint();
  expect(differences(await digestsOf(storage.state), written)).toEqual([]);
  await storage.close();
  storage = await openStorage({ directory, founding: FOUNDING });
  expect(storage.repairs.filter(({ store }) => store === "state")).toEqual([]);
  expect(differences(await digestsOf(storage.state), written)).toEqual([]);
  const kinds = new Set([...written.keys()].map((key) => key[0]));
  expect([...kinds].sort()).toEqual(["c", "k", "m", "q"]);
  await storage.close();
});
