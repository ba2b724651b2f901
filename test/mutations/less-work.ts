/** Rules that save work in large ranges and in idle replicas (decisions 098 and 099). */
import { type Mutation, unitBug } from "./mutation.ts";

const RANGES = "cli/etcd/plain-ranges.ts";
const LISTS = "cli/etcd/plain-ranges";
const COUNT = "10: a kept count is that of a quorum, for the same range and revision";
const ROUTES = "client/requests/read-route";
const PAST = "3: only a result that never changes is accepted from W replicas";

export const LESS_WORK_BUGS: readonly Mutation[] = [
  unitBug("count-of-one-replica-kept", COUNT, LISTS, [RANGES, " && !serializable", ""]),
  unitBug("count-of-another-revision", COUNT, LISTS, [
    RANGES,
    "revision: number): string {",
    "revision: number): string {\n  revision = 0;",
  ]),
  unitBug("count-of-another-range", COUNT, LISTS, [RANGES, 'to === null ? ""', 'true ? ""']),
  unitBug("a-range-outlives-its-client", "10: a cancelled range is not read on", LISTS, [
    RANGES,
    "{ serializable, signal }",
    "{ serializable }",
  ]),
  unitBug("newest-page-by-weak-quorum", PAST, ROUTES, ["client/commands/commands.ts", "command.revision > 0", "true"]),
  unitBug("any-read-beside-a-past-page", PAST, ROUTES, [
    "client/requests/read-route.ts",
    "calls.every(isImmutable)",
    "calls.some(isImmutable)",
  ]),
  unitBug("past-page-from-one-replica", PAST, ROUTES, [
    "client/requests/replies.ts",
    "route.weak ? view.weakQuorum",
    "route.weak ? 1",
  ]),
  unitBug("refusal-by-weak-quorum", PAST, ROUTES, ["client/commands/commands.ts", 'result.type === "pageAt"', "true"]),
  unitBug(
    "executed-forward-taken-again",
    "5: a follower takes an executed request only from its client",
    "simulation/distance",
    ["server/consensus/forwarding/forwarding.ts", "this.#queue.hasExecutedForward(digest)", "false"],
  ),
  unitBug("a-range-fills-the-cache", "6: a read adds few values to the cache", "service/state", [
    "server/service/state.ts",
    " && this.#cachedLeft-- > 0",
    "",
  ]),
  unitBug("rare-heartbeats-during-work", "4: only an idle replica sends STATUS less often", "simulation/idle", [
    "server/replica/core.ts",
    "untold > 0 || nowUs < this.#busyUs || this.#waiting || this.#caution.active",
    "nowUs < this.#busyUs",
  ]),
  unitBug("bad-health-waits", "1: a replica says at once that it does not vote", "health/voters", [
    "server/health/voters.ts",
    "!voted || !this.#told",
    "!voted",
  ]),
];
