/** The measurements of the benchmark `scale`. Each is the same for Quorate and etcd. */
import { randomInt } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Program } from "../../support/programs.ts";
import type { Usage } from "./processes.ts";
import { type Clients, MARK, measureDiskBytes, type Place, type System, waitFor } from "./system.ts";
import { drawValue, keyAt, type Latency, loadKeys, withPuts } from "./writes.ts";

const OCCASIONAL_PUTS_PER_SECOND = 20;
const BACKUP_FILE = "backup";

export interface Workload {
  readonly keys: number;
  readonly valueBytes: number;
  /** Puts per second during a recovery or backup. */
  readonly rate: number;
}

export interface Running extends Place, Workload {
  readonly system: System;
  readonly clients: Clients;
  /** By id. */
  readonly servers: Program[];
}

export type Figures = Partial<Usage & Latency & { readonly diskBytesPerKey: number; readonly leaderChanges: number }>;
type Row = (run: Running, follower: number) => Promise<Figures>;

async function requireKeys(counting: Promise<number>, expected: number): Promise<void> {
  const found = await counting;
  if (found !== expected) throw new Error(`found ${found} keys instead of ${expected}`);
}

function withOverwrites({ clients, keys, valueBytes, rate }: Running, work: () => Promise<Usage>): Promise<Figures> {
  return withPuts(rate, () => clients.put(keyAt(randomInt(keys)), drawValue(valueBytes)), work);
}

function measureWithWriter(
  { clients, valueBytes, processes }: Running,
  work: () => Promise<unknown>,
): Promise<Figures> {
  const put = (): Promise<unknown> => clients.put(MARK, drawValue(valueBytes));
  return withPuts(OCCASIONAL_PUTS_PER_SECOND, put, () => processes.measure(work));
}

function measureReturn({ system, clients, servers, processes }: Running, id: number): Promise<Usage> {
  return processes.measure(async () => {
    const server = system.start(id);
    servers[id] = server;
    await waitFor("the recovery", async () => {
      if (server.ended) throw new Error(`member ${id} has exited`);
      await clients.nudge?.();
      return await system.isCurrent(id);
    });
  });
}

async function wipe({ system, servers }: Running, id: number): Promise<void> {
  await servers[id]?.kill("SIGKILL");
  await system.wipe(id);
}

async function measureBackup({ system, clients, processes, folder }: Running): Promise<Usage> {
  // After a write, no existing checkpoint will do.
  await clients.put(MARK, "");
  return await processes.measure(() => system.backUp(join(folder, BACKUP_FILE)));
}

/** In the order in which they run. */
export const ROWS: Readonly<Record<string, Row>> = {
  async size({ system, processes, keys }, id) {
    const { peakMib } = await processes.measure(async () => {});
    return { peakMib, diskBytesPerKey: measureDiskBytes(system.dataFolder(id)) / keys };
  },
  count: ({ processes, clients, keys }) => processes.measure(() => requireKeys(clients.count(), keys)),
  list: ({ processes, clients, keys }) => processes.measure(() => requireKeys(clients.list(), keys)),
  "list-writes": (run) => measureWithWriter(run, () => requireKeys(run.clients.list(), run.keys)),
  backup: measureBackup,
  async restore({ system, processes, folder }) {
    const [file, restored] = [join(folder, BACKUP_FILE), join(folder, "restored")];
    if (!existsSync(file)) await system.backUp(file);
    const started: Program[] = [];
    const usage = await processes.measure(async () => started.push(await system.restore(file, restored)));
    await started[0]?.kill("SIGKILL");
    rmSync(restored, { recursive: true });
    return usage;
  },
  async restart(run, id) {
    await run.servers[id]?.kill("SIGKILL");
    return await measureReturn(run, id);
  },
  async wiped(run, id) {
    await wipe(run, id);
    return await measureReturn(run, id);
  },
  async "wiped-writes"(run, id) {
    await wipe(run, id);
    return await withOverwrites(run, () => measureReturn(run, id));
  },
  "backup-writes": (run) => withOverwrites(run, () => measureBackup(run)),
  async "catch-up"(run, id) {
    await run.servers[id]?.kill("SIGTERM");
    await loadKeys(run.clients, { ...run, keys: Math.ceil(run.keys / 10) });
    return await measureReturn(run, id);
  },
  delete: (run) =>
    measureWithWriter(run, async () => {
      await run.clients.deleteAll();
      await requireKeys(run.clients.count(), 0);
    }),
  async compact(run) {
    await run.clients.deleteAll();
    return await measureWithWriter(run, () => run.clients.compact());
  },
};

/** These cannot be repeated on the same cluster. */
export const DESTRUCTIVE_ROWS: readonly string[] = ["delete", "compact"];
