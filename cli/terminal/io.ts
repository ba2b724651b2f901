/** What a command may use of its process: streams, environment and network. Tests pass their own. */

import { once } from "node:events";
import type { Readable, Writable } from "node:stream";
import type { Transport } from "../../client/base/ports.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Signer } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { terminalBytes, terminalText } from "./text.ts";

export const FORMATS = ["simple", "json", "table", "raw"] as const;
export type Format = (typeof FORMATS)[number];

export interface OutputStream extends Writable {
  readonly isTTY?: boolean;
  readonly columns?: number;
}

export interface InputStream extends Readable {
  readonly isTTY?: boolean;
}

export interface Io {
  readonly stdin: InputStream;
  /** Whether another program is certainly reading stdin too (cli/input/shared-input.ts). */
  readonly sharesStdin: () => boolean;
  readonly stdout: OutputStream;
  readonly stderr: OutputStream;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The real network by default. */
  readonly network?: Network;
}

/** `transport` reaches the replicas' gateways. `fetch` replaces the real way to their admin ports. */
export interface Network {
  readonly transport: Transport;
  readonly fetch?: typeof fetch;
  /** Some replicas answer only signed requests. */
  readonly asker?: Asker | null;
}

/** The client or administrator whose key signs requests to single replicas. */
export interface Asker {
  readonly cluster: Digest;
  readonly keys: Identity;
  readonly sign: Signer;
}

/**
 * Writes with backpressure, so that an export does not fill the memory. On a terminal, control characters are escaped,
 * because any client may have stored them. Files and pipes get the bytes unchanged.
 */
export async function writeOut(io: Io, chunk: string | Uint8Array): Promise<void> {
  const { stdout } = io;
  const written = !stdout.isTTY ? chunk : typeof chunk === "string" ? terminalText(chunk) : terminalBytes(chunk);
  if (!stdout.write(written)) await once(stdout, "drain");
}

/** Null as soon as the stream is longer than `bytesMax`. */
export async function readAll(stream: Readable, bytesMax: number): Promise<Uint8Array | null> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of stream) {
    const bytes = typeof chunk === "string" ? Buffer.from(chunk) : (chunk as Buffer);
    length += bytes.length;
    if (length > bytesMax) return null;
    chunks.push(bytes);
  }
  return Buffer.concat(chunks);
}
