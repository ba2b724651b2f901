/**
 * Adds flow control to real or simulated links (protocol section 2, "Flow control"). Large messages travel in
 * acknowledged pieces, so that all other messages overtake them and the receiver sees their progress.
 */
import { LINK_QUEUE_BYTES_MAX } from "../../../protocol/base/limits.ts";
import type { MessageType } from "../../../protocol/ordering/messages.ts";
import type { Member, ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Clock } from "../../ports/clock.ts";
import type { BareLinks, LinkEvents, Links, ProbeResult, Traffic } from "../base/contract.ts";
import { BulkQueue } from "./bulk-queue.ts";
import type { LinkFaultCode } from "./frames.ts";
import { Assembly, bulkTypeOf, decodeRecord, encodeRecord, isRecord, LANES, type PieceHeader } from "./pieces.ts";
import { PIECE_BYTES_MAX } from "./send-window.ts";

type Timing = Pick<Clock, "nowUs" | "defer" | "at">;

class Flow {
  readonly queue = new BulkQueue();
  readonly assemblies = [new Assembly(), new Assembly()] as const;
  /** The header of the piece that comes next. */
  header: PieceHeader | null = null;
  unacknowledged = 0;
  /** Whether a timer will send the next piece. */
  armed = false;
}

export class PacedLinks implements Links {
  readonly events: LinkEvents;
  readonly #outer: LinkEvents;
  readonly #clock: Timing;
  readonly #flows = new Map<ReplicaId, Flow>();
  readonly #traffic = new Map<ReplicaId, { sentBytes: number; receivedBytes: number }>();
  #inner!: BareLinks;
  #flushDue = false;

  constructor(events: LinkEvents, clock: Timing) {
    this.#outer = events;
    this.#clock = clock;
    this.events = {
      onMessage: (from, payload) => this.#receive(from, payload),
      onProgress: (from, { bytes }) => {
        const header = this.#flows.get(from)?.header;
        if (header) events.onProgress(from, { type: header.type, bytes });
      },
      onConnected: (peer) => {
        this.#flows.set(peer, new Flow());
        events.onConnected(peer);
      },
      onDisconnected: (peer) => {
        this.#flows.delete(peer);
        events.onDisconnected(peer);
      },
      onUnreachable: (peer, last) => events.onUnreachable(peer, last),
      onAbsent: (peer) => events.onAbsent(peer),
      onReplaced: (peer, host) => events.onReplaced(peer, host),
      onListening: (address) => events.onListening(address),
      onFault: (fault) => events.onFault(fault),
    };
  }

  /** Sets the underlying links, which must have been opened with `events` and have no connection yet. */
  over(inner: BareLinks): this {
    this.#inner = inner;
    return this;
  }

