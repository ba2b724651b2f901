/**
 * Serves /snapshot/: offer, manifest, chunks and log, encoded as between replicas. Nothing is read
 * before the request's signature is verified, and only a few requests of all clients are answered at once.
 */

import { type Digest, fromHex, latin1, utf8 } from "../../protocol/base/bytes.ts";
import { FRAME_BYTES_MAX, SEAL_BYTES_MAX } from "../../protocol/base/limits.ts";
import { clientIdOf } from "../../protocol/crypto/identity.ts";
import { type AdminRequestCheck, refusalOf } from "../../protocol/gateway/admin-request.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { encodeMessage, type MessageOf } from "../../protocol/ordering/messages.ts";
import type { SnapshotAnswer, SnapshotRequest } from "../network/admin/admin.ts";

/** The limit for requests other than chunks. A backup asks for as many chunks, which every replica allows. */
export const ANSWERS_AT_ONCE = 2;
/**
 * Chunks have their own limit, with room for two backups. While clients write, chunks are read slowly, so one backup
 * would otherwise shut out auditors and other backups at every member.
 */
const CHUNKS_AT_ONCE = 2 * ANSWERS_AT_ONCE;
const NO_RIGHT = "this client may not read every key";

/** Each method returns null if the replica does not have what is requested. */
export interface SnapshotSource {
  /**
   * With `rootsFrom` above 0, takes a checkpoint unless there is one at that instance or later; if it is ahead, when it
   * gets there.
   */
  offer(rootsFrom: number): Promise<MessageOf<"OFFER"> | null>;
  manifest(checkpoint: { instance: number; root: Digest }): Promise<MessageOf<"MANIFEST"> | null>;
  chunk(checkpoint: { instance: number; root: Digest }, index: number): Promise<MessageOf<"CHUNK"> | null>;
  history(range: { from: number; to: number }): Promise<MessageOf<"HISTORY"> | null>;
}

export interface SnapshotAccessOptions extends Omit<AdminRequestCheck, "cluster"> {
  readonly cluster: Cluster;
  readonly source: SnapshotSource;
  /** Whether the client may read all keys, which a snapshot requires. */
  readonly mayRead: (client: Digest) => boolean;
  /** False while the replica cannot know a client's rights. By default it can. */
  readonly hasState?: () => boolean;
}

function refusal(status: SnapshotAnswer["status"], why: string): SnapshotAnswer {
  return { status, body: utf8(`${why}\n`) };
}

class WrongQuery extends Error {}

export class SnapshotAccess {
  readonly #options: SnapshotAccessOptions;
  readonly #freeSlots = { chunk: CHUNKS_AT_ONCE, other: ANSWERS_AT_ONCE };

  constructor(options: SnapshotAccessOptions) {
    this.#options = options;
  }

  async answer(request: SnapshotRequest): Promise<SnapshotAnswer> {
    const why = this.#refused(request);
    if (why === NO_RIGHT && this.#options.hasState?.() === false) return refusal(503, "it is fetching its state");
    if (why !== null) return refusal(401, why);
    const kind = request.path === "/snapshot/chunk" ? "chunk" : "other";
    if (this.#freeSlots[kind] === 0) return refusal(503, "busy with other requests; try again");
    this.#freeSlots[kind] -= 1;
    try {
      const message = await this.#read(request.path, new URLSearchParams(request.query));
      if (!message) return refusal(404, "not offered, or no longer offered");
      const body = encodeMessage(message);
      return body.length + SEAL_BYTES_MAX > FRAME_BYTES_MAX ? refusal(404, "too large") : { status: 200, body };
    } catch (error) {
      if (error instanceof WrongQuery) return refusal(400, error.message);
      throw error;
    } finally {
      this.#freeSlots[kind] += 1;
    }
  }

  #refused(request: SnapshotRequest): string | null {
    const { crypto, cluster, mayRead } = this.#options;
    return refusalOf({ ...this.#options, cluster: cluster.id }, request, (keys) =>
      mayRead(clientIdOf(crypto, keys)) ? null : NO_RIGHT,
    );
  }

  #read(path: string, query: URLSearchParams) {
    const { source } = this.#options;
    switch (path) {
      case "/snapshot/offer":
        return source.offer(query.has("fresh") ? numberIn(query, "fresh") : 0);
      case "/snapshot/manifest":
        return source.manifest(checkpointIn(query));
      case "/snapshot/chunk":
        return source.chunk(checkpointIn(query), numberIn(query, "index"));
      case "/snapshot/log":
        return source.history({ from: numberIn(query, "from"), to: numberIn(query, "to") });
      default:
        return null;
    }
  }
}

function checkpointIn(query: URLSearchParams): { instance: number; root: Digest } {
  const root = query.get("root") ?? "";
  if (!/^[0-9a-f]{64}$/.test(root)) throw new WrongQuery("root must be 64 hexadecimal digits");
  return { instance: numberIn(query, "instance"), root: latin1(fromHex(root)) };
}

function numberIn(query: URLSearchParams, name: string): number {
  const text = query.get(name) ?? "";
  const value = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(value)) throw new WrongQuery(`${name} must be a number`);
  return value;
}
