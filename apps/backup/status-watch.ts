/** What the members' status reports tell a save. They are read beside it, so that a silent member delays nothing. */
import type { StatusAnswer } from "../../admin/members/replica-status.ts";
import { showsSplit } from "../../admin/members/split.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { fullDisksText } from "./full-disks.ts";

export class StatusWatch {
  readonly #ask: () => Promise<readonly StatusAnswer[]>;
  #answers: readonly StatusAnswer[] = [];
  #asking: Promise<void> | null = null;

  /** `ask` must not reject. */
  constructor(ask: () => Promise<readonly StatusAnswer[]>) {
    this.#ask = ask;
  }

  renew(): Promise<void> {
    this.#asking ??= this.#ask().then((answers) => {
      this.#answers = answers;
      this.#asking = null;
    });
    return this.#asking;
  }

  showsSplit(view: View): boolean {
    return showsSplit(this.#answers, view);
  }

  /** Why waiting for a checkpoint is useless, or null. */
  obstacle(view: View, isTimeUp: boolean): string | null {
    return fullDisksText(this.#answers, view, { isTimeUp });
  }
}
