/** Planted bugs that the search for two holders must find from random actions. */
import type { Mutation } from "../mutation.ts";

export const BUGS: readonly Mutation[] = [
  {
    name: "search-late-release-ends-a-later-holding",
    breaks: "safety",
    rule: "store.md, locks, invariant 5: a release deletes only a key that was not taken again since",
    search: "locks",
    file: "apps/etcd/queue-writes.ts",
    find: "if (named.length === 0) return",
    replace: "if (named.length >= 0) return",
  },
  {
    name: "search-late-revocation-ends-a-later-lease",
    breaks: "safety",
    rule: "store.md, locks, invariant 6: a revocation ends no holding of a later lease with the same id",
    search: "locks",
    foundBy: "test/unit/apps/etcd/late-releases.test.ts",
    file: "server/service/store/leases.ts",
    find: "if (mayHoldLock) refuse(",
    replace: "if (false) refuse(",
  },
  {
    name: "search-rewrite-takes-a-key-out-of-its-queue",
    breaks: "safety",
    rule: "store.md, locks, invariant 1: a key is queued for its whole life, or never",
    search: "locks",
    file: "server/service/kv-service.ts",
    find: "this.#leases.checkQueues(writes);",
    replace: "",
  },
  {
    name: "search-waiter-misses-the-loss-of-a-lease",
    breaks: "availability",
    rule: "store.md, locks, invariant 3: a waiter reads the queue again when the key before its own loses its lease",
    search: "locks",
    file: "client/locking/wait-until-deleted.ts",
    find: "puts: lease !== undefined,",
    replace: "puts: false,",
  },
];
