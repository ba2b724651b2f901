/** The `Transport` that uses the global `WebSocket` of browsers (and of newer versions of Node and Deno). */

import { QuorateError } from "../../protocol/base/errors.ts";
import { hostFault } from "../../protocol/config/host-name.ts";
import { portableCrypto } from "../../protocol/crypto/portable.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import type { Channel, ChannelEvents, Transport } from "../base/ports.ts";
import { encrypting } from "./encryption.ts";
import { failedChannel } from "./failed-channel.ts";
import { gatewayUrl } from "./gateway-url.ts";

/** The part of `WebSocket` that is used here; the project is compiled without DOM types. */
interface BrowserSocket {
  binaryType: string;
  readonly readyState: number;
  readonly bufferedAmount: number;
  send(data: Uint8Array): void;
  close(): void;
  addEventListener(type: string, listener: (event: SocketEvent) => void): void;
}

interface SocketEvent {
  readonly data?: unknown;
  readonly code?: number;
  readonly reason?: string;
}

const OPEN = 1;

/** @throws QuorateError CONFIG_INVALID when the browser does not allow the page to open such a connection */
function dial(WebSocket: new (url: string) => BrowserSocket, url: string): BrowserSocket {
  try {
    return new WebSocket(url);
  } catch (cause) {
    const message =
      `the browser refuses ${url}: a page that was loaded over https may connect with wss: only; ` +
      "give each replica a certificate (tls in node.yaml) and connect with `secure: true`, or use a proxy (docs/guides/browser.md)";
    throw new QuorateError("CONFIG_INVALID", message, { url }, cause);
  }
}

/** Options for the addresses at which a page reaches the replicas. */
export interface Addresses {
  /**
   * Connect with wss: to the hosts and ports in cluster.json. Pages that are served over https need this. False by
   * default.
   */
  readonly secure?: boolean | undefined;
  /**
   * Returns the address at which the page reaches a replica, for example the address of a proxy. Use this if that
   * address differs from the address in cluster.json.
   */
  readonly url?: ((member: Member) => string) | undefined;
}

export function browserTransport({ secure = false, url: urlOf }: Addresses = {}): Transport {
  const plain: Transport = {
    open(member: Member, events: ChannelEvents): Channel {
      const global = globalThis as { WebSocket?: new (url: string) => BrowserSocket };
      if (!global.WebSocket) throw new TypeError("there is no global WebSocket; on Node use quorate/client");
      const fault = urlOf ? null : hostFault(member.host);
      if (fault !== null) return failedChannel(events, fault);
      const url = urlOf?.(member) ?? gatewayUrl(member, secure ? "wss" : "ws");
      const socket = dial(global.WebSocket, url);
      socket.binaryType = "arraybuffer";
      let opened = false;
      let closed = false;
      const report = (code: number, reason: string) => {
        if (closed) return;
        closed = true;
        events.onClosed({ code: opened ? code : 0, reason });
      };
      socket.addEventListener("open", () => {
        opened = true;
      });
      socket.addEventListener("message", ({ data }) => {
        if (!closed && typeof data !== "string") events.onFrame(new Uint8Array(data as ArrayBuffer));
      });
      // A "close" event follows. Without this listener, the `ws` package would throw.
      socket.addEventListener("error", () => undefined);
      socket.addEventListener("close", ({ code = 0, reason = "" }) => {
        report(code, reason);
      });
      return {
        send(frame) {
          if (socket.readyState === OPEN) socket.send(frame);
        },
        get queuedBytes() {
          return socket.bufferedAmount;
        },
        /** A browser's closing handshake may take long, so `onClosed` does not wait for it. */
        close() {
          socket.close();
          queueMicrotask(() => report(1000, ""));
        },
      };
    },
  };
  return encrypting(plain, portableCrypto);
}