  send(peer: ReplicaId, payload: Uint8Array): void {
    const flow = this.#flows.get(peer);
    const type = bulkTypeOf(payload);
    if (!flow || type === null) {
      this.#transmit(peer, payload);
      return;
    }
    flow.queue.add(type, payload, this.#clock.nowUs());
    if (flow.queue.heldBytes > LINK_QUEUE_BYTES_MAX) this.#fail(peer, "LINK_QUEUE");
    else this.#pump(peer, flow);
  }

  flush(): void {
    if (this.#flushDue) for (const [peer, flow] of this.#flows) this.#acknowledge(peer, flow);
    this.#inner.flush();
  }

  throttle(peer: ReplicaId, bytes: number | null): void {
    const flow = this.#flows.get(peer);
    flow?.queue.throttle(bytes);
    if (flow) this.#pump(peer, flow);
  }

  #pump(peer: ReplicaId, flow: Flow): boolean {
    const { queue } = flow;
    let sent = false;
    let nowUs = this.#clock.nowUs();
    for (let piece = queue.next(nowUs); piece; piece = queue.next(nowUs)) {
      // Flush between pieces, because pieces in one frame would arrive together.
      if (sent) this.#inner.flush();
      this.#transmit(peer, encodeRecord(piece));
      // Send the header first, so that the receiver knows which message an incomplete frame belongs to.
      if (piece.bytes.length > PIECE_BYTES_MAX) this.#inner.flush();
      this.#transmit(peer, piece.bytes);
      sent = true;
      nowUs = this.#clock.nowUs();
    }
    const dueUs = flow.armed ? null : queue.dueUs(nowUs);
    if (dueUs !== null) this.#pumpAt(dueUs, peer, flow);
    return sent;
  }

  #pumpAt(dueUs: number, peer: ReplicaId, flow: Flow): void {
    flow.armed = true;
    this.#clock.at(dueUs, () => {
      flow.armed = false;
      if (this.#flows.get(peer) === flow && this.#pump(peer, flow)) this.flush();
    });
  }

  #acknowledge(peer: ReplicaId, flow: Flow): void {
    if (flow.unacknowledged === 0) return;
    this.#transmit(peer, encodeRecord({ type: "acknowledgement", count: flow.unacknowledged }));
    flow.unacknowledged = 0;
  }

  #transmit(peer: ReplicaId, payload: Uint8Array): void {
    if (this.#flows.has(peer)) this.#counters(peer).sentBytes += payload.length;
    this.#inner.send(peer, payload);
  }

  #receive(from: ReplicaId, payload: Uint8Array): void {
    this.#counters(from).receivedBytes += payload.length;
    const flow = this.#flows.get(from);
    if (flow?.header) this.#onPiece(from, flow, flow.assemblies[LANES[flow.header.type]].add(flow.header, payload));
    else if (flow && isRecord(payload)) this.#onRecord(from, flow, payload);
    else this.#outer.onMessage(from, payload);
  }

  #onRecord(from: ReplicaId, flow: Flow, payload: Uint8Array): void {
    const record = decodeRecord(payload);
    if (record && "size" in record) flow.header = record;
    else if (!record || !flow.queue.acknowledged(record.count, this.#clock.nowUs())) this.#fail(from, "LINK_LENGTH");
    else if (this.#pump(from, flow)) this.#flushSoon();
  }

  #onPiece(from: ReplicaId, flow: Flow, result: ReturnType<Assembly["add"]>): void {
    flow.header = null;
    flow.unacknowledged++;
    this.#flushSoon();
    if (result === null) this.#fail(from, "LINK_LENGTH");
    else if ("type" in result) this.#outer.onProgress(from, result);
    else this.#outer.onMessage(from, result);
  }

  /** Schedules a flush. If one happens sooner, the acknowledgements piggyback on it. */
  #flushSoon(): void {
    if (this.#flushDue) return;
    this.#flushDue = true;
    this.#clock.defer(() => {
      this.flush();
      this.#flushDue = false;
    });
  }

  #fail(peer: ReplicaId, code: LinkFaultCode): void {
    this.#inner.punish(peer, code);
  }

  #counters(peer: ReplicaId): { sentBytes: number; receivedBytes: number } {
    return this.#traffic.get(peer) ?? this.#traffic.getOrInsert(peer, { sentBytes: 0, receivedBytes: 0 });
  }

  traffic(peer: ReplicaId): Traffic {
    const { sentBytes, receivedBytes } = this.#counters(peer);
    return { sentBytes, receivedBytes, windowBytes: this.#flows.get(peer)?.queue.windowBytes ?? null };
  }

  /** Takes the maximum, not the sum, because pieces in the socket's queue are in both numbers. */
  queuedBytes(peer: ReplicaId): number {
    return Math.max(this.#flows.get(peer)?.queue.bytes ?? 0, this.#inner.queuedBytes(peer));
  }

  punish(peer: ReplicaId, code: string): void {
    this.#inner.punish(peer, code);
  }

  probe(peer: ReplicaId, address: string | null, then: (result: ProbeResult) => void): void {
    this.#inner.probe(peer, address, then);
  }

  admit(member: Member): void {
    this.#inner.admit(member);
  }

  dismiss(replica: ReplicaId): void {
    this.#inner.dismiss(replica);
  }

  connected(): readonly ReplicaId[] {
    return this.#inner.connected();
  }

  knows(peer: ReplicaId, type: MessageType): boolean {
    return this.#inner.knows(peer, type);
  }

  close(): Promise<void> {
    this.#flows.clear();
    return this.#inner.close();
  }
}
