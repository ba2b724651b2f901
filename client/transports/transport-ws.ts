/**
 * The `Transport` for Node: one WebSocket per replica, and one frame per binary message (protocol section 2). It speaks the
 * WebSocket protocol directly on a socket, because a general library needs much more CPU time for each message (decision 075).
 * Whatever a server sends, the channel keeps a limited number of bytes, and it reports its end exactly once.
 */
import { hash, randomBytes } from "node:crypto";
import net from "node:net";
import { FRAME_BYTES_MAX } from "../../protocol/base/limits.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { DIAL_EACH_ADDRESS } from "../../protocol/gateway/dialling.ts";
import type { Channel, ChannelClosed, ChannelEvents, Transport } from "../base/ports.ts";
import { encrypting } from "./encryption.ts";
import { gatewayUrl } from "./gateway-url.ts";
import { FrameReader, frameHeader, OPCODES, wholeFrame } from "./websocket-frames.ts";

/**
 * The error text for a connection that the replica closes immediately. A replica closes a new connection if it already has the maximum
 * number of connections.
 */
const HUNG_UP =
  "it closed the connection at once, perhaps because it has too many connections: see its alarms in kv status";

/** The close codes of RFC 6455 for a close frame without a code, and for a connection that ended without a close frame. */
const NO_CODE = 1005;
const BROKEN = 1006;
/** The server proves that it speaks WebSocket with a hash of the client's key and this text (RFC 6455, section 1.3). */
const KEY_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const RESPONSE_BYTES_MAX = 16 * 1024;
const END_OF_RESPONSE = "\r\n\r\n";
/** A message up to this size is copied behind its header, because one write is cheaper than two. A larger one is sent without a copy. */
const COPIED_BYTES_MAX = 2_048;

/** All sockets without TLS read into this buffer. Otherwise Node would allocate 64 KiB for each read. */
const received = Buffer.allocUnsafeSlow(256 * 1024);

export const wsTransport: Transport = encrypting(webSockets("ws"), nodeCrypto);
/** The transport for wss:, for replicas that have a certificate and for proxies in front of replicas. */
export const wssTransport: Transport = encrypting(webSockets("wss"), nodeCrypto);

/** Returns a transport that sends frames as they are, without the encryption of encryption.ts. */
export function webSockets(scheme: "ws" | "wss"): Transport {
  return { open: (member, events) => new WebSocketChannel(new URL(gatewayUrl(member, scheme)), events) };
}

class WebSocketChannel implements Channel {
  readonly #socket: net.Socket;
  readonly #events: ChannelEvents;
  readonly #key = randomBytes(16).toString("base64");
  readonly #reader = new FrameReader(FRAME_BYTES_MAX, (opcode, payload) => this.#onMessage(opcode, payload));
  /** The part of the server's HTTP response that has arrived. Null once the server has accepted the WebSocket. */
  #response: string | null = "";
  /** Why the channel ends. Once this is set, nothing is sent and no frame is reported any more. */
  #ending: ChannelClosed | null = null;
  /** The payload of the newest ping that has no answer yet, and whether an answer is being written. */
  #ping: Uint8Array | null = null;
  #answersPing = false;

