// Tier: external
/**
 * Replicas of the last release and of the current build replace a crashed leader together, and order the backlog that
 * it left.
 */

import { expect, test } from "vitest";
import { newIdentity } from "../../../client/index.ts";
import { PATIENT_MS } from "../../support/cluster.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled } from "../../support/programs.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { LAST_RELEASE, MISSING, SKIPPED } from "../../support/released-package.ts";

const TIMEOUT_MS = 300_000;

/** Few and small enough to be assured, so that replicas admit them at any speed (protocol section 8, "Admission"). */
const CLIENTS = 16;
const REQUESTS_PER_CLIENT = 8;
const PUTS_PER_REQUEST = 2;

test.skipIf(MISSING !== null).for([
  ["released", "current"],
  ["current", "released"],
] as const)(
  `a cluster mixed with release ${LAST_RELEASE} executes a backlog exactly once if a %s leader crashes and a %s one is next${SKIPPED}`,
  { timeout: TIMEOUT_MS },
  async ([even, odd]) => {
    const released = releasedPrograms(LAST_RELEASE);
    const programs = { released: released.server, current: compiled("server/main") };
    const optionsOf = (id: number) => ({ program: programs[id % 2 === 0 ? even : odd] });
    const basePort = await freeBasePort(4);
    const cluster = await clusterMadeBy(released, {
      mode: "bft",
      replicas: 4,
      basePort,
      checkpointPeriod: 128,
      clients: "open",
    });
    for (const id of cluster.ids) cluster.configure(id, { requestTimeoutMs: PATIENT_MS });
    await cluster.startAll(optionsOf);
    const connect = () => cluster.connect({ identity: newIdentity(), timeoutMs: TIMEOUT_MS });
    const clients = await Promise.all(Array.from({ length: CLIENTS }, connect));
    await Promise.all(clients.map((kv) => kv.put("connected", "yes")));
    expect(await cluster.agreement()).toMatchObject({ leader: 0 });

    // Without a quorum, the backlog cannot drain and the leader cannot be replaced before it crashes.
    for (const id of [0, 3]) cluster.signal(id, "SIGSTOP");
    const keys: string[] = [];
    const failures: unknown[] = [];
    const puts: Promise<unknown>[] = [];
    for (let request = 1; request <= REQUESTS_PER_CLIENT; request++) {
      for (const kv of clients) {
        for (let put = 0; put < PUTS_PER_REQUEST; put++) {
          const key = `backlog/${keys.length}`;
          keys.push(key);
          puts.push(kv.put(key, key).catch((error: unknown) => failures.push(error)));
        }
      }
      for (const id of [1, 2]) {
        await cluster.reports(id, ({ queues }) => (queues?.pendingRequests ?? 0) >= request * CLIENTS);
      }
    }
    await cluster.kill(0);
    cluster.signal(3, "SIGCONT");
    await Promise.all(puts);
    expect(failures).toEqual([]);

    await cluster.startOne(0, optionsOf(0));
    await cluster.isBack(0, 1);
    await cluster.agreement();
    const reader = await connect();
    const entries = await Promise.all(keys.map((key) => reader.get(key)));
    expect(entries.map((entry) => [entry?.value, Number(entry?.version)])).toEqual(keys.map((key) => [key, 1]));
  },
);
