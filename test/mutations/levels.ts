/** Rules of levels (protocol section 9). */
import type { Mutation } from "./mutation.ts";

const LEVEL = "server/service/level.ts";
const FOUNDING = "server/consensus/ordering/batching.ts";
const VOTING = ["test/unit/consensus/ordering/levels.test.ts"];
const EXECUTION = ["test/unit/service/level.test.ts"];
const DIGESTS = ["test/unit/protocol/ordering/batch-digest.test.ts"];
const STORAGE = ["test/unit/storage/directory/levels.test.ts"];

export const LEVEL_BUGS: readonly Mutation[] = [
  {
    name: "level-one-instance-early",
    rule: "9.3: an UPGRADE is in force from the next instance on",
    changes: [{ file: LEVEL, find: "    this.#next = level;", replace: "    this.#next = this.#inForce = level;" }],
    suite: "unit",
    tests: EXECUTION,
  },
  {
    name: "level-outside-the-state",
    rule: "9.1: the level is replicated state",
    changes: [
      { file: LEVEL, find: "    if (!this.#dirty) return;", replace: "    if (this.#dirty || !this.#dirty) return;" },
    ],
    suite: "unit",
    tests: EXECUTION,
  },
  {
    name: "upgrade-in-an-ordinary-batch",
    rule: "9.2: a batch with an UPGRADE says so at its beginning",
    changes: [
      {
        file: "server/consensus/ordering/batching.ts",
        find: "upgrades: requests.some((request) => upgradeIn(request) !== null),",
        replace: "upgrades: false,",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "another-text-at-level-0",
    rule: "9.1: what a level executes never changes, the texts of results included",
    changes: [
      {
        file: "protocol/store/commands.ts",
        find: '"the bytes are no command of this service"',
        replace: '"these bytes are no command"',
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/recorded/recorded.test.ts"],
  },
  {
    name: "keys-of-leases-end-at-other-revisions",
    rule: "9.1: what a level executes never changes, the revisions at which leases end included",
    changes: [
      {
        file: "server/service/store/leases.ts",
        find: "export const ENDED_KEYS_MAX = 1_024;",
        replace: "export const ENDED_KEYS_MAX = 1_000;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/recorded/recorded.test.ts"],
  },
  {
    name: "votes-before-the-upgrade-is-executed",
    rule: "9.3: nobody votes on the next instance before the UPGRADE is executed",
    changes: [
      {
        file: "server/consensus/ordering/chain.ts",
        find: "return this.#upgradedAt > this.executedUpTo;",
        replace: "return this.#upgradedAt < 0;",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "vote-for-an-unknown-level",
    rule: "9.4: nobody votes for a level that is not known here",
    changes: [
      {
        file: "server/consensus/ordering/proposal.ts",
        find: "batch.upgrade <= context.levelNewest && isSignedUpgrade",
        replace: "isSignedUpgrade",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "one-donor-ends-a-transfer",
    rule: "9.5: of those who show a level that is not known here W have to agree",
    changes: [
      {
        file: "server/recovery/state-transfer.ts",
        find: "if (this.#beyond.size < this.#options.view.weakQuorum) {",
        replace: "if (this.#beyond.size < 1) {",
      },
    ],
    suite: "unit",
    tests: ["test/unit/recovery/levels.test.ts"],
  },
  {
    name: "level-known-after-the-entries",
    rule: "9.1: the level is read before any other entry is loaded",
    changes: [
      { file: LEVEL, find: "    if (this.#inForce > newest) throw levelUnknown(this.#inForce, newest);", replace: "" },
    ],
    suite: "unit",
    tests: EXECUTION,
  },
  {
    name: "level-raised-by-two",
    rule: "9.3: an UPGRADE raises the level by one",
    changes: [{ file: LEVEL, find: "if (level !== this.#inForce + 1) {", replace: "if (level <= this.#inForce) {" }],
    suite: "unit",
    tests: EXECUTION,
  },
  {
    name: "unsigned-upgrade",
    rule: "9.4: an UPGRADE that the administrators did not sign is invalid for everybody",
    changes: [
      {
        file: "server/consensus/ordering/proposal.ts",
        find: 'if (batch.upgrade !== undefined && !isSignedUpgrade(context, batch)) return reject("ignore", "PROPOSE_UPGRADE");',
        replace: "",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "undecidable-upgrade-proposed-for-ever",
    rule: "9.4: an UPGRADE that cannot be decided is given up, whatever the clocks show",
    changes: [
      {
        file: "server/consensus/queue/overdue-requests.ts",
        find: " || nowUs - (seenUs ?? nowUs) > UPGRADE_VALID_MS * 1_000",
        replace: "",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "unknown-upgrade-selected",
    rule: "9.4: a synchronizer does not go on with an UPGRADE that it does not know",
    changes: [
      {
        file: "server/consensus/leader-change/gathering.ts",
        find: "    if (candidate && !candidate.votable) return null;",
        replace: "",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "unknown-level-decided",
    rule: "9.5: a replica stops before an UPGRADE that it does not know",
    changes: [
      {
        file: "server/consensus/ordering/chain.ts",
        find: "if (upgrade !== undefined && upgrade > levelNewest) {",
        replace: "if (instance < 0) {",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "journal-format-without-levels",
    rule: "9.6: the write that brings an UPGRADE into the journal raises its format",
    changes: [
      {
        file: "storage/journal/journal.ts",
        find: "      this.#raiseFormat(group, formatFor(this.#crypto, record.batch));",
        replace: "",
      },
    ],
    suite: "unit",
    tests: STORAGE,
  },
  {
    name: "state-format-without-levels",
    rule: "9.6: the group that executes an UPGRADE raises the format of the state",
    changes: [
      {
        file: "storage/state/state.ts",
        find: "    if (level) this.#format = formatAt(level);",
        replace: "",
      },
    ],
    suite: "unit",
    tests: STORAGE,
  },
  {
    name: "clean-stop-keeps-an-upgrade",
    rule: "9.6: a clean stop leaves no UPGRADE to be sent again",
    changes: [{ file: "server/replica/core.ts", find: "messages: upgrades ? null : messages", replace: "messages" }],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "founding-upgrades-for-ever",
    rule: "9.7: founding UPGRADEs that cannot be decided are given up",
    changes: [{ file: FOUNDING, find: "    if (--this.#leadersLeft <= 0) this.#left = [];", replace: "" }],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "founding-upgrades-after-others",
    rule: "9.7: founding UPGRADEs are ordered before anything else or not at all",
    changes: [
      {
        file: FOUNDING,
        find: "this.#left = next && requests[0]?.digest === next.digest ? rest : [];",
        replace: "if (next && requests[0]?.digest === next.digest) this.#left = rest;",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "reads-before-founding-upgrades",
    rule: "9.7: a new cluster answers no read before its level is raised",
    changes: [
      {
        file: "server/replica/driver.ts",
        find: "    if (this.executedInstance < this.#foundedAt) return false;\n",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/levels.test.ts"],
  },
  {
    name: "new-command-at-level-0",
    rule: "9.8: below its level a command is answered like bytes that are none",
    changes: [
      {
        file: "server/service/kv-service.ts",
        find: " || levelOfCommand(command) > level",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/kv-service.test.ts"],
  },
  {
    name: "outlined-batch-below-level-5",
    rule: "9.9: below level 5, a proposal with QBT3 is invalid for everybody",
    changes: [
      {
        file: "server/consensus/ordering/proposal.ts",
        find: "batch.outlined && context.level() < SPEED_LEVEL",
        replace: "false",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "outlined-batch-proposed-early",
    rule: "9.9: leaders propose QBT3 only from level 5 on",
    changes: [
      {
        file: "server/consensus/ordering/batching.ts",
        find: "level >= SPEED_LEVEL &&",
        replace: "level >= SPEED_LEVEL - 1 &&",
      },
    ],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "outlined-reconfigure-proposed",
    rule: "9.9: leaders propose a RECONFIGURE with QBT1",
    changes: [{ file: "server/consensus/ordering/batching.ts", find: " && !requests.some(reconfigures)", replace: "" }],
    suite: "unit",
    tests: VOTING,
  },
  {
    name: "outlined-reconfigure-accepted",
    rule: "9.9: a batch with a RECONFIGURE is malformed unless it begins with QBT1",
    changes: [{ file: "protocol/ordering/batch.ts", find: "outlined && reconfigures(request)", replace: "false" }],
    suite: "unit",
    tests: ["test/unit/protocol/membership/next-view.test.ts"],
  },
  {
    name: "answer-beyond-the-upgrade",
    rule: "9.9: a HISTORY with an UPGRADE ends before the first QBT3 batch",
    changes: [
      {
        file: "server/archive/log-server.ts",
        find: "? outlined : batches.length",
        replace: "? batches.length : batches.length",
      },
    ],
    suite: "unit",
    tests: ["test/unit/archive/log-server.test.ts"],
  },
  {
    name: "outline-passes-for-its-batch",
    rule: "1: no other bytes have the digest of a batch, not even its outline",
    changes: [
      {
        file: "protocol/ordering/batch.ts",
        find: "outline.reset().u32(BROKEN_MAGIC).rawLatin1(crypto.sha256(bytes)).view()",
        replace: "bytes",
      },
    ],
    suite: "unit",
    tests: DIGESTS,
  },
  {
    name: "outline-without-its-end",
    rule: "1: the digest of a batch covers every byte",
    changes: [
      {
        file: "protocol/ordering/batch.ts",
        find: "outline.raw(bytes.subarray(copied)).view()",
        replace: "outline.view()",
      },
    ],
    suite: "unit",
    tests: DIGESTS,
  },
];
