/**
 * One TCP connection between two replicas (protocol section 2): the handshake within its deadline, then frames. A fault
 * ends it, is reported once, and affects nothing else.
 */

import type { Socket } from "node:net";
import { FRAME_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { hostPort } from "../../../protocol/config/host-name.ts";
import type { FrameCipher } from "../../../protocol/crypto/frame-cipher.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { FrameSplitter, type LinkFaultCode, packMessages, unpackMessages } from "./frames.ts";
import { HANDSHAKE_BODY_BYTES_MAX, Handshake, type HandshakeContext } from "./handshake.ts";
import { type ChainPort, isPresentation, PresentationReceiver } from "./presentation.ts";
import { SocketWriter } from "./socket-writer.ts";
import type { Vocabulary } from "./vocabulary.ts";

export interface TcpLinkEvents {
  onAuthenticated(link: TcpLink, peer: ReplicaId): void;
  onMessage(link: TcpLink, message: Uint8Array): void;
  onPartial(peer: ReplicaId, bytes: number): void;
  /** Called exactly once. `fault` is null for a normal close. */
  onClosed(link: TcpLink, fault: LinkFaultCode | null): void;
}

export interface TcpLinkOptions {
  readonly socket: Socket;
  readonly context: HandshakeContext;
  readonly events: TcpLinkEvents;
  readonly handshakeMs: number;
  /** The peer being dialled; null for an accepted connection. */
  readonly dials: ReplicaId | null;
  /** Null if connections that begin with view links are refused. */
  readonly chain: ChainPort | null;
}

export class TcpLink {
  /** Null until the handshake is done, which also sets `vocabulary`. */
  peer: ReplicaId | null = null;
  vocabulary: Vocabulary = new Set();
  remote = "";
  /** Set by every chunk, and cleared by tcp-links.ts to detect silence. */
  heard = true;
  closed = false;
  /** The last socket error. */
  problem = "no answer";
  readonly #socket: Socket;
  readonly #writer: SocketWriter;
  readonly #context: HandshakeContext;
  readonly #events: TcpLinkEvents;
  readonly #splitter = new FrameSplitter(HANDSHAKE_BODY_BYTES_MAX);
  readonly #deadline: NodeJS.Timeout;
  /** Null after the first frame. */
  #chain: ChainPort | null;
  #handshake: Handshake | null = null;
  #presentation: PresentationReceiver | null = null;
  #cipher: FrameCipher | null = null;

  constructor(options: TcpLinkOptions) {
    const { socket, dials } = options;
    this.#socket = socket;
    this.#writer = new SocketWriter(socket);
    this.#context = options.context;
    this.#events = options.events;
    this.#chain = options.chain;
    this.#deadline = setTimeout(() => this.#late(), options.handshakeMs);
    socket.setNoDelay(true);
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("error", ({ code, message }: NodeJS.ErrnoException) => {
      this.problem = code ?? message;
      this.close(null);
    });
    socket.on("close", () => this.close(null));
    if (dials === null) {
      this.#nameRemote();
      this.#handshake = Handshake.listen(this.#context);
    } else socket.once("connect", () => this.#onConnect(dials));
  }

  /** Does nothing before the handshake is done. */
  send(messages: readonly Uint8Array[]): void {
    if (this.closed || this.#cipher === null) return;
    this.#writer.write(packMessages(this.#cipher, messages));
  }

  /** Bytes that the kernel has not accepted yet. */
  get unsentBytes(): number {
    return this.#writer.unsentBytes;
  }

  close(fault: LinkFaultCode | null): void {
    if (this.closed) return;
    this.closed = true;
    clearTimeout(this.#deadline);
    this.#socket.destroy();
    this.#events.onClosed(this, fault);
  }

  #late(): void {
    // If TCP did not even connect, the peer is down, which is not a fault.
    this.close(this.#socket.connecting ? null : "LINK_TIMEOUT");
  }

  #nameRemote(): void {
    const { remoteAddress = "unknown", remotePort = 0 } = this.#socket;
    this.remote = hostPort(remoteAddress, remotePort);
  }

  #onConnect(peer: ReplicaId): void {
    this.#nameRemote();
    const { handshake, bytes } = Handshake.dial(this.#context, peer);
    this.#handshake = handshake;
    this.#socket.write(bytes);
  }

  #onData(chunk: Uint8Array): void {
    if (this.closed) return;
    this.heard = true;
    const fault = this.#splitter.push(chunk, this.#take);
    if (fault !== null) this.close(this.peer === null && fault === "LINK_LENGTH" ? "LINK_HANDSHAKE" : fault);
    const bytes = Math.min(chunk.length, this.#splitter.partialBytes);
    if (bytes === 0 || this.closed || this.peer === null) return;
    this.#events.onPartial(this.peer, bytes);
  }

  readonly #take = (body: Uint8Array): LinkFaultCode | null => {
    if (this.closed) return null;
    if (this.#cipher !== null) return unpackMessages(this.#cipher, body, this.#deliver);
    const chain = this.#chain;
    this.#chain = null;
    if (chain && isPresentation(body)) this.#presentation = new PresentationReceiver(this.#context.cluster, chain);
    return this.#presentation ? this.#receiveLinks(this.#presentation, body) : this.#shake(body);
  };

  readonly #deliver = (message: Uint8Array): boolean => {
    this.#events.onMessage(this, message);
    return !this.closed;
  };

  #receiveLinks(presentation: PresentationReceiver, body: Uint8Array): LinkFaultCode | null {
    const step = presentation.receive(body);
    switch (step.type) {
      case "fault":
        return step.code;
      case "send":
        this.#splitter.bytesMax = step.bodyBytesMax;
        this.#socket.write(step.bytes);
        return null;
      case "done":
        this.close(null);
        return null;
    }
  }

  #shake(body: Uint8Array): LinkFaultCode | null {
    const step = this.#handshake?.receive(body);
    if (step === undefined) return "LINK_HANDSHAKE";
    switch (step.type) {
      case "fault":
        return step.code;
      case "refused":
        this.close(null);
        return null;
      case "wait":
        return null;
      case "send":
        this.#socket.write(step.bytes);
        return null;
      case "done":
        if (step.bytes.length > 0) this.#socket.write(step.bytes);
        this.#cipher = step.cipher;
        this.#handshake = null;
        this.#splitter.bytesMax = FRAME_BYTES_MAX;
        clearTimeout(this.#deadline);
        this.peer = step.peer;
        this.vocabulary = step.vocabulary;
        this.#events.onAuthenticated(this, step.peer);
        return null;
    }
  }
}
