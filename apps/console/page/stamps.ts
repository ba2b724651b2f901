/**
 * Shows who made a change, and when. A writer appears with its id at once, and with its name once a quorum confirms it.
 */
import { type Kv, type Stamped, WriterNames } from "../../../client/browser.ts";
import { shownName } from "../../../protocol/governance/names.ts";
import { make, time, write } from "./dom.ts";

export class Stamps {
  readonly #names: WriterNames;
  /** Cached names, so that a redrawn list does not flicker. */
  readonly #known = new Map<string, string>();

  constructor(kv: Kv<Uint8Array>) {
    this.#names = new WriterNames(kv);
  }

  /** Null for a change without a stamp. */
  line({ writer = null, timeMs = null }: Stamped): HTMLElement | null {
    if (timeMs === null) return null;
    const who = writer === null ? "lease expiry or revocation" : this.#writer(writer);
    return make("span", { class: "stamp" }, "by ", who, " · ", time(timeMs));
  }

  /** Never fails; the page's headline reports a missing quorum. */
  async nameOf(id: string): Promise<string | undefined> {
    const name = await this.#names.of(id).catch(() => this.#known.get(id));
    if (name) this.#known.set(id, name);
    else this.#known.delete(id);
    return name ?? undefined;
  }

  #writer(id: string): HTMLElement {
    const element = make("span", { class: "who", title: id }, shownName(this.#known.get(id), id));
    void this.nameOf(id).then((name) => write(element, shownName(name, id)));
    return element;
  }
}
