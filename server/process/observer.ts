/** Counts the reports of a running replica in the metrics, and logs the important ones. */
import { shortId } from "../../protocol/membership/cluster.ts";
import type { Observations } from "../health/observations.ts";
import type { Metrics } from "../network/admin/metrics.ts";
import type { FaultLog } from "../network/base/fault-log.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { DriverObserver } from "../ports/observer.ts";

export interface Reporting {
  readonly faults: FaultLog;
  readonly metrics: Metrics;
  readonly logger: DriverLogger;
}

export function observerOf(
  { metrics, faults, logger, observations }: Reporting & { readonly observations: Observations },
  disk: { readonly journalIsLate: boolean },
  equivocated: DriverObserver["equivocated"],
): DriverObserver {
  return {
    equivocated,
    observed: (observation) => observations.add(observation),
    decided: (batch) => metrics.observeBatch(batch),
    phase: (name, seconds) => metrics.observePhase(name, seconds),
    fault: (source, from, code) => faults.report({ source, from, code, remote: `replica ${from}` }),
    clientFault: (client, code) =>
      faults.report({ source: "gateway", from: null, code, remote: shortId(client), client }),
    suspected: (leader, reason) => {
      const fault = { source: "message", from: leader, code: reason, remote: `replica ${leader}` } as const;
      if (reason.startsWith("HELD")) {
        metrics.count("quorate_held_proposals_total");
        faults.report(fault);
        return;
      }
      if (disk.journalIsLate) {
        logger.warn({ leader, reason }, "requesting a leader change, but this replica's own disk may be the cause");
        return;
      }
      metrics.countRejected(fault);
      logger.warn({ leader, reason }, "requesting a leader change");
    },
    regencyInstalled: (regency, leader) => {
      metrics.count("quorate_regency_changes_total");
      logger.info({ regency, leader }, "leader changed");
    },
    moveOrdered: (leader, hindrance) => {
      if (hindrance !== null) {
        logger.warn(
          { leader },
          `administrators chose a new leader, but it is ${hindrance}; not requesting a leader change`,
        );
        return;
      }
      metrics.count("quorate_leader_moves_total");
      logger.info({ leader }, "administrators chose a new leader");
    },
    fetched: (kind) => metrics.count("quorate_fetches_total", { kind }),
    repaired: () => metrics.count("quorate_repairs_total"),
    checkpoint: ({ instance, bytes, seconds }) => {
      metrics.set({
        quorate_checkpoint_instance: instance,
        quorate_checkpoint_bytes: bytes,
        quorate_checkpoint_seconds: seconds,
      });
      logger.info({ instance, bytes, seconds }, "checkpoint complete");
    },
    rootMismatch: (replica, instance) => {
      metrics.count("quorate_root_mismatches_total");
      logger.error(
        { peer: replica, instance },
        "another replica's state differs from this replica's; see the ROOT_MISMATCH alarm",
      );
    },
  };
}
