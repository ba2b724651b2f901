/**
 * Clients and gateways over simulated streams: the production rules of a gateway
 * (server/network/gateway/client-session.ts) on one side, the SDK's `Transport` (client/base/ports.ts) on the other,
 * real frames in between.
 */

import type { Channel, ChannelEvents, Transport } from "../../client/base/ports.ts";
import { encrypting } from "../../client/transports/encryption.ts";
import { copyOf, type Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { CollectorHint } from "../../protocol/gateway/capabilities.ts";
import type { Repeat, Upload } from "../../protocol/gateway/large-requests.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Member, ReplicaId } from "../../protocol/ordering/view.ts";
import type { ClientConnection, Gateway } from "../../server/network/base/contract.ts";
import { authenticator } from "../../server/network/gateway/authenticator.ts";
import type { Carrier } from "../../server/network/gateway/carrier.ts";
import type { ClientSession } from "../../server/network/gateway/client-session.ts";
import { ClientSessions, GATEWAY_LIMITS } from "../../server/network/gateway/client-sessions.ts";
import type { SessionTime } from "../../server/network/gateway/sealed-queue.ts";
import { OPEN_GATEWAY_EVENTS } from "../support/network-stubs.ts";
import { observed } from "./altered-transport.ts";
import { type Endpoint, type Network, Stream, type StreamEnd } from "./network.ts";

/** What travels between client and gateway: a frame, or the gateway's goodbye. */
type Packet = Uint8Array | { readonly code: number; readonly reason: string };

const CLIENT = 0;
const GATEWAY = 1;
/** How a client's stack names a connection that broke. */
const BROKEN = { code: 1006, reason: "" };

function bytesOf(packet: Packet): number {
  return packet instanceof Uint8Array ? packet.length : 0;
}

export interface GatewayPort {
  readonly machine: number;
  /** The id of the view that its replica is in, and the links from a view on. */
  readonly view: number;
  links(fromView: number): readonly Uint8Array[];
  /** Who collects replies, for clients that ask. */
  collector(): CollectorHint;
  /** Is this the key of an administrator? */
  administers(signKey: Uint8Array): boolean;
  readonly replica: ReplicaId;
  readonly identity: Identity;
  readonly time: SessionTime;
  /**
   * Runs what concerns the replica on this machine as its process would: later while it is paused, never once it is
   * gone.
   */
  enter(run: () => void): void;
  admits(client: Digest): boolean;
  timeMs(): number;
  /** Of a replica that lies: is given each frame for a client after HELLO, and sends what it likes. */
  readonly lying: ((client: Digest, frame: Uint8Array, send: (frame: Uint8Array) => void) => void) | null;
  onAuthenticated(connection: ClientConnection, keys: Uint8Array): void;
  onRequest(connection: ClientConnection, envelope: Uint8Array, request: Uint8Array): void;
  onRepeat(connection: ClientConnection, repeat: Repeat): void;
  onUpload(connection: ClientConnection, upload: Upload): void;
  onClosed(connection: ClientConnection): void;
}

/** The gateways that listen, by machine. */
export class GatewayHub {
  /** What all clients have sent and received. */
  readonly bytes = { up: 0, down: 0 };
  readonly #network: Network;
  readonly #cluster: Cluster;
  readonly #crypto: Crypto;
  readonly #listening = new Map<number, SimulatedGateway>();
  readonly #identities: readonly ReplicaId[];

  /** `identities`: the member that each machine plays. */
  constructor(options: {
    network: Network;
    cluster: Cluster;
    crypto: Crypto;
    identities: readonly ReplicaId[];
  }) {
    this.#network = options.network;
    this.#cluster = options.cluster;
    this.#crypto = options.crypto;
    this.#identities = options.identities;
  }

  open(port: GatewayPort): SimulatedGateway {
    const gateway = new SimulatedGateway({
      port,
      cluster: this.#cluster,
      crypto: this.#crypto,
    });
    this.#listening.set(port.machine, gateway);
    return gateway;
  }

  listens(machine: number): boolean {
    return this.#listening.has(machine);
  }

  /** The process is gone: connections end without a goodbye. */
  kill(machine: number, options: { linger: boolean }): void {
    this.#listening.get(machine)?.kill(options);
    this.#listening.delete(machine);
  }

  /** The SDK's way to the replicas from this endpoint. */
  transport(client: Endpoint, onFrame: (frame: Uint8Array) => void = () => undefined): Transport {
    const wire = this.wire(client);
    return observed(encrypting(wire, this.#crypto), onFrame);
  }

  /** Without encryption. */
  wire(client: Endpoint): Transport {
    return { open: (member, events) => this.#dial(client, member, events) };
  }

  #dial(client: Endpoint, member: Member, events: ChannelEvents): Channel {
    const { scheduler } = this.#network;
    let stream: Stream<Packet> | null = null;
    let closed = false;
    const report = (why: { code: number; reason: string }): void => {
      if (closed) return;
      closed = true;
      events.onClosed(why);
    };
    const copies = this.#identities.flatMap((identity, machine) => (identity === member.id ? [machine] : []));
    const machine = scheduler.random.pick(copies);
    scheduler.at(this.#network.arrivalUs(client, machine), () => {
      // A blocked path swallows the attempt: the client gives it up.
      if (closed || !this.#network.open(client, machine)) return;
      const gateway = this.#listening.get(machine);
      if (!gateway) {
        report({ code: 0, reason: "refused" });
        return;
      }
      stream = gateway.accept(this.#network, client, {
        receive: (packet) => {
          if (closed) return;
          this.bytes.down += bytesOf(packet);
          if (packet instanceof Uint8Array) events.onFrame(copyOf(packet));
          else {
            stream?.end(CLIENT, { linger: true });
            report(packet);
          }
        },
        closed: () => report(BROKEN),
      });
    });
    return {
      send: (frame) => {
        if (closed) return;
        this.bytes.up += frame.length;
        stream?.send(CLIENT, frame);
      },
      get queuedBytes() {
        return stream?.queuedBytes(CLIENT) ?? 0;
      },
      close() {
        if (closed) return;
        stream?.end(CLIENT, { linger: true });
        scheduler.after(0, () => report({ code: 1000, reason: "" }));
      },
    };
  }
}

/** One gateway while its process lives. */
export class SimulatedGateway implements Gateway {
  readonly port = 0;
  readonly #port: GatewayPort;
  readonly #sessions: ClientSessions;
  readonly #streams = new Set<Stream<Packet>>();
  #gone = false;

  constructor(options: { port: GatewayPort; cluster: Cluster; crypto: Crypto }) {
    const { port, cluster, crypto } = options;
    const { replica, identity, time } = port;
    this.#port = port;
    const admit = (client: Digest): boolean => port.admits(client);
    const administers = (signKey: Uint8Array): boolean => port.administers(signKey);
    this.#sessions = new ClientSessions({
      crypto,
      cluster: cluster.id,
      replica,
      view: port.view,
      authenticate: authenticator({
        crypto,
        cluster: cluster.id,
        replica,
        identity,
        admit,
        administers,
        hasExpired: () => false,
      }),
      events: {
        ...OPEN_GATEWAY_EVENTS,
        onAuthenticated: (connection, keys) => port.onAuthenticated(connection, keys),
        onRequest: (connection, envelope, request) => port.onRequest(connection, envelope, request),
        onRepeat: (connection, repeat) => port.onRepeat(connection, repeat),
        onUpload: (connection, upload) => port.onUpload(connection, upload),
        timeMs: () => port.timeMs(),
        links: (fromView) => port.links(fromView),
        collector: () => port.collector(),
        onClosed: (connection) => port.onClosed(connection),
      },
      limits: GATEWAY_LIMITS,
      identity,
      time,
    });
  }

  get connections(): number {
    return this.#sessions.size;
  }

  get queuedBytes(): number {
    return this.#sessions.queuedBytes;
  }

  collectorChanged(): void {
    this.#sessions.collectorChanged();
  }

  connectionOf(client: Digest, session: number): ClientConnection | undefined {
    return this.#sessions.connectionOf(client, session);
  }

  /** A client's connection arrived. */
  accept(network: Network, client: Endpoint, theirs: StreamEnd<Packet>): Stream<Packet> {
    const { machine } = this.#port;
    let session: ClientSession | null = null;
    const stream: Stream<Packet> = new Stream<Packet>(network, {
      ends: [client, machine],
      lossy: false,
      bytesOf,
      handlers: [
        theirs,
        {
          receive: (packet) => {
            if (packet instanceof Uint8Array) this.#enter(() => session?.received(packet, true));
          },
          closed: () => {
            this.#streams.delete(stream);
            this.#enter(() => session?.gone(null));
          },
        },
      ],
    });
    this.#streams.add(stream);
    const carrier: Carrier = {
      remote: `client ${client}`,
      get queuedBytes() {
        return stream.queuedBytes(GATEWAY);
      },
      together: null,
      send(frame) {
        stream.send(GATEWAY, frame);
        return true;
      },
      end: (code, reason) => {
        stream.send(GATEWAY, { code, reason });
        stream.end(GATEWAY, { linger: true });
        this.#streams.delete(stream);
      },
    };
    this.#enter(() => {
      session = this.#sessions.open(carrier);
      this.#corrupt(session);
    });
    return stream;
  }

  #corrupt(session: ClientSession): void {
    const { lying } = this.#port;
    if (!lying) return;
    const send = session.send.bind(session);
    session.send = (frame) => {
      lying(session.client, frame, (lie) => this.#enter(() => send(lie)));
      return !session.closed;
    };
  }

  kill(options: { linger: boolean }): void {
    this.#gone = true;
    for (const stream of this.#streams) stream.end(GATEWAY, options);
    this.#streams.clear();
  }

  /** A clean end: everybody is told. */
  async close(): Promise<void> {
    this.#sessions.close();
  }

  #enter(run: () => void): void {
    if (!this.#gone) this.#port.enter(run);
  }
}
