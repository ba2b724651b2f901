/**
 * Requests to the admin ports of replicas (protocol section 2, "The admin port"), encrypted and signed if the user has
 * a key and the request needs it. Guarantees:
 * - Each request has a timeout or a `Flow`, and each answer a size limit.
 * - A failed request returns its problem and does not throw.
 * - With `secret`, no eavesdropper can read the answer.
 */

import { isLoopback } from "../../platform/this-machine.ts";
import { fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { SEAL_BYTES_MAX } from "../../protocol/base/limits.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { authorizationText } from "../../protocol/gateway/admin-request.ts";
import { FORBIDDEN, SEALED_PATH, type SealedAnswer, sealRequest } from "../../protocol/gateway/sealed-request.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import type { Asker } from "./network.ts";
import { isSecure } from "./network.ts";

export type AdminAddress = Pick<Member, "id" | "host" | "adminPort"> & {
  /** The replica's encryption key, as bytes or hex. Without it, requests cannot be encrypted. */
  readonly boxKey?: Uint8Array | string;
  /** True if this address bypasses any proxy, so `--secure` does not apply. */
  readonly direct?: boolean;
};

export function askerOf(clusterId: string, identity: Identity): Asker {
  return { cluster: latin1(fromHex(clusterId)), keys: identity, sign: nodeCrypto.signer(identity.signSeed) };
}

/** Lets the caller decide how long a large answer may take: it sees the bytes arrive, and cancels the request. */
export interface Flow {
  readonly signal: AbortSignal;
  /** The bytes are not authenticated yet. */
  readonly onBytes: (bytes: number) => void;
}

export interface Limits {
  /** With a `flow`, it does not limit the wait for the answer. */
  readonly timeoutMs: number;
  readonly bytesMax: number;
  readonly flow?: Flow | undefined;
}

export interface AdminGet extends Limits {
  readonly asker: Asker | null;
  readonly secret?: boolean;
  /** Makes the request a POST. The body is sent unencrypted. */
  readonly body?: Uint8Array;
  readonly fetch?: typeof globalThis.fetch;
}

export type HttpBytes =
  | { readonly bytes: Uint8Array; readonly problem: null }
  /** `status` is the HTTP status, if there was an answer. */
  | { readonly problem: string; readonly status?: number };

/** The HTTP status for a client that may not read every key, or whose clock is wrong. */
export const DENIED = 401;
export const NOT_FOUND = 404;
export const NEEDS_KEY = "requires a client key (--identity)";
export const NOT_RUNNING = "not running";

export function adminUrl({ host, adminPort, direct }: Omit<AdminAddress, "id">, path: string): string {
  return `${isSecure() && !direct ? "https" : "http"}://${hostPort(host, adminPort)}${path}`;
}

export async function adminGet(member: AdminAddress, path: string, options: AdminGet): Promise<HttpBytes> {
  const { asker, secret = false } = options;
  const { boxKey } = member;
  const plain = (): Promise<HttpBytes> => httpBytes(adminUrl(member, path), options);
  if (!asker || boxKey === undefined || options.body) return plain();
  const sealed = (): Promise<HttpBytes> => sealedGet({ ...member, boxKey }, path, { ...options, asker });
  if (!secret && isLoopback(member.host)) {
    const answer = await plain();
    // Retry with a signature: through a container or tunnel, a loopback request does not look local.
    return answer.problem !== null && answer.status === FORBIDDEN ? await sealed() : answer;
  }
  return await sealed();
}

/** Sends an encrypted, signed request. */
async function sealedGet(
  member: AdminAddress & { readonly boxKey: Uint8Array | string },
  path: string,
  options: AdminGet & { readonly asker: Asker },
): Promise<HttpBytes> {
  const { asker, bytesMax } = options;
  const { id: replica } = member;
  const boxKey = typeof member.boxKey === "string" ? fromHex(member.boxKey) : member.boxKey;
  const { cluster, keys, sign } = asker;
  const authorization = authorizationText({ cluster, replica, timestampMs: Date.now(), path }, { keys, sign });
  const sealed = sealRequest(nodeCrypto, { cluster, replica, boxKey }, { path, authorization });
  const url = adminUrl(member, SEALED_PATH);
  const answer = await httpBytes(url, { ...options, bytesMax: bytesMax + SEAL_BYTES_MAX, body: sealed.message });
  if (answer.problem !== null) return answer;
  const opened = sealed.open(answer.bytes);
  return opened ? sealedBytes(opened) : { problem: "sent an unexpected response" };
}

export function sealedBytes({ status, body: bytes }: SealedAnswer): HttpBytes {
  if (status === 200 || status === 204) return { bytes, problem: null };
  const why =
    status === FORBIDDEN ? /^[ -~]{1,120}(?=\n$)/.exec(Buffer.from(bytes).toString("latin1"))?.[0] : undefined;
  return { problem: why === undefined ? `HTTP ${status}` : `refuses: ${why}`, status };
}

export async function httpBytes(url: string, options: Omit<AdminGet, "asker" | "secret">): Promise<HttpBytes> {
  const { timeoutMs, bytesMax, flow, body, fetch = globalThis.fetch } = options;
  try {
    const signal = flow?.signal ?? AbortSignal.timeout(timeoutMs);
    const method = body ? { method: "POST", body: Uint8Array.from(body) } : {};
    const response = await fetch(url, { signal, redirect: "error", ...method });
    if (!response.ok) {
      await response.body?.cancel();
      const { status } = response;
      return { problem: status === FORBIDDEN ? NEEDS_KEY : `HTTP ${status}`, status };
    }
    const bytes = await bodyOf(response, bytesMax, flow);
    return bytes ? { bytes, problem: null } : { problem: "sent an oversized response" };
  } catch (error) {
    return { problem: problemOf(error) };
  }
}

/** Returns null as soon as the body exceeds `bytesMax`, because a faulty replica may stream forever. */
export async function bodyOf({ body }: Response, bytesMax: number, flow?: Flow): Promise<Buffer | null> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of body ?? []) {
    length += chunk.length;
    if (length > bytesMax) return null;
    chunks.push(chunk);
    flow?.onBytes(chunk.length);
  }
  return Buffer.concat(chunks);
}

function problemOf(error: unknown): string {
  if ((error as Error | null)?.name === "TimeoutError") return "no answer in time";
  const { code } = ((error as Error).cause ?? error) as NodeJS.ErrnoException;
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER") return "does not speak TLS (--secure)";
  return code === "ECONNREFUSED" ? NOT_RUNNING : `unreachable (${code ?? "no connection"})`;
}
