/** Lists the versions of one key, offers a receipt for each, and compares the two that the user picks. */
import type { Deletion, Put } from "../../../client/browser.ts";
import { differenceOf, type Row } from "./difference.ts";
import { button, download, keepFocus, make, set, tell, write } from "./dom.ts";
import { receiptName, receiptOf, type WantedVersion, whyNoReceipts } from "./receipts.ts";
import type { Store } from "./store.ts";
import { lineOf } from "./value-text.ts";

type Version = Put<Uint8Array> | Deletion;

const PAGE = 8;
const SIDES = ["from", "to"] as const;
const SIGNS = { equal: "", removed: "−", added: "+" } as const;

export class VersionsView {
  readonly element: HTMLElement;
  readonly #store: Store;
  readonly #key: Uint8Array;
  readonly #list = make("ol");
  readonly #compareButton = button("Compare", () => void this.#do(() => this.#compare()));
  readonly #older = button("Older versions", () => void this.#do(() => this.#readOlder()), { hidden: true });
  readonly #newer = button("Show the newest versions", () => this.#showNewest(), { hidden: true });
  readonly #said = make("p", { class: "problem", role: "alert", hidden: true });
  readonly #receipts = make("p", { class: "quiet", role: "status" });
  readonly #summary = make("p", { role: "status" });
  readonly #rows = make("ol", { class: "difference" });
  #newest: readonly Version[] = [];
  /** The revisions in the list, the newest first. Values are read again for a comparison, because they may be large. */
  #listed: bigint[] = [];
  /** Set once the user interacts with the list; new versions then no longer shift it. */
  #isHeld = false;
  /** Numbers the comparisons, so that the results of older ones are ignored. */
  #comparing = 0;

