/** Planted bugs in noticing a split. */
import type { Mutation } from "../mutation.ts";

const ALARM = { file: "server/archive/split-alarm.ts", foundBy: "test/unit/archive/split-watch.test.ts" };
const WATCH = { ...ALARM, file: "server/archive/split-watch.ts" };
const REPORTS = { file: "admin/members/split.ts", foundBy: "test/unit/admin/members/split.test.ts" };

export const BUGS: readonly Mutation[] = [
  {
    name: "split-by-f",
    breaks: "verification",
    rule: "6, splits: f liars cannot raise the alarm",
    ...ALARM,
    find: ".length >= weakQuorum",
    replace: ".length >= weakQuorum - 1",
  },
  {
    name: "split-ended-by-weak-quorum",
    breaks: "verification",
    rule: "6, splits: only a quorum ends the alarm",
    ...ALARM,
    find: ".length >= quorum",
    replace: ".length >= weakQuorum",
  },
  {
    name: "split-ended-by-revisions",
    breaks: "verification",
    rule: "6, splits: equal revisions do not outweigh different roots",
    ...ALARM,
    find: 'if (kind === "root") this.#agree(this.#comparisons.revision, instance);',
    replace: "this.#agree(this.#comparisons.root, instance);",
  },
  {
    name: "split-hidden-by-liar",
    breaks: "verification",
    rule: "6, splits: a liar cannot keep the alarm away by changing its root",
    ...ALARM,
    find: 'kind === "root" ? hasQuorum(ours) : values.some(hasQuorum)',
    replace: "values.some(hasQuorum)",
  },
  {
    name: "split-without-grace",
    breaks: "verification",
    rule: "6, splits: a slow member may still complete a quorum",
    ...ALARM,
    find: "suspicion.sinceUs + GRACE_US",
    replace: "suspicion.sinceUs",
  },
  {
    name: "split-summary-unsettled",
    breaks: "verification",
    rule: "6, splits: an unconfirmed state has no summary",
    ...WATCH,
    find: "if (instance < settledFrom) return;",
    replace: "",
  },
  {
    name: "split-summary-of-other-view",
    breaks: "verification",
    rule: "6, splits: only the members of this view count",
    ...WATCH,
    find: "view !== this.#parts.view.id || ",
    replace: "",
  },
  {
    name: "split-unnoticed-at-rest",
    breaks: "verification",
    rule: "6, splits: a replica at rest takes a root",
    ...WATCH,
    find: "this.#restRootUs = nowUs; port.takeRoot();",
    replace: "",
  },
  {
    name: "split-roots-unbounded",
    breaks: "availability",
    rule: "6, splits: a liar cannot cause more roots than the budget allows",
    ...WATCH,
    find: " && isEarlyRootDue(beforeMs, timestampMs, port.measure())",
    replace: "",
  },
  {
    name: "split-rest-roots-unbounded",
    breaks: "availability",
    rule: "6, splits: a client cannot cause more roots than the budget allows",
    ...WATCH,
    find: "this.#restRootUs = nowUs;",
    replace: "",
  },
  {
    name: "split-reported-by-f",
    breaks: "verification",
    rule: "6, splits: the reports of f liars show no split",
    ...REPORTS,
    find: "values.length - largest >= weakQuorumOf(sizes)",
    replace: "values.length > largest",
  },
];
