import { expect, test } from "vitest";
import { defaultWorkers } from "../../../platform/default-workers.ts";

const APART = ["a.example", "b.example", "c.example", "d.example"];
const LOCAL = ["127.0.0.1", "127.0.0.2", "localhost", "::1"];

test.each<[string, { cores: number; hosts: string[]; replicasHere?: string; workers: number }]>([
  ["no worker thread with 3 cores to itself", { cores: 3, hosts: APART, workers: 0 }],
  ["one worker thread with 4 cores to itself", { cores: 4, hosts: APART, workers: 1 }],
  [
    "no worker thread with 7 cores and QUORATE_REPLICAS_HERE=2",
    { cores: 7, hosts: APART, replicasHere: "2", workers: 0 },
  ],
  [
    "one worker thread with 8 cores and QUORATE_REPLICAS_HERE=2",
    { cores: 8, hosts: APART, replicasHere: "2", workers: 1 },
  ],
  [
    "no worker thread if two members share a host with 4 cores",
    { cores: 4, hosts: ["a.example", "a.example", "c.example"], workers: 0 },
  ],
  ["no worker thread if four members on loopback addresses share 15 cores", { cores: 15, hosts: LOCAL, workers: 0 }],
  ["one worker thread if four members on loopback addresses share 16 cores", { cores: 16, hosts: LOCAL, workers: 1 }],
])("a replica defaults to %s", (_, row) => {
  const members = row.hosts.map((host) => ({ host }));
  const machine = { cores: row.cores, replicasHere: row.replicasHere };
  expect(defaultWorkers(machine, row.hosts[0] as string, members)).toBe(row.workers);
});
