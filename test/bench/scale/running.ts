/** Runs one system for as long as a measurement needs it. */
import { existsSync, mkdirSync } from "node:fs";
import { Processes } from "./processes.ts";
import type { Running, Workload } from "./rows.ts";
import { type Place, type System, waitFor } from "./system.ts";

/** Creates the cluster unless the folder has one. */
export async function whileRunning<T>(
  systemAt: (place: Place) => System,
  plan: Workload & Omit<Place, "processes"> & { readonly logs: string },
  use: (run: Running) => Promise<T>,
): Promise<T> {
  mkdirSync(plan.logs, { recursive: true });
  const place = { ...plan, processes: new Processes(plan.logs) };
  const system = systemAt(place);
  try {
    if (!existsSync(plan.folder)) await system.create();
    const servers = system.ids.map((id) => system.start(id));
    await waitFor("the start", async () => {
      if (servers.some(({ ended }) => ended)) throw new Error(`a server has exited; its log is in ${plan.logs}`);
      return (await Promise.all(system.ids.map((id) => system.isCurrent(id)))).every(Boolean);
    });
    const clients = await system.connect();
    return await use({ ...place, system, servers, clients }).finally(() => clients.close());
  } finally {
    await place.processes.endAll("SIGKILL");
  }
}
