/**
 * The files in `data/evidence/`, and the alarm CONTRADICTION that lasts while one is there (protocol section 12,
 * "Evidence from votes"). Disk errors never propagate: evidence that cannot be written is kept in memory.
 */
import { mkdir, readdir, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { syncPath } from "../../platform/sync.ts";
import { systemCause } from "../../platform/system-cause.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Alarm } from "../../protocol/status.ts";
import { exists, isMissing } from "../../storage/base/files.ts";
import type { DriverLogger } from "../ports/logger.ts";

const FOLDER = "evidence";
const NAME = /^\d{1,10}-(\d{1,10})$/;
/** The maximum number of items listed, because an alarm's detail has a length limit. */
const LISTED_MAX = 4;

interface Held {
  readonly replica: ReplicaId;
  readonly sinceMs: number;
}

interface Unwritten extends Held {
  readonly text: string;
  cause: string | null;
}

export interface EvidenceParts {
  readonly dataDir: string;
  readonly logger: DriverLogger;
  readonly wallMs: () => number;
}

export class EvidenceFiles {
  readonly #parts: EvidenceParts;
  readonly #folder: string;
  #stored = new Map<string, Held>();
  readonly #unwritten = new Map<string, Unwritten>();
  #refreshing: Promise<void> | null = null;

  constructor(parts: EvidenceParts) {
    this.#parts = parts;
    this.#folder = join(parts.dataDir, FOLDER);
  }

  /**
   * Queues evidence for the next periodic check to write. Only the first evidence against a member in a view is kept.
   */
  add({ view, replica }: { readonly view: number; readonly replica: ReplicaId }, text: string): void {
    const name = `${view}-${replica}`;
    if (this.#stored.has(name) || this.#unwritten.has(name)) return;
    this.#unwritten.set(name, { replica, text, sinceMs: this.#parts.wallMs(), cause: null });
    this.#parts.logger.error({ peer: replica, file: `${FOLDER}/${name}` }, "a replica signed two different votes");
  }

  /** Writes pending evidence, and detects added or removed files. Never rejects. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  /** Writes the evidence that arrived since the last check began. */
  async close(): Promise<void> {
    await this.#refreshing;
    if (this.#unwritten.size > 0) await this.refresh();
  }

  get accused(): ReplicaId[] {
    return [...new Set(this.#all.map(([, { replica }]) => replica))].sort((a, b) => a - b);
  }

  get alarm(): Alarm | null {
    const all = this.#all;
    if (all.length === 0) return null;
    const { accused } = this;
    const who = `replica${accused.length > 1 ? "s" : ""} ${listed(accused.map(String))}`;
    const files = listed(all.map(([name]) => `${FOLDER}/${name}`).sort());
    const [cause] = [...this.#unwritten.values()].flatMap((unwritten) => unwritten.cause ?? []);
    const unwritten = cause ? `. Do not restart this replica: it has not been able to write the file yet ${cause}` : "";
    const detail =
      `${who} signed two different votes in the same voting round. The evidence is ${files} in this replica's data directory; ` +
      `see "Handle a replica that contradicts itself" in docs/operating/recovery.md${unwritten}`;
    const sinceMs = all.reduce((first, [, held]) => Math.min(first, held.sinceMs), Number.POSITIVE_INFINITY);
    return { code: "CONTRADICTION", detail, sinceMs };
  }

  get #all(): [string, Held][] {
    return [...new Map<string, Held>([...this.#unwritten, ...this.#stored])];
  }

  async #refresh(): Promise<void> {
    for (const [name, unwritten] of this.#unwritten) {
      try {
        await this.#write(name, unwritten.text);
        this.#stored.set(name, unwritten);
        this.#unwritten.delete(name);
      } catch (error) {
        const cause = systemCause(error).slice(0, 200);
        if (unwritten.cause === null)
          this.#parts.logger.warn({ reason: cause }, `failed to write ${FOLDER}/${name}; will retry`);
        unwritten.cause = cause;
      }
    }
    // If the directory cannot be read, the alarm stays as it is.
    this.#stored = await this.#list().catch((error: unknown) => (isMissing(error) ? new Map() : this.#stored));
  }

  async #list(): Promise<Map<string, Held>> {
    const found = new Map<string, Held>();
    for (const name of await readdir(this.#folder)) {
      const replica = NAME.exec(name)?.[1];
      if (replica === undefined) continue;
      const held = this.#stored.get(name) ?? { replica: Number(replica), sinceMs: await this.#writtenMs(name) };
      found.set(name, held);
    }
    return found;
  }

  #writtenMs(name: string): Promise<number> {
    const written = stat(join(this.#folder, name));
    return written.then(({ mtimeMs }) => Math.max(0, Math.floor(mtimeMs)), this.#parts.wallMs);
  }

  /** Atomic, so after a crash the file is whole or absent. */
  async #write(name: string, text: string): Promise<void> {
    const path = join(this.#folder, name);
    const staged = `${path}.new`;
    if (!(await exists(this.#folder))) await mkdir(this.#folder, { mode: 0o700 });
    if (await exists(path)) return;
    try {
      await writeFile(staged, text);
      await syncPath(staged);
      await rename(staged, path);
    } catch (error) {
      await rm(staged, { force: true }).catch(() => undefined);
      throw error;
    }
    await syncPath(this.#folder);
    await syncPath(this.#parts.dataDir);
  }
}

function listed(items: readonly string[]): string {
  const more = items.length > LISTED_MAX ? ` and ${items.length - LISTED_MAX} more` : "";
  return `${items.slice(0, LISTED_MAX).join(", ")}${more}`;
}
