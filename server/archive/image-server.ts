/**
 * Serves the manifest and chunks of checkpoints from their open snapshots (protocol section 6). Receivers are served
 * round-robin. Requests beyond a few per receiver are dropped, and the receiver retries them. While clients are being
 * served, all receivers share one rate limit.
 */
import { EMPTY } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { CHUNK_BYTES_MAX, CHUNKS_MAX } from "../../protocol/base/limits.ts";
import { ChunkBuilder, KEYS_END } from "../../protocol/ordering/image.ts";
import type { Message, MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { ImageRequest } from "../consensus/state/contract.ts";
import type { HeldImage, HeldImages } from "./checkpoint-images.ts";
import { type Duty, LIGHT_DUTY, Pacer, QUARTER_DUTY } from "./pacer.ts";
import type { PaceClock } from "./pause.ts";

const RATE_BYTES_PER_SECOND = 24 * 1024 * 1024;
const WAITING_MAX = 8;
/**
 * The number of concurrent chunk reads. One would be slow, because under load each step of a read waits for the event
 * loop.
 */
const SERVING_MAX = 2;
/** Backpressure: a receiver gets no answer while its link has more bytes queued. */
const LINK_BYTES_MAX = CHUNK_BYTES_MAX;
const LINK_POLL_US = 5_000;

/** The receiver id used for clients. */
const NO_REPLICA: ReplicaId = -1;

export interface ImageServerPort {
  place(): { readonly view: number; readonly regency: number };
  send(to: ReplicaId, message: Message): void;
  queuedBytes(to: ReplicaId): number;
  busy(): boolean;
  hasRequests(): boolean;
  failed(error: unknown): void;
}

interface Receiver {
  readonly id: ReplicaId;
  readonly waiting: ImageRequest[];
}

export class ImageServer {
  readonly #images: HeldImages;
  readonly #clock: PaceClock;
  readonly #port: ImageServerPort;
  readonly #rateBytesPerSecond: number;
  readonly #receivers: Receiver[] = [];
  #serving = 0;
  #clientReads: Promise<unknown> = Promise.resolve();
  /** When the rate limit allows the next chunk. */
  #freeUs = 0;
  #timer: (() => void) | null = null;
  #closed = false;

  constructor(parts: {
    images: HeldImages;
    clock: PaceClock;
    port: ImageServerPort;
    rateBytesPerSecond?: number | undefined;
  }) {
    this.#images = parts.images;
    this.#clock = parts.clock;
    this.#port = parts.port;
    this.#rateBytesPerSecond = parts.rateBytesPerSecond ?? RATE_BYTES_PER_SECOND;
  }

  request(from: ReplicaId, request: ImageRequest): void {
    if (this.#closed) return;
    let receiver = this.#receivers.find(({ id }) => id === from);
    if (!receiver) {
      receiver = { id: from, waiting: [] };
      this.#receivers.push(receiver);
    }
    const { waiting } = receiver;
    if (waiting.length >= WAITING_MAX || waiting.some((other) => same(other, request))) return;
    waiting.push(request);
    this.#pump();
  }

  /** Answers a client, outside the replicas' queue and rate limit. */
  read(request: ImageRequest): Promise<MessageOf<"MANIFEST"> | MessageOf<"CHUNK">> {
    return this.#answer(NO_REPLICA, request);
  }

  close(): void {
    this.#closed = true;
    this.#timer?.();
    this.#timer = null;
    this.#receivers.length = 0;
  }

  #pump(): void {
    while (!this.#closed && this.#serving < SERVING_MAX) {
      const ready = this.#receivers.filter(({ waiting }) => waiting.length > 0);
      if (ready.length === 0) return;
      const next = ready.find(({ id }) => this.#port.queuedBytes(id) <= LINK_BYTES_MAX);
      const nowUs = this.#clock.nowUs();
      const fromUs = next ? this.#freeUs : nowUs + LINK_POLL_US;
      if (!next || (nowUs < fromUs && this.#port.busy())) {
        this.#later(fromUs);
        return;
      }
      this.#receivers.push(...this.#receivers.splice(this.#receivers.indexOf(next), 1));
      this.#serve(next, next.waiting.shift() as ImageRequest);
    }
  }

  #later(us: number): void {
    this.#timer ??= this.#clock.at(us, () => {
      this.#timer = null;
      this.#pump();
    });
  }

  #serve(receiver: Receiver, request: ImageRequest): void {
    this.#serving += 1;
    this.#answer(receiver.id, request)
      .then((message) => {
        if (!this.#closed) this.#send(receiver.id, message);
      })
      .catch((error: unknown) => {
        if (!this.#closed) this.#port.failed(error);
      })
      .finally(() => {
        this.#serving -= 1;
        this.#clock.defer(() => this.#pump());
      });
  }

  #send(to: ReplicaId, message: MessageOf<"MANIFEST"> | MessageOf<"CHUNK">): void {
    const { length } = message.type === "CHUNK" ? message.chunk : message.manifest;
    const nowUs = this.#clock.nowUs();
    // Chunks sent without throttling, while no clients were served, do not count against the rate limit.
    const fromUs = this.#port.busy() ? Math.max(this.#freeUs, nowUs) : nowUs;
    this.#freeUs = fromUs + (length / this.#rateBytesPerSecond) * 1_000_000;
    this.#port.send(to, message);
  }

  async #answer(to: ReplicaId, request: ImageRequest): Promise<MessageOf<"MANIFEST"> | MessageOf<"CHUNK">> {
    const { instance, root } = request;
    const found = this.#images.find(instance, root);
    const held = found && found.image.header.chunks <= CHUNKS_MAX ? found : null;
    const place = { ...this.#port.place(), instance, root };
    if (request.type === "FETCH_MANIFEST") {
      if (held) this.#images.used(held, to, null);
      return { type: "MANIFEST", ...place, manifest: held?.image.manifest ?? EMPTY };
    }
    const { index } = request;
    if (!held || index >= held.image.firstKeys.length) return { type: "CHUNK", ...place, index, chunk: EMPTY };
    this.#images.used(held, to, index);
    return { type: "CHUNK", ...place, index, chunk: await held.reading(() => this.#readPaced(held, index, to)) };
  }

  #readPaced(held: HeldImage, index: number, to: ReplicaId): Promise<Uint8Array> {
    const port = this.#port;
    // A chunk takes only a few milliseconds, so an idle replica reads it in one piece.
    if (!port.busy()) return readChunk(held, index, null);
    const read = (duty: Duty, busy: () => boolean): Promise<Uint8Array> =>
      readChunk(held, index, new Pacer({ clock: this.#clock, busy, duty }));
    if (to !== NO_REPLICA) return read(QUARTER_DUTY, () => port.hasRequests());
    // A backup is less urgent than a recovery. Its reads queue, because one would otherwise fill the other's pauses.
    const chunk = this.#clientReads.then(() => read(LIGHT_DUTY, () => port.busy()));
    this.#clientReads = chunk.catch(() => null);
    return chunk;
  }
}

function same(a: ImageRequest, b: ImageRequest): boolean {
  if (a.instance !== b.instance || a.root !== b.root) return false;
  return (a.type === "FETCH_CHUNK" ? a.index : null) === (b.type === "FETCH_CHUNK" ? b.index : null);
}

/** Returns the same bytes as when the image was computed. */
async function readChunk({ image, snapshot }: HeldImage, index: number, pacer: Pacer | null): Promise<Uint8Array> {
  const from = image.firstKeys[index] as string;
  const to = image.firstKeys[index + 1] ?? KEYS_END;
  const builder = new ChunkBuilder();
  for await (const entries of snapshot.chunks({ from, to })) {
    for (const { 0: key, 1: value } of entries) {
      builder.add(key, value);
      if (pacer?.endsSlice(key.length + value.length)) await pacer.rest();
    }
  }
  const chunk = builder.take();
  assert(chunk, "a chunk of an image holds entries");
  return chunk;
}
