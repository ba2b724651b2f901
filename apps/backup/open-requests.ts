/**
 * Carries the requests of a replica's fetching code (server/recovery/) over the members' ports. As between replicas, a
 * request has no timeout: the fetch sees the bytes arrive, and decides when to give up.
 */
import type { Flow } from "../../client/admin/admin-port.ts";
import type { Progress } from "../../protocol/ordering/progress.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { TICK_US } from "../../server/recovery/answer-timeout.ts";
import type { Fetched } from "./admin-client.ts";
import { type SaveClock, waitFor } from "./waiting.ts";

export type Answer<Request, Message> = Fetched<Message> & { readonly from: ReplicaId; readonly request: Request };

export interface OpenRequestsOptions<Request, Message> {
  readonly view: View;
  readonly clock: SaveClock;
  readonly ask: (member: Member, request: Request, flow: Flow) => Promise<Fetched<Message>>;
  /** Requests with the same name need only one answer. */
  readonly nameOf: (request: Request) => string;
  readonly onProgress: (from: ReplicaId, progress: Progress) => void;
}

interface OpenRequest {
  readonly name: string;
  readonly abort: AbortController;
  bytes: number;
}

interface Source {
  readonly open: Set<OpenRequest>;
  /** The bytes that were reported since the member's last answer. */
  reportedBytes: number;
}

export class OpenRequests<Request, Message> {
  readonly #options: OpenRequestsOptions<Request, Message>;
  readonly #sources = new Map<ReplicaId, Source>();
  readonly #answers: Answer<Request, Message>[] = [];
  #failure: { readonly error: unknown } | null = null;
  #wake: (() => void) | null = null;

  constructor(options: OpenRequestsOptions<Request, Message>) {
    this.#options = options;
  }

  /** The fetch repeats requests, because links between replicas may lose them. Here an equal one is enough. */
  send(to: ReplicaId, request: Request): void {
    const source = this.#sources.get(to) ?? { open: new Set(), reportedBytes: 0 };
    this.#sources.set(to, source);
    const name = this.#options.nameOf(request);
    if ([...source.open].some((other) => other.name === name)) return;
    const open: OpenRequest = { name, abort: new AbortController(), bytes: 0 };
    source.open.add(open);
    const flow: Flow = { signal: open.abort.signal, onBytes: (bytes) => this.#onBytes(to, open, bytes) };
    const take = (answer: Fetched<Message>): void => {
      if (!source.open.delete(open)) return;
      source.reportedBytes = 0;
      this.#answers.push({ ...answer, from: to, request });
      // The same request may still be open at the member's other port.
      open.abort.abort();
    };
    this.#options
      .ask(memberOf(this.#options.view, to) as Member, request, flow)
      .then(take, (error: unknown) => {
        this.#failure = { error };
      })
      .finally(() => this.#wake?.());
  }

  /** Like `send`, but cancels the member's other requests. An equal one stays, because its answer may only be late. */
  sendOnly(to: ReplicaId, request: Request): void {
    const name = this.#options.nameOf(request);
    const hasOthers = [...(this.#sources.get(to)?.open ?? [])].some((open) => open.name !== name);
    if (hasOthers) this.cancel((member) => member === to);
    this.send(to, request);
  }

  /** The fetch expects one answer after the other. If they arrive side by side, it is told of the furthest. */
  #onBytes(from: ReplicaId, request: OpenRequest, bytes: number): void {
    const source = this.#sources.get(from);
    request.bytes += bytes;
    if (!source?.open.has(request) || request.bytes <= source.reportedBytes) return;
    this.#options.onProgress(from, { type: null, bytes: request.bytes - source.reportedBytes });
    source.reportedBytes = request.bytes;
  }

  /** Waits for answers, but at most for one tick of the fetch's clock. */
  async next(): Promise<Answer<Request, Message>[]> {
    if (this.#answers.length === 0) {
      const answered = new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      await waitFor(this.#options.clock, TICK_US / 1_000, answered);
    }
    if (this.#failure) throw this.#failure.error;
    return this.#answers.splice(0);
  }

  /** Frees the line of answers that nobody needs any longer; by default, of all. */
  cancel(isUnwanted: (member: ReplicaId) => boolean = () => true): void {
    for (const [member, { open }] of this.#sources) {
      if (!isUnwanted(member)) continue;
      this.#sources.delete(member);
      const cancelled = [...open];
      open.clear();
      for (const { abort } of cancelled) abort.abort();
    }
  }
}
