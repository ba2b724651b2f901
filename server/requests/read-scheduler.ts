/**
 * Answers the requests that need no ordering. Accounts are served round-robin, and each pass of the event loop has a
 * budget (protocol section 8).
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { LARGE_RESULT_BYTES, READ_BYTES_PER_COST, READS_PASS_COST, RESULTS_PACE } from "../../protocol/base/limits.ts";
import { packIfCrowded } from "../../protocol/ordering/packed-request.ts";
import { EVERYBODY, LOCAL_READ, type Request } from "../../protocol/ordering/request.ts";
import { requestCost } from "../consensus/queue/admission.ts";
import { costOf } from "../consensus/queue/client-queue.ts";
import { FairTasks } from "./fair-tasks.ts";
import type { IntakeCounts, IntakeParts, ServingReplica } from "./intake-contract.ts";
import type { ReadPauses } from "./read-pauses.ts";
import { type Asking, type Received, sizeOf } from "./received.ts";
import type { Refusals } from "./refusals.ts";
import type { Replies } from "./replies.ts";
import type { Watches } from "./watches/watches.ts";

/**
 * A request that is answered without ordering: an unordered request, or one whose `answer` sends the reply and returns
 * its cost.
 */
type Task = Received | (Asking & { readonly answer: () => number });

/**
 * A client is paused this long after each answer to a replayed statement or a forbidden request, plus 1 µs per request
 * byte.
 */
const THROTTLE_US = 25_000;

type Parts = Pick<IntakeParts, "executor" | "clock" | "crypto" | "garbage">;
type ReadReplica = Pick<ServingReplica, "readiness" | "notary" | "schedule" | "wakeUp">;

interface Collaborators {
  readonly counts: IntakeCounts;
  readonly replies: Replies;
  readonly refusals: Refusals;
  readonly watches: Watches;
  readonly pauses: ReadPauses;
}

export class ReadScheduler {
  readonly #parts: Parts;
  readonly #replica: ReadReplica;
  readonly #counts: IntakeCounts;
  readonly #replies: Replies;
  readonly #refusals: Refusals;
  readonly #watches: Watches;
  readonly #pauses: ReadPauses;
  readonly #reads = new FairTasks<Task>({ pauseEndUs: (client) => this.#pauses.endUs(client) });
  /** The cost of reads that may still be answered in this pass of the event loop. */
  #readsLeft = READS_PASS_COST;
  #waitingCommands = 0;

  constructor(parts: Parts, replica: ReadReplica, shared: Collaborators) {
    this.#parts = parts;
    this.#replica = replica;
    this.#counts = shared.counts;
    this.#replies = shared.replies;
    this.#refusals = shared.refusals;
    this.#watches = shared.watches;
    this.#pauses = shared.pauses;
  }

  get size(): number {
    return this.#reads.size;
  }

  hasRoom(account: Digest, bytes: number): boolean {
    return this.#reads.room(account, bytes);
  }

