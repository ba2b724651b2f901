/** Planted bugs in the gateway's thread (protocol section 8, decision 077). */
import type { Mutation } from "./mutation.ts";

const OUTBOX = "server/network/gateway/thread/outbox.ts";
const RELAY = "server/network/gateway/thread/relay.ts";
const TESTS = ["test/unit/network/gateway/gateway-thread.test.ts"];

export const GATEWAY_THREAD_BUGS: readonly Mutation[] = [
  {
    name: "thread-does-not-wait-for-the-loop",
    rule: "8: the event loop gets one message with events in each turn",
    changes: [{ file: OUTBOX, find: "Atomics.compareExchange(this.#loop, 0, LOOP.ready, LOOP.busy);", replace: "" }],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "thread-collects-without-limit",
    rule: "8: the frames that wait for the event loop are bounded",
    changes: [{ file: OUTBOX, find: "|| this.#count >= WAITING_RECORDS_MAX", replace: "" }],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "thread-takes-no-orders-while-it-reads",
    rule: "8: a client with many frames does not delay the replies of others",
    changes: [{ file: RELAY, find: "this.#takeOrders();", replace: "void 0;" }],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "thread-sends-plain-frames",
    rule: "2: every frame after the handshake is encrypted",
    changes: [{ file: RELAY, find: "this.cipher?.seal(frame) ?? keepable(frame)", replace: "keepable(frame)" }],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "thread-passes-changed-frames",
    rule: "2: a changed frame ends the connection",
    changes: [
      {
        file: RELAY,
        find: "payloadOf(this.cipher.open(bytes));",
        replace: "payloadOf(this.cipher.open(bytes)) ?? bytes;",
      },
    ],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "thread-forgets-slow-readers",
    rule: "8: bytes count as unread only until the system has taken them",
    changes: [{ file: RELAY, find: "this.#relay.slow(this);", replace: "void 0;" }],
    suite: "unit",
    tests: TESTS,
  },
];
