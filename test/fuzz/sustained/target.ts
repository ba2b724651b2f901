/** A cluster of real processes with small heaps and a little data, whose memory can be sampled. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Administration } from "../../../admin/administration.ts";
import { realTransport } from "../../../admin/members/network.ts";
import { type Kv, op } from "../../../client/index.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { type Identity, newIdentity, parseKeyFile, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { LocalCluster, writeLocalCluster } from "../../support/local-cluster.ts";
import { keyOf, PREFIXES } from "./drafts.ts";
import type { Sample } from "./growth.ts";

const HEAP_MIB = 192;
const SAMPLE_MS_MAX = 60_000;
/** Loaded into each replica, which ignores this signal otherwise. */
const PROBE = `
if (require("node:worker_threads").isMainThread) process.on("SIGUSR2", () => {
  require("node:v8").setFlagsFromString("--expose-gc");
  require("node:vm").runInNewContext("gc")();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  console.log("sample", heapUsed, arrayBuffers);
});`;
/**
 * Delays each write of the state, so that unwritten changes pile up. It begins with the first sample, after the setup.
 */
const SLOW_STATE = `
if (require("node:worker_threads").isMainThread) process.once("SIGUSR2", () => {
  const { prototype } = require(${JSON.stringify(createRequire(import.meta.url).resolve("classic-level"))}).ClassicLevel;
  const begin = prototype._chainedBatch;
  prototype._chainedBatch = function () {
    const batch = begin.call(this);
    const write = batch._write.bind(batch);
    if (this.location.endsWith("state"))
      batch._write = (options) => require("node:timers/promises").setTimeout(1000).then(() => write(options));
    return batch;
  };
});`;

export interface Plan {
  readonly replicas: number;
  readonly clients: "open" | "listed";
  readonly workers: number;
  readonly memoryLow: boolean;
  readonly slowState: boolean;
}

export class Target {
  readonly cluster: LocalCluster;
  readonly owner: Identity;
  readonly administrator: Identity;
  /** In a cluster that lists its clients, it has rights to the first of `PREFIXES` only. */
  readonly restricted: Identity = newIdentity(crypto);

  private constructor(folder: string) {
    this.cluster = new LocalCluster(folder);
    const keyIn = (name: string): Identity =>
      parseKeyFile(readFileSync(join(this.cluster.directory, name), "utf8"), name).identity;
    this.owner = keyIn("client.key");
    this.administrator = keyIn("admin.key");
  }

  /** Ends the processes and removes their files, however `use` ends. */
  static async run(plan: Plan, use: (target: Target, kv: Kv<string>) => Promise<void>): Promise<void> {
    const folder = mkdtempSync(join(tmpdir(), "quorate-sustained-"));
    let target: Target | undefined;
    try {
      await writeLocalCluster(folder, { replicas: plan.replicas, clients: plan.clients });
      target = new Target(folder);
      await use(target, await target.#start(plan));
    } finally {
      await target?.cluster.close();
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    }
  }

  async #start({ clients, workers, memoryLow, slowState }: Plan): Promise<Kv<string>> {
    const { cluster } = this;
    const probe = join(cluster.folder, "probe.cjs");
    writeFileSync(probe, slowState ? PROBE + SLOW_STATE : PROBE);
    const mirrored = PREFIXES.slice(0, 1);
    for (const id of cluster.ids) cluster.configure(id, { workers, mirrored, requestTimeoutMs: 10_000 });
    await cluster.startAll(() => ({ env: { NODE_OPTIONS: `--max-old-space-size=${HEAP_MIB} --require "${probe}"` } }));
    if (clients === "listed") {
      const options = { cluster: cluster.file, crypto, transport: await realTransport() };
      const administration = await Administration.open({ ...options, identity: this.administrator });
      const grant = { keys: publicKeysBytes(this.restricted), read: mirrored, write: mirrored };
      await administration.grant(grant).finally(() => administration.close());
    }
    const kv = await cluster.connect({ identity: this.owner });
    for (const prefix of PREFIXES) {
      for (const length of [12, 500, 4_096]) await putKeys(kv, (at) => keyOf(prefix, at, length));
    }
    if (memoryLow) await fill(kv);
    return kv;
  }

  /** Why a replica has exited, or null if all run. */
  get exit(): string | null {
    const ended = this.cluster.ids.find((id) => this.cluster.server(id).ended);
    if (ended === undefined) return null;
    const reason = /MEMORY_FULL|heap out of memory/.exec(this.cluster.server(ended).stderr.slice(-6_000))?.[0];
    return `replica ${ended} exited: ${reason ?? this.cluster.logTail(ended)}`;
  }

  /** One sample for each replica. @throws Error if one exits, or does not answer */
  sample(): Promise<Sample[]> {
    const sampleOf = async (id: number): Promise<Sample> => {
      const server = this.cluster.server(id);
      server.stdout = "";
      server.signal("SIGUSR2");
      const line = await server.line((each) => each.startsWith("sample "), SAMPLE_MS_MAX);
      const [, heap = 0, buffers = 0] = line.split(" ").map(Number);
      return { heap, buffers };
    };
    return Promise.all(this.cluster.ids.map(sampleOf));
  }
}

async function putKeys(kv: Kv<string>, keyAt: (at: number) => string): Promise<void> {
  const puts = Array.from({ length: 100 }, (_, at) => op.put(keyAt(at), "value"));
  await kv
    .txn()
    .do(...puts)
    .commit();
}

/** Adds long keys until the cluster refuses new ones. */
async function fill(kv: Kv<string>): Promise<void> {
  try {
    for (let first = 0; ; first += 100) {
      await putKeys(kv, (at) => `filler/${first + at}`.padEnd(4_000, "x"));
      await sleep(5);
    }
  } catch (error) {
    if (!(error instanceof QuorateError && JSON.stringify([error.code, error.detail]).includes("MEMORY_FULL")))
      throw error;
  }
}
