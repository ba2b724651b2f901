/** Planted bugs in space limits, metering and replays (protocol section 8). */
import type { Mutation } from "./mutation.ts";

export const ISOLATION_BUGS: readonly Mutation[] = [
  {
    name: "execution-ignores-space",
    rule: "8: execution refuses growth, whoever proposed it",
    changes: [
      {
        file: "server/service/executor.ts",
        find: "if (refusal !== null) return this.#refuse(request, refusal, place.instance);",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/isolation.test.ts"],
  },
  {
    name: "f-members-stop-growth",
    rule: "8: up to f low members stop nothing",
    changes: [{ file: "server/service/space-reports.ts", find: "return low > f;", replace: "return low >= f;" }],
    suite: "unit",
    tests: ["test/unit/service/isolation.test.ts"],
  },
  {
    name: "space-report-replayed",
    rule: "8: only a member's next report counts",
    changes: [
      {
        file: "server/service/space-reports.ts",
        find: " && request.sequence === this.of(sender).sequence + 1",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/isolation.test.ts"],
  },
  {
    name: "space-reports-not-stored",
    rule: "8: reports survive a restart",
    changes: [{ file: "server/service/space-reports.ts", find: "state.set(SPACE_KEY, writer.view());", replace: "" }],
    suite: "unit",
    tests: ["test/unit/service/isolation.test.ts"],
  },
  {
    name: "state-access-is-free",
    rule: "8: every access to the state is metered",
    changes: [
      {
        file: "server/service/command-runner.ts",
        find: "meters ? this.#unpaidAccess(command, result) : 0",
        replace: "0",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/isolation.test.ts"],
  },
  {
    name: "replay-causes-debt",
    rule: "8: a replay does not add to a client's debt",
    changes: [{ file: "server/service/charges.ts", find: "if (this.#repeatable.has(digest)) return;", replace: "" }],
    suite: "unit",
    tests: ["test/unit/service/isolation.test.ts"],
  },
  {
    name: "forbidden-writes-ordered",
    rule: "8: large forbidden writes are not ordered",
    changes: [
      {
        file: "server/service/command-runner.ts",
        find: "return forbiddenBytes > FORBIDDEN_BYTES_MAX;",
        replace: "return false;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/isolation.test.ts"],
  },
  {
    name: "revoked-client-sends-statements",
    rule: "8: only clients and administrators send statements",
    changes: [{ file: "server/requests/intake.ts", find: " && connection.administers === true", replace: "" }],
    suite: "unit",
    tests: ["test/unit/requests/intake.test.ts"],
  },
];
