/**
 * Prepares a replica from an open data directory: loads the stored state, replays the journal above it, and applies the
 * restart rules (protocol sections 4 and 6).
 */

import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { HISTORY_BATCHES_MAX } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { decidedBy, type ViewChain } from "../../protocol/membership/view-chain.ts";
import { decodeBatch, holdsReconfiguration } from "../../protocol/ordering/batch.ts";
import { certificateChecks, isVerified } from "../../protocol/ordering/certificate.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { InstanceRecord, Journal, JournalSummary } from "../../storage/base/contract.ts";
import { decidedInstance, regenciesIn, type Start, startOf } from "../consensus/agreement/restart.ts";
import type { Executor } from "../service/executor.ts";
import { type IndexUse, type LoadOptions, loadWithSavedIndex, requireRoom } from "./load.ts";
import { isUnsettled, settle, settledFrom } from "./settled.ts";

const CHUNK_BYTES = 8 * 1024 * 1024;

export interface Recovered {
  readonly executor: Executor;
  readonly start: Start;
  readonly settledFrom: number;
  /** Instances that were executed again, because the state store lacked them. */
  readonly replayed: number;
  readonly savedIndex?: IndexUse;
}

/** @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED, LEVEL_UNKNOWN, MEMORY_FULL, CONFIG_INVALID */
export async function recover(options: LoadOptions, chain?: ViewChain): Promise<Recovered> {
  const { crypto, storage } = options;
  const { journal, state } = storage;
  const summary = await journal.summarize();
  const { applied } = state;
  const newest = summary.last > 0 ? await journal.read(summary.last) : null;
  // Without the view link, only the core leaves a view. The others may need its vote to complete that link.
  const endsView = newest !== null && newest.instance > applied.instance && holdsReconfiguration(crypto, newest.batch);
  const link = newest && chain?.linkFrom(chain.at(newest.instance).id);
  const isProven = link && decidedBy(crypto, options.cluster.id, link) === newest.digest;
  const decided = endsView
    ? newest.instance - (isProven ? 0 : 1)
    : decidedInstance({ applied: applied.instance, newest });
  await settle(options, storage, decided);
  // The trees would be built from entries that may be false, and get no head before the next load anyway.
  const listener = isUnsettled(state) ? undefined : options.listener;
  const { executor, savedIndex } = await loadWithSavedIndex({ ...options, listener });
  await replay(options, executor, decided);
  const lastDecided: Position = executor.applied;
  const { view } = executor;
  const regencies = regenciesIn(view.id, summary.regency);
  const { keptCertificate, newestAccepted } = await acceptedIn({ crypto, view, journal, summary });
  const lastRecord = lastDecided.instance > 0 ? await journal.read(lastDecided.instance) : null;
  const { cleanStop, forgotten } = summary;
  const base = summary.base.instance;
  const hear = view.consulted;
  const durable = {
    ...regencies,
    newest,
    newestAccepted,
    lastRecord,
    cleanStop,
    base,
    forgotten,
    keptCertificate,
    hear,
  };
  const start = startOf(durable, lastDecided);
  return { executor, start, settledFrom: settledFrom(state), replayed: decided - applied.instance, savedIndex };
}

interface AcceptedOptions {
  readonly crypto: Crypto;
  readonly view: View;
  readonly journal: Journal;
  readonly summary: JournalSummary;
}

/** The journal's newest accept records, ignoring those with invalid certificates. */
export async function acceptedIn(
  options: AcceptedOptions,
): Promise<{ keptCertificate: Certificate | null; newestAccepted: InstanceRecord | null }> {
  const { crypto, view, summary } = options;
  const kept = summary.keptCertificate;
  const keptCertificate = kept && certified(crypto, view, kept) ? kept : null;
  return { keptCertificate, newestAccepted: await newestValid(options) };
}

/** A record is journaled while its certificate is still being verified, so the newest may be invalid. */
async function newestValid({ crypto, view, journal, summary }: AcceptedOptions): Promise<InstanceRecord | null> {
  let record = summary.newestAccepted;
  while (record && !isValid(crypto, view, record)) {
    let { instance } = record;
    if ((record.certificate?.view ?? 0) < view.id) return null;
    do record = --instance > 0 ? await journal.read(instance) : null;
    while (record && !record.certificate);
  }
  return record;
}

function isValid(crypto: Crypto, view: View, { certificate }: InstanceRecord): boolean {
  return certificate !== null && certified(crypto, view, certificate);
}

function certified(crypto: Crypto, view: View, certificate: Certificate): boolean {
  const checks = certificateChecks(view, certificate);
  return checks?.every((check) => isVerified(crypto, check)) ?? false;
}

/** Executes the journal from the stored state up to `decided`, and writes the state in groups. */
export async function replay(
  { crypto, storage, heap }: Pick<LoadOptions, "crypto" | "storage" | "heap">,
  executor: Executor,
  decided: number,
): Promise<void> {
  while (executor.applied.instance < decided) {
    const from = executor.applied.instance + 1;
    const limits = { maxRecords: HISTORY_BATCHES_MAX, maxBytes: CHUNK_BYTES };
    const records = await storage.journal.range({ from, to: decided, ...limits });
    if (records[0]?.instance !== from) {
      throw new QuorateError("STORAGE_DAMAGED", `the journal lacks instance ${from}, which the state store needs`, {
        store: "state",
        instance: from,
      });
    }
    for (const record of records) {
      const batch = decoded(() => decodeBatch(crypto, record.batch));
      if (isRejection(batch)) {
        throw new QuorateError(
          "STORAGE_DAMAGED",
          `the batch of instance ${record.instance} in the journal is malformed`,
          { store: "journal", instance: record.instance },
        );
      }
      executor.execute(batch, record.digest);
      requireRoom(heap);
    }
    const group = executor.takeGroup();
    if (!group) continue;
    await storage.state.write(group);
    executor.groupDurable();
  }
}
