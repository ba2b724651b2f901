/**
 * Shows and edits one key. Guarantees:
 * - A change or deletion replaces only a version that the page shows. If that version arrived during a conflict, the
 *   first click only says so.
 * - A key keeps its lease.
 * - Typed text stays in its field until the store has exactly these bytes, or the user confirms that it may go.
 */

import { ConflictError, type Entry, UnknownOutcomeError, type Whoami } from "../../../client/browser.ts";
import { latin1, sameBytes, utf8 } from "../../../protocol/base/bytes.ts";
import { button, keepFocus, make, patch, pause, set, tell, time, write } from "./dom.ts";
import type { Draft } from "./drafts.ts";
import { type EditRights, editRightsOf, readClaim } from "./edit-rights.ts";
import { formattedJson } from "./formatted-json.ts";
import { Question } from "./question.ts";
import type { Store } from "./store.ts";
import { onPaste, ValueField } from "./value-field.ts";
import { keyLine, sizeText } from "./value-text.ts";
import { VersionsView } from "./versions-view.ts";

const READ_AGAIN_MS = 1_000;
const LATE = "The cluster did not respond in time. The change may still take effect, so check the key again later.";
const CHANGED_AGAIN = "The key has changed again. Check it above, then press the button once more.";
const NOTHING = new Uint8Array();
/** If the rights cannot be read, every edit is offered, and the replicas decide. */
const UNKNOWN_RIGHTS: EditRights = { save: true, delete: true, text: "", command: null };

interface Context {
  /** The text of the search field, used as the prefix of a new key. */
  readonly prefix: string;
  /** The address to go to after a deletion. */
  readonly list: string;
  /** Unsaved text from before a reload. */
  readonly draft: Draft | null;
  changed(): void;
  /** Called with null if nothing is unsaved. */
  typed(draft: Draft | null): void;
  created(key: Uint8Array): void;
}

