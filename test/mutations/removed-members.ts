/** What removed and invited replicas may learn (protocol section 7, "Removed members"). */
import type { Change, Mutation } from "./mutation.ts";

const AUDIENCE = "server/membership/audience.ts";
const LOG_SERVER = "server/archive/log-server.ts";
const REMOVED_TEST = "test/simulation/tests/removed-members.test.ts";

function unit(name: string, rule: string, changes: readonly Change[], test = REMOVED_TEST): Mutation {
  return { name, rule, changes, suite: "unit", tests: [test] };
}

export const REMOVED_MEMBER_BUGS: readonly Mutation[] = [
  unit("removed-member-gets-the-log", "7: a removed member gets the log only up to its last instance", [
    { file: LOG_SERVER, find: "Math.min(upTo, last)", replace: "upTo" },
  ]),
  unit("removed-member-gets-newer-proofs", "7: the proof of its log names no later instance", [
    { file: LOG_SERVER, find: " && instance <= upTo;", replace: ";" },
  ]),
  unit("removed-member-gets-batches", "7: a removed member gets no later batch", [
    { file: AUDIENCE, find: "message.instance <= last ? message : null", replace: "message" },
  ]),
  unit("removed-member-gets-checkpoints", "7: a removed member gets no checkpoint and no root", [
    {
      file: AUDIENCE,
      find: "if (!this.#removals.has(from)) return message;",
      replace: "if (from >= 0) return message;",
    },
    {
      file: AUDIENCE,
      find: "      default:\n        return null;",
      replace: "      default:\n        return message;",
    },
  ]),
  unit("removed-member-gets-offers", "7: the OFFER to a removed member is empty", [
    { file: AUDIENCE, find: "return emptyOffer(message.view, last);", replace: "return message;" },
  ]),
  unit("removed-member-follows-by-status", "7: the STATUS to a removed member names its last instance", [
    { file: AUDIENCE, find: "return this.#statusFor(to, removal);", replace: "return message;" },
  ]),
  unit("removed-member-waits-for-a-state", "7: a removed member that cannot get its log retires without it", [
    { file: "server/process/transfer-stage.ts", find: "    retirement.heard(from, message);\n", replace: "" },
  ]),
  unit(
    "invitation-outlives-its-id",
    "7: an invitation ends when a view has used its id",
    [{ file: "server/membership/invitations.ts", find: " || id < idsBelow", replace: "" }],
    "test/unit/membership/invitations.test.ts",
  ),
  unit(
    "link-outlives-its-invitation",
    "7: the link to an invited replica ends with the invitation",
    [{ file: "server/process/host.ts", find: "stage.links.dismiss?.(guest);", replace: "continue;" }],
    "test/unit/process/host.test.ts",
  ),
];
