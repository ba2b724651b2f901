/**
 * The phases of a state transfer and of each attempt in it, with their legal transitions (protocol section 6). A
 * peer's message can trigger a transition only after the current phase was checked, so it cannot fail the assertion.
 */
import { assert } from "../../protocol/base/errors.ts";

export type Phase<Attempt> =
  | { readonly type: "searching" | "discarding"; readonly attempt?: undefined }
  | { readonly type: "attempting"; readonly attempt: Attempt }
  /** Keeps the last attempt for the progress report. */
  | { readonly type: "finished"; readonly attempt: Attempt | undefined };

export const TRANSFER_TRANSITIONS: Transitions<Phase<unknown>["type"]> = {
  searching: ["attempting", "finished"],
  attempting: ["discarding", "finished"],
  discarding: ["searching"],
  finished: [],
};

/** In "loading", "busy" and "finishing", a step runs on the staged state, and its report ends the phase. */
export type AttemptPhase = "fetching" | "loading" | "ready" | "busy" | "believed" | "finishing";

export const ATTEMPT_TRANSITIONS: Transitions<AttemptPhase> = {
  fetching: ["loading"],
  loading: ["ready"],
  ready: ["busy", "believed"],
  busy: ["ready"],
  believed: ["finishing"],
  finishing: ["believed"],
};

type Transitions<Name extends string> = Readonly<Record<Name, readonly Name[]>>;

export function assertTransition<Name extends string>(legal: Transitions<Name>, from: Name, to: Name): void {
  assert(legal[from].includes(to), `a transfer does not go from ${from} to ${to}`);
}
