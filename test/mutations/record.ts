/** Planted bugs in subjects, names, the record and their reads (protocol section 11). */
import type { Mutation } from "./mutation.ts";

const ADMINISTRATION = "server/service/administration.ts";
const RECORD = "server/service/record.ts";
const SUBJECTS = "protocol/governance/record.ts";
const HANDLERS = "server/governance/reads.ts";
const POLL = "client/governance/equal-answers.ts";
const EXECUTION = ["test/unit/service/record.test.ts"];
const ACCESS = "server/service/client-access.ts";
const REMOVAL = ["test/unit/service/party-removal.test.ts"];
const READS = ["test/unit/client/governance/reads.test.ts"];

function bug(name: string, rule: string, tests: string[], [file, find, replace]: [string, string, string]): Mutation {
  return { name, rule: `11: ${rule}`, changes: [{ file, find, replace }], suite: "unit", tests };
}

export const RECORD_BUGS: readonly Mutation[] = [
  bug("party-revoked-at-level-6", "below level 7 the REVOKE of a party is malformed", REMOVAL, [
    ACCESS,
    "parts.level.inForce >= ISOLATION_LEVEL ? partyRevocationIn",
    "true ? partyRevocationIn",
  ]),
  bug("grant-outlives-a-removal", "a removal stops the grants made before its execution", REMOVAL, [
    RECORD,
    "Math.max(statement.number, executed)",
    "statement.number",
  ]),
  bug("late-name-keeps-rights", "a NAME that comes after the removal revokes its client", REMOVAL, [
    ACCESS,
    "revokeClient(parts, key, place);",
    ";",
  ]),
  bug("grant-without-its-name", "a GRANT gives its name with its rights", REMOVAL, [
    ACCESS,
    "const renames = name !== null &&",
    "const renames = false &&",
  ]),
  bug("removal-forgotten-when-cut", "the floor rises to the horizon of a removal that is cut", REMOVAL, [
    RECORD,
    "removalIn(entry)?.horizon ?? ",
    "",
  ]),
  bug("no-floor-at-level-6", "a number must be above the floor at level 6, too", EXECUTION, [
    ADMINISTRATION,
    "floor === null || number > floor.number;",
    "floor === null || number > floor.number || this.#options.level() >= HARDENING_LEVEL;",
  ]),
  bug("floor-not-raised", "the floor rises to the number of an entry that is cut", EXECUTION, [
    ADMINISTRATION,
    "this.#raiseFloor(cut);",
    "void cut;",
  ]),
  bug("floor-falls", "an entry with a lower number leaves the floor as it is", EXECUTION, [
    ADMINISTRATION,
    "if (this.#floor !== null && judged.number <= this.#floor.number) return;",
    "",
  ]),
  bug("grant-and-revoke-as-two-subjects", "a GRANT and a REVOKE of one client have one subject", EXECUTION, [
    SUBJECTS,
    "body.length === CLIENT_ID_BYTES) return `c",
    "body.length === CLIENT_ID_BYTES) return `r",
  ]),
  bug("subject-forgotten-with-its-oldest-entry", "a subject keeps the number of its newest entry", EXECUTION, [
    RECORD,
    "if (this.#numbers.get(subject) === judged.number) this.#numbers",
    "this.#numbers",
  ]),
  bug("subjects-not-loaded", "the subjects' numbers are the same after a restart", EXECUTION, [
    RECORD,
    "this.#index(decodeRecordEntry(value), value.length);",
    "this.#index(decodeRecordEntry(value), value.length); this.#numbers.clear();",
  ]),
  bug("refusal-uses-up-no-number", "a refused REVOKE cancels an earlier GRANT", EXECUTION, [
    ADMINISTRATION,
    ' || (type !== "upgrade" && type !== "invite");',
    ";",
  ]),
  bug("early-upgrade-is-spoiled", "a refused UPGRADE uses up nothing", EXECUTION, [
    ADMINISTRATION,
    '(type !== "upgrade" && type !== "invite")',
    'type !== "invite"',
  ]),
  bug("list-names-the-floor", "a LIST names the highest number", EXECUTION, [
    ADMINISTRATION,
    "this.#options.record.highest",
    "0",
  ]),
  bug("names-below-level-6", "below level 6 a NAME is no statement", EXECUTION, [
    "server/service/settings.ts",
    'if (type === "name") return HARDENING_LEVEL;',
    "",
  ]),
  bug("names-read-from-one-replica", "a read of names needs Q equal answers", READS, [
    POLL,
    "this.#equalTo(vote) >= view.quorum",
    "this.#equalTo(vote) >= 1",
  ]),
  bug("names-read-from-a-weak-quorum", "a liar and a replica that lags are no quorum", READS, [
    POLL,
    "this.#equalTo(vote) >= view.quorum",
    "this.#equalTo(vote) >= view.weakQuorum",
  ]),
  bug("answers-of-another-view-count", "an answer counts only in the client's newest view", READS, [
    POLL,
    "if (body.view === this.#view.id) return",
    "if (body.view >= this.#view.id) return",
  ]),
  bug("record-for-any-client", "only those who may read everything read the record", READS, [
    HANDLERS,
    "row(RECORD_READ, overseer,",
    "row(RECORD_READ, anybody,",
  ]),
];
