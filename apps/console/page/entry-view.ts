/**
 * Shows and edits one key. Guarantees:
 * - A change or deletion happens only if nobody else has changed the key since the user saw it.
 * - A key keeps its lease.
 * - Typed text disappears only when it is saved, or when the user discards it.
 */

import { ConflictError, type Entry, type Put, UnknownOutcomeError, type Whoami } from "../../../client/browser.ts";
import { bytesOf, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { OFFER_PREFIX } from "../../../protocol/governance/rules.ts";
import { button, make, patch, set, time, write } from "./dom.ts";
import { editsOf } from "./edits.ts";
import { formattedJson } from "./formatted-json.ts";
import type { Store } from "./store.ts";
import { bytesIn, charactersOf, LABELS, lineOf, type Shown, shownValue, sizeText } from "./value-text.ts";
import { VersionsView } from "./versions-view.ts";

const READ_AGAIN_MS = 1_000;
const LATE = "The cluster did not respond in time. The change may still take effect, so check the key again later.";

interface Context {
  /** The text of the search field, used as the prefix of a new key. */
  readonly prefix: string;
  /** The address to go to after a deletion. */
  readonly list: string;
  changed(): void;
  /** Called when `unsaved` may have changed. */
  typed(): void;
  created(key: Uint8Array): void;
}

/** The version that the user sees; a change may replace only this one. */
interface Base {
  /** 0 if the key does not exist. */
  readonly revision: bigint;
  readonly lease: Put<Uint8Array>["lease"];
}

export class EntryView {
  readonly element: HTMLElement;
  readonly #store: Store;
  readonly #context: Context;
  readonly #stop = new AbortController();
  readonly #name = make("input", {
    id: "key",
    required: true,
    autocomplete: "off",
    spellcheck: "false",
    autocapitalize: "off",
  });
  readonly #about = make("p", { class: "quiet" }, "Reading…");
  readonly #lease = make("p", { class: "quiet lease", hidden: true });
  readonly #json = make("pre");
  readonly #formatted = make(
    "details",
    { class: "json", open: true, hidden: true },
    make("summary", {}, "Formatted JSON"),
    this.#json,
  );
  readonly #rule = make("div", { class: "rule" });
  readonly #value = make("textarea", { id: "value", spellcheck: "false", rows: 12 });
  readonly #characters = make("pre", { "aria-hidden": "true", hidden: true });
  readonly #field = make("div", { class: "value" }, this.#value, this.#characters);
  readonly #label = make("label", { for: "value" }, "Value");
  readonly #said = make("p", { class: "problem", role: "alert", hidden: true });
  /** Separate from `#said`, so that a failed read does not hide the outcome of a write. */
  readonly #unread = make("p", { class: "problem", role: "alert", hidden: true });
  readonly #save = make("button", { type: "submit", class: "primary" }, "Save");
  readonly #delete = button("Delete", () => void this.#deletePressed());
  readonly #theirs = button("Show the new value", () => void this.#read({ replace: true }), { hidden: true });
  readonly #discard = button("Discard my text", () => this.#discardPressed(), { hidden: true });
  /** The user's text from before the field was replaced with another client's value. */
  readonly #mine = make("textarea", { id: "mine", readonly: true, rows: 6 });
  readonly #aside = make(
    "div",
    { class: "mine", hidden: true },
    make("label", { for: "mine" }, "Your unsaved text"),
    this.#mine,
  );
  readonly #versions: VersionsView | null;
  #key: Uint8Array | null;
  #base: Base = { revision: 0n, lease: null };
  #form: Shown["form"] = "text";
  /** False if only the beginning of the value is shown. */
  #complete = true;
  /** The text as it was read, to tell whether the user has edited it. */
  #read0 = "";
  #name0 = "";
  #deleting = false;
  /** Null if it cannot be read; every edit is then offered. */
  readonly #me: Promise<Whoami | null>;
  #allowed = { save: true, delete: true };
  #editsAsked = 0;
  #reading = Promise.resolve(true);

  constructor(store: Store, key: Uint8Array | null, context: Context) {
    this.#store = store;
    this.#key = key;
    this.#context = context;
    this.#me = store.kv.whoami().catch(() => null);
    this.#versions = key && new VersionsView(store, key);
    const title = key ? make("h2", { class: "key" }, lineOf(key, 4_096)) : make("h2", {}, "New key");
    const form = make(
      "form",
      {},
      ...(key ? [] : [make("label", { for: "key" }, "Key"), this.#name]),
      this.#rule,
      this.#label,
      this.#field,
      this.#said,
      this.#unread,
      make("div", { class: "actions" }, this.#save, this.#theirs, this.#discard, key ? this.#delete : null),
      this.#aside,
      this.#formatted,
    );
    form.addEventListener("input", () => this.#noteTyped());
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      void this.#write();
    });
    this.element = make(
      "section",
      { class: "entry" },
      title,
      this.#about,
      this.#lease,
      form,
      this.#versions?.element ?? null,
    );
    if (key) {
      // Editing is disabled until the first read, because an edit needs a base version.
      this.#value.readOnly = true;
      set(this.#save, "disabled", true);
      void this.#follow(key);
    } else {
      write(this.#about, "The key is written only if it does not exist yet.");
      this.#name.value = context.prefix;
      this.#name0 = this.#name.value;
      this.#name.addEventListener("input", () => void this.#showEdits(null));
    }
  }

  close(): void {
    this.#stop.abort();
  }

  get unsaved(): boolean {
    return this.#edited || this.#mine.value !== "" || this.#name.value !== this.#name0;
  }

  get #edited(): boolean {
    return this.#value.value !== this.#read0;
  }

  #noteTyped(): void {
    set(this.#discard, "hidden", !this.unsaved);
    set(this.#aside, "hidden", this.#mine.value === "");
    this.#context.typed();
  }

  #discardPressed(): void {
    this.#value.value = this.#read0;
    this.#name.value = this.#name0;
    this.#mine.value = "";
    this.#noteTyped();
    void this.#read();
  }

  #tell(text: string): void {
    write(this.#said, text);
    set(this.#said, "hidden", text === "");
  }

  /** One read at a time, so that a late answer never replaces a newer one. Returns false on failure. */
  #read({ replace } = { replace: false }): Promise<boolean> {
    this.#reading = this.#reading.then(async () => {
      const problem = await this.#readNow(replace).then(
        () => null,
        (error: Error) => error.message,
      );
      write(this.#unread, problem ?? "");
      set(this.#unread, "hidden", problem === null);
      return problem === null;
    });
    return this.#reading;
  }

  async #readWithRetries(): Promise<void> {
    while (!this.#stop.signal.aborted && !(await this.#read())) {
      await new Promise((resolve) => setTimeout(resolve, READ_AGAIN_MS));
    }
  }

  /** An edited value is overwritten only with `replace`. */
  async #readNow(replace: boolean): Promise<void> {
    const key = this.#key;
    if (!key) return;
    const entry = await this.#store.kv.get(key, { stamps: true });
    if (this.#stop.signal.aborted) return;
    // The new value may be the user's own, if the response to the save is late.
    const isTyped = entry !== null && shownValue(entry.value).text === this.#value.value;
    if (this.#edited && !isTyped && !replace) {
      if ((entry?.modRevision ?? 0n) !== this.#base.revision) this.#tellConflict();
      return;
    }
    if (this.#edited && !isTyped) this.#mine.value += `${this.#mine.value && "\n\n"}${this.#value.value}`;
    this.#show(entry);
    this.#noteTyped();
    void this.#showEdits(entry);
    await this.#readVersions();
  }

  async #showEdits(entry: Entry<Uint8Array> | null): Promise<void> {
    const { kv, command } = this.#store;
    const asked = ++this.#editsAsked;
    const me = await this.#me;
    if (!me) return;
    // Reading the owner takes an ordered request, so the value does not wait for it.
    const owned = entry && me.hasPolicy ? await kv.get(entry.keyBytes, { owner: true }).catch(() => undefined) : entry;
    if (owned === undefined) return;
    const key = latin1(this.#key ?? utf8(this.#name.value));
    const offer = entry && me.hasPolicy ? await kv.get(bytesOf(OFFER_PREFIX + key)).catch(() => null) : null;
    if (asked !== this.#editsAsked) return;
    const offeredTo = entry && offer && offer.modRevision >= entry.modRevision ? latin1(offer.value) : null;
    const { isJoint, mayEdit, mayTake, text } = editsOf(me, key, owned, offeredTo);
    // The key is untrusted, so it is shown in the command only if it has no shell metacharacters.
    const put = `put ${/^\w[\w./:@+-]*$/.test(key) ? key : "KEY"} VALUE --propose`;
    patch(this.#rule, [make("p", {}, text), isJoint ? command("To propose a change:", put) : null]);
    this.#allowed = { save: mayEdit || mayTake, delete: mayEdit };
    this.#offerEdits(entry);
  }

  #offerEdits(entry: Entry<Uint8Array> | null): void {
    set(this.#save, "hidden", !this.#allowed.save);
    set(this.#delete, "hidden", !this.#allowed.delete || !entry);
    if (this.#key) this.#value.readOnly = !this.#allowed.save || !this.#complete;
  }

  #show(entry: Entry<Uint8Array> | null): void {
    this.#tell("");
    set(this.#theirs, "hidden", true);
    this.#base = { revision: entry?.modRevision ?? 0n, lease: null };
    const shown = shownValue(entry?.value ?? new Uint8Array());
    const complete = shown.form !== "hex" || shown.complete;
    this.#form = shown.form;
    this.#read0 = shown.text;
    this.#value.value = shown.text;
    this.#complete = complete;
    this.#offerEdits(entry);
    set(this.#save, "disabled", !complete);
    write(this.#label, LABELS[shown.form]);
    set(this.#field, "class", shown.form === "hex" ? "value bytes" : "value");
    set(this.#characters, "hidden", shown.form !== "hex");
    write(this.#characters, shown.form === "hex" && entry ? charactersOf(entry.value) : "");
    const json = shown.form === "hex" ? null : formattedJson(shown.text);
    write(this.#json, json ?? "");
    set(this.#formatted, "hidden", json === null);
    set(this.#lease, "hidden", true);
    if (!entry) {
      write(this.#about, "This key no longer exists. Saving creates it again.");
      return;
    }
    const part = complete ? "" : " · only the beginning is shown";
    const { value, modRevision, version } = entry;
    const about = `revision ${modRevision} · version ${version} · ${sizeText(value.length)}${part}`;
    this.#about.replaceChildren(about, this.#store.stamps.line(entry) ?? "");
  }

  /** The key's lease is available only from its version history. */
  async #readVersions(): Promise<void> {
    const versions = await this.#versions?.read();
    for (const version of versions ?? []) {
      if (version.type === "put" && version.revision === this.#base.revision) {
        this.#base = { revision: version.revision, lease: version.lease };
        void this.#showLease(version.lease);
      }
    }
  }

  async #showLease(lease: string | null): Promise<void> {
    if (lease === null || this.#key === null) return;
    const about = `Lease ${lease}: the key is deleted when it ends.`;
    write(this.#lease, about);
    set(this.#lease, "hidden", false);
    const entry = await this.#store.kv.get(this.#key, { timeLeft: true }).catch(() => null);
    const leftMs = entry?.modRevision === this.#base.revision ? (entry.timeLeftMs ?? null) : null;
    if (leftMs === null || this.#base.lease !== lease) return;
    this.#lease.replaceChildren(`${about} Unless it is renewed: `, time(Date.now() + leftMs));
  }

  /** Reads the key now and after each change. */
  async #follow(key: Uint8Array): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await this.#readWithRetries();
      // A watch that starts during an outage times out.
      await this.#watch(key).catch(() => undefined);
      await new Promise((resolve) => setTimeout(resolve, READ_AGAIN_MS));
    }
  }

  async #watch(key: Uint8Array): Promise<void> {
    let begun = false;
    for await (const change of this.#store.kv.watch({
      key,
      keysOnly: true,
      progress: true,
      signal: this.#stop.signal,
    })) {
      // The key may have changed between the first read and the beginning of the watch.
      const changed = change.type === "progress" ? !begun : change.revision > this.#base.revision;
      begun = true;
      if (changed) await this.#readWithRetries();
    }
  }

  #tellConflict(): void {
    this.#tell("Someone else changed this key in the meantime. Your text is not saved.");
    set(this.#theirs, "hidden", false);
  }

  async #write(): Promise<void> {
    const text = this.#value.value;
    const value = bytesIn({ form: this.#form, text });
    if (!value) {
      this.#tell("This is not a list of hexadecimal bytes, such as 0a ff 10.");
      return;
    }
    const name = this.#name.value;
    const key = this.#key ?? new TextEncoder().encode(name);
    const { revision, lease } = this.#base;
    await this.#do(async () => {
      const saved = await this.#store.kv.put(key, value, {
        ifRevision: revision,
        keepTtl: lease !== null,
      });
      this.#read0 = text;
      this.#name0 = name;
      this.#noteTyped();
      if (!this.#key) return this.#context.created(key);
      this.#base = { revision: saved.revision, lease };
      // The user may have typed more in the meantime.
      if (!this.#edited) await this.#read();
    });
  }

  async #deletePressed(): Promise<void> {
    const key = this.#key;
    if (!key) return;
    if (!this.#deleting) {
      this.#deleting = true;
      write(this.#delete, "Delete it now");
      this.#delete.addEventListener("blur", () => this.#calm(), { once: true });
      return;
    }
    this.#calm();
    await this.#do(async () => {
      await this.#store.kv.delete(key, { ifRevision: this.#base.revision });
      this.#base = { revision: 0n, lease: null };
      if (this.element.isConnected) location.hash = this.#context.list;
    });
  }

  #calm(): void {
    this.#deleting = false;
    write(this.#delete, "Delete");
  }

  async #do(work: () => Promise<void>): Promise<void> {
    this.#tell("");
    set(this.#save, "disabled", true);
    try {
      await work();
      this.#context.changed();
    } catch (error) {
      if (error instanceof UnknownOutcomeError) this.#tell(LATE);
      else if (!(error instanceof ConflictError)) this.#tell((error as Error).message);
      else if (this.#key) this.#tellConflict();
      else this.#tell("This key already exists.");
    } finally {
      // A truncated value must not be saved: the rest would be lost.
      set(this.#save, "disabled", this.#value.readOnly);
    }
  }
}
