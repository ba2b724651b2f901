/** Reads from a real etcd, for `kv import --from-etcd`. It speaks gRPC, because etcd's JSON gateway may be off. */
import { once } from "node:events";
import { get as httpGet, type IncomingMessage } from "node:http";
import {
  type ClientHttp2Session,
  connect,
  type IncomingHttpHeaders,
  type SecureClientSessionOptions,
} from "node:http2";
import { get as httpsGet } from "node:https";
import querystring from "node:querystring";
import { setTimeout as sleep } from "node:timers/promises";
import type Long from "long";
import type { Method } from "protobufjs";
import { z } from "zod";
import { fromHex, hex } from "../../protocol/base/bytes.ts";
import { loadDefinitions, typesOf } from "./definitions/load.ts";
import { authenticationOff, EtcdError, status } from "./errors.ts";
import { FrameReader, frameOf } from "./grpc-frames.ts";
import type { Bounds } from "./key-range.ts";
import { leaseBytes, leaseNumber, numberOf } from "./numbers.ts";

export interface EtcdClientOptions {
  readonly url: string;
  readonly tls: SecureClientSessionOptions;
  readonly user: { readonly name: string; readonly password: string } | null;
  /** Idle timeout for each call to etcd. */
  readonly timeoutMs: number;
}

export interface EtcdEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: number;
  /** 16 hexadecimal digits. */
  readonly lease: string | undefined;
}

interface RangeAnswer {
  readonly header: { readonly cluster_id: Long; readonly revision: Long };
  readonly kvs: readonly { key: Uint8Array; value: Uint8Array; create_revision: Long; lease: Long }[];
  readonly more: boolean;
  readonly count: Long;
}

/** etcd limits a page only by its number of keys, so that number adapts to the size of the last page. */
const PAGE_BYTES = 4 * 1024 * 1024;
const PAGE_KEYS_FIRST = 32;
const PAGE_KEYS_MAX = 4_096;
const ANSWER_BYTES_MAX = 128 * 1024 * 1024;
/** HTTP/2's default window would allow only 64 KiB per round trip. */
const WINDOW_BYTES = 16 * 1024 * 1024;
const ATTEMPTS = 3;
const PAUSE_MS = 500;
const ZERO = Uint8Array.of(0);

/** All methods throw EtcdError, including for connection errors. */
export class EtcdClient {
  readonly #options: EtcdClientOptions;
  readonly #definitions = loadDefinitions();
  #session: ClientHttp2Session | null = null;
  #token: Promise<string> | null = null;

  constructor(options: EtcdClientOptions) {
    this.#options = options;
  }

  /** Counts keys at the latest revision. `cluster` is the cluster id in hex. */
  async count(
    bounds: Bounds,
  ): Promise<{ readonly count: number; readonly revision: number; readonly cluster: string }> {
    const { header, count } = await this.#ask<RangeAnswer>("KV/Range", { ...rangeOf(bounds), count_only: true });
    return { count: numberOf(count), revision: numberOf(header.revision), cluster: hex(leaseBytes(header.cluster_id)) };
  }

  async *pages({ from, to }: Bounds, revision: number): AsyncGenerator<readonly EtcdEntry[]> {
    for (let next = from, limit = PAGE_KEYS_FIRST; ;) {
      let page: RangeAnswer;
      try {
        page = await this.#ask("KV/Range", { ...rangeOf({ from: next, to }), revision, limit });
      } catch (error) {
        if ((error as EtcdError).code !== status.RESOURCE_EXHAUSTED || limit === 1) throw error;
        limit = Math.ceil(limit / 16);
        continue;
      }
      yield page.kvs.map(({ key, value, create_revision, lease }) => ({
        key,
        value: value.length === 0 ? new Uint8Array() : value,
        createRevision: numberOf(create_revision),
        lease: lease.isZero() ? undefined : hex(leaseBytes(lease)),
      }));
      const last = page.kvs.at(-1);
      if (!page.more || !last) return;
      next = Buffer.concat([last.key, ZERO]);
      const bytes = page.kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      limit = Math.min(PAGE_KEYS_MAX, 4 * limit, Math.ceil((limit * PAGE_BYTES) / bytes));
    }
  }

  /** The lease's granted TTL; null if the lease no longer exists. */
  async leaseSeconds(id: string): Promise<number | null> {
    const request = { ID: leaseNumber(fromHex(id)) };
    const { TTL, grantedTTL } = await this.#ask<{ TTL: Long; grantedTTL: Long }>("Lease/LeaseTimeToLive", request);
    return TTL.isNegative() ? null : numberOf(grantedTTL);
  }

