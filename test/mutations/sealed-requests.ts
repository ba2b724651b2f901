/** Planted bugs in sealed requests at the client port (protocol section 2), and in the invitations that they carry (section 7). */
import type { Change, Mutation } from "./mutation.ts";

const ADMIN = "server/network/admin/admin.ts";
const QUEUE = "server/network/gateway/sealed-queue.ts";
const INVITATIONS = "server/membership/invitations.ts";
const REQUEST_TEST = "test/unit/network/gateway/sealed-requests.test.ts";
const QUEUE_TEST = "test/unit/network/gateway/sealed-queue.test.ts";
const INVITATION_TEST = "test/unit/membership/invitations.test.ts";

function unit(name: string, rule: string, test: string, change: Change): Mutation {
  return { name, rule, changes: [change], suite: "unit", tests: [test] };
}

export const SEALED_REQUEST_BUGS: readonly Mutation[] = [
  unit("client-port-counts-as-local", "2: a caller at the client port is never local", REQUEST_TEST, {
    file: ADMIN,
    find: "sealedAnswer(options, message, UNKNOWN_CALLER)",
    replace: 'sealedAnswer(options, message, "127.0.0.1")',
  }),
  unit("body-not-signed", "2: the signature of a sealed request covers its body", REQUEST_TEST, {
    file: "protocol/gateway/admin-request.ts",
    find: "writer.raw(request.body ?? EMPTY).finish()",
    replace: "writer.finish()",
  }),
  unit("sealed-requests-nest", "2: a sealed request cannot hold another", REQUEST_TEST, {
    file: ADMIN,
    find: " && access && !request.sealed)",
    replace: " && access)",
  }),
  unit("sealed-before-auth", "2: only an authenticated connection carries sealed requests", REQUEST_TEST, {
    file: "server/network/gateway/client-session.ts",
    find: "if (this.authenticated) this.#owner.sealed(this, frame);",
    replace: "if (frame) this.#owner.sealed(this, frame);",
  }),
  unit("sealed-not-negotiated", "2: a client sends SEALED only to a gateway with the capability", REQUEST_TEST, {
    file: "client/admin/member-line.ts",
    find: "else if (frame.sealedRequests)",
    replace: "else if (frame)",
  }),
  unit("sealed-without-limit", "2: at most two sealed requests wait on a connection", QUEUE_TEST, {
    file: QUEUE,
    find: "if (unanswered >= SEALED_PER_CONNECTION_MAX) return false;",
    replace: "",
  }),
  unit("sealed-answers-are-free", "2: the bytes of an answer count for the pace", QUEUE_TEST, {
    file: QUEUE,
    find: "this.#pay((message?.length ?? 0) / BYTES_PER_MS);",
    replace: "",
  }),
  unit("sealed-without-turns", "2: clients take turns with their sealed requests", QUEUE_TEST, {
    file: QUEUE,
    find: "    this.#waiting.delete(client);\n    if (rest.length > 0) this.#waiting.set(client, rest);",
    replace: "    if (rest.length > 0) this.#waiting.set(client, rest);\n    else this.#waiting.delete(client);",
  }),
  unit("sealed-queue-unbounded", "2: the sealed requests that wait are bounded", QUEUE_TEST, {
    file: QUEUE,
    find: "    this.#shed(own);\n",
    replace: "",
  }),
  unit("clients-crowd-out-an-administrator", "2: an administrator's sealed request wins a tie", QUEUE_TEST, {
    file: QUEUE,
    find: "administers ? 0.5 : 0",
    replace: "administers ? 0 : 0",
  }),
  unit("an-administrator-is-many-clients", "2: an administrator's signing key has one box key", REQUEST_TEST, {
    file: "server/network/gateway/client-session.ts",
    find: "clientOf.set(signer, client);",
    replace: "",
  }),
  unit("sealed-by-the-own-clock", "2: a sealed request has the time that the gateway told", REQUEST_TEST, {
    file: "client/admin/member-line.ts",
    find: "timeIn(crypto, cluster, nonce) ?? clock.wallMs()",
    replace: "clock.wallMs()",
  }),
  unit("sealed-for-the-far-future", "2: a client signs no time that is more than an hour ahead", REQUEST_TEST, {
    file: "client/admin/member-line.ts",
    find: "timeMs > clock.wallMs() + AHEAD_MS_MAX",
    replace: "false",
  }),
  unit("invitation-outlives-its-view", "7: the invitation of a proposal ends with its view", INVITATION_TEST, {
    file: INVITATIONS,
    find: "if ((view ?? digest) !== digest) this.#invited.delete(id);",
    replace: "",
  }),
  unit("void-invitation-posted-again", "7: the invitation of a proposal counts only in its view", INVITATION_TEST, {
    file: INVITATIONS,
    find: " || (invitation.view ?? view.digest) !== view.digest",
    replace: "",
  }),
];
