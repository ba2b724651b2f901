/**
 * The recordings of `recorder.ts`, and what an eavesdropper can read in them after stealing the static keys of all
 * replicas and clients (protocol section 2, "Encryption").
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { concat, type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { type BoxKeys, NOISE_KK, NOISE_NK, NoiseHandshake, type NoisePattern } from "../../../protocol/crypto/noise.ts";
import { CLIENT_HANDSHAKE, GATEWAY_HANDSHAKE, handshakePrologue } from "../../../protocol/gateway/client-handshake.ts";
import { writeTag } from "../../../protocol/ordering/view.ts";

export const KINDS = ["link", "client", "admin port"] as const;

/** One TCP connection. `sent` is from the end that opened it. */
export interface Recorded {
  /** Null for requests to the admin port that are not encrypted. */
  readonly kind: (typeof KINDS)[number] | null;
  readonly sent: readonly Uint8Array[];
  readonly received: readonly Uint8Array[];
}

/** Returns the files that contain one of the words, even in a header or on a connection that got no answer. */
export function filesWith(folder: string, words: readonly string[]): string[] {
  return readdirSync(folder).filter((name) => {
    const stream = readFileSync(join(folder, name));
    return words.some((word) => stream.includes(word));
  });
}

/**
 * Returns the connections on which both ends have sent something, except presentations of view links, which are public.
 */
export function recordedIn(folder: string): Recorded[] {
  const read = (name: string): Buffer => readFileSync(join(folder, name));
  // Of the two files of a connection, the recorder creates this one last.
  const names = readdirSync(folder).filter((name) => name.endsWith(".received"));
  const streams = names.map((name) => [read(name.replace(/received$/, "sent")), read(name)] as const);
  return streams
    .filter(([sent, received]) => sent.length > 0 && received.length > 0 && sent.toString("latin1", 4, 8) !== "QBV1")
    .map(([sent, received]) => {
      const start = sent.toString("latin1", 0, 13);
      const [kind, split] = start.startsWith("GET / ")
        ? (["client", webSocketMessages] as const)
        : start === "POST /sealed "
          ? (["admin port", httpBody] as const)
          : /^(GET|POST) /.test(start)
            ? ([null, httpBody] as const)
            : (["link", linkFrames] as const);
      return { kind, sent: split(sent), received: split(received) };
    });
}

function linkFrames(stream: Buffer): Buffer[] {
  const frames: Buffer[] = [];
  for (let at = 0; at + 4 <= stream.length;) {
    const end = at + 4 + stream.readUInt32BE(at);
    frames.push(stream.subarray(at + 4, end));
    at = end;
  }
  return frames;
}

/** What follows the first header. */
function httpBody(stream: Buffer): Buffer[] {
  const [, length = "0"] = /^content-length: *(\d+)/im.exec(stream.toString("latin1", 0, 2_000)) ?? [];
  const from = stream.indexOf("\r\n\r\n") + 4;
  return [stream.subarray(from, from + Number(length)), stream.subarray(from + Number(length))];
}

/** The messages of a WebSocket, as they were before the client masked them. */
function webSocketMessages(stream: Buffer): Buffer[] {
  const messages: Buffer[] = [];
  for (let at = stream.indexOf("\r\n\r\n") + 4; at + 10 <= stream.length;) {
    const second = stream.readUInt8(at + 1);
    const short = second & 0x7f;
    const length = short < 126 ? short : short === 126 ? stream.readUInt16BE(at + 2) : stream.readUInt32BE(at + 6);
    at += short < 126 ? 2 : short === 126 ? 4 : 10;
    const mask = stream.subarray(at, second & 0x80 ? at + 4 : at);
    at += mask.length;
    const message = Buffer.from(stream.subarray(at, at + length));
    if (mask.length > 0) for (let i = 0; i < message.length; i++) message[i] = Number(message[i]) ^ Number(mask[i % 4]);
    messages.push(message);
    at += length;
  }
  return messages;
}

/**
 * Returns the two messages of this connection's handshake. Each begins with an ephemeral key, and is empty if it was
 * never sent.
 */
export function handshakeOf({ kind, sent, received }: Recorded): readonly [Uint8Array, Uint8Array] {
  if (kind === "client") {
    const first = sent.find(([type]) => type === CLIENT_HANDSHAKE) ?? EMPTY;
    const second = received.find(([type]) => type === GATEWAY_HANDSHAKE) ?? EMPTY;
    return [first.subarray(1), second.subarray(1)];
  }
  // On a link, each end first sends its HELLO and its MAC over both HELLOs.
  const at = kind === "link" ? 2 : 0;
  return [sent[at] ?? EMPTY, received[at] ?? EMPTY];
}

