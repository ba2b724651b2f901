/** The console's key browser: shows the store as folders and keys. */
import { latin1 } from "../../../protocol/base/bytes.ts";
import { addressOf, type KeysRoute, routeIn } from "./address.ts";
import { ChangesView } from "./changes-view.ts";
import { button, make, set, sync, tell, write } from "./dom.ts";
import type { Draft } from "./drafts.ts";
import { EntryView } from "./entry-view.ts";
import { readOwnership } from "./folder-owners.ts";
import { type Item, parentOf, readFolder } from "./folders.ts";
import type { Store } from "./store.ts";
import { keyLine, lineOf, textIn } from "./value-text.ts";

const STEP = 50;
const REFRESH_MS = 2_000;
/** The pause after a slow read, as a multiple of its duration, because a long list loads every replica. */
const PAUSE_FACTOR = 5;
const PAUSE_MS_MAX = 10_000;
const TYPING_MS = 150;
const ALL_KEYS = "all keys";

/** The list that an entry of the browser's history shows, so that Back and a reload return to it. */
interface Listing {
  readonly prefix: Uint8Array;
  readonly wanted: number;
}

export class KeysView {
  readonly element: HTMLElement;
  readonly #store: Store;
  readonly #field = make("input", {
    type: "search",
    id: "prefix",
    placeholder: ALL_KEYS,
    autocomplete: "off",
    spellcheck: "false",
    autocapitalize: "off",
  });
  readonly #up = make("a", { class: "up" }, "");
  readonly #draftList = make("ul", { class: "drafts" });
  /** Views with unsaved text, by address. They stay alive while the user looks at something else. */
  readonly #unsaved = new Map<string, EntryView>();
  readonly #rule = make("p", { class: "quiet", hidden: true });
  readonly #list = make("ul", { class: "keys" });
  readonly #state = make("p", { class: "quiet", role: "status" }, "Reading…");
  readonly #more = button("More", () => this.#morePressed(), { hidden: true });
  readonly #right = make("div", { class: "right" });
  #prefix: Uint8Array = new Uint8Array();
  #wanted = STEP;
  /** The number of rows that each list had, by its address. */
  readonly #lengths = new Map<string, number>();
  /** The address of the list whose owners are being read. */
  #ownersAsked = "";
  /** The address of the list that is on the screen. */
  #listed = "";
  /** The address that was shown last; empty at first. */
  #address = "";
  /** The row that gets the focus once the list is read: its index, or its address if the list has that. */
  #focusOn: number | string | null = null;
  #refreshTimer: ReturnType<typeof setTimeout> | undefined;
  /** Set while the list does not yet reflect the text in the field. */
  #typingTimer: ReturnType<typeof setTimeout> | undefined;
  /** Numbers the reads, so that the results of older ones are ignored. */
  #reading = 0;
  #open: { readonly address: string; readonly view: EntryView | ChangesView } | null = null;

  constructor(store: Store) {
    this.#store = store;
    this.#field.addEventListener("input", () => {
      const { hash } = location;
      clearTimeout(this.#typingTimer);
      // The URL changes before `hashchange` fires, so check that the user has not followed a link meanwhile.
      this.#typingTimer = setTimeout(() => location.hash === hash && this.#typed(), TYPING_MS);
    });
    this.element = make(
      "div",
      { class: "browser" },
      make(
        "section",
        { class: "left" },
        make("header", {}, make("h2", {}, "Keys"), make("a", { class: "button", href: "#new" }, "New key")),
        make("label", { for: "prefix" }, "Keys that begin with"),
        this.#field,
        make("a", { class: "to-changes", href: "#changes" }, "Watch the changes"),
        this.#draftList,
        this.#up,
        this.#rule,
        this.#state,
        this.#list,
        this.#more,
      ),
      this.#right,
    );
    this.#showDrafts();
  }

  /** False on a narrow screen while a key or the changes are open. */
  get showsList(): boolean {
    return this.#field.checkVisibility();
  }

  /** With `isReturn`, the caller restores the focus. */
  show(route: KeysRoute, { isReturn } = { isReturn: false }): void {
    this.#takeTyped();
    set(this.element, "class", route.type === "keys" ? "browser" : "browser detail");
    const { prefix, wanted } = history.state?.prefix ? (history.state as Listing) : this.#listingOf(route);
    this.#prefix = prefix;
    const text = textIn(prefix);
    if (this.#field.value !== text) this.#field.value = text ?? "";
    // A binary prefix cannot be edited as text, so it is shown as the placeholder.
    set(this.#field, "placeholder", text === null ? keyLine(prefix) : ALL_KEYS);
    const isList = route.type === "keys";
    const isTyping = document.activeElement === this.#field;
    this.#focusOn = isList && !isTyping && !isReturn && this.#address !== "" ? this.#address : null;
    this.#address = addressOf(route);
    const address = isList || route.type === "changes" ? this.#listAddress : this.#address;
    if (this.#open?.address !== address) this.#openRight(route, address);
    this.#mark();
    this.#remember(wanted);
  }

  get #listAddress(): string {
    return addressOf({ type: "keys", prefix: this.#prefix });
  }

  #listingOf(route: KeysRoute): Listing {
    // A link that opens a new tab leads to the key's folder, because the client may be unable to read the root.
    const around = route.type === "key" && this.#address === "" ? parentOf(route.key) : this.#prefix;
    const prefix = route.type === "keys" ? route.prefix : around;
    return { prefix, wanted: this.#lengths.get(addressOf({ type: "keys", prefix })) ?? STEP };
  }

  #remember(wanted: number): void {
    history.replaceState({ prefix: this.#prefix, wanted } satisfies Listing, "");
    this.#lengths.set(this.#listAddress, wanted);
    this.#read(wanted);
  }

  #morePressed(): void {
    this.#focusOn = this.#list.childElementCount;
    this.#remember(this.#list.childElementCount + STEP);
  }

  hide(): void {
    this.#takeTyped();
    clearTimeout(this.#refreshTimer);
    this.#reading++;
    this.#leave();
  }

  #leave(): void {
    if (this.#open && !this.#unsaved.has(this.#open.address)) this.#open.view.close();
    this.#open = null;
    this.#right.replaceChildren();
  }

  #noteDraft(address: string, view: EntryView, draft: Draft | null): void {
    this.#store.drafts.set(address, draft);
    if (draft) this.#unsaved.set(address, view);
    else {
      this.#unsaved.delete(address);
      if (this.#open?.view !== view) view.close();
    }
    this.#showDrafts();
  }

  #showDrafts(): void {
    sync(this.#draftList, this.#store.drafts.addresses, {
      id: (each) => each,
      create: createDraft,
      update: () => undefined,
    });
  }

  #takeTyped(): void {
    if (this.#typingTimer === undefined) return;
    clearTimeout(this.#typingTimer);
    this.#typingTimer = undefined;
    this.#prefix = new TextEncoder().encode(this.#field.value);
    this.#wanted = STEP;
  }

  #typed(): void {
    this.#takeTyped();
    const route = { type: "keys", prefix: this.#prefix } as const;
    history.replaceState(null, "", addressOf(route));
    this.show(route);
  }

  #openRight(route: KeysRoute, address: string): void {
    this.#leave();
    const list = this.#listAddress;
    const view =
      route.type === "key" || route.type === "new"
        ? (this.#unsaved.get(address) ?? this.#entryView(route, list))
        : new ChangesView(this.#store, this.#prefix);
    this.#open = { address, view };
    const back = make("a", { class: "back", href: list }, "Back to the keys");
    this.#right.replaceChildren(back, view.element);
    if (view instanceof EntryView) view.focus();
  }

  #entryView(route: Extract<KeysRoute, { type: "key" | "new" }>, list: string): EntryView {
    const view: EntryView = new EntryView(this.#store, route.type === "key" ? route.key : null, {
      prefix: this.#field.value,
      list,
      draft: this.#store.drafts.get(addressOf(route)),
      changed: () => this.#open && this.#read(this.#wanted),
      typed: (draft) => this.#noteDraft(addressOf(route), view, draft),
      created: (key) => {
        if (this.#open?.view === view && location.hash === addressOf(route))
          location.hash = addressOf({ type: "key", key });
      },
    });
    return view;
  }

  #mark(): void {
    for (const link of this.#list.querySelectorAll("a")) {
      set(link, "aria-current", link.getAttribute("href") === location.hash ? "true" : null);
    }
  }

  #read(wanted: number): void {
    clearTimeout(this.#refreshTimer);
    this.#wanted = wanted;
    const reading = ++this.#reading;
    const startMs = performance.now();
    const isCurrent = (): boolean => reading === this.#reading;
    readFolder(this.#store.kv, this.#prefix, wanted)
      .then(
        (got) => {
          if (isCurrent()) this.#show(got);
          return Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * (performance.now() - startMs));
        },
        (error: Error) => void (isCurrent() && this.#tell(error.message)),
      )
      .then((pauseMs = 0) => {
        if (isCurrent()) this.#refreshTimer = setTimeout(() => this.#again(), Math.max(REFRESH_MS, pauseMs));
      });
  }

  /** Shows why the list cannot be read, and removes a list of another prefix. */
  #tell(problem: string): void {
    const isKept = this.#listed === this.#listAddress;
    tell(this.#state, isKept ? `This list may be outdated: ${problem}.` : problem);
    if (isKept) return;
    this.#listed = "";
    this.#list.replaceChildren();
    tell(this.#rule, "");
    set(this.#more, "hidden", true);
    this.#showUp();
  }

  #showUp(): void {
    const parent = parentOf(this.#prefix);
    set(this.#up, "hidden", this.#prefix.length === 0);
    set(this.#up, "href", addressOf({ type: "keys", prefix: parent }));
    write(this.#up, parent.length === 0 ? "All keys" : `Up to ${keyLine(parent)}`);
  }

  #again(): void {
    if (!document.hidden) this.#read(this.#wanted);
    else this.#refreshTimer = setTimeout(() => this.#again(), REFRESH_MS);
  }

  #show({ items, more }: { readonly items: readonly Item[]; readonly more: boolean }): void {
    if (this.#listed !== this.#listAddress) tell(this.#rule, "");
    this.#listed = this.#listAddress;
    this.#showUp();
    const focused = [...this.#list.children].findIndex((row) => row.contains(document.activeElement));
    sync(this.#list, items, { id: addressOfItem, create: createItem, update: showItem });
    // The key that had the focus is deleted.
    if (focused >= 0 && document.activeElement === document.body)
      this.#list.children[Math.min(focused, items.length - 1)]?.querySelector("a")?.focus({ preventScroll: true });
    void this.#showOwnership(items);
    this.#mark();
    const none = this.#prefix.length === 0 ? "The store has no keys yet." : "No keys have this prefix.";
    tell(this.#state, items.length === 0 ? none : "");
    set(this.#more, "hidden", !more);
    const on = this.#focusOn;
    this.#focusOn = null;
    if (on === null || document.activeElement === this.#field) return;
    const index = typeof on === "number" ? on : items.findIndex((item) => addressOfItem(item) === on);
    (this.#list.children[index] ?? this.#list.children[0])?.querySelector("a")?.focus();
  }

  /**
   * Reading owners takes ordered requests, so the list does not wait for it. The next refresh repeats a failed read.
   */
  async #showOwnership(items: readonly Item[]): Promise<void> {
    const listed = this.#listed;
    if (this.#ownersAsked === listed) return;
    this.#ownersAsked = listed;
    const ownership = await readOwnership(this.#store.kv, this.#prefix, items).catch(() => null);
    if (this.#ownersAsked === listed) this.#ownersAsked = "";
    if (!ownership || listed !== this.#listed) return;
    tell(this.#rule, ownership.text);
    const notes = new Map(items.map((item) => [addressOfItem(item), ownership.notes.get(latin1(item.keyBytes))]));
    for (const row of this.#list.querySelectorAll("li"))
      write(row.querySelector("small") as Element, notes.get(row.dataset.id ?? "") ?? "");
  }
}

function addressOfItem(item: Item): string {
  return addressOf(
    item.type === "folder" ? { type: "keys", prefix: item.keyBytes } : { type: "key", key: item.keyBytes },
  );
}

function createDraft(address: string): HTMLElement {
  const route = routeIn(address);
  return make(
    "li",
    {},
    "Not saved: ",
    make("a", { href: address }, route.type === "key" ? keyLine(route.key) : "a new key"),
  );
}

function createItem(item: Item): HTMLElement {
  const name = keyLine(item.keyBytes);
  const link = make("a", { href: addressOfItem(item) }, make("b", {}, name), make("span"), make("small"));
  return make("li", { class: item.type }, link);
}

function showItem(element: HTMLElement, item: Item): void {
  const preview = element.querySelector("span") as Element;
  if (item.type === "folder") {
    write(preview, "folder");
    return;
  }
  const { value, modRevision } = item;
  write(preview, value.length === 0 ? "(empty)" : lineOf(value, 80));
  const revision = String(modRevision);
  const { revision: before } = element.dataset;
  element.dataset.revision = revision;
  if (before === undefined || before === revision) return;
  element.classList.remove("changed");
  // The animation restarts only after a frame without the class.
  requestAnimationFrame(() => element.classList.add("changed"));
}
