/** A button for an action that cannot be undone. It asks first, and its label then offers to withdraw the question. */
import { button, keepFocus, make, write } from "./dom.ts";

export class Question {
  readonly button: HTMLButtonElement;
  /** Apart from the button, so that a double click cannot confirm. */
  readonly element = make("div", { class: "actions", role: "alert" });
  readonly #label: string;

  /** `ask` returns the warning, and what a confirmation does. */
  constructor(label: string, ask: () => readonly [warning: string, act: () => void]) {
    this.#label = label;
    this.button = button(label, () => (this.element.hasChildNodes() ? this.withdraw() : this.#open(...ask())));
  }

  withdraw(): void {
    keepFocus([this.button], () => this.element.replaceChildren());
    write(this.button, this.#label);
  }

  #open(warning: string, act: () => void): void {
    const confirm = button(`${this.#label.split(" ")[0]} it now`, () => {
      this.withdraw();
      act();
    });
    write(this.button, "Keep it");
    this.element.append(confirm, make("p", {}, warning));
  }
}
