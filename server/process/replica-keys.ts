/**
 * The replica's keys in each view (protocol section 7). `kv init --rotate-key` writes new keys to a `.next` file next to the key file. When
 * a view names them, the replica uses them, and that file replaces the key file.
 */
import { existsSync, renameSync, writeFileSync } from "node:fs";
import { sameBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { ROTATED_SUFFIX, readKeyFile } from "../config.ts";
import type { DriverLogger } from "../ports/logger.ts";

export const NEXT_KEY_SUFFIX = ".next";

export class ReplicaKeys {
  readonly #keyPath: string;
  readonly #self: ReplicaId;
  readonly #logger: DriverLogger;
  #current: Identity;
  /** The last view that `#withOthersThan` warned about, to avoid duplicate warnings. */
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

  get next(): Identity | null {
    const file = this.#nextPath;
    return existsSync(file) ? readKeyFile(file, "replica") : null;
  }

  /** If the view names the `next` keys, they become the current ones. @throws QuorateError KEY_FILE_INVALID */
  of(view: View): Identity {
    const member = memberOf(view, this.#self);
    if (!member || isOf(this.#current, member)) return this.#current;
    const { next } = this;
    if (!next || !isOf(next, member)) {
      // This view may predate the key rotation: after a data loss, the replica knows later views only once peers send them.
      if (existsSync(this.#rotatedPath)) return this.#withOthersThan(view);
      const why = `the keys of replica ${this.#self} in view ${view.id} match neither ${this.#keyPath} nor its next keys`;
      throw new QuorateError("KEY_FILE_INVALID", why, { replica: this.#self });
    }
    this.#replaceFile();
    this.#current = next;
    return next;
  }

  /** If the directory is read-only, both files remain, and the `.next` file is read at every start. */
  #replaceFile(): void {
    try {
      // Write the marker first: without it, a restart between the two steps would reject keys that differ from the cluster file's.
      writeFileSync(this.#rotatedPath, "");
      renameSync(this.#nextPath, this.#keyPath);
    } catch (error) {
      const todo = "keep both files, or give this user write access to the directory";
      this.#logger.error(
        { error: String(error) },
        `${this.#nextPath} contains the current keys but could not be renamed to ${this.#keyPath}: ${todo}`,
      );
    }
  }

  /**
   * Keeps the current keys although the view names others, and logs a warning. After a key rotation this is the only sign of a wrong key
   * file, because peers refuse the replica's connections.
   */
  #withOthersThan({ id }: View): Identity {
    if (this.#saidOf !== id) {
      const why = "either the other members will send a later view with these keys, or the key file is outdated";
      this.#logger.warn({ view: id }, `this replica's keys in view ${id} do not match ${this.#keyPath}: ${why}`);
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
