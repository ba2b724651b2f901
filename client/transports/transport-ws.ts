/**
 * The `Transport` for Node: one `ws` WebSocket per replica, and one frame per binary message (protocol section 2).
 * Whatever a server sends, a channel keeps a bounded number of bytes, and reports its closure exactly once.
 */
import type { Socket } from "node:net";
import { WebSocket } from "ws";
import { DIAL_OPTIONS } from "../../platform/dial-options.ts";
import { FRAME_BYTES_MAX } from "../../protocol/base/limits.ts";
import { hostFault } from "../../protocol/config/host-name.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import type { Channel, ChannelEvents, Transport } from "../base/ports.ts";
import { encrypting } from "./encryption.ts";
import { failedChannel } from "./failed-channel.ts";
import { gatewayUrl } from "./gateway-url.ts";

const OPTIONS = {
  ...DIAL_OPTIONS,
  perMessageDeflate: false,
  maxPayload: FRAME_BYTES_MAX,
  // After a close frame or a protocol error, the channel ends without waiting for the server.
  closeTimeout: 0,
};

const HUNG_UP =
  "it closed the connection at once, perhaps because only its proxy is running, or it has too many connections: see kv status";

export const wsTransport: Transport = encrypting(webSockets("ws"), nodeCrypto);
/** The transport for wss:, for replicas that have a certificate and for proxies in front of replicas. */
export const wssTransport: Transport = encrypting(webSockets("wss"), nodeCrypto);

/** Sends frames as they are, without the encryption of encryption.ts. */
export function webSockets(scheme: "ws" | "wss"): Transport {
  return {
    open(member: Member, events: ChannelEvents): Channel {
      const fault = hostFault(member.host);
      return fault === null ? new WebSocketChannel(gatewayUrl(member, scheme), events) : failedChannel(events, fault);
    },
  };
}

class WebSocketChannel implements Channel {
  readonly #socket: WebSocket;
  /** The underlying socket. Null until the server accepts the upgrade. */
  #stream: Socket | null = null;
  /** `#stream.bytesRead` at the end of the last complete message or control frame. */
  #completeBytes = 0;
  /** The close reason, if it did not come from a close frame. */
  #failure: string | null = null;

  constructor(url: string, events: ChannelEvents) {
    const socket = new WebSocket(url, OPTIONS);
    this.#socket = socket;
    const completed = (): void => {
      this.#completeBytes = this.#stream?.bytesRead ?? 0;
    };
    socket.once("upgrade", ({ socket: stream }) => {
      socket.once("open", () => {
        this.#stream = stream;
        completed();
      });
    });
    socket.on("ping", completed).on("pong", completed);
    socket.on("message", (data: Buffer, isBinary) => {
      completed();
      if (isBinary && this.#failure === null) events.onFrame(data);
    });
    socket.on("error", ({ code, message }: NodeJS.ErrnoException) => {
      this.#failure ??= code === "ECONNRESET" || code === "EPIPE" ? HUNG_UP : message || code || "failed";
    });
    socket.on("close", (code, reason) => {
      events.onClosed({ code: this.#stream ? code : 0, reason: this.#failure ?? reason.toString() });
    });
  }

  get queuedBytes(): number {
    return this.#socket.bufferedAmount;
  }

  get arrivingBytes(): number {
    return (this.#stream?.bytesRead ?? 0) - this.#completeBytes;
  }

  send(frame: Uint8Array): void {
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.send(frame);
  }

  close(): void {
    this.#failure ??= "";
    this.#socket.terminate();
  }
}
