/** Bugs between clients and replicas that simulated worlds must find by themselves, with no directed scenario. */
import type { Mutation } from "./mutation.ts";

const REQUESTS = "client/requests/requests.ts";

export const SIMULATED_CLIENT_BUGS: readonly Mutation[] = [
  {
    name: "silence-taken-for-not-executed",
    rule: "3: only reports prove that a write of an expired session was not executed",
    // The replicas and the SDK of level 5: no reports, and a write is sent again unless an answer came or a connection was lost.
    changes: [
      {
        file: "server/requests/replies.ts",
        find: 'if (reply.status === "SESSION_EXPIRED") {',
        replace: "if (false) {",
      },
      {
        file: REQUESTS,
        find: "  #armedAt = 0;\n  #timer",
        replace: "  #silent = true;\n  #reached = new Set();\n  #armedAt = 0;\n  #timer",
      },
      {
        file: REQUESTS,
        find: "    const entry = this.#table.find(reply);",
        replace: `const mute = ["SESSION_EXPIRED", "BUSY", "MUST_SIGN", "NEWER_VIEW", "REFUSED", "NOT_READY"];
          if (reply.kind !== "unordered" && !mute.includes(reply.status)) this.#silent = false;
          const entry = this.#table.find(reply);`,
      },
      {
        file: REQUESTS,
        find: "  connected(position: number): void {",
        replace: "connected(position) { this.#reached.add(position);",
      },
      {
        file: REQUESTS,
        find: "  disconnected(position: number): void {",
        replace: "disconnected(position) { if (this.#reached.has(position)) this.#silent = false;",
      },
      { file: REQUESTS, find: "if (!waits) this.#newSession", replace: "this.#newSession" },
      {
        file: REQUESTS,
        find: 'this.unexecuted.verdict(entry.sequence, this.#replicas.view) === "cleared"',
        replace: "this.#silent",
      },
      { file: REQUESTS, find: "    this.#expiredAt = null;", replace: "this.#silent = true; this.#reached.clear();" },
    ],
    suite: "world",
  },
];