  v2Keys(): Promise<string[] | null> {
    return v2KeysAt(this.#options);
  }

  close(): void {
    this.#session?.destroy();
  }

  /** Retries after a lost connection, an etcd leader change, or an expired token. */
  async #ask<Answer>(name: string, request: object): Promise<Answer> {
    for (let attempt = 1; ; attempt++) {
      this.#token ??= this.#authenticate();
      const token = this.#token;
      try {
        return await this.#call(name, request, await token);
      } catch (error) {
        const { code } = error as EtcdError;
        if (attempt === ATTEMPTS || (code !== status.UNAVAILABLE && code !== status.UNAUTHENTICATED)) throw error;
        if (this.#token === token) this.#token = null;
        await sleep(PAUSE_MS);
      }
    }
  }

  async #authenticate(): Promise<string> {
    const { user } = this.#options;
    try {
      return user ? (await this.#call<{ token: string }>("Auth/Authenticate", user, "")).token : "";
    } catch (error) {
      if ((error as EtcdError).details === authenticationOff().details) return "";
      throw error;
    }
  }

  #call<Answer>(name: string, request: object, token: string): Promise<Answer> {
    const { url, tls, timeoutMs } = this.#options;
    const types = typesOf(this.#definitions.lookup(`etcdserverpb.${name.replace("/", ".")}`) as Method);
    if (!this.#session || this.#session.closed || this.#session.destroyed) {
      const opened = connect(url, { ...tls, maxSessionMemory: 1_024, settings: { initialWindowSize: WINDOW_BYTES } });
      this.#session = opened
        .on("error", () => undefined)
        .once("connect", () => opened.setLocalWindowSize(WINDOW_BYTES));
    }
    const session = this.#session;
    const grpc = { ":method": "POST", "content-type": "application/grpc", te: "trailers" };
    const stream = session.request({ ...grpc, ":path": `/etcdserverpb.${name}`, ...(token ? { token } : {}) });
    return new Promise((resolve, reject) => {
      const frames = new FrameReader(ANSWER_BYTES_MAX);
      const lost = (why: string): void => reject(new EtcdError(status.UNAVAILABLE, why));
      const timer = setTimeout(
        () => session.destroy(new Error(`no response within ${timeoutMs / 1_000} s`)),
        timeoutMs,
      );
      const hear = (headers: IncomingHttpHeaders): void => {
        const code = Number(headers["grpc-status"] ?? 0);
        if (code !== status.OK) reject(new EtcdError(code, querystring.unescape(String(headers["grpc-message"]))));
        else if (Number(headers[":status"] ?? 200) !== 200) lost(`HTTP status ${headers[":status"]} instead of gRPC`);
      };
      stream.on("response", hear).on("trailers", hear);
      stream.on("data", (chunk: Buffer) => {
        timer.refresh();
        try {
          for (const message of frames.push(chunk)) resolve(types.response.decode(message) as Answer);
        } catch (error) {
          reject(
            error instanceof EtcdError ? error : new EtcdError(status.INTERNAL, "the response is not an etcd response"),
          );
          stream.destroy();
        }
      });
      stream.on("error", (error: Error) =>
        lost(((error.cause as Error | undefined) ?? error).message || "cannot connect"),
      );
      stream.on("close", () => {
        clearTimeout(timer);
        lost("the connection closed without a response");
      });
      stream.end(frameOf(types.request.encode(request).finish()));
    });
  }
}

function rangeOf({ from, to }: Bounds): object {
  return { key: from.length === 0 ? ZERO : from, range_end: to ?? ZERO };
}

const V2_LISTING_BYTES_MAX = 16 * 1024 * 1024;
const listingSchema = z.object({ node: z.object({ nodes: z.array(z.object({ key: z.string() })).default([]) }) });

/**
 * The top-level keys and directories of etcd's v2 store, which the v3 API does not show; none if the v2 API is off.
 * Null if they cannot be listed.
 */
async function v2KeysAt({ url, tls, user, timeoutMs }: EtcdClientOptions): Promise<string[] | null> {
  const get = url.startsWith("https:") ? httpsGet : httpGet;
  const auth = user && `${user.name}:${user.password}`;
  const options = { secureContext: tls.secureContext, auth, agent: false, signal: AbortSignal.timeout(timeoutMs) };
  const request = get(`${url}/v2/keys/`, options).on("error", () => undefined);
  try {
    // A port that speaks only gRPC has no v2 API.
    const [response] = (await once(request, "response").catch(() => [])) as [IncomingMessage?];
    if (!response) return options.signal.aborted ? null : [];
    if (response.statusCode !== 200) return [401, 403, 500, 503].includes(response.statusCode ?? 0) ? null : [];
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of response) {
      bytes += chunk.length;
      if (bytes > V2_LISTING_BYTES_MAX) return null;
      chunks.push(chunk);
    }
    return listingSchema.parse(JSON.parse(Buffer.concat(chunks).toString())).node.nodes.map(({ key }) => key);
  } catch {
    return null;
  } finally {
    request.destroy();
  }
}
