/** Shows the directory, or one name, but only what the mirror has proven. Keys and messages stay text. */
import { connectMirror } from "quorate/verify";

/** No answer is accepted with a key that was replaced longer ago than this, plus 10 s for the replicas' clocks. */
const MAX_AGE_MS = 30_000;
const TIMEOUT_MS = 3_000;
const REFRESH_MS = 1_000;

/** @type {{ prefix: string, writers: Record<string, string>, mirrors: { label: string, url: string }[] }} */
const { prefix, writers, mirrors } = await (await fetch("settings.json")).json();
const cluster = await (await fetch("cluster.json")).json();

/** @param {string} selector */
const element = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));
const nameField = /** @type {HTMLInputElement} */ (element("#name"));
const mirrorField = /** @type {HTMLSelectElement} */ (element("#mirror"));

/** The default codec throws for a value that is not text, which would let one party break the list for all readers. */
const codec = { decode: (/** @type {Uint8Array} */ bytes) => new TextDecoder().decode(bytes) };

/** The highest revision that any mirror has proven. No mirror may return an older one. */
let minRevision = 0n;
/** The views that any mirror has proven. With them, new signatures by former members are rejected. */
let views = /** @type {Uint8Array | null} */ (null);
let asking = new AbortController();

/**
 * The entry with this name, or all entries for the empty name. `mirror.page` throws unless the answer is proven.
 * @param {string} name
 * @param {AbortSignal} signal
 */
async function read(name, signal) {
  const urls = [mirrorField.value];
  const limits = { minRevision, maxAgeMs: MAX_AGE_MS, timeoutMs: TIMEOUT_MS };
  const mirror = await connectMirror({ cluster, views, urls, codec, ...limits });
  const head = await mirror.page(name === "" ? { prefix, signal } : { key: prefix + name, signal });
  const entries = [...head.entries];
  for (let page = head; page.continuation !== null;) {
    page = await mirror.page({ prefix, continuation: page.continuation, signal });
    entries.push(...page.entries);
  }
  if (mirror.revision > minRevision) minRevision = mirror.revision;
  if (mirror.views.length > (views?.length ?? 0)) views = mirror.views;
  return { head, entries };
}

/**
 * @param {"" | "proven" | "refused"} tone
 * @param {string} headline
 * @param {string} detail
 * @param {string[][]} rows
 */
function show(tone, headline, detail = "", rows = []) {
  element("#verdict").className = tone;
  if (element("#headline").textContent !== headline) element("#headline").textContent = headline;
  element("#detail").textContent = detail;
  const table = /** @type {HTMLTableElement} */ (element("table"));
  const body = /** @type {HTMLTableSectionElement} */ (element("tbody"));
  table.hidden = rows.length === 0;
  // Equal rows stay, so that the user can select and copy a key.
  if (body.dataset.rows === JSON.stringify(rows)) return;
  body.dataset.rows = JSON.stringify(rows);
  body.replaceChildren();
  for (const cells of rows) {
    const row = body.insertRow();
    for (const text of cells) row.insertCell().textContent = text;
  }
}

/** @param {AbortSignal} signal */
async function refresh(signal) {
  const name = nameField.value.trim();
  try {
    const { head, entries } = await read(name, signal);
    if (signal.aborted) return;
    const rows = entries.map(({ key, value, writer, timeMs }) => [
      key.slice(prefix.length),
      value,
      writer === null ? "unknown" : (writers[writer] ?? writer),
      timeMs === null
        ? "unknown"
        : new Date(timeMs).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "long" }),
    ]);
    const one = entries.length > 0 ? `this is the key of ${name}` : `there is no key for ${name}`;
    const seconds = Math.max(0, Math.round((Date.now() - head.timeMs) / 1_000));
    const detail = `Replicas ${head.signers.join(", ")} have signed revision ${head.revision}. This state is ${seconds} s old.`;
    show("proven", `Proven: ${name === "" ? `these ${entries.length} keys are all` : one}`, detail, rows);
  } catch (error) {
    if (signal.aborted) return;
    const { code, message } = /** @type {import("quorate/verify").QuorateError} */ (error);
    show("refused", code === "MIRROR_UNAVAILABLE" ? "The mirror does not answer" : "Refused: not proven", message);
  }
  setTimeout(() => signal.aborted || refresh(signal), REFRESH_MS);
}

function ask() {
  asking.abort();
  asking = new AbortController();
  show("", "Asking the mirror…");
  void refresh(asking.signal);
}

mirrorField.append(...mirrors.map(({ label, url }) => new Option(label, url)));
element("form").addEventListener("input", ask);
element("form").addEventListener("submit", (event) => event.preventDefault());
ask();
