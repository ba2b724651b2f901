/** Reads and writes alternate, on a disk that returns stale values if they overlap (decision 050). */
import { describe, expect, it } from "vitest";
import { SimulatedDisk } from "../../../simulation/disk.ts";
import { appendAll, FOUNDING, historyOf } from "../history.ts";
import { appliedAt, stateOf } from "../state-contract.ts";

describe("a range scan of the state store during a write", () => {
  it("waits for the write, and later point reads return the new value", async () => {
    const disk = new SimulatedDisk({ schedule: (complete) => void setImmediate(complete) });
    const storage = await disk.open({ founding: FOUNDING });
    await appendAll(storage, historyOf({ count: 5 }));
    const write = (instance: number) => {
      const changes = new Map([["key", Buffer.from(`value ${instance}`)]]);
      return storage.state.write({ changes, applied: appliedAt(instance) });
    };
    for (let instance = 1; instance <= 5; instance++) {
      const written = write(instance);
      expect(await stateOf(storage.state)).toEqual({ key: `value ${instance}` });
      await written;
      expect(Buffer.from(storage.state.get("key") ?? "").toString()).toBe(`value ${instance}`);
    }
    await storage.close();
  });
});
