/**
 * Returns the user to the same scroll position and focus after Back or a reload. The browser cannot do that itself,
 * because a page gets its content from the replicas later. Nothing is restored once the user has acted.
 */

const STORAGE_KEY = "quorate-places";
const PLACES_MAX = 100;
const FOCUSABLE = "a, button, input, textarea, summary, [tabindex]";
/** The pane beside the list of keys, which scrolls by itself. */
const PANE = ".right";
const ACTIONS = ["pointerdown", "click", "keydown", "wheel", "input"] as const;

interface Place {
  readonly scrollY: number;
  /** The first row on the screen, and its distance from the top. Rows above it may come and go. */
  readonly row: { readonly id: string; readonly top: number } | null;
  readonly paneTop: number;
  /** The positions of the open `details` among all. */
  readonly unfolded: readonly number[];
  readonly focus: { readonly name: string; readonly index: number } | null;
  readonly caret: { readonly start: number; readonly end: number; readonly scrollTop: number } | null;
}

/** Restores a part of a place, and returns false if the page is not ready for that. */
type Step = () => boolean;

export class Places {
  readonly #main: HTMLElement;
  readonly #byAddress = new Map<string, Place>(JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "[]"));
  #steps: Step[] = [];
  /** The last element of `main` that was focused or clicked. A link in the top bar does not replace it. */
  #used: Element | null = null;

  constructor(main: HTMLElement) {
    this.#main = main;
    history.scrollRestoration = "manual";
    for (const type of ["focusin", "click"])
      main.addEventListener(type, ({ target }) => {
        this.#used = (target as Element).closest(FOCUSABLE);
      });
    for (const type of ACTIONS) addEventListener(type, () => this.#steps.splice(0), { capture: true, passive: true });
    new MutationObserver(() => this.#advance()).observe(main, { subtree: true, childList: true, attributes: true });
    const save = (): void => {
      this.leave(location.hash);
      sessionStorage.setItem(STORAGE_KEY, JSON.stringify([...this.#byAddress].slice(-PLACES_MAX)));
    };
    // Firefox aborts requests before "pagehide", so an error may have replaced the page by then. Phones fire only that.
    addEventListener("pagehide", save);
    addEventListener("beforeunload", () => {
      removeEventListener("pagehide", save);
      save();
    });
  }

  /** Call this while the page still shows `address`. */
  leave(address: string): void {
    // A place that is not restored yet is still the right one.
    if (this.#steps.splice(0).length > 0) return;
    this.#byAddress.delete(address);
    this.#byAddress.set(address, this.#place());
  }

  /** Returns false if the user has not been at `address`. */
  restore(address: string): boolean {
    const place = this.#byAddress.get(address);
    if (!place) return false;
    this.#steps = [
      () => this.#unfold(place),
      this.#scrollStep(place),
      () => scrollPane(place),
      () => this.#focus(place),
    ];
    queueMicrotask(() => this.#advance());
    return true;
  }

  #advance(): void {
    this.#steps = this.#steps.filter((step) => !step());
  }

  #visible<E extends HTMLElement>(selector: string): E[] {
    return [...this.#main.querySelectorAll<E>(selector)].filter((element) => element.checkVisibility());
  }

  #rows(): HTMLElement[] {
    return this.#visible(`[data-id]:not(${PANE} *)`);
  }

  #named(name: string): HTMLElement[] {
    return this.#visible(FOCUSABLE).filter((element) => nameOf(element) === name);
  }

  #place(): Place {
    const row = scrollY > 0 ? this.#rows().find((each) => topOf(each) >= 0 && topOf(each) < innerHeight) : undefined;
    const used = this.#used;
    const index = used ? this.#named(nameOf(used)).indexOf(used as HTMLElement) : -1;
    return {
      scrollY,
      row: row ? { id: row.dataset.id ?? "", top: topOf(row) } : null,
      paneTop: document.querySelector(PANE)?.scrollTop ?? 0,
      unfolded: this.#visible<HTMLDetailsElement>("details").flatMap(({ open }, at) => (open ? [at] : [])),
      focus: used && index >= 0 ? { name: nameOf(used), index } : null,
      caret: isField(used)
        ? { start: used.selectionStart ?? 0, end: used.selectionEnd ?? 0, scrollTop: used.scrollTop }
        : null,
    };
  }

  #unfold({ unfolded }: Place): boolean {
    const all = this.#visible<HTMLDetailsElement>("details");
    if ((unfolded.at(-1) ?? -1) >= all.length) return false;
    for (const at of unfolded) all[at]?.toggleAttribute("open", true);
    return true;
  }

  #scrollStep({ scrollY: wantedY, row }: Place): Step {
    let tried = "";
    return () => {
      const found = row && this.#rows().find(({ dataset }) => dataset.id === row.id);
      const target = found ? Math.round(scrollY + topOf(found) - row.top) : wantedY;
      // Dragging the scroll bar fires no event in some browsers, so an unchanged page is left where it is.
      const attempt = `${target} ${document.body.scrollHeight}`;
      if (attempt !== tried) scrollTo(0, target);
      tried = attempt;
      return found !== undefined && Math.abs(scrollY - target) <= 1;
    };
  }

  #focus({ focus, caret }: Place): boolean {
    if (!focus) return true;
    const element = this.#named(focus.name)[focus.index];
    if (!element) return false;
    if (caret && isField(element)) {
      if (element.value.length < caret.end) return false;
      element.setSelectionRange(caret.start, caret.end);
      element.scrollTop = caret.scrollTop;
    }
    element.focus({ preventScroll: true });
    return true;
  }
}

function scrollPane({ paneTop }: Place): boolean {
  const pane = document.querySelector(PANE);
  if (!pane || paneTop === 0) return paneTop === 0;
  pane.scrollTop = paneTop;
  return Math.abs(pane.scrollTop - paneTop) <= 1;
}

function topOf(element: Element): number {
  return element.getBoundingClientRect().top;
}

function isField(element: Element | null): element is HTMLInputElement | HTMLTextAreaElement {
  return (
    (element instanceof HTMLInputElement || element instanceof HTMLTextAreaElement) && element.selectionStart !== null
  );
}

/** Names an element without any stored value, because places are not encrypted. */
function nameOf(element: Element): string {
  const fallback = element instanceof HTMLButtonElement ? element.textContent : element.className;
  const name = element.id || element.getAttribute("href") || element.getAttribute("aria-label") || fallback;
  return `${element.tagName} ${name}`;
}
