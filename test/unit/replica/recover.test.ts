/** Loading the stored state at startup (protocol section 6). */
import { describe, expect, it } from "vitest";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { writeStatement } from "../../../protocol/ordering/messages.ts";
import { acceptedIn, recover } from "../../../server/replica/recover.ts";
import { kvService } from "../../../server/service/kv-service.ts";
import type { StateStore } from "../../../storage/base/contract.ts";
import { signerOf } from "../../simulation/core-cluster.ts";
import { coreView } from "../../simulation/core-replica.ts";
import { SimulatedDisk } from "../../simulation/disk.ts";
import { fastCrypto } from "../../simulation/fast-crypto.ts";
import { cluster } from "../requests/intake-requests.ts";
import { ALICE, request } from "../service/fixtures.ts";
import { stateOf } from "../storage/state-contract.ts";

async function keysOf(state: StateStore): Promise<string[]> {
  return Object.keys(await stateOf(state)).sort();
}

describe("a deleted entry of the request deduplication table that reappears on disk", () => {
  it("is deleted again at startup, for both an acknowledged request and a removed session", async () => {
    const storage = await new SimulatedDisk().open({
      founding: { cluster: cluster.id, replica: 0, genesis: cluster.genesis },
    });
    const start = () => recover({ crypto: nodeCrypto, cluster, storage, service: kvService });
    const { executor } = await start();
    const write = async (...sequences: Parameters<typeof request>[0][]): Promise<Map<string, Uint8Array | null>> => {
      const instance = executor.applied.instance + 1;
      const requests = sequences.map((options) => request({ cluster: cluster.id, ...options }));
      executor.execute({ instance, timestampMs: instance, requests }, "d".repeat(32));
      const group = executor.takeGroup();
      if (group) await storage.state.write(group);
      return new Map(group?.changes);
    };
    const first = await write({ sequence: 1 }, { sequence: 2 });
    await write({ sequence: 3, ackedBelow: 3 });
    const right = await keysOf(storage.state);
    const [finished] = [...first].filter(([key]) => key.startsWith("q"));
    if (!finished) throw new Error("a sequence leaves an entry");
    const [key, value] = finished;
    const gone = key.replace(ALICE, "x".repeat(32));
    const session = gone.slice(0, 41).replace("q", "c");
    const back = new Map([
      [key, value],
      [gone, value],
      [session, new Uint8Array(16)],
    ]);
    const { instance, digest, timestampMs } = executor.applied;
    await storage.state.write({ changes: back, applied: { instance: instance + 1, digest, timestampMs } });
    expect(await keysOf(storage.state)).toEqual([...right, key, gone, session].sort());
    await start();
    expect(await keysOf(storage.state)).toEqual(right);
    await storage.close();
  });
});

it("at startup, a journal record with a forged vote does not count as accepted, and the one before it does", async () => {
  const view = coreView(4);
  const recordOf = (instance: number, signers: number[]) => {
    const place = { view: 0, regency: 0, instance, digest: "d".repeat(32) };
    const statement = writeStatement(view.cluster, place);
    const votes = signers.map((signer, replica) => ({ replica, signature: signerOf(signer)(statement) }));
    return { instance, certificate: { ...place, votes } };
  };
  const records = [recordOf(1, [0, 1, 2]), recordOf(2, [0, 1, 3])];
  const journal = { read: async (instance: number) => records[instance - 1] };
  const options = { crypto: fastCrypto, view, journal, summary: { newestAccepted: records[1] } };
  const { newestAccepted } = await acceptedIn(options as unknown as Parameters<typeof acceptedIn>[0]);
  expect(newestAccepted).toBe(records[0]);
});
