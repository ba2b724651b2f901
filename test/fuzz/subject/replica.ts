/**
 * What a replica does with an input, without network, consensus and journal: the real loader, executor, watches, notary
 * and governance reads, called as server/requests/ and server/replica/ call them. Its time is virtual.
 */
import { SINCE } from "../../../protocol/base/levels.ts";
import type { PublicKeys } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { reconfigures, upgradeIn } from "../../../protocol/ordering/administration.ts";
import { batchDigestOf, decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import { decodeRequest, type Envelope, type Request } from "../../../protocol/ordering/request.ts";
import { costOf } from "../../../server/consensus/queue/client-queue.ts";
import { readHandlers } from "../../../server/governance/reads.ts";
import type { ClientConnection } from "../../../server/network/base/contract.ts";
import { Notary } from "../../../server/proofs/notary.ts";
import { type IndexUse, loadExecutor, loadWithSavedIndex } from "../../../server/replica/load.ts";
import { ReadPauses } from "../../../server/requests/read-pauses.ts";
import { Watches } from "../../../server/requests/watches/watches.ts";
import type { BatchOutcome, Executor } from "../../../server/service/executor.ts";
import { kvService } from "../../../server/service/kv-service.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import type { Storage } from "../../../storage/base/contract.ts";
import { FOUNDED, memberIdentity } from "../generator/cast.ts";
import type { Disk } from "./memory-disk.ts";
import { outcomeOfAnswer, outcomeOfReply } from "./outcomes.ts";

export type Input =
  | { readonly type: "request"; readonly bytes: Uint8Array }
  | { readonly type: "governance"; readonly path: string; readonly body: Uint8Array; readonly keys: PublicKeys };

export type Phase = "admission" | "reading" | "execution" | "writing" | "watches";

export interface ReplicaOptions {
  readonly cacheBytesMax?: number | undefined;
  readonly usesSavedIndex?: boolean;
  /** Called after each page that the start has loaded. */
  readonly loading?: () => void;
}

interface Serving {
  /** Called after each phase. */
  readonly ended?: (phase: Phase) => void;
  /** False leaves the changes for a later group. */
  readonly writes?: boolean;
}

const CACHE_BYTES_DEFAULT = 32 * 1024 * 1024;
const BATCH_MS = 5;
const PASS_US = 50_000;
const SIGNER = crypto.signer(memberIdentity(0).signSeed);
const ENVELOPE: Envelope = { view: 0, replier: 0, keys: null, authenticator: { type: "vector", macs: "" } };

export class Replica {
  readonly executor: Executor;
  readonly savedIndex: IndexUse;
  readonly #disk: Disk;
  readonly #watches: Watches;
  readonly #notary: Notary;
  readonly #governance: Map<string, ReturnType<typeof readHandlers>[number][1]>;
  readonly #connections = new Map<string, ClientConnection>();
  #nowUs = 1_000_000;
  #wantsPass = false;

  private constructor(disk: Disk, { executor, savedIndex }: { executor: Executor; savedIndex: IndexUse }) {
    this.executor = executor;
    this.savedIndex = savedIndex;
    this.#disk = disk;
    const clock = { nowUs: () => this.#nowUs, wallMs: () => executor.applied.timestampMs };
    const readiness = { answersReads: true, admits: () => true };
    const wakeBy = (atUs: number): void => {
      this.#wantsPass ||= atUs <= this.#nowUs + PASS_US;
    };
    const host = { readiness, wakeUp: { by: wakeBy }, schedule: () => wakeBy(0) };
    this.#watches = new Watches({ crypto, executor, clock }, host, { send: () => true }, new ReadPauses(clock));
    this.#notary = new Notary(
      { crypto, cluster: FOUNDED, self: 0, signer: SIGNER, executor, clock, keepsOtherHistory: () => false },
      { readiness, core: { otherHistory: null, time: { clockCorrectionMs: 0 } } },
    );
    this.#governance = new Map(readHandlers({ crypto, readable: () => executor, nowMs: clock.wallMs }));
  }

  static async start(disk: Disk, options: ReplicaOptions = {}): Promise<Replica> {
    const { cacheBytesMax = CACHE_BYTES_DEFAULT, usesSavedIndex, loading = () => {} } = options;
    const heap = { cacheBytesMax, require: loading, passed: () => {} };
    const load = { crypto, cluster: FOUNDED, storage: { state: disk } as Storage, service: kvService, heap };
    if (usesSavedIndex) return new Replica(disk, await loadWithSavedIndex(load));
    return new Replica(disk, { executor: await loadExecutor(load), savedIndex: "none" });
  }

  /** Decodes a request and makes the checks before admission. Their verdict is ignored, as a faulty leader would. */
  admit(bytes: Uint8Array): Request {
    const { screening } = this.executor;
    const request = decodeRequest(crypto, bytes);
    costOf(request);
    if (request.kind === "unordered" || screening.lookup(request) || screening.refusal(request)) return request;
    if (request.kind !== "ordered") screening.isRepetition(request);
    if (request.kind === "administer") screening.takes(request);
    return request;
  }

  /** Answers an unordered request. A watch is answered in later passes. */
  answer(request: Request, connection = 0): Uint8Array | string {
    const watch = this.#watches.receive(this.#connectionOf(request, connection), request, ENVELOPE);
    if (watch !== null) return `watch ${watch}`;
    const result = (this.#notary.answer(request, 0) ?? this.executor.query(request))?.result;
    if (result) crypto.sha256(result);
    return result ?? "NOT_READY";
  }

  async govern({ path, body, keys }: Extract<Input, { type: "governance" }>): Promise<Uint8Array | string> {
    const answer = await this.#governance.get(path)?.({ body, keys });
    return answer?.status === 200 ? answer.body : `status ${answer?.status}`;
  }

  /** Encodes the next batch. */
  propose(requests: readonly Request[], passedMs = BATCH_MS): Uint8Array {
    const { applied, level } = this.executor;
    return encodeBatch({
      instance: applied.instance + 1,
      timestampMs: applied.timestampMs + passedMs,
      requests: requests.map(({ bytes }) => bytes),
      upgrades: requests.length === 1 && requests.some((request) => upgradeIn(request) !== null),
      outlined: level >= SINCE.outlinedBatches && !requests.some(reconfigures),
      elapsedMs: level >= SINCE.elapsedTime ? Math.min(passedMs, 2 ** 31) : undefined,
    });
  }

  /** `admitted` has the batch's requests, if this replica has already decoded them. */
  execute(batch: Uint8Array, admitted: readonly Request[] = []): OrderedReply[] {
    return this.outcomeOf(batch, admitted).replies;
  }

  outcomeOf(batch: Uint8Array, admitted: readonly Request[]): BatchOutcome {
    const digest = batchDigestOf(crypto, batch, (bytes, at) => admitted[at]?.digest ?? crypto.sha256(bytes));
    const decoded = decodeBatch(crypto, batch, (bytes, at) => admitted[at] ?? decodeRequest(crypto, bytes));
    return this.executor.execute(decoded, digest);
  }

  async write(): Promise<void> {
    const group = this.executor.takeGroup();
    if (!group) return;
    await this.#disk.write(group);
    this.executor.groupDurable();
  }

  /** Saves the index much earlier than a real replica would. Everything must be written. */
  async saveIndex(): Promise<void> {
    const { savedIndex, applied } = this.executor;
    const update = savedIndex?.update({ instance: applied.instance, mayGrow: true, changesMin: 4 });
    if (!update) return;
    await this.#disk.writeIndex([...update.parts]);
    await this.#disk.writeIndex(update.commit());
  }

  /** One pass of the event loop. Returns whether the watches want another one soon. */
  pass(): boolean {
    this.#nowUs += PASS_US;
    this.#wantsPass = false;
    this.#watches.runPass();
    return this.#wantsPass;
  }

  /** Executes and writes one batch, without any checks before. */
  async order(requests: readonly Uint8Array[], passedMs = BATCH_MS): Promise<OrderedReply[]> {
    const decoded = requests.map((bytes) => decodeRequest(crypto, bytes));
    const replies = this.execute(this.propose(decoded, passedMs), decoded);
    await this.write();
    return replies;
  }

  /** Takes an input through all its phases. Returns a word for the outcome. */
  async serve(input: Input, { ended = () => {}, writes = true }: Serving = {}): Promise<string> {
    if (input.type === "governance") {
      const answer = await this.govern(input);
      ended("reading");
      return typeof answer === "string" ? answer : "page";
    }
    const request = this.admit(input.bytes);
    ended("admission");
    let outcome: () => string;
    if (request.kind === "unordered") {
      const answer = this.answer(request);
      ended("reading");
      outcome = () => outcomeOfAnswer(answer);
    } else {
      const [reply] = this.execute(this.propose([request]), [request]);
      ended("execution");
      if (writes) await this.write();
      ended("writing");
      outcome = () => outcomeOfReply(reply as OrderedReply);
    }
    this.pass();
    ended("watches");
    return outcome();
  }

  /** Closes the connections of `serve`, which ends their watches. */
  disconnect(): void {
    for (const [name, connection] of this.#connections) {
      if (connection.id !== 0) continue;
      this.#watches.closed(connection);
      this.#connections.delete(name);
    }
  }

  #connectionOf({ client }: Request, id: number): ClientConnection {
    const name = client + id;
    const connection =
      this.#connections.get(name) ??
      ({
        id,
        client,
        account: client,
        queuedBytes: 0,
      } as ClientConnection);
    this.#connections.set(name, connection);
    return connection;
  }
}
