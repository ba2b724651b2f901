/**
 * The read from which a review predicts usage and the loss of history (protocol section 11). The history is divided
 * into `HISTORY_CUTS` parts with about equal numbers of changes, at the ends of revisions. A *holder* is a group of
 * clients: `#` and the id in hex of a client in the question, or else the name of clients up to the slash, which may be
 * that of a removed party. The empty holder has all others.
 */
import { bytes, type Infer, list, record, text, u53 } from "../base/codec.ts";
import { RULES_MAX } from "../base/limits.ts";
import { NAME_LENGTH_MAX, NAMED_KEY_BYTES } from "./names.ts";
import { read } from "./reads.ts";

export const HISTORY_CUTS = 32;
/** The most clients in a question, and the most names in an answer. */
export const HOLDERS_MAX = 256;
/** Distinguishes a client from a name, which never contains this character. */
export const CLIENT_HOLDER = "#";

const name = text({ max: NAME_LENGTH_MAX });
const historyUse = record({ changes: u53, changeBytes: u53, created: u53 });

const usageQuestion = record({
  clients: list(bytes({ min: NAMED_KEY_BYTES, max: NAMED_KEY_BYTES }), { max: HOLDERS_MAX }),
});
const usagePage = record({
  quotas: list(record({ party: name, bytes: u53 }), { max: RULES_MAX }),
  retainedSeconds: u53,
  /** The length of the history. */
  changes: u53,
  /**
   * For each part of the history: a time before which its changes were made, and how many changes go with it and the
   * older parts.
   */
  cuts: list(record({ untilMs: u53, changes: u53 }), { max: HISTORY_CUTS }),
  /** `history[i]` is what would remain without the oldest i parts. */
  holders: list(record({ holder: name, used: u53, history: list(historyUse, { max: HISTORY_CUTS }) }), {
    max: 2 * HOLDERS_MAX + 1,
  }),
});
export type UsageQuestion = Infer<typeof usageQuestion>;
export type UsagePage = Infer<typeof usagePage>;
export type UsageSurvey = Pick<UsagePage, "changes" | "cuts" | "holders">;

export const USAGE_READ = read("usage", usageQuestion, usagePage);
