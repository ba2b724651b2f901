/** Planted bugs that let a read show a change that was reverted. */
import type { Mutation } from "../mutation.ts";

const DATES = { breaks: "safety", foundBy: "test/unit/service/dated-reads.test.ts" } as const;
const HORIZON = { breaks: "safety", foundBy: "test/unit/admin/reverted-reads.test.ts" } as const;
const RUNNER = "server/service/command-runner.ts";
const POLL = "admin/reads/equal-answers.ts";

export const BUGS: readonly Mutation[] = [
  {
    name: "date-without-statements",
    rule: "3: answers from before and after a statement have different dates",
    ...DATES,
    file: RUNNER,
    find: ".u53(this.#record.next)",
    replace: ".u53(0)",
  },
  {
    name: "date-without-instance",
    rule: "3: what clients can change is dated by the instance",
    ...DATES,
    file: RUNNER,
    find: '"clients" ? instance : 0',
    replace: '"clients" ? 0 : 0',
  },
  {
    name: "date-below-its-level",
    rule: "9: answers have a date only from level 12 on",
    ...DATES,
    breaks: "availability",
    file: RUNNER,
    find: "SINCE.datedReads",
    replace: "SINCE.requestBounds",
  },
  {
    name: "read-asks-for-no-date",
    breaks: "safety",
    rule: "3: a linearizable read asks for a date",
    foundBy: "test/unit/client/requests/dated-reads.test.ts",
    file: "client/requests/request-table.ts",
    find: "LOCAL_READ : DATED_READ",
    replace: "LOCAL_READ : 0",
  },
  {
    name: "page-below-the-horizon",
    rule: "11: a page counts only if its member has reached the horizon",
    ...HORIZON,
    file: POLL,
    find: "vote.instance < this.#horizon",
    replace: "vote.instance < 0",
  },
  {
    name: "settles-pages-below-the-horizon",
    rule: "11: only pages that have reached the horizon are settled",
    ...HORIZON,
    file: POLL,
    find: "this.#recent().map(({ page }) => page)",
    replace: "this.#pages().map(({ page }) => page)",
  },
  {
    name: "one-member-sets-the-horizon",
    rule: "11: the horizon is the lowest instance that Q members have not passed",
    ...HORIZON,
    breaks: "availability",
    file: POLL,
    find: "[view.quorum - 1] ?? 0",
    replace: ".at(-1) ?? 0",
  },
];
