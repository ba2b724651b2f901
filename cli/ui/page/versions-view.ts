/** Lists the versions of one key, and compares the two that the user picks. */
import type { Deletion, Kv, Put } from "../../../client/browser.ts";
import { differenceOf, type Row } from "./difference.ts";
import { button, make, set, write } from "./dom.ts";
import { lineOf } from "./value-text.ts";

type Version = Put<Uint8Array> | Deletion;

const PAGE = 8;
const SIDES = ["from", "to"] as const;
const SIGNS = { equal: "", removed: "−", added: "+" } as const;

export class VersionsView {
  readonly element: HTMLElement;
  readonly #kv: Kv<Uint8Array>;
  readonly #key: Uint8Array;
  readonly #list = make("ol");
  readonly #older = button("Older versions", () => void this.#do(() => this.#readOlder()), { hidden: true });
  readonly #newer = button("Show the newest versions", () => this.#showNewest(), { hidden: true });
  readonly #said = make("p", { class: "problem", role: "alert", hidden: true });
  readonly #summary = make("p", { role: "status" });
  readonly #rows = make("ol", { class: "difference" });
  #newest: readonly Version[] = [];
  /** The revisions in the list, the newest first. Values are read again for a comparison, because they may be large. */
  #listed: bigint[] = [];
  /** Once the user works with the list, new versions do not move it. */
  #isHeld = false;
  /** Numbers the comparisons, so that the results of older ones are ignored. */
  #comparing = 0;

  constructor(kv: Kv<Uint8Array>, key: Uint8Array) {
    this.#kv = kv;
    this.#key = key;
    const compare = (): void => void this.#do(() => this.#compare());
    this.#list.addEventListener("change", compare);
    const heads = ["From", "To", "Revision", "Value"].map((name) => make("span", {}, name));
    this.element = make(
      "section",
      { class: "versions", hidden: true },
      make("h3", {}, "Versions"),
      make("div", { class: "heads", "aria-hidden": "true" }, ...heads),
      this.#list,
      make("div", { class: "choices" }, button("Compare", compare), this.#older, this.#newer),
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
    const versions: Version[] = [];
    for await (const version of this.#kv.history(this.#key, options)) versions.push(version);
    return versions;
  }

  #showNewest(): void {
    this.#isHeld = false;
    this.#comparing++;
    this.#listed = [];
    for (const element of [this.#list, this.#summary, this.#rows]) element.replaceChildren();
    this.#append(this.#newest);
    set(this.#newer, "hidden", true);
    set(this.#said, "hidden", true);
    set(this.element, "hidden", this.#listed.length < 2);
  }

  async #readOlder(): Promise<void> {
    const before = this.#listed.at(-1) ?? 0n;
    const versions = await this.#page({ limit: PAGE + 1, before });
    if (before === this.#listed.at(-1)) this.#append(versions);
  }

  /** One version more than a page shows that there are older ones. */
  #append(versions: readonly Version[]): void {
    for (const version of versions.slice(0, PAGE)) {
      const { revision } = version;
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
      this.#list.append(make("li", {}, ...choices, ...cells));
    }
    set(this.#older, "hidden", versions.length <= PAGE);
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
    if (version?.revision !== revision) throw new Error(`The history does not keep revision ${revision} any more.`);
    return version;
  }

  async #do(work: () => Promise<void>): Promise<void> {
    this.#isHeld = true;
    set(this.#said, "hidden", true);
    try {
      await work();
    } catch (error) {
      write(this.#summary, "");
      write(this.#said, (error as Error).message);
      set(this.#said, "hidden", false);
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
