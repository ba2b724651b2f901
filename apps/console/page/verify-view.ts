/** Checks receipts and evidence in the browser, like `kv verify`. Nothing is uploaded, and no replica is involved. */
import { type FileVerdict, isVerdictCurrent, type Judgement, judgeFiles } from "../../../client/proofs/judge-files.ts";
import { trustOf, type VerifyOptions } from "../../../client/proofs/trust.ts";
import { type Block, contradictionRows, verdictBlock } from "../../../client/proofs/verdict-text.ts";
import { portableCrypto } from "../../../protocol/crypto/portable.ts";
import { fingerprintOf } from "../../../protocol/governance/charter.ts";
import { SAVED_BYTES_MAX } from "../../../protocol/proofs/saved-text.ts";
import { button, type Child, download, keepFocus, make, set, tell } from "./dom.ts";
import { heading, quiet, section } from "./governance/parts.ts";
import { visibleText } from "./value-text.ts";

const FILES_MAX = 20;

const FORMER_KEYS = "It relies on keys that the cluster has retired. Anyone who kept them could have forged it.";
const NOT_PROVEN = [
  "That the value is still the newest. A receipt covers one point in time, which its holder chose.",
  "Anything about keys outside its ranges.",
  "That the writer has signed anything, or that the value is true. The replicas attest which client wrote it. The names shown are the current ones, and are not signed.",
  "Anything, if a whole quorum lies or its keys were stolen. Whoever ran kv init had all keys of the first members.",
];

interface Context {
  /** The cluster file, and the views that are known now. */
  trusted(): Promise<VerifyOptions>;
  /** Looks up the names of all members and of the given writers. The result is keyed by signing key or client id. */
  names(writers: readonly string[]): Promise<ReadonlyMap<string, string>>;
}

interface Chosen {
  readonly name: string;
  readonly bytes: Uint8Array;
}

export class VerifyView {
  readonly element: HTMLElement;
  readonly #context: Context;
  readonly #input = make("input", { type: "file", id: "files", multiple: true, hidden: true });
  readonly #choose = button("Choose files", () => this.#input.click(), { class: "primary" });
  readonly #clear = button("Clear", () => this.#next(async () => this.#forget()), { hidden: true });
  readonly #said = make("p", { class: "problem", role: "alert", hidden: true });
  readonly #results = make("div", { class: "verdicts", role: "status" });
  #files: readonly Chosen[] = [];
  #working = Promise.resolve();
  /** Numbers the checks, so that late names do not redraw an older result. */
  #checks = 0;

  constructor(context: Context) {
    this.#context = context;
    this.#input.addEventListener("change", () => {
      this.add([...(this.#input.files ?? [])]);
      this.#input.value = "";
    });
    const hint = make("span", {}, "or drop them here. Several receipts are also compared with each other.");
    this.element = make(
      "div",
      { class: "governance" },
      heading("Verify", "Check receipts and evidence against this cluster's keys. The files stay in your browser."),
      make("div", { class: "drop" }, this.#input, this.#choose, hint, this.#clear),
      this.#said,
      this.#results,
      section(
        "What a receipt does not prove",
        make("ul", { class: "limits" }, ...NOT_PROVEN.map((text) => make("li", {}, text))),
      ),
    );
  }

  add(files: readonly File[]): void {
    this.#next(async () => {
      if (this.#files.length + files.length > FILES_MAX) {
        throw new Error(`This page checks at most ${FILES_MAX} files together. Clear it, or use kv verify.`);
      }
      const added = await Promise.all(files.map(read));
      const earlier = this.#files.map(({ name, bytes }) => ({
        name: added.some((file) => file.name === name) ? `${name} (as chosen earlier)` : name,
        bytes,
      }));
      const all = [...added, ...earlier];
      await this.#check(all);
      this.#files = all;
      set(this.#clear, "hidden", all.length === 0);
    });
  }

  #forget(): void {
    this.#files = [];
    this.#checks++;
    this.#results.replaceChildren();
    keepFocus([this.#choose], () => set(this.#clear, "hidden", true));
  }

  #next(work: () => Promise<void>): void {
    this.#working = this.#working.then(async () => {
      set(this.#said, "hidden", true);
      await work().catch((error: Error) => tell(this.#said, `The new files were not checked. ${error.message}`));
    });
  }

  async #check(files: readonly Chosen[]): Promise<void> {
    const trust = trustOf(portableCrypto, await this.#context.trusted());
    const judged = judgeFiles(
      trust,
      files.map(({ bytes }) => bytes),
    );
    const against = `Checked against the cluster with the fingerprint ${fingerprintOf(trust)}, whose newest known view is ${trust.chain.newest.id}.`;
    const check = ++this.#checks;
    const show = (names: ReadonlyMap<string, string>): void => {
      if (check === this.#checks) this.#results.replaceChildren(...resultsOf(judged, files, names), quiet(against));
    };
    // Show the verdicts first, because looking up names needs a quorum.
    show(new Map());
    void this.#context.names(writersIn(judged)).then(show);
  }
}

/** Reads one byte over the limit, so that an oversized file is rejected. */
async function read(file: File): Promise<Chosen> {
  const name = visibleText(file.name);
  try {
    return { name, bytes: new Uint8Array(await file.slice(0, SAVED_BYTES_MAX + 1).arrayBuffer()) };
  } catch {
    throw new Error(`${name} cannot be read. If it is a folder, choose the files in it.`);
  }
}

function writersIn({ verdicts }: Judgement): string[] {
  const entries = verdicts.flatMap((verdict) => (verdict.type === "receipt" ? verdict.receipt.entries : []));
  return [...new Set(entries.flatMap(({ writer }) => writer ?? []))];
}

/** Contradictions come first, because they put the receipts below them in doubt. */
function resultsOf(judged: Judgement, files: readonly Chosen[], names: ReadonlyMap<string, string>): HTMLElement[] {
  const { verdicts, contradictions, evidence } = judged;
  const nameAt = (at: number): string => files[at]?.name ?? "";
  const pairs = contradictions.map((found) => {
    const headline = `${found.between.map(nameAt).join(" and ")} contradict each other`;
    const save = evidence && button("Download the evidence", () => download("contradiction.evidence", evidence));
    return card(
      "bad",
      { headline, rows: contradictionRows(found, names) },
      found.current ? null : quiet(FORMER_KEYS),
      save,
    );
  });
  const disputed = new Set(contradictions.flatMap(({ between }) => between));
  const singles = verdicts.map((verdict, at) => {
    const isFormer = verdict.type !== "refused" && !isVerdictCurrent(verdict);
    const tone = toneOf(verdict, isFormer || disputed.has(at));
    return card(tone, verdictBlock(nameAt(at), verdict, names), isFormer ? quiet(FORMER_KEYS) : null);
  });
  return [...pairs, ...singles];
}

function toneOf({ type }: FileVerdict, isDoubtful: boolean): string {
  if (type === "refused") return "bad";
  return type === "receipt" && !isDoubtful ? "good" : "busy";
}

function card(tone: string, { headline, rows }: Block, ...more: Child[]): HTMLElement {
  const pairs = rows.flatMap(([label, ...lines]) => [make("dt", {}, label), make("dd", {}, lines.join("\n"))]);
  return make(
    "section",
    { class: `verdict ${tone}` },
    make("h2", {}, headline),
    make("dl", { class: "fields" }, ...pairs),
    ...more,
  );
}
