/** The parts of a replica that outlive its stages and views: logger, keys, metrics, and the sources of alarms. */
import { ConnectionAlarm } from "../../platform/connection-alarm.ts";
import { socketBudget } from "../../platform/socket-budget.ts";
import type { ServerConfig } from "../config.ts";
import { Contact } from "../health/contact.ts";
import { DiskLatency } from "../health/disk-latency.ts";
import { DuplicateReplicas } from "../health/duplicate-replicas.ts";
import { EvidenceFiles } from "../health/evidence-files.ts";
import { FoundingWatch } from "../health/founding-watch.ts";
import { LogNames } from "../health/log-names.ts";
import { Observations } from "../health/observations.ts";
import { PortAlarm } from "../health/port-alarm.ts";
import { Reachability } from "../health/reachability.ts";
import { Settings, surroundingsOf } from "../health/settings.ts";
import { Voters } from "../health/voters.ts";
import { Metrics } from "../network/admin/metrics.ts";
import { FaultLog } from "../network/base/fault-log.ts";
import { Certificate } from "../network/gateway/certificate.ts";
import { type DriverLogger, limitToLevel } from "../ports/logger.ts";
import { ThrottledLogger } from "../ports/throttled-logger.ts";
import { Heap, V8 } from "../replica/heap.ts";
import { ProcessMemory } from "../replica/process-memory.ts";
import { describeRootRisk, refuseUnusable } from "./data-place.ts";
import { ReplicaKeys } from "./replica-keys.ts";

export type ProcessParts = Readonly<Awaited<ReturnType<typeof openProcessParts>>>;

/** `fail` is called when the replica can no longer keep its guarantees. */
export async function openProcessParts(config: ServerConfig, output: DriverLogger, fail: (error: unknown) => void) {
  const { replica: self, dataDir } = config;
  const logNames = new LogNames();
  const logger = new ThrottledLogger(logNames.logger(limitToLevel(output, config.logLevel)));
  refuseUnusable(dataDir);
  const rootRisk = describeRootRisk(dataDir);
  if (rootRisk) logger.warn({}, rootRisk);
  const memory = new ProcessMemory();
  const heap = new Heap(V8, memory);
  const settings = new Settings(
    config,
    await surroundingsOf(config, { heapBytes: heap.bytesMax, memoryBytes: memory.limitBytes }),
    logger,
  );
  const metrics = new Metrics();
  const count = (fault: Parameters<Metrics["countRejected"]>[0]): void => metrics.countRejected(fault);
  const faults = new FaultLog({ logger, count, now: () => performance.now() });
  const contact = new Contact(logger);
  return {
    logNames,
    logger,
    memory,
    heap,
    settings,
    metrics,
    faults,
    contact,
    keys: new ReplicaKeys(config, logger),
    duplicates: new DuplicateReplicas(self, logger),
    reachability: new Reachability(logger),
    portAlarm: new PortAlarm(),
    founding: new FoundingWatch(self, fail),
    voters: new Voters(config, contact),
    connections: new ConnectionAlarm(logger, socketBudget(), () => Date.now()),
    observations: new Observations(logger, () => Date.now()),
    evidence: new EvidenceFiles({ dataDir, logger, wallMs: () => Date.now() }),
    certificate: config.tls && new Certificate(config.tls, { logger, nowMs: () => Date.now() }),
    disk: new DiskLatency({ dataDir, logger }),
  };
}
