/**
 * The keys of this replica in each view (protocol section 7). At the beginning, these are the keys in its key file. `kv init
 * --rotate-key` writes new keys to a file with the suffix `.next` beside the key file. When a view contains these new keys, the replica
 * uses them, and the file `.next` replaces the key file.
 */
import { existsSync, renameSync, writeFileSync } from "node:fs";
import { sameBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { ROTATED_SUFFIX, readKeyFile } from "../config.ts";
import type { DriverLogger } from "../ports/logger.ts";

/** Suffix of the file with a member's next secret keys. This file is beside the member's key file. */
export const NEXT_KEY_SUFFIX = ".next";

export class ReplicaKeys {
  readonly #keyPath: string;
  readonly #self: ReplicaId;
  readonly #logger: DriverLogger;
  #current: Identity;
  /**
   * The last view for which `#withOthersThan` has logged its warning. `of` is called several times for each view, but the warning appears
   * only once.
   */
  #saidOf: number | null = null;

  constructor(options: { keyPath: string; self: ReplicaId; identity: Identity; logger: DriverLogger }) {
    this.#keyPath = options.keyPath;
    this.#self = options.self;
    this.#logger = options.logger;
    this.#current = options.identity;
  }

  get current(): Identity {
    return this.#current;
  }

  /** The keys that will replace the current ones, if `kv init --rotate-key` has created some. */
  get next(): Identity | null {
    const file = this.#nextPath;
    return existsSync(file) ? readKeyFile(file, "replica") : null;
  }

  /**
   * Returns the keys of this replica in this view. If the view contains the keys that `next` returns, they become the current keys.
   * @throws QuorateError KEY_FILE_INVALID
   */
  of(view: View): Identity {
    const member = memberOf(view, this.#self);
    if (!member || isOf(this.#current, member)) return this.#current;
    const { next } = this;
    if (!next || !isOf(next, member)) {
      // This view is older than the change of the keys. After a loss of its data, this replica may know only such a view. The other
      // replicas send it the newer views.
      if (existsSync(this.#rotatedPath)) return this.#withOthersThan(view);
      const why = `view ${view.id} has other keys for replica ${this.#self} than ${this.#keyPath} and its next ones`;
      throw new QuorateError("KEY_FILE_INVALID", why, { replica: this.#self });
    }
    this.#replaceFile();
    this.#current = next;
    return next;
  }

  /**
   * Replaces the key file by the next one. If this process cannot write to the folder (for example, to a read-only volume of a container),
   * both files stay. Then every start takes the next keys from their own file.
   */
  #replaceFile(): void {
    try {
      // The marker is written first. Otherwise a start between the two steps would find keys that differ from the cluster file, without the
      // marker that explains them.
      writeFileSync(this.#rotatedPath, "");
      renameSync(this.#nextPath, this.#keyPath);
    } catch (error) {
      const todo = "keep both files, or let this user write the folder";
      this.#logger.error(
        { error: String(error) },
        `${this.#nextPath} holds the keys in force and cannot replace ${this.#keyPath}: ${todo}`,
      );
    }
  }

  /**
   * Keeps the current keys although the view contains other keys for this replica, and logs a warning. After a change of the keys, this log
   * line is the only sign of a wrong key file. The members accept no link from a replica with a wrong key file, so they cannot report it.
   */
  #withOthersThan({ id }: View): Identity {
    if (this.#saidOf !== id) {
      const why = "other members bring a later view with these keys, or the file is not the newest one of this replica";
      this.#logger.warn({ view: id }, `view ${id} has other keys for this replica than ${this.#keyPath}: ${why}`);
    }
    this.#saidOf = id;
    return this.#current;
  }

  get #rotatedPath(): string {
    return `${this.#keyPath}${ROTATED_SUFFIX}`;
  }

  get #nextPath(): string {
    return `${this.#keyPath}${NEXT_KEY_SUFFIX}`;
  }
}

function isOf(identity: Identity, member: Member): boolean {
  return sameBytes(identity.signKey, member.signKey) && sameBytes(identity.boxKey, member.boxKey);
}
