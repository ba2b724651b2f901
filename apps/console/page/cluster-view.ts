/** The console's overview page: shows the cluster's health as a headline, a table and two charts. */

import type { StatusAnswer } from "../../../admin/members/replica-status.ts";
import { shownName } from "../../../protocol/governance/names.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import type { Parties } from "../api.ts";
import type { Condition } from "../conditions.ts";
import { Chart } from "./chart.ts";
import { button, make, set, sync, tell, write } from "./dom.ts";
import type { Line } from "./figures.ts";
import { JourneyView } from "./journey-view.ts";
import type { Note, Picture, Row } from "./picture.ts";

const FAULTS: readonly (readonly [label: string, condition: Condition])[] = [
  ["Stop", "stopped"],
  ["Freeze", "frozen"],
  ["Cut off", "cut off"],
  ["Make it lie", "lying"],
];

export interface Charts {
  readonly writes: Line;
  readonly reads: Line;
  readonly writeMs: Line;
  readonly readMs: Line;
}

export class ClusterView {
  readonly element = make("div", { class: "cluster" });
  readonly #notes = make("ul", { class: "notes" });
  readonly #rows = make("tbody");
  readonly #experiment = make(
    "p",
    { class: "quiet", hidden: true },
    "kv dev runs this cluster, so you can try faults here and see what the others do.",
  );
  readonly #said = make("p", { class: "problem", role: "alert", hidden: true });
  readonly #throughput = new Chart("Throughput", ["changes per second", "read requests per second"], 10);
  readonly #latency = new Chart("Latency for this page", ["to write", "to read"], 5);
  readonly #journey: JourneyView;
  readonly #change: (replica: number, condition: Condition) => Promise<void>;

  constructor(mode: Mode, change: (replica: number, condition: Condition) => Promise<void>) {
    this.#journey = new JourneyView(mode);
    this.#change = change;
    const heads = ["Replica", "State", "Revision"].map((name) => make("th", { scope: "col" }, name));
    this.element.append(
      this.#notes,
      make(
        "section",
        { class: "replicas" },
        make(
          "table",
          { "aria-label": "Replicas" },
          make("thead", {}, make("tr", {}, ...heads, make("td"))),
          this.#rows,
        ),
        this.#experiment,
        this.#said,
      ),
      make("div", { class: "charts" }, this.#throughput.element, this.#latency.element),
      this.#journey.element,
    );
  }

  show(picture: Picture, charts: Charts, answers: readonly StatusAnswer[]): void {
    sync(this.#notes, picture.notes, { id: ({ id }) => id, create: () => make("li"), update: showNote });
    sync(this.#rows, picture.rows, {
      id: ({ replica }) => String(replica),
      create: (row) => this.#createRow(row),
      update: showRow,
    });
    set(
      this.#experiment,
      "hidden",
      picture.rows.every(({ local }) => local === null),
    );
    this.#throughput.show([
      { name: "changes per second", unit: "", line: charts.writes },
      { name: "read requests per second", unit: "", line: charts.reads },
    ]);
    this.#latency.show([
      { name: "to write", unit: "ms", line: charts.writeMs },
      { name: "to read", unit: "ms", line: charts.readMs },
    ]);
    this.#journey.show(answers);
  }

  showNames(members: Parties["members"]): void {
    for (const row of this.#rows.rows) {
      const member = members.find(({ replica }) => String(replica) === row.dataset.id);
      write(row.querySelector(".party") as Element, member?.name ? shownName(member.name, member.key) : "");
    }
  }

  #createRow({ replica }: Row): HTMLTableRowElement {
    const change = (condition: Condition) => async (): Promise<void> => {
      set(this.#said, "hidden", true);
      try {
        await this.#change(replica, condition);
      } catch (error) {
        tell(this.#said, (error as Error).message);
      }
      // The pressed button has disappeared, so the keyboard focus goes to the one in its place.
      if (document.activeElement === document.body) cell.querySelector<HTMLElement>("button:not([hidden])")?.focus();
    };
    const faults = FAULTS.map(([label, condition]) =>
      button(label, change(condition), { "aria-label": `${label}: replica ${replica}`, "data-condition": condition }),
    );
    const back = button("Start again", change("running"), {
      "aria-label": `Start again: replica ${replica}`,
      "data-condition": "running",
    });
    const cell = make("td", { class: "faults" }, ...faults, back);
    return make(
      "tr",
      {},
      make(
        "th",
        { scope: "row" },
        make("i", { class: "dot" }),
        `Replica ${replica}`,
        make("span", { class: "party" }),
        make("span", { class: "leader" }, "leader"),
      ),
      make("td", { class: "state" }),
      make("td", { class: "revision" }),
      cell,
    );
  }
}

function showNote(element: HTMLElement, { tone, title, text, todo }: Note): void {
  set(element, "class", tone);
  if (element.childElementCount === 0) element.append(make("h3"), make("p"), make("p", { class: "todo" }));
  const [heading, about, advice] = element.children as unknown as [Element, Element, Element];
  tell(heading, title ?? "");
  write(about, text);
  tell(advice, todo ?? "");
}

function showRow(element: HTMLElement, { tone, leads, state, revision, local }: Row): void {
  set(element, "class", tone);
  const cell = (name: string): Element => element.getElementsByClassName(name)[0] as Element;
  set(cell("leader"), "hidden", !leads);
  write(cell("state"), state);
  write(cell("revision"), revision);
  const faults = cell("faults");
  set(faults, "hidden", local === null);
  for (const each of faults.children) {
    const isBack = (each as HTMLElement).dataset.condition === "running";
    set(each, "hidden", isBack === (local?.condition === "running"));
    set(each, "disabled", local?.changing === true);
  }
}
