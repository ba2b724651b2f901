/** Planted bugs at the intake, in execution, in the client table and at the client (protocol sections 2, 3 and 8). */
import type { Mutation } from "./mutation.ts";

const CLIENT_TABLE = "server/service/client-table.ts";
const DRIVER = "server/replica/driver.ts";
const INTAKE_ORDER = "server/requests/intake-stage/order.ts";
const KV_STORE = "server/service/store/kv-store.ts";
const VERDICT = "client/requests/verdict.ts";

/** Where the store says that a key is written, so that the service forgets its answer; and the same for other writes alone. */
const WRITTEN = "    this.#written(key);\n    if (value === null) {";
const WRITTEN_BUT = { put: "value === null", delete: "value !== null" } as const;

const CLIENT_STORE = "server/service/client-store.ts";
const FORMER_CLIENTS = "server/service/former-clients.ts";
const EVICTION = ["test/unit/service/eviction.test.ts", "test/unit/service/exactly-once.property.test.ts"];

/** Of the lines that bring a former client back, in the wrong order. */
const RETURNS =
  "    const session = this.#store.returning(id, number) ?? newSession(known ?? newClient(id), number);\n";
const EVICTS = "    if (full) this.#store.evictClient(timestampMs);\n";

export const SERVICE_BUGS: readonly Mutation[] = [
  {
    name: "executed-again-after-giving-way",
    rule: "3, eviction of clients: below the sequence with which it goes on nothing is executed",
    changes: [{ file: CLIENT_STORE, find: "if (same) session.base = next;", replace: "" }],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "forgotten-while-it-returns",
    rule: "3, eviction of clients: who comes back is remembered until it is there",
    changes: [{ file: CLIENT_TABLE, find: RETURNS + EVICTS, replace: EVICTS + RETURNS }],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "floor-ahead-of-batch-time",
    rule: "3, eviction of clients: the floor never passes batch time",
    changes: [{ file: FORMER_CLIENTS, find: " || first.watermark > nowMs * 1000", replace: "" }],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "recently-used-gives-way",
    rule: "3, eviction of clients: whoever was not used for longest",
    changes: [
      { file: CLIENT_STORE, find: "this.#byUse?.add(timestampMs, client);", replace: "this.#byUse?.add(0, client);" },
    ],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "light-client-gives-way-to-heavy-ones",
    rule: "3, eviction of clients: what others leave behind costs a light client nothing",
    changes: [{ file: CLIENT_TABLE, find: "this.#store.evictHeavyClient(", replace: "this.#store.evictClient(" }],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "sessions-far-ahead-without-a-bound",
    rule: "3, eviction of clients: what has to be remembered until batch time reaches it is bounded",
    changes: [{ file: CLIENT_TABLE, find: " && !this.#store.formersFull", replace: "" }],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "regular-clients-pushed-out",
    rule: "3, eviction of clients: regular ones keep their places, whatever others do",
    changes: [{ file: FORMER_CLIENTS, find: "if (this.#places < regularClientsMax) {", replace: "if (false) {" }],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "forgotten-without-a-trace",
    rule: "3, eviction of clients: the floor rises to the newest session of whoever is forgotten",
    changes: [{ file: FORMER_CLIENTS, find: "    this.#forget(former.watermark);\n", replace: "" }],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "sessions-far-ahead-while-full",
    rule: "3, eviction of clients: with every place taken no session begins more than 70 s ahead",
    changes: [{ file: CLIENT_TABLE, find: "+ sessionAheadFullMsMax * 1000", replace: "+ sessionAheadMsMax * 1000" }],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "regular-place-kept-for-ever",
    rule: "3, eviction of clients: a regular one that is not used for a day gives its place to another",
    changes: [
      { file: FORMER_CLIENTS, find: "if (!first || nowMs - first.lastMs <= regularIdleMsMax)", replace: "if (true)" },
    ],
    suite: "unit",
    tests: EVICTION,
  },
  {
    name: "revoked-client-keeps-its-sessions",
    rule: "3, eviction of clients: a revoked client goes on in no session it had",
    changes: [
      {
        file: CLIENT_TABLE,
        find: "this.#store.retire(client, timestampMs, false)",
        replace: "this.#store.retire(client, timestampMs, true)",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/grants.test.ts"],
  },
  {
    name: "all-give-way-at-once",
    rule: "3, eviction of clients: at most 1,000 in a batch",
    changes: [{ file: CLIENT_TABLE, find: "EVICTED_MAX = 1_000", replace: "EVICTED_MAX = 1_000_000" }],
    suite: "unit",
    tests: ["test/unit/service/grants.test.ts"],
  },
  {
    name: "limit-changed-at-level-0",
    rule: "9: what came with a later level is no statement before it is in force",
    changes: [
      {
        file: "server/service/settings.ts",
        find: "level: REPAIRS_LEVEL,",
        replace: "level: FOUNDING_LEVEL,",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/grants.test.ts"],
  },
  {
    name: "request-executed-twice",
    rule: "3: a sequence executed before gets its cached reply",
    changes: [
      {
        file: CLIENT_TABLE,
        find: "if (earlier) return { execute: false, answer: this.#again(earlier, request, instance) };",
        replace: "",
      },
    ],
    suite: "world",
  },
  {
    name: "acked-request-executed",
    rule: "3: a sequence below the base is never executed",
    changes: [
      {
        file: CLIENT_TABLE,
        find: 'if (request.sequence < session.base) return this.#final("ACKED", instance);',
        replace: "",
      },
    ],
    suite: "targeted",
  },
  {
    name: "cancelled-request-executed",
    rule: "3: a sequence cancelled by RESOLVE is never executed",
    changes: [
      {
        file: CLIENT_TABLE,
        find: "    this.#store.add(newExecuted(session, { ...fields, instance, index }));\n    this.#shrink(session);\n",
        replace: "",
      },
    ],
    suite: "world",
  },
  ...(["put", "delete"] as const).map(
    (write): Mutation => ({
      name: `answer-kept-after-a-${write}`,
      rule: "6: an answer that is kept is forgotten by whatever writes its key",
      changes: [
        {
          file: KV_STORE,
          find: WRITTEN,
          replace: `    if (${WRITTEN_BUT[write]}) this.#written(key);\n    if (value === null) {`,
        },
      ],
      suite: "unit",
      tests: ["test/unit/service/kv-service.test.ts"],
    }),
  ),
  {
    name: "read-by-weak-quorum",
    rule: "3: an unordered read needs Q equal results",
    changes: [
      {
        file: VERDICT,
        find: 'if (reply.status === "OK" && votes.count("OK", reply.resultDigest) >= need) {',
        replace: 'if (reply.status === "OK" && votes.count("OK", reply.resultDigest) >= view.weakQuorum) {',
      },
    ],
    suite: "targeted",
  },
  {
    name: "write-on-one-reply",
    rule: "3: an ordered request ends on Q equal results",
    changes: [
      {
        file: VERDICT,
        find: "return votes.count(status, reply.resultDigest) >= view.quorum ? resultOf(judge, reply) : WAIT;",
        replace: "return votes.count(status, reply.resultDigest) >= 1 ? resultOf(judge, reply) : WAIT;",
      },
    ],
    suite: "world",
  },
  {
    name: "every-read-counts-as-local",
    rule: "3: only a read that is marked as local is answered before the replica has heard the others",
    changes: [{ file: "server/requests/intake.ts", find: "request.ackedBelow === LOCAL_READ && ", replace: "" }],
    suite: "unit",
    tests: ["test/unit/requests/intake.test.ts"],
  },
  {
    name: "reads-right-after-start",
    rule: "3: after a start no read is answered before every journaled instance is executed",
    changes: [
      {
        file: DRIVER,
        find: "this.recovered && this.core.current && !this.core.ending",
        replace: "true",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/reads-after-start.test.ts"],
  },
  {
    name: "refused-request-proposed",
    rule: "4.2: what a replica's request verifier refuses does not get into its queue from its client",
    changes: [
      {
        file: "server/requests/intake.ts",
        find: "this.#parts.hooks.refusal(request) ?? ",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/system/clients/library.test.ts"],
  },
  {
    name: "refused-request-approved",
    rule: "4.2: a proposed request that the request verifier refuses is not proven here",
    changes: [
      {
        file: "server/requests/request-hooks.ts",
        find: 'return verdict !== "unproven" && this.refusal(request) !== null ? "unproven" : verdict;',
        replace: "return verdict;",
      },
    ],
    suite: "unit",
    tests: ["test/system/clients/library.test.ts"],
  },
  {
    name: "snapshot-without-its-end",
    rule: "6: a service's state in memory is installed whole or not at all",
    changes: [
      {
        file: "server/service/snapshotted.ts",
        find: "if (this.#length === 0) return;",
        replace: "if (this.#length >= 0) return;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/hooks.test.ts"],
  },
  {
    name: "forged-signature-admitted",
    rule: "2: a request counts only with its client's MAC or signature",
    changes: [
      {
        file: "server/requests/intake.ts",
        find: '        return reject("punish", "REQUEST_SIGNATURE");',
        replace: "        this.#admit({ connection, request, envelope, envelopeBytes });\n        return null;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/requests/intake.test.ts"],
  },
  {
    name: "outcomes-out-of-order",
    rule: "8: requests of one connection are judged in their order",
    changes: [
      {
        file: INTAKE_ORDER,
        find: "let head: Place | null = line.head;",
        replace: "let head: Place | null = place;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/requests/turns.test.ts"],
  },
  {
    name: "judged-after-the-end",
    rule: "8: what waits of a connection that was ended is let go",
    changes: [{ file: INTAKE_ORDER, find: "        this.#letGo(connection, next);\n        return;", replace: "" }],
    suite: "unit",
    tests: ["test/unit/requests/turns.test.ts"],
  },
  {
    name: "no-bound-per-client-in-intake",
    rule: "8: what waits to be judged is bounded per client",
    changes: [
      {
        file: INTAKE_ORDER,
        find: "return load.requests < INTAKE_REQUESTS_PER_CLIENT_MAX && load.bytes + bytes <= INTAKE_BYTES_PER_CLIENT_MAX;",
        replace: "return load.requests < INTAKE_REQUESTS_MAX && load.bytes + bytes <= INTAKE_BYTES_PER_CLIENT_MAX;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/requests/turns.test.ts"],
  },
  {
    name: "ended-sessions-push-out-living-ones",
    rule: "3, the end of a session: ended sessions go first",
    changes: [{ file: "server/service/client-table.ts", find: "if (ends) this.#store.end(own);", replace: "" }],
    suite: "unit",
    tests: ["test/unit/service/eviction.test.ts"],
  },
  {
    name: "finished-clients-push-out-living-ones",
    rule: "3, the end of a session: finished clients are evicted first",
    changes: [
      {
        file: "server/service/client-store.ts",
        find: "this.#finished.first ?? this.#byUse.first",
        replace: "this.#byUse.first",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/eviction.test.ts"],
  },
  {
    name: "ends-forgotten-at-a-restart",
    rule: "3, the end of a session: a restart changes nothing",
    changes: [
      {
        file: "server/service/client-store.ts",
        find: "if (session.lastInstance === ENDED) this.#countEnded(session);",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/eviction.test.ts", "test/unit/service/exactly-once.property.test.ts"],
  },
  {
    name: "sessions-end-below-level-6",
    rule: "3, the end of a session: from level 6 on",
    changes: [{ file: "server/service/client-table.ts", find: "this.#level() < HARDENING_LEVEL", replace: "false" }],
    suite: "unit",
    tests: ["test/unit/service/eviction.test.ts"],
  },
];
