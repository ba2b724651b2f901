/**
 * A client that speaks the wire format itself, for what the SDK would never send: one authenticated connection to one
 * replica.
 */
import { WebSocket } from "ws";
import type { Channel, Transport } from "../../client/base/ports.ts";
import { Credentials } from "../../client/connections/credentials.ts";
import { encrypting } from "../../client/transports/encryption.ts";
import { gatewayUrl } from "../../client/transports/gateway-url.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import {
  decodeGatewayFrame,
  encodeRequestFrame,
  type Hello,
  type Reply,
} from "../../protocol/gateway/client-frames.ts";
import { type Cluster, type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import {
  decodeRequest,
  EVERYBODY,
  encodeEnvelope,
  encodeRequest,
  macAt,
  type Request,
} from "../../protocol/ordering/request.ts";
import { memberOf } from "../../protocol/ordering/view.ts";
import { type Command, encodeCommand } from "../../protocol/store/commands.ts";

const WAIT_MS = 20_000;

/** A WebSocket to a gateway, greeted and not authenticated. */
export class Stranger {
  readonly cluster: Cluster;
  readonly replica: number;
  readonly socket: WebSocket;
  /** Resolves with the close code. */
  readonly closed: Promise<number>;
  readonly frames: Uint8Array[] = [];
  readonly #channel: Channel;
  #wake: () => void = () => {};

  constructor(file: ClusterFile, replica: number) {
    this.cluster = clusterOf(nodeCrypto, file);
    this.replica = replica;
    const member = memberOf(this.cluster.view, replica);
    if (!member) throw new Error(`there is no replica ${replica}`);
    this.socket = new WebSocket(gatewayUrl(member), { perMessageDeflate: false });
    this.closed = new Promise((resolve) => {
      this.socket.on("close", (code) => {
        resolve(code);
        this.#wake();
      });
    });
    this.socket.on("error", () => {});
    const wire: Transport = {
      open: (_, { onFrame }) => {
        this.socket.on("message", (data) => onFrame(data as Buffer));
        return { send: (bytes) => this.socket.send(bytes), queuedBytes: 0, close: () => this.socket.close() };
      },
    };
    const onFrame = (frame: Uint8Array): void => {
      this.frames.push(frame);
      this.#wake();
    };
    this.#channel = encrypting(wire, nodeCrypto).open(member, { onFrame, onClosed: () => {} });
  }

  async frame(): Promise<Uint8Array> {
    const deadline = performance.now() + WAIT_MS;
    for (;;) {
      const frame = this.frames.shift();
      if (frame) return frame;
      if (this.socket.readyState === WebSocket.CLOSED) throw new Error("the gateway closed the connection");
      const left = deadline - performance.now();
      if (left <= 0) throw new Error("the gateway is silent");
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, left);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
  }

  async hello(): Promise<Hello> {
    const frame = decodeGatewayFrame(await this.frame());
    if (isRejection(frame) || frame.type !== "HELLO") throw new Error("no HELLO");
    return frame;
  }

  send(frame: Uint8Array): void {
    this.#channel.send(frame);
  }
}

export class WireClient extends Stranger {
  readonly credentials: Credentials;
  readonly session: number;

  private constructor(file: ClusterFile, options: { replica: number; identity: Identity; session: number }) {
    super(file, options.replica);
    this.credentials = new Credentials(nodeCrypto, this.cluster, options.identity);
    this.session = options.session;
  }

  static async open(
    file: ClusterFile,
    options: { replica: number; identity: Identity; session: number },
  ): Promise<WireClient> {
    const client = new WireClient(file, options);
    const { nonce } = await client.hello();
    const { replica, session } = options;
    client.send(client.credentials.auth(replica, { replica, nonce, session }));
    const welcome = decodeGatewayFrame(await client.frame());
    if (isRejection(welcome) || welcome.type !== "WELCOME") throw new Error("no WELCOME");
    return client;
  }

  /** An ordered request with this one command. */
  request(sequence: number, command: Command, fields: { client?: string } = {}): Request {
    const bytes = encodeRequest({
      cluster: this.cluster.id,
      client: fields.client ?? this.credentials.client,
      session: this.session,
      sequence,
      ackedBelow: 1,
      kind: "ordered",
      deadlineMs: 0,
      commands: [encodeCommand(command)],
    });
    return decodeRequest(nodeCrypto, bytes);
  }

  /** The REQUEST frame with a vector of MACs, or with a signature and the MAC for this replica. */
  frameOf(request: Request, authentication: "vector" | "signature" = "vector"): Uint8Array {
    return this.frameFor(request, { authentication, keys: true, alone: false });
  }

  /** `keys`: with the client's public keys. `alone`: only the MAC for this replica is good. */
  frameFor(
    request: Request,
    options: { readonly authentication: "vector" | "signature"; readonly keys: boolean; readonly alone: boolean },
  ): Uint8Array {
    const { macs, signature } = this.credentials.prove(request.digest, options.authentication === "signature");
    const mac = macAt(macs, this.replica);
    const { members } = this.cluster.view;
    const alone = members.map(({ id }) => (id === this.replica ? mac : "\0".repeat(mac.length))).join("");
    const authenticator = signature
      ? ({ type: "signature", signature, mac } as const)
      : ({ type: "vector", macs: options.alone ? alone : macs } as const);
    const keys = options.keys ? this.credentials.publicKeys : null;
    const envelope = encodeEnvelope({ view: this.cluster.view.id, replier: EVERYBODY, keys, authenticator });
    return encodeRequestFrame(envelope, request.bytes);
  }

  /** The next reply, its MAC checked. */
  async reply(): Promise<Reply> {
    const frame = decodeGatewayFrame(await this.frame());
    if (isRejection(frame) || frame.type !== "REPLY") throw new Error("no REPLY");
    if (!this.credentials.verify(this.replica, frame)) throw new Error("the reply's MAC is wrong");
    return frame;
  }
}
