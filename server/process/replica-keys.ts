/**
 * The replica's keys in each view (protocol section 7). `kv init --rotate-key` writes new keys to a `.next` file next
 * to the key file. When a view names them, the replica uses them, and that file replaces the key file.
 *
 * After a data loss the replica starts in a view from before the rotation, and cannot tell rotated keys from wrong
 * ones. It accepts them, because peers and clients refuse wrong keys, and leaves a marker for later starts.
 */
import { existsSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import { type Identity, sameKeys } from "../../protocol/crypto/identity.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { ROTATED_SUFFIX, readKeyFile, type ServerConfig } from "../config.ts";
import type { DriverLogger } from "../ports/logger.ts";

export const NEXT_KEY_SUFFIX = ".next";

export class ReplicaKeys {
  readonly #keyPath: string;
  readonly #self: ReplicaId;
  readonly #logger: DriverLogger;
  /** The second place is for keys that no view has named yet, and for a key file in a read-only directory. */
  readonly #markers: readonly string[];
  /** Whether the key file differed from the cluster file or join file at the start. */
  readonly #differs: boolean;
  /** Whether the keys may belong to a view that the replica does not know yet. */
  #rotated: boolean;
  #current: Identity;
  /** The last view that `#withOthersThan` warned about, to avoid duplicate warnings. */
  #saidOf: number | null = null;

  /** Call before the stores are opened. */
  constructor(config: Pick<ServerConfig, "keyPath" | "dataDir" | "member" | "identity">, logger: DriverLogger) {
    const { keyPath, dataDir, member, identity } = config;
    this.#keyPath = keyPath;
    this.#self = member.id;
    this.#logger = logger;
    this.#current = identity;
    this.#markers = [this.#rotatedPath, join(dataDir, `replica.key${ROTATED_SUFFIX}`)];
    this.#differs = !sameKeys(identity, member);
    this.#rotated = this.#markers.some(existsSync) || (this.#differs && !existsSync(join(dataDir, "state")));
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
    const isNamed = member !== undefined && sameKeys(this.#current, member);
    this.#rotated ||= isNamed && this.#differs;
    if (this.#rotated) this.#mark(this.#markers.slice(isNamed && this.#differs ? 0 : 1));
    if (!member || isNamed) return this.#current;
    const { next } = this;
    if (!next || !sameKeys(next, member)) {
      if (this.#rotated) return this.#withOthersThan(view);
      const why = `the keys of replica ${this.#self} in view ${view.id} match neither ${this.#keyPath} nor its next keys`;
      const todo = `use its current key file; if this one is from a later rotation, create the empty file ${this.#rotatedPath}`;
      throw new QuorateError("KEY_FILE_INVALID", `${why}; ${todo}`, { replica: this.#self });
    }
    this.#replaceFile();
    this.#current = next;
    this.#rotated = true;
    return next;
  }

  #mark(places: readonly string[]): void {
    for (const marker of places) {
      try {
        if (!existsSync(marker)) writeFileSync(marker, "");
        return;
      } catch {
        // A read-only or full disk must not keep the replica from starting.
      }
    }
  }

  /** If the directory is read-only, both files remain, and the `.next` file is read at every start. */
  #replaceFile(): void {
    try {
      // Write the marker first: without it, a restart between the two steps would reject keys that differ from the
      // cluster file's.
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
   * Keeps the current keys although the view names others, and logs a warning. After a key rotation this is the only
   * sign of a wrong key file, because peers refuse the replica's connections.
   */
  #withOthersThan({ id }: View): Identity {
    if (this.#saidOf !== id) {
      const why =
        "either the other members will send a later view with these keys, or the key file is wrong or outdated";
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
