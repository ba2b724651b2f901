// Tier: slow-unit
/** The memory bounds assume a small pool of buffers, and each thread has its own. */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { Replica } from "../../../server/library.ts";

beforeEach(() => {
  const { poolSize } = Buffer;
  Buffer.poolSize = 64 * 1024;
  return () => {
    Buffer.poolSize = poolSize;
  };
});

test("Replica.start chooses the small pool before it reads anything", async () => {
  await expect(Replica.start({ config: "missing.yaml", service: vi.fn() })).rejects.toThrow("missing.yaml");
  expect(Buffer.poolSize).toBe(8 * 1024);
});

test("an intake worker uses the small pool", async () => {
  const program = new URL("../../../server/requests/intake-stage/worker.ts", import.meta.url);
  const report = 'require("node:worker_threads").parentPort.postMessage(Buffer.poolSize)';
  const workerData = { cluster: "", boxSecret: new Uint8Array(32) };
  const worker = new Worker(`import("${program}").then(() => ${report})`, { eval: true, execArgv: [], workerData });
  onTestFinished(async () => void (await worker.terminate()));
  expect(await once(worker, "message")).toEqual([8 * 1024]);
});
