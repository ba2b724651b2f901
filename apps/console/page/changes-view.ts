/** Shows the changes of all keys with a prefix, as they happen, and says when it cannot. */
import type { Stamped } from "../../../client/browser.ts";
import { hasCode } from "../../../protocol/base/errors.ts";
import { addressOf } from "./address.ts";
import { button, make, pause, set, sync, tell, write } from "./dom.ts";
import type { Store } from "./store.ts";
import { keyLine, lineOf } from "./value-text.ts";

const SHOWN = 60;
const DRAW_MS = 250;
const WATCH_AGAIN_MS = 1_000;

interface Seen extends Stamped {
  /** Counts the changes. */
  readonly number: number;
  readonly revision: bigint;
  readonly key: Uint8Array;
  /** Null if the key was deleted. */
  readonly value: Uint8Array | null;
}

export class ChangesView {
  readonly element: HTMLElement;
  readonly #store: Store;
  readonly #stop = new AbortController();
  readonly #list = make("ol", { class: "changes" });
  readonly #state = make("p", { class: "quiet" }, "Connecting…");
  readonly #problem = make("p", { class: "problem", role: "status", hidden: true });
  readonly #pause = button("Pause", () => this.#toggle(), { "aria-pressed": "false" });
  readonly #timer: ReturnType<typeof setInterval>;
  #seen: Seen[] = [];
  #count = 0;
  #paused = false;

  constructor(store: Store, prefix: Uint8Array) {
    this.#store = store;
    const header = make("header", {}, make("h2", {}, "Changes"), this.#pause);
    this.element = make("section", { class: "watch" }, header, this.#state, this.#problem, this.#list);
    this.#timer = setInterval(() => this.#draw(), DRAW_MS);
    void this.#follow(prefix);
  }

  close(): void {
    this.#stop.abort();
    clearInterval(this.#timer);
  }

  #toggle(): void {
    this.#paused = !this.#paused;
    set(this.#pause, "aria-pressed", String(this.#paused));
    write(this.#pause, this.#paused ? "Continue" : "Pause");
  }

  async #follow(prefix: Uint8Array): Promise<void> {
    const which = prefix.length === 0 ? "all keys" : `keys that begin with ${keyLine(prefix)}`;
    const { signal } = this.#stop;
    let hasQuorum = true;
    const onQuorum = (reached: boolean, why: string): void => {
      hasQuorum = reached;
      tell(this.#problem, reached ? "" : `Changes may be missing until the page can follow again: ${why}.`);
    };
    const options = { prefix, stamps: true, progress: true, onQuorum, signal } as const;
    let fromRevision: bigint | undefined;
    let gap = "";
    while (!signal.aborted) {
      hasQuorum = true;
      try {
        for await (const { revision, changes } of this.#store.kv.watchRevisions({ ...options, fromRevision })) {
          fromRevision = revision + 1n;
          for (const change of changes) {
            const { keyBytes: key, writer = null, timeMs = null } = change;
            const value = change.type === "put" ? change.value : null;
            this.#seen.push({ number: this.#count++, revision, key, value, writer, timeMs });
          }
          this.#seen = this.#seen.slice(-SHOWN);
          const state = this.#count > 0 ? `Changes to ${which}, newest first` : `Waiting for changes to ${which}…`;
          write(this.#state, state + gap);
          // Too few replicas for a quorum may still report progress.
          if (hasQuorum) tell(this.#problem, "");
        }
      } catch (error) {
        if (hasCode(error, "COMPACTED")) [fromRevision, gap] = [undefined, " (some were compacted, and are missing)"];
        onQuorum(false, (error as Error).message);
      }
      await pause(WATCH_AGAIN_MS);
    }
  }

  #draw(): void {
    if (this.#paused) return;
    sync(this.#list, this.#seen.toReversed(), {
      id: ({ number }) => String(number),
      create: ({ revision, key, value, ...stamp }) =>
        make(
          "li",
          { class: value ? "put" : "delete" },
          make("span", { class: "revision" }, String(revision)),
          make("a", { href: addressOf({ type: "key", key }) }, keyLine(key)),
          make("span", { class: "value" }, value ? lineOf(value, 80) : "deleted"),
          this.#store.stamps.line(stamp),
        ),
      update: () => undefined,
    });
  }
}
