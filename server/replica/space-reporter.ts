/**
 * Publishes this member's disk and memory shortages to the replicated state (protocol section 8, "Space").
 *
 * A recovering member also repeats its entry when nothing is decided. It needs more batches, and the others blame a
 * leader only for a request.
 */
import { SINCE } from "../../protocol/base/levels.ts";
import type { Signer } from "../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysBytes } from "../../protocol/crypto/identity.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import {
  AUTHENTICATOR_BYTES,
  decodeRequest,
  EVERYBODY,
  encodeEnvelope,
  requestStatement,
} from "../../protocol/ordering/request.ts";
import { encodeSpaceReport } from "../../protocol/ordering/space-report.ts";
import type { Forgotten } from "../consensus/agreement/restart.ts";
import type { InputOf } from "../consensus/state/contract.ts";
import type { Space } from "../requests/space.ts";
import type { ReplicaParts } from "./contract.ts";

const RESEND_US = 1_000_000;
/** A correct leader orders empty batches for a recovering member several times as often. */
const RECOVERY_STALLED_US = 2_000_000;
/** A placeholder: only gateways check the MAC of a signed request. */
const NO_MAC = "\0".repeat(AUTHENTICATOR_BYTES);

type Parts = Pick<ReplicaParts, "crypto" | "cluster" | "self" | "identity" | "executor" | "clock" | "logger"> & {
  readonly signer: Signer;
};

interface ReportingReplica {
  readonly space: Pick<Space, "shortage" | "diskFull">;
  readonly core: { readonly regency: number; readonly lastDecided: number; readonly forgotten: Forgotten | null };
  readonly readiness: { readonly member: boolean; readonly recovered: boolean };
  input(input: InputOf<"request">): void;
  broadcast(message: Message): void;
}

export class SpaceReporter {
  readonly #parts: Parts;
  readonly #replica: ReportingReplica;
  #sent = { sequence: 0, atUs: 0 };
  #recovery: { readonly decided: number; readonly sinceUs: number } | null = null;
  #clusterShort = false;

  constructor(parts: Parts, replica: ReportingReplica) {
    this.#parts = parts;
    this.#replica = replica;
  }

  reportIfDue(): void {
    const { executor, self, clock } = this.#parts;
    const replica = this.#replica;
    this.#logChange();
    const reported = executor.spaceReports.of(self);
    const due = this.#isRecoveryStalled() || reported.shortage !== replica.space.shortage;
    if (!due || executor.level < SINCE.spaceReports) return;
    if (!replica.readiness.member || !replica.readiness.recovered || replica.space.diskFull) return;
    const sequence = reported.sequence + 1;
    if (sequence === this.#sent.sequence && clock.nowUs() < this.#sent.atUs + RESEND_US) return;
    this.#sent = { sequence, atUs: clock.nowUs() };
    this.#send(sequence);
  }

  #isRecoveryStalled(): boolean {
    const { forgotten, lastDecided: decided } = this.#replica.core;
    // Without a bound, it is waiting for answers instead of batches.
    if (forgotten === null || forgotten.until === null) return false;
    const nowUs = this.#parts.clock.nowUs();
    if (this.#recovery?.decided !== decided) this.#recovery = { decided, sinceUs: nowUs };
    return nowUs - this.#recovery.sinceUs >= RECOVERY_STALLED_US;
  }

  #send(sequence: number): void {
    const { crypto, cluster, identity, signer } = this.#parts;
    const { space, core } = this.#replica;
    const view = cluster.view.id;
    const client = clientIdOf(crypto, identity);
    const request = decodeRequest(
      crypto,
      encodeSpaceReport({ cluster: cluster.id, client, sequence, shortage: space.shortage }),
    );
    const signature = signer(requestStatement(cluster.id, view, request.digest));
    const authenticator = { type: "signature", signature, mac: NO_MAC } as const;
    const envelope = encodeEnvelope({ view, replier: EVERYBODY, keys: publicKeysBytes(identity), authenticator });
    this.#replica.input({ type: "request", request, envelope, replier: EVERYBODY });
    this.#replica.broadcast({ type: "FORWARD", view, regency: core.regency, request: request.bytes, envelope });
  }

  #logChange(): void {
    const { executor, logger } = this.#parts;
    const reports = executor.spaceReports;
    if (reports.isShort() === this.#clusterShort) return;
    this.#clusterShort = !this.#clusterShort;
    const replicas = executor.view.members.map(({ id }) => id).filter((id) => reports.of(id).shortage !== 0);
    if (this.#clusterShort)
      logger.warn({ replicas }, "more than f replicas are low on disk or memory; the cluster refuses new data");
    else logger.info({}, "the cluster accepts new data again");
  }
}