export class EntryView {
  readonly element: HTMLElement;
  /** Gets the focus when the view opens. */
  readonly #start: HTMLElement;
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
  readonly #value = new ValueField("value", "Value", (why) => tell(this.#said, why));
  readonly #said = make("p", { class: "problem", role: "alert", hidden: true });
  /** Separate from `#said`, so that a failed read does not hide the outcome of a write. */
  readonly #unread = make("p", { class: "problem", role: "alert", hidden: true });
  readonly #save = make("button", { type: "submit", class: "primary" }, "Save");
  readonly #delete = new Question("Delete", () => this.#askToDelete());
  readonly #discard = new Question("Discard my text", () => ["Your text is not saved.", () => this.#forgetTyped()]);
  readonly #conflictText = make("p", { class: "problem", role: "alert" });
  readonly #theirs = new ValueField("theirs", "Stored value", () => undefined);
  /** Apart from `#save`, so that a click that was meant for the old version cannot replace the new one. */
  readonly #overwrite = button("Save my text anyway", (click) => void this.#saveAnyway(click), { class: "primary" });
  readonly #changedAgain = make("p", { class: "problem", role: "alert", hidden: true });
  readonly #conflict = make(
    "div",
    { class: "conflict" },
    this.#conflictText,
    this.#theirs.label,
    this.#theirs.element,
    this.#overwrite,
    this.#changedAgain,
  );
  readonly #versions: VersionsView | null;
  /** Null for a new key. */
  readonly #key: Uint8Array | null;
  /** The version that the page shows: null if the key does not exist, and undefined before the first read. */
  #entry: Entry<Uint8Array> | null | undefined;
  /** The revision that the text in the field is based on; 0 if the key did not exist. */
  #base = 0n;
  /** The revision of the conflict that the user was last told of; null without a conflict. */
  #told: bigint | null = null;
  /** The value of the last save, until a read shows it. Its response may be late, or lost. */
  #sent: Uint8Array | null = null;
  #isBusy = false;
  /** False if only the beginning of the value is shown. */
  #complete = true;
  #name0 = "";
  readonly #me: Promise<Whoami | null>;
  /** Null until they are read; Save and Delete are not offered before. */
  #rights: EditRights | null = null;
  #rightsAsked = 0;
  #reading = Promise.resolve(true);

  constructor(store: Store, key: Uint8Array | null, context: Context) {
    this.#store = store;
    this.#key = key;
    this.#context = context;
    this.#me = store.kv.whoami().catch(() => null);
    this.#versions = key && new VersionsView(store, key);
    const title = key ? make("h2", { class: "key", tabindex: -1 }, keyLine(key, 4_096)) : make("h2", {}, "New key");
    this.#start = key ? title : this.#name;
    this.#theirs.input.readOnly = true;
    const form = make(
      "form",
      {},
      ...(key ? [] : [make("label", { for: "key" }, "Key"), this.#name]),
      this.#rule,
      this.#value.label,
      this.#value.element,
      this.#said,
      this.#unread,
      this.#conflict,
      make("div", { class: "actions" }, this.#save, this.#discard.button, key ? this.#delete.button : null),
      this.#discard.element,
      this.#delete.element,
      this.#formatted,
    );
    form.addEventListener("input", () => {
      // A question covers only the text that the user had when it was asked.
      for (const question of [this.#discard, this.#delete]) question.withdraw();
      this.#update();
    });
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      if (!this.#hasConflict) void this.#write(this.#base);
    });
    const versions = this.#versions?.element ?? null;
    this.element = make("section", { class: "entry" }, title, this.#about, this.#lease, form, versions);
    if (context.draft) this.#value.restore(context.draft);
    if (key) this.#base = BigInt(context.draft?.base ?? 0);
    else this.#startNewKey();
    this.#draw();
    if (key) void this.#follow(key);
  }

  #startNewKey(): void {
    write(this.#about, "The key is written only if it does not exist yet.");
    this.#name0 = this.#context.prefix;
    this.#name.value = this.#context.draft?.name ?? this.#name0;
    this.#name.addEventListener("input", () => this.#renamed());
    onPaste(this.#name, (text) => {
      const hasBreak = /[\r\n]/.test(text);
      tell(this.#said, hasBreak ? "Nothing was pasted: the key has a line break. Remove it, or use kv put." : "");
      return hasBreak;
    });
    this.#value.show(NOTHING, { keepsText: true });
    this.#rights = UNKNOWN_RIGHTS;
    this.#renamed();
  }

  #renamed(): void {
    this.#entry = undefined;
    this.#base = 0n;
    void this.#readRights();
  }

  focus(): void {
    this.#start.focus({ preventScroll: true });
  }

  close(): void {
    this.#stop.abort();
  }

  get #revision(): bigint {
    return this.#entry?.modRevision ?? 0n;
  }

  /** A text that differs from a save in flight is unsaved, even if it is the old value again. */
  get #isUnsaved(): boolean {
    const differs = this.#sent !== null && !this.#value.has(this.#sent);
    return this.#value.edited || differs || this.#name.value !== this.#name0;
  }

  get #hasConflict(): boolean {
    return this.#entry !== undefined && this.#revision !== this.#base;
  }

  /** Call this after each change of the text or of the state. */
  #update(): void {
    if (this.#stop.signal.aborted) return;
    if (this.#key && this.#entry !== undefined && !this.#isUnsaved) this.#base = this.#revision;
    this.#draw();
    const draft = { ...this.#value.shown, name: this.#name.value, base: String(this.#base) };
    this.#context.typed(this.#isUnsaved ? draft : null);
  }

  #draw(): void {
    const maySave = this.#rights?.save === true;
    // A truncated value must not be saved: the rest would be lost.
    const isWhole = this.#complete || this.#isUnsaved;
    const isFixed = this.#entry === undefined || this.#rights?.save === false || !isWhole;
    keepFocus([this.#save, this.#value.input], () => {
      this.#value.input.readOnly = this.#key !== null && !this.#isUnsaved && isFixed;
      set(this.#save, "hidden", !maySave || !isWhole);
      // The attribute `disabled` would take the focus away.
      set(this.#save, "aria-disabled", (this.#isBusy || this.#hasConflict) && "true");
      set(this.#overwrite, "aria-disabled", this.#isBusy && "true");
      set(this.#overwrite, "hidden", !maySave);
      set(this.#delete.button, "hidden", !this.#rights?.delete || !this.#entry);
      if (!this.#isUnsaved) this.#discard.withdraw();
      set(this.#discard.button, "hidden", !this.#isUnsaved);
      set(this.#conflict, "hidden", !this.#hasConflict);
    });
    this.#told = this.#hasConflict ? (this.#told ?? this.#revision) : null;
    if (this.#told !== this.#revision) tell(this.#changedAgain, "");
    if (!this.#hasConflict) return;
    const changed = `Someone else ${this.#entry ? "changed" : "deleted"} this key in the meantime.`;
    write(this.#conflictText, `${this.#key ? changed : "This key already exists."} Your text is not saved.`);
    for (const part of [this.#theirs.label, this.#theirs.element]) set(part, "hidden", !this.#entry);
  }

  #forgetTyped(): void {
    this.#sent = null;
    this.#value.discard();
    this.#name.value = this.#name0;
    if (!this.#key) this.#renamed();
    tell(this.#said, "");
    this.#value.input.focus({ preventScroll: true });
    this.#update();
  }

  #tellUnread(why: string | null): void {
    tell(this.#unread, why === null ? "" : `This may be outdated: ${why}.`);
  }

  /** One read at a time, so that a late answer never replaces a newer one. Returns false on failure. */
  #read(key: Uint8Array): Promise<boolean> {
    this.#reading = this.#reading.then(async () => {
      const problem = await this.#readNow(key).then(
        () => null,
        (error: Error) => error.message,
      );
      this.#tellUnread(problem);
      return problem === null;
    });
    return this.#reading;
  }

  async #readWithRetries(key: Uint8Array): Promise<void> {
    while (!this.#stop.signal.aborted && !(await this.#read(key))) await pause(READ_AGAIN_MS);
  }

  async #readNow(key: Uint8Array): Promise<void> {
    const entry = await this.#store.kv.get(key, { stamps: true });
    if (this.#stop.signal.aborted) return;
    if (this.#entry === undefined || this.#entry?.modRevision !== entry?.modRevision) this.#show(entry);
    void this.#readRights();
    await this.#readVersions(key);
  }

  #show(entry: Entry<Uint8Array> | null): void {
    const value = entry?.value ?? NOTHING;
    const keepsText = this.#isUnsaved && !(entry && this.#value.has(value));
    const isOwn = entry !== null && this.#sent !== null && sameBytes(value, this.#sent);
    this.#entry = entry;
    if (isOwn) [this.#base, this.#sent] = [this.#revision, null];
    if (!keepsText) this.#sent = null;
    if (isOwn || !keepsText) tell(this.#said, "");
    this.#delete.withdraw();
    this.#theirs.show(value);
    const shown = this.#value.show(value, { keepsText });
    this.#complete = shown.form !== "hex" || shown.complete;
    const json = shown.form === "hex" ? null : formattedJson(shown.text);
    write(this.#json, json ?? "");
    set(this.#formatted, "hidden", json === null);
    this.#update();
    if (!entry) {
      set(this.#lease, "hidden", true);
      write(this.#about, "This key no longer exists. Saving creates it again.");
      return;
    }
    const part = this.#complete ? "" : " · only the beginning is shown";
    const about = `revision ${entry.modRevision} · version ${entry.version} · ${sizeText(value.length)}${part}`;
    this.#about.replaceChildren(about, this.#store.stamps.line(entry) ?? "");
  }

  /** Reading the owner takes an ordered request, so the value does not wait for it. */
  async #readRights(): Promise<void> {
    const asked = ++this.#rightsAsked;
    const me = await this.#me;
    const key = latin1(this.#key ?? utf8(this.#name.value));
    const claim = me && key !== "" ? await readClaim(this.#store.kv, me, key).catch(() => undefined) : undefined;
    if (asked !== this.#rightsAsked) return;
    const exists = Boolean(this.#entry);
    this.#rights = me && claim !== undefined ? editRightsOf(me, key, { exists, claim }) : UNKNOWN_RIGHTS;
    const { text, command } = this.#rights;
    patch(this.#rule, [make("p", {}, text), command && this.#store.command(...command)]);
    this.#draw();
  }

  /** The id of the key's lease is available only from its version history. */
  async #readVersions(key: Uint8Array): Promise<void> {
    const version = (await this.#versions?.read())?.find(({ revision }) => revision === this.#revision);
    const lease = version?.type === "put" ? version.lease : null;
    tell(this.#lease, lease === null ? "" : `Lease ${lease}: the key is deleted when it ends.`);
    if (lease !== null) void this.#showTimeLeft(key);
  }

  async #showTimeLeft(key: Uint8Array): Promise<void> {
    const about = this.#lease.textContent;
    const entry = await this.#store.kv.get(key, { timeLeft: true }).catch(() => null);
    const leftMs = entry?.modRevision === this.#revision ? (entry.timeLeftMs ?? null) : null;
    if (leftMs !== null) this.#lease.replaceChildren(`${about} Unless it is renewed: `, time(Date.now() + leftMs));
  }

  /** Reads the key now and after each change. */
  async #follow(key: Uint8Array): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await this.#readWithRetries(key);
      // A watch that starts during an outage times out.
      await this.#watch(key).catch(() => undefined);
      await pause(READ_AGAIN_MS);
    }
  }

  async #watch(key: Uint8Array): Promise<void> {
    let begun = false;
    for await (const change of this.#store.kv.watch({
      key,
      keysOnly: true,
      progress: true,
      onQuorum: (reached: boolean, why: string) => this.#tellUnread(reached ? null : why),
      signal: this.#stop.signal,
    })) {
      // The key may have changed between the first read and the beginning of the watch.
      const changed = change.type === "progress" ? !begun : change.revision > this.#revision;
      begun = true;
      if (changed) await this.#readWithRetries(key);
    }
  }

  /** A later version may have arrived too briefly before the click to be seen. */
  async #saveAnyway(click: MouseEvent): Promise<void> {
    // The second half of a double click would confirm a message that nobody has read.
    if (this.#isBusy || click.detail > 1) return;
    if (this.#told === this.#revision) await this.#write(this.#revision);
    if (!this.#hasConflict || this.#told === this.#revision) return;
    this.#told = this.#revision;
    tell(this.#changedAgain, CHANGED_AGAIN);
  }

  async #write(ifRevision: bigint): Promise<void> {
    if (this.#isBusy) return;
    const value = this.#value.bytes;
    if (!value) {
      tell(this.#said, "This is not a list of hexadecimal bytes, such as 0a ff 10.");
      return;
    }
    const key = this.#key;
    const put = (to: Uint8Array) => this.#store.kv.put(to, value, { ifRevision, keepTtl: ifRevision !== 0n });
    if (!key) return await this.#do(() => this.#create(value, put));
    await this.#do(async () => {
      const earlier = this.#sent;
      this.#sent = value;
      await put(key).catch(async (error: unknown) => {
        if (!(error instanceof UnknownOutcomeError) && this.#sent === value) this.#sent = earlier;
        // An earlier attempt may have stored the value, although it timed out.
        const isRead = error instanceof ConflictError && (await this.#read(key));
        if (isRead && this.#entry && sameBytes(this.#entry.value, value)) return;
        throw error;
      });
      await this.#read(key);
    });
  }

  async #create(value: Uint8Array, put: (key: Uint8Array) => Promise<unknown>): Promise<void> {
    const name = this.#name.value;
    const key = utf8(name);
    const failure = await put(key).then(
      () => null,
      (error: unknown) => error,
    );
    if (failure !== null && !(failure instanceof ConflictError)) throw failure;
    // The user may have typed more in the meantime, and then stays in this form.
    const isUnchanged = (): boolean => name === this.#name.value && this.#value.has(value);
    const entry = failure === null && isUnchanged() ? null : await this.#store.kv.get(key);
    // An earlier attempt may have created the key, although it timed out.
    const isStored = entry ? sameBytes(entry.value, value) : failure === null;
    if (isStored && isUnchanged()) {
      this.#name0 = name;
      this.#value.show(value);
      this.#update();
      this.#context.created(key);
    } else if (name === this.#name.value) {
      this.#entry = entry;
      this.#base = isStored ? this.#revision : 0n;
      this.#theirs.show(entry?.value ?? NOTHING);
      if (!entry) tell(this.#said, "Someone else deleted this key in the meantime. Your text is not saved.");
      void this.#readRights();
    }
  }

  #askToDelete(): [warning: string, act: () => void] {
    const ifRevision = this.#revision;
    const { text } = this.#value.shown;
    const remove = async (): Promise<void> => {
      if (this.#key) await this.#store.kv.delete(this.#key, { ifRevision });
      // Text that was typed after the question stays.
      if (this.#isUnsaved && text !== this.#value.shown.text) return;
      this.#forgetTyped();
      if (this.element.isConnected) location.hash = this.#context.list;
    };
    const also = this.#isUnsaved ? " It also discards your text." : "";
    return [`This deletes revision ${ifRevision}, and no later one.${also}`, () => void this.#do(remove)];
  }

  async #do(work: () => Promise<void>): Promise<void> {
    tell(this.#said, "");
    this.#isBusy = true;
    this.#draw();
    try {
      await work();
      this.#context.changed();
    } catch (error) {
      if (error instanceof UnknownOutcomeError) tell(this.#said, LATE);
      else if (!(error instanceof ConflictError) || !this.#key) tell(this.#said, (error as Error).message);
      else if (!(await this.#read(this.#key)) || !(this.#isUnsaved && this.#hasConflict))
        tell(this.#said, "The key was changed first, so this did nothing.");
    } finally {
      this.#isBusy = false;
      this.#update();
    }
  }
}
