/** Shows the progress of one consensus instance through PROPOSE, WRITE and ACCEPT at each replica. */

import type { StatusAnswer } from "../../../admin/members/replica-status.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import { button, make, set, sync, write } from "./dom.ts";
import { type Journey, journeyOf, type Lane, milliseconds, type Stage } from "./stages.ts";

/** What a replica does in each stage. In crash mode there is only one vote. */
const MEANINGS: Readonly<Record<Mode, Partial<Record<Stage, string>>>> = {
  bft: {
    PROPOSE: "the replica checks the batch",
    WRITE: "it waits for a quorum of first votes, and saves them",
    ACCEPT: "it waits for a quorum of second votes, and executes",
  },
  cft: {
    PROPOSE: "the replica checks the batch, and saves it",
    ACCEPT: "it waits for a quorum of votes, and executes",
  },
};

const OTHER_VOTE = "a vote for another batch, which a correct replica can also send";

export class JourneyView {
  readonly element: HTMLElement;
  readonly #title = make("h2", {}, "Progress of one batch");
  readonly #about = make("p", { class: "quiet" }, "Waiting for the first batch…");
  readonly #lanes = make("ol", { class: "lanes" });
  readonly #hold = button("Hold", () => this.#toggle(), { "aria-pressed": "false", hidden: true });
  readonly #other = make("li", { class: "mark other", hidden: true }, OTHER_VOTE);
  #held = false;

  constructor(mode: Mode) {
    const legend = Object.entries(MEANINGS[mode]).map(([stage, meaning]) =>
      make("li", { class: `stage-${stage.toLowerCase()}` }, make("b", {}, stage), ` ${meaning}`),
    );
    this.element = make(
      "section",
      { class: "journey" },
      make("header", {}, this.#title, this.#hold),
      this.#about,
      this.#lanes,
      make(
        "ul",
        { class: "legend" },
        ...legend,
        make("li", { class: "mark" }, "the vote of another replica arrives"),
        this.#other,
      ),
    );
  }

  #toggle(): void {
    this.#held = !this.#held;
    set(this.#hold, "aria-pressed", String(this.#held));
    write(this.#hold, this.#held ? "Continue" : "Hold");
  }

  show(answers: readonly StatusAnswer[]): void {
    if (this.#held) return;
    const journey = journeyOf(answers);
    if (!journey) return;
    set(this.#hold, "hidden", false);
    const { instance, leader, requests } = journey;
    const size = requests === 1 ? "1 request" : `${requests.toLocaleString("en")} requests`;
    write(this.#about, `Instance ${instance.toLocaleString("en")}, ${size}, proposed by replica ${leader}`);
    set(this.#other, "hidden", !journey.lanes.some(({ arrivals }) => arrivals.some(({ other }) => other)));
    sync(this.#lanes, journey.lanes, {
      id: ({ replica }) => String(replica),
      create: ({ replica }) =>
        make(
          "li",
          {},
          make("span", { class: "name" }, `Replica ${replica}`),
          make("span", { class: "track" }),
          make("span", { class: "took" }),
        ),
      update: (element, lane) => draw(element, lane, journey),
    });
  }
}

function draw(element: HTMLElement, lane: Lane, { endUs }: Journey): void {
  const [, track, took] = element.children as unknown as [HTMLElement, HTMLElement, HTMLElement];
  set(track, "role", "img");
  set(track, "aria-label", lane.text);
  write(took, lane.bars.length > 0 ? milliseconds(lane.endUs) : "–");
  const share = (us: number): string => `${Math.min(100, Math.max(0, (100 * us) / endUs))}%`;
  const bars = lane.bars.map(({ stage, fromUs, toUs }) => {
    const bar = make("i", {
      class: `bar stage-${stage.toLowerCase()}`,
      title: `${stage}: ${milliseconds(toUs - fromUs)}`,
    });
    bar.style.left = share(fromUs);
    bar.style.width = share(toUs - fromUs);
    return bar;
  });
  const arrivals = lane.arrivals.map(({ from, stage, atUs, other }) => {
    const about = `${stage} of replica ${from} after ${milliseconds(Math.max(0, atUs))}`;
    const mark = make("i", {
      class: other ? "vote other" : "vote",
      title: other ? `${about}, for another batch` : about,
    });
    mark.style.left = share(atUs);
    return mark;
  });
  track.replaceChildren(...bars, ...arrivals);
}
