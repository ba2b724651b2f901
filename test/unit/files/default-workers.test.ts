import { expect, test } from "vitest";
import { defaultWorkers } from "../../../files/default-workers.ts";

const APART = ["a.example", "b.example", "c.example", "d.example"];
const LOCAL = ["127.0.0.1", "127.0.0.2", "localhost", "::1"];

test.each([
  { cores: 3, hosts: APART, workers: 0 },
  { cores: 4, hosts: APART, workers: 1 },
  { cores: 7, hosts: APART, replicasHere: "2", workers: 0 },
  { cores: 8, hosts: APART, replicasHere: "2", workers: 1 },
  { cores: 4, hosts: ["a.example", "a.example", "c.example"], workers: 0 },
  { cores: 15, hosts: LOCAL, workers: 0 },
  { cores: 16, hosts: LOCAL, workers: 1 },
])(
  "defaults to $workers workers with $cores cores, members at $hosts and QUORATE_REPLICAS_HERE=$replicasHere",
  (row) => {
    const members = row.hosts.map((host) => ({ host }));
    const machine = { cores: row.cores, replicasHere: row.replicasHere };
    expect(defaultWorkers(machine, row.hosts[0] as string, members)).toBe(row.workers);
  },
);
