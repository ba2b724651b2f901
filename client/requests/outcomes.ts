/** Keeps the outcomes of requests whose callers stopped waiting, so that `outcome()` can return them. Only the newest outcomes are kept. */

import type { ResolveTarget } from "../../protocol/ordering/request.ts";
import type { Resolution } from "../../protocol/store/commands.ts";

const OUTCOMES_MAX = 1_024;

function nameOf(target: ResolveTarget): string {
  return `${target.session}.${target.sequence}`;
}

export class Outcomes {
  readonly #byName = new Map<string, Resolution>();

  get empty(): boolean {
    return this.#byName.size === 0;
  }

  get(target: ResolveTarget): Resolution | undefined {
    return this.#byName.get(nameOf(target));
  }

  set(target: ResolveTarget, resolution: Resolution): void {
    this.#byName.set(nameOf(target), resolution);
    if (this.#byName.size <= OUTCOMES_MAX) return;
    for (const oldest of this.#byName.keys()) {
      this.#byName.delete(oldest);
      return;
    }
  }
}
