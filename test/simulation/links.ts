/**
 * The links between simulated machines (server/network/base/contract.ts): one stream per pair, dialled again after it
 * ended. A machine plays one member of the view; two machines may play the same one (`twins`): then a peer has a link
 * to each, and blocked paths decide whom it reaches.
 */

import type { MessageType } from "../../protocol/ordering/messages.ts";
import type { Progress } from "../../protocol/ordering/progress.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { ProbeResult, Traffic } from "../../server/network/base/contract.ts";
import type { PacedLinks } from "../../server/network/links/paced-links.ts";
import { bulkTypeOf } from "../../server/network/links/pieces.ts";
import type { Vocabulary } from "../../server/network/links/vocabulary.ts";
import type { Sent } from "./checkers/repetitions.ts";
import { type Network, type Side, Stream } from "./network.ts";
import { OTHER_END, pacedEnd } from "./paced-end.ts";

/** What is told to the replica on a machine while it runs. */
export interface LinkPort {
  readonly machine: number;
  /** The messages that the release on this machine knows. */
  readonly vocabulary: Vocabulary;
  /** The replicas that it links to; by default all. */
  readonly peers?: ReadonlySet<ReplicaId> | undefined;
  /** The view links that it presents to a peer which refuses the link, and what takes those of another. */
  readonly chain?: { present(): Payloads; take(links: Payloads): void };
  onMessages(from: ReplicaId, payloads: readonly Uint8Array[]): void;
  onProgress?(from: ReplicaId, progress: Progress): void;
  onTiming?(answer: () => void): void;
  onConnected(peer: ReplicaId): void;
  onDisconnected(peer: ReplicaId): void;
}

type Payloads = readonly Uint8Array[];

interface Pair {
  readonly machines: readonly [number, number];
  /** Whom each side plays. */
  readonly identities: readonly [ReplicaId, ReplicaId];
  stream: Stream<Payloads> | null;
  /** By side. */
  paced: readonly PacedLinks[];
  watchers: readonly ((sent: Sent) => void)[];
  /** Who on each side was told that the link stands. */
  readonly told: [LinkPort | null, LinkPort | null];
  dialling: boolean;
}

const SIDES = [0, 1] as const;
const REDIAL_US = { min: 5_000, max: 300_000 };
/** The dialled side learns of a new link within this time. */
const ACCEPT_US_MAX = 2_000;
/** The client port of a killed process may accept connections for this long after its links have closed. */
const DYING_US_MAX = 5_000;

export class LinkHub {
  onSent: (machine: number, peer: ReplicaId, payload: Uint8Array) => void = () => undefined;
  /** Makes the observer of one direction of a new connection. */
  watch: (from: number, to: number) => (sent: Sent) => void = () => () => undefined;
  /** Whether a gateway listens on this machine. */
  listens: (machine: number) => boolean = () => false;
  /** Whether a firewall refuses connections from one machine to the client port of another. */
  rejects: (from: number, to: number) => boolean = () => false;
  readonly #network: Network;
  /** By machine: until when probes find its port open although its process is gone. */
  readonly #dyingUntilUs = new Map<number, number>();
  /** Machines that lost power, and answer no probe. */
  readonly #dark = new Set<number>();
  /** By machine. */
  readonly #pairs: Pair[][];
  readonly #ports = new Map<number, LinkPort>();

  /** `identities`: the member that each machine plays. */
  constructor(network: Network, identities: readonly ReplicaId[]) {
    this.#network = network;
    this.#pairs = identities.map(() => []);
    const all: Pair[] = [];
    identities.forEach((low, a) => {
      identities.forEach((high, b) => {
        if (b <= a || low === high) return;
        const pair: Pair = {
          machines: [a, b],
          identities: [low, high],
          stream: null,
          paced: [],
          watchers: [],
          told: [null, null],
          dialling: false,
        };
        all.push(pair);
        this.#pairs[a]?.push(pair);
        this.#pairs[b]?.push(pair);
      });
    });
    network.onOpened = () => {
      for (const pair of all) if (!pair.stream?.whole) this.#dialSoon(pair);
    };
  }

