/**
 * The intake stage with worker threads (contract.ts). The event loop copies requests to the workers, many small ones in
 * one message (a *batch*), and builds the outcomes from their answers without hashing or checking again. A hand-over
 * costs about as much as hashing 1 KiB and checking a MAC, so small unsigned requests are judged on the event loop.
 *
 * All queues are bounded: order.ts limits the waiting requests, and a worker has at most `BATCHES_AHEAD` batches, which
 * therefore grow under load. Clients are served round-robin (fair-queue.ts).
 */
import { Worker } from "node:worker_threads";
import { copyOf, type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { assert, decoded, isRejection, reject } from "../../../protocol/base/errors.ts";
import { claimsSignature, decodeEnvelope, decodeRequest } from "../../../protocol/ordering/request.ts";
import type { ClientConnection } from "../../network/base/contract.ts";
import { watchWorker, workerProgram } from "../../ports/worker-threads.ts";
import { type Answer, type Answered, decodeAnswers, decodeRaw, encodeRaw, type Raw } from "./batches.ts";
import type { IntakeStage, OpenIntakeStage, Outcome, StageOptions } from "./contract.ts";
import { FairQueue } from "./fair-queue.ts";
import { InThreadStage } from "./in-thread.ts";
import { ConnectionOrder, type QueuedRequest } from "./order.ts";

/** A worker's startup data. Its only secret is the one from which MAC keys are derived. */
export interface WorkerData {
  readonly cluster: Digest;
  readonly boxSecret: Uint8Array;
}

/** The limits of one batch. A single request may exceed `BATCH_BYTES`. */
const BATCH_REQUESTS = 64;
const BATCH_BYTES = 1024 * 1024;
/** From this size on a request always goes to a worker, in a dedicated buffer that is transferred there and back. */
const LARGE_BYTES = 16 * 1024;
/** Batches per worker: one in progress and one queued. */
const BATCHES_AHEAD = 2;

interface Small extends Raw {
  readonly type: "small";
  readonly place: QueuedRequest;
}

interface Large {
  readonly type: "large";
  readonly place: QueuedRequest;
  /** Holds only this request, so that it can be transferred. */
  readonly buffer: ArrayBuffer;
}

type Entry = Small | Large;

interface Batch {
  readonly small: Small[];
  readonly large: Large[];
}

interface Thread {
  readonly worker: Worker;
  /** Unanswered batches, oldest first. */
  readonly batches: Batch[];
}

class WorkerStage implements IntakeStage {
  readonly #options: StageOptions;
  readonly #order: ConnectionOrder;
  readonly #here: InThreadStage;
  readonly #fairQueue = new FairQueue<Entry>();
  readonly #threads: readonly Thread[];
  #handOverDue = false;
  #closed = false;

  constructor(options: StageOptions, settings: { workers: number; boxSecret: Uint8Array }) {
    this.#options = options;
    this.#order = new ConnectionOrder((connection, outcome) => options.judged(connection, outcome));
    this.#here = new InThreadStage(options, this.#order);
    const data: WorkerData = { cluster: options.cluster, boxSecret: settings.boxSecret };
    this.#threads = Array.from({ length: settings.workers }, (_, index) => this.#start(index, data));
  }

  get waiting(): number {
    return this.#order.waiting;
  }

  submit(connection: ClientConnection, envelopeView: Uint8Array, requestView: Uint8Array): boolean {
    const large = requestView.length >= LARGE_BYTES;
    if (!large && !claimsSignature(envelopeView)) {
      return this.#here.submit(connection, envelopeView, requestView);
    }
    const { client, account } = connection;
    const bytes = envelopeView.length + requestView.length;
    if (this.#closed || !this.#order.room(account, bytes)) return false;
    const place = this.#order.join(connection, bytes);
    const keys = this.#options.keysOf(client, null)?.publicBytes ?? EMPTY;
    if (large) {
      const raw = { keys, envelope: envelopeView, request: requestView };
      this.#fairQueue.push(account, { type: "large", place, buffer: encodeRaw(this.#options.position(), [raw]) });
    } else {
      const [envelope, request] = [copyOf(envelopeView), copyOf(requestView)];
      this.#fairQueue.push(account, { type: "small", place, keys, envelope, request });
    }
    if (!this.#handOverDue) {
      this.#handOverDue = true;
      setImmediate(this.#handOver);
    }
    return true;
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#fairQueue.clear();
    await Promise.all(this.#threads.map(({ worker }) => worker.terminate()));
  }

  #start(index: number, data: WorkerData): Thread {
    const worker = new Worker(workerProgram(import.meta.url), {
      name: `intake-${index}`,
      workerData: data,
      execArgv: [],
    });
    const thread: Thread = { worker, batches: [] };
    worker.on("message", (answered: Answered) => this.#answered(thread, answered));
    watchWorker(worker, `intake worker ${index}`, (error) => {
      if (!this.#closed) this.#options.failed(error);
    });
    return thread;
  }

  readonly #handOver = (): void => {
    this.#handOverDue = false;
    if (!this.#closed) this.#options.guard(() => this.#feed());
  };

  #feed(): void {
    while (this.#fairQueue.size > 0) {
      const thread = this.#threads.reduce((a, b) => (b.batches.length < a.batches.length ? b : a));
      if (thread.batches.length >= BATCHES_AHEAD) return;
      const batch = this.#nextBatch();
      thread.batches.push(batch);
      const buffers = batch.large.map(({ buffer }) => buffer);
      if (batch.small.length > 0) buffers.unshift(encodeRaw(this.#options.position(), batch.small));
      thread.worker.postMessage(buffers, buffers);
    }
  }

  #nextBatch(): Batch {
    const requestsMax = Math.min(BATCH_REQUESTS, Math.ceil(this.#fairQueue.size / this.#threads.length));
    const batch: Batch = { small: [], large: [] };
    let [requests, bytes] = [0, 0];
    const fits = ({ place }: Entry): boolean => requests === 0 || bytes + place.bytes <= BATCH_BYTES;
    while (requests < requestsMax) {
      const entry = this.#fairQueue.take(fits);
      if (!entry) break;
      if (entry.type === "small") batch.small.push(entry);
      else batch.large.push(entry);
      requests++;
      bytes += entry.place.bytes;
    }
    return batch;
  }

  #answered(thread: Thread, { answers: encoded, buffers }: Answered): void {
    if (this.#closed) return;
    this.#options.guard(() => {
      const batch = thread.batches.shift();
      assert(batch, "a worker answers what it was given");
      // Hand over new work first, so that the worker is busy while this thread handles the answers.
      this.#feed();
      const answers = decodeAnswers(encoded);
      const { small, large } = batch;
      small.forEach((entry, at) => {
        this.#settle(entry.place, entry, answers[at]);
      });
      const returned = buffers.slice(buffers.length - large.length);
      large.forEach(({ place }, at) => {
        this.#settle(place, decodeRaw(returned[at] as ArrayBuffer).requests[0], answers[small.length + at]);
      });
    });
  }

  #settle(place: QueuedRequest, raw: Raw | undefined, answer: Answer | undefined): void {
    assert(raw && answer, "a worker answers every request of a batch");
    this.#order.settle(place, this.#outcome(raw, answer));
  }

  #outcome({ envelope: envelopeBytes, request: requestBytes }: Raw, answer: Answer): Outcome {
    if (answer.type === "malformed") return reject("punish", answer.code);
    const { crypto, keysOf } = this.#options;
    const request = decoded(() => decodeRequest(crypto, requestBytes, answer.digest));
    const envelope = decoded(() => decodeEnvelope(envelopeBytes));
    assert(!isRejection(request) && !isRejection(envelope), "a worker has found these bytes well-formed");
    // This thread needs the client's keys too, for the MAC of the reply.
    const known = keysOf(request.client, envelope.keys) !== null;
    return { request, envelope, envelopeBytes, proof: known ? answer.type : "unproven" };
  }
}

export function workerStage(settings: { workers: number; boxSecret: Uint8Array }): OpenIntakeStage {
  assert(settings.workers > 0, "a worker stage needs at least one worker");
  return (options) => new WorkerStage(options, settings);
}
