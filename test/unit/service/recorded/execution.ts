/**
 * Executes recorded batches (protocol section 9). Replicas that run a later release must come to the same results and
 * the same state as the release that made the recording, byte for byte.
 */

import { type Digest, fromHex, hex, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { decodeBatch } from "../../../../protocol/ordering/batch.ts";
import { type View, viewOf } from "../../../../protocol/ordering/view.ts";
import { Executor } from "../../../../server/service/executor.ts";
import type { ExecutorOptions } from "../../../../server/service/executor-options.ts";
import type { OrderedReply } from "../../../../server/service/screening.ts";
import { ALICE, byteOrder, CLUSTER, GENESIS, kv } from "../fixtures.ts";

/** What release 0.1.0 executed at level 0. Recordings of later levels are text files (recording.ts). */
export interface Recording {
  /** Public keys, in hexadecimal digits. */
  readonly administrator: string;
  readonly members: readonly string[];
  /** Base64. */
  readonly batches: readonly string[];
  /** After each batch: a digest of its answers, and one of all entries of the state. */
  readonly outcomes: readonly string[];
}

export const MAX_CLIENTS = 6;

export function firstView({ administrator, members }: Pick<Recording, "administrator" | "members">): View {
  return viewOf(nodeCrypto, {
    id: 0,
    cluster: CLUSTER,
    mode: "bft",
    f: 1,
    members: members.map((keys, id) => {
      const [signKey, boxKey] = [fromHex(keys.slice(0, 64)), fromHex(keys.slice(64))];
      return { id, signKey, boxKey, host: "h", clientPort: 10 * id + 1, peerPort: 10 * id + 2, adminPort: 10 * id + 3 };
    }),
    administrators: [fromHex(administrator)],
  });
}

/**
 * A stored entry that a batch wrote or deleted. `value` is null if it was deleted, and `before` if it did not exist.
 */
export interface ChangedEntry {
  readonly name: string;
  readonly value: Uint8Array | null;
  readonly before: Uint8Array | null;
}

/** A replica without a network: an executor, and a Map instead of a disk. */
export class Machine {
  readonly entries = new Map<string, Uint8Array>();
  readonly #options: Partial<ExecutorOptions> & { readonly view: View };
  #executor: Executor;

  constructor(view: View, options: Partial<ExecutorOptions> = {}) {
    this.#options = { ...options, view };
    this.#executor = this.#start({ instance: 0, digest: GENESIS, timestampMs: 0 });
  }

  #start(applied: ExecutorOptions["applied"]): Executor {
    return new Executor({
      crypto: nodeCrypto,
      cluster: CLUSTER,
      clients: new Set<Digest>([ALICE]),
      maxClients: MAX_CLIENTS,
      service: kv,
      ...this.#options,
      stored: this.entries,
      applied,
    });
  }

  /** Starts again from the stored entries. */
  restart(): void {
    this.#executor = this.#start(this.#executor.applied);
    const names = [...this.entries.keys()].sort(byteOrder);
    for (const name of names) this.#executor.loader.load(name, Buffer.from(this.entries.get(name) as Uint8Array));
  }

  get executor(): Executor {
    return this.#executor;
  }

  get instance(): number {
    return this.#executor.applied.instance;
  }

  get view(): View {
    return this.#executor.view;
  }

  /** Executes a batch and stores what it changed. */
  execute(bytes: Uint8Array): { readonly replies: readonly OrderedReply[]; readonly changes: readonly ChangedEntry[] } {
    const batch = decodeBatch(nodeCrypto, bytes);
    const { replies } = this.#executor.execute(batch, nodeCrypto.sha256(bytes));
    const changes = [...(this.#executor.takeGroup()?.changes ?? [])].map(([name, value]) => {
      return { name, value: value && Uint8Array.from(value), before: this.entries.get(name) ?? null };
    });
    for (const { name, value } of changes) {
      if (value) this.entries.set(name, value);
      else this.entries.delete(name);
    }
    this.#executor.groupDurable();
    return { replies, changes };
  }

  /** Executes a batch and returns its entry for `Recording.outcomes`. */
  outcomeOf(bytes: Uint8Array): string {
    const answers = textsOf(this.execute(bytes).replies);
    const entries = [...this.entries]
      .sort(([a], [b]) => byteOrder(a, b))
      .map(([key, value]) => `${key}=${latin1(value)}`);
    return [answers, entries].map((parts) => shortDigest(parts)).join(" ");
  }
}

export function textsOf(replies: readonly OrderedReply[]): string[] {
  return replies.map(({ status, instance, result }) => `${status} ${instance} ${result && latin1(result)}`);
}

export function shortDigest(parts: readonly string[], characters = 16): string {
  const text = parts.map((part) => `${part.length}:${part}`).join();
  return hex(nodeCrypto.sha256(utf8(text))).slice(0, characters);
}