  /** A replica starts to listen and dial. */
  attach(port: LinkPort): void {
    this.#ports.set(port.machine, port);
    this.#dark.delete(port.machine);
    for (const pair of this.#pairsOf(port.machine)) this.#dialSoon(pair);
  }

  /**
   * The replica on this machine is gone. With `linger` its kernel lives on: what it sent last arrives, and its ports
   * refuse connections.
   */
  detach(machine: number, options: { linger: boolean }): void {
    const { scheduler } = this.#network;
    this.#ports.delete(machine);
    if (!options.linger) this.#dark.add(machine);
    else if (this.listens(machine))
      this.#dyingUntilUs.set(machine, scheduler.nowUs + scheduler.between(0, DYING_US_MAX));
    for (const pair of this.#pairsOf(machine)) {
      const side = sideOf(pair, machine);
      pair.told[side] = null;
      pair.stream?.end(side, options);
    }
  }

  /** The peers that this machine has a standing link to. */
  connected(machine: number): ReplicaId[] {
    const peers = new Set<ReplicaId>();
    for (const pair of this.#pairsOf(machine)) {
      const side = sideOf(pair, machine);
      if (pair.told[side]) peers.add(pair.identities[1 - side] as ReplicaId);
    }
    return [...peers];
  }

  /** Do both ends of a standing link to this peer know this message? Where two machines play it, both of them must. */
  knows(machine: number, peer: ReplicaId, type: MessageType): boolean {
    const standing = this.#pairsOf(machine).filter((pair) => {
      const side = sideOf(pair, machine);
      return pair.told[side] && pair.identities[1 - side] === peer;
    });
    const ends = standing.flatMap(({ machines }) => machines.map((end) => this.#ports.get(end)));
    return ends.length > 0 && ends.every((port) => port?.vocabulary.has(type));
  }

  /** Sends messages that leave together to every machine that plays this peer. */
  send(machine: number, peer: ReplicaId, payloads: Payloads): void {
    for (const pair of this.#pairsOf(machine)) {
      const side = sideOf(pair, machine);
      if (!pair.told[side] || pair.identities[1 - side] !== peer) continue;
      const { lossChance } = this.#network.profile;
      const singly = lossChance > 0 || this.#network.bandwidth.limits(...pair.machines);
      if (singly || payloads.some((payload) => bulkTypeOf(payload) !== null)) {
        for (const payload of payloads) this.#sendOne(pair, side, payload);
        continue;
      }
      for (const payload of payloads) this.#report(pair, side, { payload, stream: null });
      pair.stream?.send(side, payloads);
    }
  }

  /** One more piece of a message that never ends arrives at each machine that plays this peer. */
  trickle(machine: number, peer: ReplicaId, progress: Progress): void {
    for (const pair of this.#pairsOf(machine)) {
      const side = sideOf(pair, machine);
      if (!pair.told[side] || pair.identities[1 - side] !== peer) continue;
      pair.told[1 - side]?.onProgress?.(pair.identities[side], progress);
    }
  }

  /** Pieces need a reliable stream, so a lossy profile gets whole messages. */
  #sendOne(pair: Pair, side: Side, payload: Uint8Array): void {
    const paced = pair.paced[side];
    if (paced && bulkTypeOf(payload) !== null && this.#network.profile.lossChance === 0) {
      const before = paced.queuedBytes(OTHER_END);
      paced.send(OTHER_END, payload);
      paced.flush();
      if (paced.queuedBytes(OTHER_END) !== before) this.#report(pair, side, { payload, stream: null });
    } else if (pair.stream) {
      pair.stream.send(side, [payload]);
      const written = pair.stream.writtenBytes(side);
      this.#report(pair, side, { payload, stream: { written, left: written - pair.stream.queuedBytes(side) } });
    }
  }