export interface Stolen {
  readonly cluster: Digest;
  /** The static keys of the replicas, by their ids. */
  readonly replicas: ReadonlyMap<number, BoxKeys>;
}

/** The payloads of the two messages of this connection's handshake, as far as the stolen keys decrypt them. */
export function decrypted(recorded: Recorded, stolen: Stolen): readonly (Uint8Array | null)[] {
  const { kind, sent, received } = recorded;
  const messages = handshakeOf(recorded);
  const { cluster, replicas } = stolen;
  const tried = [...replicas].map(([id, responder]) => {
    switch (kind) {
      case "link": {
        const [dialerHello = EMPTY] = sent;
        const [listenerHello = EMPTY] = received;
        const prologue = writeTag(new Writer(), "quorate/link-noise/1", cluster)
          .bytes(dialerHello)
          .bytes(listenerHello);
        const initiator = replicas.get(Buffer.from(dialerHello).readUInt32BE(FROM_AT));
        return readLater(NOISE_KK, { prologue: prologue.finish(), messages, responder, initiator });
      }
      case "client":
        return readLater(NOISE_NK, { prologue: handshakePrologue(cluster, received[0] ?? EMPTY), messages, responder });
      default: {
        const prologue = writeTag(new Writer(), "quorate/admin-noise/1", cluster).u32(id).finish();
        return readLater(NOISE_NK, { prologue, messages, responder });
      }
    }
  });
  // The keys of all replicas but one are the wrong ones.
  return tried.find(([first]) => first !== null) ?? [null, null];
}

/** Where the HELLO of a link has the id of its sender: after `magic u32 | version u8 | cluster 32`. */
const FROM_AT = 4 + 1 + 32;

/**
 * Follows a handshake without any ephemeral secret. Every secret that one end shares with the other is computed from a
 * static secret. The step "ee" has none, so it is left out.
 */
function readLater(
  pattern: NoisePattern,
  recorded: {
    readonly prologue: Uint8Array;
    readonly messages: readonly [Uint8Array, Uint8Array];
    readonly responder: BoxKeys;
    readonly initiator?: BoxKeys | undefined;
  },
): readonly [Uint8Array | null, Uint8Array | null] {
  const { prologue, messages, responder, initiator } = recorded;
  const [first, second] = messages;
  // Some connections end before their handshake is complete.
  const answered = second.length >= 32;
  if (first.length < 32) return [null, null];
  const shared = [nodeCrypto.agree(responder.boxSecret, first.subarray(0, 32))];
  if (initiator) {
    shared.push(nodeCrypto.agree(responder.boxSecret, initiator.boxKey));
    if (answered) shared.push(nodeCrypto.agree(initiator.boxSecret, second.subarray(0, 32)));
  }
  const handshake = new NoiseHandshake(
    { ...nodeCrypto, agree: () => shared.shift() ?? EMPTY },
    {
      pattern: { ...pattern, messages: pattern.messages.map((tokens) => tokens.filter((token) => token !== "ee")) },
      initiator: false,
      prologue,
      own: responder,
      ...(initiator ? { theirs: initiator.boxKey } : {}),
    },
  );
  return [handshake.read(first), answered ? handshake.read(second) : null];
}

/** Returns how many bytes have gone over these connections, in both directions. */
export function bytesOn(connections: readonly Recorded[]): number {
  return connections
    .flatMap(({ sent, received }) => [...sent, ...received])
    .reduce((sum, { length }) => sum + length, 0);
}

/** Returns true if this replica has opened this link or accepted it. */
export function isLinkOf({ kind, sent, received }: Recorded, replica: number): boolean {
  const hellos = kind === "link" ? [...sent.slice(0, 1), ...received.slice(0, 1)] : [];
  return hellos.some((hello) => Buffer.from(hello).readUInt32BE(FROM_AT) === replica);
}

/** Returns those of the words that this connection shows without any key. */
export function wordsIn({ sent, received }: Recorded, words: readonly string[]): string[] {
  const texts = [sent, received].map((messages) => Buffer.from(concat(messages)));
  return words.filter((word) => texts.some((text) => text.includes(word)));
}