  constructor(url: URL, events: ChannelEvents) {
    this.#events = events;
    const socket = this.#connect(url);
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on("error", ({ code, message }: NodeJS.ErrnoException) => {
      if (this.#response === null) this.#end("");
      else this.#end(code === "ECONNRESET" || code === "EPIPE" ? HUNG_UP : message || code || "failed");
    });
    socket.on("end", () => this.#end(this.#response === null ? "" : HUNG_UP));
    socket.on("close", () => events.onClosed(this.#ending ?? { code: BROKEN, reason: "" }));
    const lines = [
      "GET / HTTP/1.1",
      `Host: ${url.host}`,
      "Connection: Upgrade",
      "Upgrade: websocket",
      "Sec-WebSocket-Version: 13",
      `Sec-WebSocket-Key: ${this.#key}`,
    ];
    socket.write(Buffer.from(lines.join("\r\n") + END_OF_RESPONSE));
  }

  get queuedBytes(): number {
    return this.#socket.writableLength;
  }

  get arrivingBytes(): number {
    return this.#reader.arrivingBytes;
  }

  send(frame: Uint8Array): void {
    if (this.#response !== null || this.#ending !== null) return;
    const socket = this.#socket;
    if (frame.length <= COPIED_BYTES_MAX) {
      socket.write(wholeFrame(OPCODES.BINARY, frame));
      return;
    }
    socket.cork();
    socket.write(frameHeader(OPCODES.BINARY, frame.length, 0));
    socket.write(frame);
    socket.uncork();
  }

  close(): void {
    this.#end("");
  }

  #connect({ protocol, hostname, port }: URL): net.Socket {
    const plain = protocol === "ws:";
    // A URL has brackets around an IPv6 address, and it leaves out the usual port of its scheme.
    const host = hostname.replace(/^\[|\]$/g, "");
    const address = { host, port: Number(port || (plain ? 80 : 443)), ...DIAL_EACH_ADDRESS };
    if (plain) {
      const callback = (count: number): boolean => {
        this.#onBytes(received, count);
        return true;
      };
      return net.connect({ onread: { buffer: received, callback }, ...address });
    }
    // Node needs time to load TLS, and most programs do not use it.
    const tls = process.getBuiltinModule("node:tls");
    const socket = tls.connect({ servername: net.isIP(host) ? "" : host, ...address });
    return socket.on("data", (bytes: Buffer) => this.#onBytes(bytes, bytes.length));
  }

  /** Closes the socket. `onClosed` reports the first reason that was given. */
  #end(reason: string, code = this.#response === null ? BROKEN : 0): void {
    this.#ending ??= { code, reason };
    this.#socket.destroy();
  }

  #onBytes(bytes: Buffer, count: number): void {
    if (this.#response !== null) {
      this.#onResponse(this.#response + bytes.toString("latin1", 0, count));
      return;
    }
    const fault = this.#reader.read(bytes, count);
    if (fault !== null) this.#end(fault);
  }

  /** `text` is everything that the server has sent so far. Frames may follow the response. */
  #onResponse(text: string): void {
    const length = text.indexOf(END_OF_RESPONSE);
    const fault = responseFault(length < 0 ? text : text.slice(0, length), length >= 0, this.#key);
    if (fault !== null) this.#end(fault);
    else if (length < 0) this.#response = text;
    else {
      this.#response = null;
      const rest = Buffer.from(text.slice(length + END_OF_RESPONSE.length), "latin1");
      this.#onBytes(rest, rest.length);
    }
  }

  #onMessage(opcode: number, payload: Uint8Array): void {
    if (this.#ending !== null) return;
    if (opcode === OPCODES.BINARY) this.#events.onFrame(payload);
    else if (opcode === OPCODES.PING) {
      this.#ping = payload;
      this.#answerPing();
    } else if (opcode === OPCODES.CLOSE) {
      const bytes = Buffer.from(payload);
      const code = bytes.length === 0 ? NO_CODE : bytes.readUInt16BE(0);
      this.#socket.write(wholeFrame(OPCODES.CLOSE, bytes.subarray(0, 2)));
      if (code >= 1000 && code < 5000) this.#end(bytes.toString("utf8", 2), code);
      else this.#end(`Invalid WebSocket frame: invalid status code ${code}`);
    }
  }

  /** Only one answer is written at a time. So a server that sends pings and reads nothing cannot fill the client's memory. */
  #answerPing(): void {
    const ping = this.#ping;
    if (ping === null || this.#answersPing || this.#ending !== null) return;
    this.#ping = null;
    this.#answersPing = true;
    this.#socket.write(wholeFrame(OPCODES.PONG, ping), () => {
      this.#answersPing = false;
      this.#answerPing();
    });
  }
}

/** Returns why the HTTP response does not open a WebSocket, or null. A response that is not `complete` is checked as far as possible. */
function responseFault(response: string, complete: boolean, key: string): string | null {
  if (!"HTTP/".startsWith(response.slice(0, 5))) return "Parse Error: Expected HTTP/";
  if (response.length > RESPONSE_BYTES_MAX) return "Parse Error: Header overflow";
  if (!complete) return null;
  const [first = "", ...lines] = response.split("\r\n");
  const status = /^HTTP\/1\.[01] (\d{3})\b/.exec(first)?.[1];
  if (status !== "101")
    return status ? `Unexpected server response: ${status}` : "Parse Error: Invalid response status";
  const header = (name: string): string | undefined =>
    lines
      .find((line) => line.toLowerCase().startsWith(`${name}:`))
      ?.slice(name.length + 1)
      .trim();
  if (header("upgrade")?.toLowerCase() !== "websocket") return "Invalid Upgrade header";
  const proven = header("sec-websocket-accept") === hash("sha1", key + KEY_SUFFIX, "base64");
  return proven ? null : "Invalid Sec-WebSocket-Accept header";
}