  #report(pair: Pair, side: Side, sent: Sent): void {
    pair.watchers[side]?.(sent);
    this.onSent(pair.machines[side], pair.identities[1 - side] as ReplicaId, sent.payload);
  }

  #pacedTo(machine: number, peer: ReplicaId): PacedLinks | undefined {
    const pair = this.#pairsOf(machine).find((each) => each.identities[1 - sideOf(each, machine)] === peer);
    return pair?.paced[sideOf(pair, machine)];
  }

  /** Carries a TIMING to the peer and back, through the link's queues and the peer's event loop. */
  echo(machine: number, peer: ReplicaId, then: () => void): void {
    for (const pair of this.#pairsOf(machine)) {
      const { stream, identities, told } = pair;
      const side = sideOf(pair, machine);
      const other = (1 - side) as Side;
      if (identities[other] === peer)
        stream?.trail(side, () => told[other]?.onTiming?.(() => stream.trail(other, then)));
    }
  }

  /** Counts only what travels in pieces. */
  traffic(machine: number, peer: ReplicaId): Traffic {
    return this.#pacedTo(machine, peer)?.traffic(OTHER_END) ?? { sentBytes: 0, receivedBytes: 0, windowBytes: null };
  }

  throttle(machine: number, peer: ReplicaId, bytes: number | null): void {
    const paced = this.#pacedTo(machine, peer);
    paced?.throttle(OTHER_END, bytes);
    paced?.flush();
  }

  queuedBytes(machine: number, peer: ReplicaId): number {
    let bytes = 0;
    for (const pair of this.#pairsOf(machine)) {
      const side = sideOf(pair, machine);
      if (!pair.told[side] || pair.identities[1 - side] !== peer) continue;
      bytes += Math.max(pair.stream?.queuedBytes(side) ?? 0, pair.paced[side]?.queuedBytes(OTHER_END) ?? 0);
    }
    return bytes;
  }

  /** Connects to the client port of a machine that plays this peer. An address is a machine's number. */
  probe(machine: number, peer: ReplicaId, address: string | null, then: (result: ProbeResult) => void): void {
    const network = this.#network;
    const pair = this.#pairsOf(machine).find((each) => each.identities[1 - sideOf(each, machine)] === peer);
    if (!pair) return;
    const target = address === null ? (pair.machines[1 - sideOf(pair, machine)] as number) : Number(address);
    network.scheduler.at(network.arrivalUs(machine, target), () => {
      const result = this.#answerTo(machine, target);
      network.trace.count(`probes: ${result.type}`);
      network.scheduler.at(network.arrivalUs(target, machine), () => then(result));
    });
  }

  #answerTo(from: number, to: number): ProbeResult {
    if (this.rejects(from, to)) return { type: "refused" };
    if (!this.#network.open(from, to) || this.#dark.has(to)) return { type: "failed" };
    const dying = this.#network.scheduler.nowUs < (this.#dyingUntilUs.get(to) ?? 0);
    return dying || this.listens(to) ? { type: "accepted", address: String(to) } : { type: "refused" };
  }

  /** Drops the links of this machine to a peer. */
  punish(machine: number, peer: ReplicaId): void {
    for (const pair of this.#pairsOf(machine)) {
      if (pair.identities[1 - sideOf(pair, machine)] === peer) pair.stream?.break();
    }
  }

  #pairsOf(machine: number): readonly Pair[] {
    return this.#pairs[machine] as readonly Pair[];
  }

  #dialSoon(pair: Pair): void {
    if (pair.dialling) return;
    pair.dialling = true;
    const { scheduler } = this.#network;
    scheduler.after(scheduler.between(REDIAL_US.min, REDIAL_US.max), () => {
      pair.dialling = false;
      this.#dial(pair);
    });
  }

  #dial(pair: Pair): void {
    const [a, b] = pair.machines;
    const low = this.#ports.get(a);
    const high = this.#ports.get(b);
    if (pair.stream?.whole || !low || !high || !this.#network.open(a, b)) return;
    const ports = [low, high] as const;
    const willing = SIDES.filter((side) => ports[side].peers?.has(pair.identities[1 - side] as ReplicaId) ?? true);
    if (willing.length < SIDES.length) {
      for (const side of willing) ports[1 - side]?.chain?.take(ports[side].chain?.present() ?? []);
      if (willing.length > 0) this.#dialSoon(pair);
      return;
    }
    pair.stream?.abandon();
    for (const side of SIDES) this.#lost(pair, side);
    const tell = (side: Side): void => {
      pair.told[side] = ports[side];
      ports[side].onConnected(pair.identities[1 - side] as ReplicaId);
    };
    const pacedFrames = new WeakSet<Payloads>();
    const paced = SIDES.map((side) => {
      const peer = pair.identities[1 - side] as ReplicaId;
      return pacedEnd(this.#network.scheduler, {
        onMessage: (_, payload) => ports[side].onMessages(peer, [payload]),
        onProgress: (_, progress) => ports[side].onProgress?.(peer, progress),
        transmit: (frame) => {
          pacedFrames.add(frame);
          stream.send(side, frame, { lossy: false });
        },
        close: () => stream.break(),
      });
    });
    pair.paced = paced;
    pair.watchers = [this.watch(a, b), this.watch(b, a)];
    const endOf = (side: Side) => ({
      receive: (payloads: Payloads) => {
        if (!pair.told[side]) tell(side);
        if (pacedFrames.has(payloads))
          for (const payload of payloads) paced[side]?.events.onMessage(OTHER_END, payload);
        else ports[side].onMessages(pair.identities[1 - side] as ReplicaId, payloads);
      },
      closed: () => {
        if (pair.stream !== stream) return;
        this.#lost(pair, side);
        this.#dialSoon(pair);
      },
    });
    const stream: Stream<Payloads> = new Stream(this.#network, {
      ends: pair.machines,
      handlers: [endOf(0), endOf(1)],
      lossy: true,
      bytesOf: (payloads) => payloads.reduce((sum, { length }) => sum + length, 0),
    });
    pair.stream = stream;
    const { scheduler, trace } = this.#network;
    trace.event("link", a, b, 1, () => `link ${a} - ${b} stands`);
    scheduler.after(scheduler.random.next() * ACCEPT_US_MAX, () => {
      if (pair.stream === stream && stream.whole && !pair.told[1]) tell(1);
    });
    tell(0);
  }

  #lost(pair: Pair, side: Side): void {
    const port = pair.told[side];
    if (!port) return;
    pair.told[side] = null;
    const [a, b] = pair.machines;
    this.#network.trace.event("link", a, b, 0, () => `link ${a} - ${b} lost at ${pair.machines[side]}`);
    port.onDisconnected(pair.identities[1 - side] as ReplicaId);
  }
}

function sideOf(pair: Pair, machine: number): Side {
  return pair.machines[0] === machine ? 0 : 1;
}
