/** Creates elements of the page. Texts always become text nodes, never HTML. */

/** The object URL must outlive the click, because the browser may read it later. */
const DOWNLOAD_MS = 60_000;

export type Child = Node | string | null;

export interface Attributes {
  readonly [name: string]: string | number | boolean | null | undefined;
}

function fill(element: Element, attributes: Attributes, children: readonly Child[]): void {
  for (const [name, value] of Object.entries(attributes)) set(element, name, value);
  element.append(...children.filter((child) => child !== null));
}

/** False, null and undefined remove the attribute. */
export function set(element: Element, name: string, value: Attributes[string]): void {
  const text = value === true ? "" : value === false || value === null || value === undefined ? null : String(value);
  if (element.getAttribute(name) === text) return;
  if (text === null) element.removeAttribute(name);
  else element.setAttribute(name, text);
}

export function make<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: Child[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag);
  fill(element, attributes, children);
  return element;
}

export function draw<K extends keyof SVGElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: Child[]
): SVGElementTagNameMap[K] {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  fill(element, attributes, children);
  return element;
}

export function button(
  label: string,
  onClick: (click: MouseEvent) => void,
  attributes: Attributes = {},
): HTMLButtonElement {
  const element = make("button", { type: "button", ...attributes }, label);
  element.addEventListener("click", onClick);
  return element;
}

/** Formats in the browser's time zone. A faulty replica's time may be out of range for a `Date`. */
export function time(ms: number): HTMLElement {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return make("time", {}, String(ms));
  const text = date.toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "long" });
  return make("time", { datetime: date.toISOString(), title: date.toISOString() }, text);
}

export function download(name: string, text: string): void {
  // With a text MIME type, some browsers would add ".txt" to the name.
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  make("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}

/** Skips unchanged text, so that screen readers and selections are not disturbed. */
export function write(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

/** Shows a message, or hides the element if it is empty. */
export function tell(element: Element, text: string): void {
  write(element, text);
  set(element, "hidden", text === "");
}

/** If `change` hides or removes the focused element, the focus goes to the first of `successors` that is visible. */
export function keepFocus(successors: readonly (HTMLElement | null)[], change: () => void): void {
  const focused = document.activeElement;
  change();
  if (focused?.checkVisibility() === false)
    successors.find((element) => element?.checkVisibility())?.focus({ preventScroll: true });
}

export function pause(milliseconds: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

/** Reconciles the children of `parent` with `items`. Elements are reused by id, so the keyboard focus stays. */
export function sync<T, E extends HTMLElement>(
  parent: Element,
  items: readonly T[],
  parts: { id: (item: T) => string; create: (item: T) => E; update: (element: E, item: T) => void },
): void {
  const known = new Map([...parent.children].map((child) => [(child as HTMLElement).dataset.id, child as E]));
  // Removed first. Otherwise all later elements would be moved, and lose the focus and their place on the screen.
  const wanted = new Set<string | undefined>(items.map(parts.id));
  for (const [id, element] of known) if (!wanted.has(id)) element.remove();
  let next = parent.firstElementChild;
  for (const item of items) {
    const id = parts.id(item);
    let element = known.get(id);
    known.delete(id);
    if (!element) {
      element = parts.create(item);
      element.dataset.id = id;
    }
    parts.update(element, item);
    if (element === next) next = next.nextElementSibling;
    else parent.insertBefore(element, next);
  }
}

/**
 * Updates the children of `parent`, reusing existing nodes to preserve focus, selection and open `details`. A reused
 * element keeps its old listeners. Siblings that can move need a `data-id`.
 */
export function patch(parent: Element, children: readonly Child[]): void {
  const idOf = (node: Node): string | undefined => (node instanceof HTMLElement ? node.dataset.id : undefined);
  const kindOf = (node: Node): string => `${node.nodeName} ${idOf(node)}`;
  const unused = new Map<string, ChildNode[]>();
  for (const node of parent.childNodes) unused.getOrInsert(kindOf(node), []).push(node);
  const nodes = children.flatMap((child) => {
    if (child === null) return [];
    const wanted = typeof child === "string" ? new Text(child) : child;
    const kept = unused.get(kindOf(wanted))?.shift();
    if (kept instanceof Element && wanted instanceof Element) {
      for (const name of new Set([...kept.getAttributeNames(), ...wanted.getAttributeNames()])) {
        if (name !== "open") set(kept, name, wanted.getAttribute(name));
      }
      patch(kept, [...wanted.childNodes]);
    } else if (kept && kept.nodeValue !== wanted.nodeValue) kept.nodeValue = wanted.nodeValue;
    return [kept ?? wanted];
  });
  for (const node of [...unused.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}