  /** Answers at once while the budget of this pass lasts. Otherwise the read waits for its client's slot. */
  add(received: Task): void {
    const { connection, request } = received;
    if (this.#reads.size === 0 && this.#readsLeft > 0 && this.#pauses.endUs(connection.account) === null) {
      this.#readsLeft -= costOf(request) + this.#serve(received);
      return;
    }
    // Check again, because the queue may have filled while the read was being authenticated.
    if (!this.#reads.room(connection.account, request.bytes.length)) {
      connection.turnedAway(request.bytes.length);
      this.#refusals.adviseBusy(connection, request, "too many reads are waiting");
      return;
    }
    this.#reads.add(connection.account, received, sizeOf(request));
    this.#waitingCommands += request.commands.length;
    packIfCrowded(request, this.#waitingCommands);
    this.#replica.schedule();
  }

  /** Throttles requests that a correct client sends only rarely. The first answer is not delayed. */
  throttle(received: Received, send: () => void): void {
    const answer = (): number => {
      send();
      this.#pauses.impose(received.connection.account, THROTTLE_US + received.request.bytes.length);
      return 0;
    };
    this.add({ answer, ...received });
  }

  /** An answer that involves many bytes waits for its client's slot, and is charged like a read. */
  meter(received: Asking, bytes: number, send: () => void): void {
    if (bytes <= LARGE_RESULT_BYTES) {
      send();
      return;
    }
    const answer = (): number => {
      const cost = requestCost(bytes, 0);
      // Add an estimate for receiving, hashing and encrypting, which are not timed here.
      const sinceUs = this.#parts.clock.nowUs() - (1_000 * bytes) / READ_BYTES_PER_COST / RESULTS_PACE;
      send();
      this.#pauses.read(received.connection.account, { cost, sinceUs });
      return cost;
    };
    this.add({ answer, ...received });
  }

  /** Call after each batch. */
  executed(requests: readonly Pick<Request, "client" | "commands">[], accountOf: (client: Digest) => Digest): void {
    this.#pauses.ordered(requests, accountOf);
  }

  /** Answers waiting reads. Call once per pass of the event loop. */
  runPass(): void {
    const { clock } = this.#parts;
    this.#readsLeft = READS_PASS_COST;
    this.#reads.run(
      () => this.#readsLeft > 0,
      (received) => {
        this.#waitingCommands -= received.request.commands.length;
        const sinceUs = clock.nowUs();
        const cost = costOf(received.request);
        const estimated = this.#serve(received);
        // Estimates miss some work, such as decoding a watch or a command that is then refused.
        const more = Math.max(estimated, ((clock.nowUs() - sinceUs) * RESULTS_PACE) / 1_000 - cost);
        this.#readsLeft -= cost + more;
        return more;
      },
    );
    if (this.#reads.size === 0) return;
    const { dueUs } = this.#reads;
    if (dueUs === 0) this.#replica.schedule();
    else this.#replica.wakeUp.by(dueUs);
  }

  /** Answers the task. Returns the cost of the answer, excluding that of the request. */
  #serve(task: Task): number {
    return "answer" in task ? task.answer() : this.#answerUnordered(task);
  }

  #answerUnordered({ connection, request, envelope }: Received): number {
    this.#counts.unordered++;
    const watch = this.#watches.receive(connection, request, envelope);
    if (watch !== null) {
      if (watch === "BUSY") this.#refusals.adviseBusy(connection, request, "a limit for watches is reached");
      else if (watch === "NOT_READY") this.#refusals.advise(connection, request, watch, "watches cannot be served yet");
      return 0;
    }
    const { executor, clock } = this.#parts;
    const sinceUs = clock.nowUs();
    const answersReads =
      this.#replica.readiness.answersReads ||
      (request.ackedBelow === LOCAL_READ && this.#replica.readiness.answersLocalReads);
    const signed = this.#replica.notary.answer(request, envelope.replier);
    const answer = signed ?? (answersReads ? executor.query(request) : null);
    if (!answer?.result)
      this.#refusals.advise(
        connection,
        request,
        "NOT_READY",
        answersReads ? "this read cannot be answered from the current state" : "the state may be out of date",
      );
    else {
      const { result, revision: position } = answer;
      const resultDigest = this.#parts.crypto.sha256(result);
      this.#replies.send(connection, request, {
        status: "OK",
        position,
        resultDigest,
        result,
        replier: signed ? EVERYBODY : envelope.replier,
      });
      this.#parts.garbage?.read(result.length);
    }
    const workCost = signed?.cost ?? (answersReads ? executor.queryCost : 0);
    const cost = requestCost(answer?.result?.length ?? 0, 0) + workCost;
    const isSequential = request.commands.length === 1 && !this.#reads.has(connection.account);
    this.#pauses.read(connection.account, { cost: costOf(request) + cost, sinceUs, isSequential });
    return cost;
  }
}