  constructor(store: Store, key: Uint8Array) {
    this.#store = store;
    this.#key = key;
    this.#list.addEventListener("change", () => void this.#do(() => this.#compare()));
    const heads = ["From", "To", "Revision", "Value"].map((name) => make("span", {}, name));
    this.element = make(
      "section",
      { class: "versions", hidden: true, tabindex: -1 },
      make("h3", {}, "Versions"),
      make("div", { class: "heads", "aria-hidden": "true" }, ...heads),
      this.#list,
      make("div", { class: "choices" }, this.#compareButton, this.#older, this.#newer),
      this.#receipts,
      this.#said,
      this.#summary,
      this.#rows,
    );
  }

  /** Returns the newest versions. @throws QuorateError of `Kv.history` */
  async read(): Promise<readonly Version[]> {
    const versions = await this.#page({ limit: PAGE + 1 });
    this.#newest = versions;
    if (this.#isHeld) set(this.#newer, "hidden", versions[0]?.revision === this.#listed[0]);
    else this.#showNewest();
    return versions;
  }

  async #page(options: { readonly limit: number; readonly before?: bigint }): Promise<Version[]> {
    return await Array.fromAsync(this.#store.kv.history(this.#key, { ...options, stamps: true }));
  }

  #showNewest(): void {
    keepFocus([this.#compareButton, this.element], () => this.#listNewest());
  }

  #listNewest(): void {
    this.#isHeld = false;
    this.#comparing++;
    this.#listed = [];
    for (const element of [this.#list, this.#summary, this.#rows]) element.replaceChildren();
    this.#append(this.#newest);
    set(this.#newer, "hidden", true);
    set(this.#said, "hidden", true);
    write(this.#receipts, whyNoReceipts(this.#store) ?? "");
    set(this.#compareButton, "hidden", this.#listed.length < 2);
    set(this.element, "class", this.#listed.length < 2 ? "versions single" : "versions");
    set(this.element, "hidden", this.#listed.length === 0);
  }

  async #readOlder(): Promise<void> {
    const before = this.#listed.at(-1) ?? 0n;
    const versions = await this.#page({ limit: PAGE + 1, before });
    if (before === this.#listed.at(-1)) keepFocus([this.#compareButton], () => this.#append(versions));
  }

  /** An extra version beyond the page shows that older ones exist. */
  #append(versions: readonly Version[]): void {
    for (const version of versions.slice(0, PAGE)) {
      const { type, revision } = version;
      const wanted = { type, key: this.#key, revision, next: this.#listed.at(-1) ?? null };
      const index = this.#listed.push(revision) - 1;
      const choices = SIDES.map((side) =>
        make("input", {
          type: "radio",
          name: side,
          value: String(revision),
          checked: index === (side === "to" ? 0 : 1),
          "aria-label": `Compare ${side} revision ${revision}`,
        }),
      );
      const value = version.type === "put" ? lineOf(version.value, 60) || "(empty)" : "deleted";
      const cells = [make("span", { class: "revision" }, String(revision)), make("span", { class: "value" }, value)];
      const label = { "aria-label": `Download a receipt for revision ${revision}` };
      const receipt = whyNoReceipts(this.#store)
        ? null
        : button("Receipt", () => void this.#do(() => this.#save(wanted)), label);
      this.#list.append(make("li", {}, ...choices, ...cells, this.#store.stamps.line(version), receipt));
    }
    set(this.#older, "hidden", versions.length <= PAGE);
  }

  async #save(wanted: WantedVersion): Promise<void> {
    write(this.#receipts, "Asking the replicas to sign…");
    const { text, signers, evidence } = await receiptOf(this.#store, wanted).finally(() => write(this.#receipts, ""));
    const name = receiptName(wanted);
    download(name, text);
    write(this.#receipts, `${name} is signed by replicas ${signers.join(", ")}.`);
    if (evidence === null) return;
    const save = button("Download the evidence", () => download(`${name}.evidence`, evidence.text));
    const liars = evidence.replicas.map((id) => `replica ${id}`).join(" and ");
    this.#said.replaceChildren(`The receipt is valid, but ${liars} signed something else. `, save);
    set(this.#said, "hidden", false);
  }

  async #compare(): Promise<void> {
    const comparing = ++this.#comparing;
    write(this.#summary, "Comparing…");
    this.#rows.replaceChildren();
    const [from, to] = await Promise.all([this.#picked("from"), this.#picked("to")]);
    if (comparing !== this.#comparing) return;
    const { summary, rows } = differenceOf(bytesOf(from), bytesOf(to));
    const onlyExistence = rows.length === 0 && from.type !== to.type;
    write(this.#summary, `From ${nameOf(from)} to ${nameOf(to)}: ${onlyExistence ? "The value is empty." : summary}`);
    this.#rows.replaceChildren(...rows.map(rowOf));
  }

  async #picked(side: (typeof SIDES)[number]): Promise<Version> {
    const revision = BigInt((this.#list.querySelector(`[name=${side}]:checked`) as HTMLInputElement).value);
    const [version] = await this.#page({ limit: 1, before: revision + 1n });
    if (version?.revision !== revision) throw new Error(`The history no longer contains revision ${revision}.`);
    return version;
  }

  async #do(work: () => Promise<void>): Promise<void> {
    this.#isHeld = true;
    set(this.#said, "hidden", true);
    try {
      await work();
    } catch (error) {
      write(this.#summary, "");
      tell(this.#said, (error as Error).message);
    }
  }
}

function bytesOf(version: Version): Uint8Array {
  return version.type === "put" ? version.value : new Uint8Array();
}

function nameOf({ type, revision }: Version): string {
  return `revision ${revision}${type === "put" ? "" : " (deleted)"}`;
}

function rowOf(row: Row): HTMLElement {
  if (row.type === "gap") return make("li", { class: "gap" }, row.text);
  const [before, changed, after] = row.parts;
  return make(
    "li",
    { class: row.type },
    make("span", { class: "place" }, row.place),
    make("span", { class: "sign" }, SIGNS[row.type]),
    make("code", {}, before, changed === "" ? null : make("mark", {}, changed), after),
  );
}
