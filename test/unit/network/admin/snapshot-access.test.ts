/** Authorization and concurrency limit of snapshot reads over admin HTTP. */
import { expect, test } from "vitest";
import { type Digest, hex, textOf } from "../../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { type AdminRequest, authorizationText } from "../../../../protocol/gateway/admin-request.ts";
import type { Cluster } from "../../../../protocol/membership/cluster.ts";
import { decodeMessage } from "../../../../protocol/ordering/messages.ts";
import { ANSWERS_AT_ONCE, SnapshotAccess, type SnapshotSource } from "../../../../server/snapshot/access.ts";

const CLUSTER: Digest = "c".repeat(32);
const ROOT: Digest = "r".repeat(32);
const NOW_MS = 1_000_000;
const alice = newIdentity(nodeCrypto);
const mallory = newIdentity(nodeCrypto);
const place = { view: 0, regency: 0 };

function access(source: Partial<SnapshotSource> = {}, hasState = () => true): SnapshotAccess {
  const cluster = { id: CLUSTER } as unknown as Cluster;
  const mayRead = (client: string): boolean => client === clientIdOf(nodeCrypto, alice);
  const full: SnapshotSource = {
    offer: async () => null,
    manifest: async () => null,
    chunk: async (at, index) => ({ type: "CHUNK", ...place, ...at, index, chunk: new Uint8Array(3) }),
    history: async ({ from }) => ({ type: "HISTORY", ...place, from, previous: ROOT, batches: [], proof: null }),
    ...source,
  };
  return new SnapshotAccess({
    crypto: nodeCrypto,
    cluster,
    replica: 1,
    source: full,
    nowMs: () => NOW_MS,
    mayRead,
    hasState,
  });
}

function ask(
  target: SnapshotAccess,
  path: string,
  options: { signed?: Partial<AdminRequest>; as?: typeof alice; keys?: typeof alice; sealed?: boolean } = {},
) {
  const { as = alice, keys = as, sealed = true } = options;
  const usual = { cluster: CLUSTER, replica: 1, timestampMs: NOW_MS, path } as const;
  const request: AdminRequest = { ...usual, ...options.signed };
  const authorization = authorizationText(request, { keys, sign: nodeCrypto.signer(as.signSeed) });
  const [bare = "", query = ""] = path.split("?");
  return target.answer({ path: bare, query, authorization, sealed });
}

const CHUNK = `/snapshot/chunk?instance=5&root=${hex(ROOT)}&index=2`;
const LOG = "/snapshot/log?from=3&to=9";

test("the snapshot endpoint serves checkpoint chunks and log segments to an authorized client", async () => {
  const { status, body } = await ask(access(), CHUNK);
  expect(status).toBe(200);
  expect(decodeMessage(body)).toMatchObject({ type: "CHUNK", instance: 5, root: ROOT, index: 2 });
  expect(decodeMessage((await ask(access(), LOG)).body)).toMatchObject({
    type: "HISTORY",
    from: 3,
  });
});

test("a snapshot request without a valid signature of an authorized client gets 401 before anything is read", async () => {
  const never = access({ chunk: () => Promise.reject(new Error("read")) });
  const refused = [
    await never.answer({ path: "/snapshot/chunk", query: "", authorization: "", sealed: false }),
    await never.answer({ path: "/snapshot/chunk", query: "", authorization: "Bearer x", sealed: false }),
    await ask(never, CHUNK, { as: mallory }),
    await ask(never, CHUNK, { as: mallory, keys: alice }),
    await ask(never, CHUNK, { signed: { timestampMs: NOW_MS - 60_001 } }),
    await ask(never, CHUNK, { signed: { timestampMs: NOW_MS + 60_001 } }),
    await ask(never, CHUNK, { signed: { replica: 2 } }),
    await ask(never, CHUNK, { signed: { cluster: "d".repeat(32) } }),
    await ask(never, CHUNK, { sealed: false }),
    await ask(never, CHUNK, { signed: { path: "/snapshot/chunk" } }),
  ];
  expect(refused.map(({ status }) => status)).toEqual(refused.map(() => 401));
});

test("the snapshot endpoint answers 404 if it has no snapshot to offer, and 400 for a malformed query", async () => {
  expect((await ask(access(), "/snapshot/offer")).status).toBe(404);
  for (const query of ["", "?instance=x&root=00&index=1", `?instance=1&root=${hex(ROOT)}&index=-1`]) {
    expect((await ask(access(), `/snapshot/chunk${query}`)).status).toBe(400);
  }
});

test("the snapshot endpoint requests a new checkpoint only if the query has the parameter `fresh`", async () => {
  const asked: number[] = [];
  const offers = access({
    offer: async (rootsFrom) => {
      asked.push(rootsFrom);
      return null;
    },
  });
  await ask(offers, "/snapshot/offer");
  await ask(offers, "/snapshot/offer?fresh=77");
  expect(asked).toEqual([0, 77]);
});

test("snapshot requests beyond the concurrency limit get 503, and a failed request frees its slot", async () => {
  let fail: (error: Error) => void = () => {};
  const slow = access({
    manifest: () =>
      new Promise((_, reject) => {
        fail = reject;
      }),
  });
  const path = `/snapshot/manifest?instance=1&root=${hex(ROOT)}`;
  const waiting: Promise<unknown>[] = [];
  for (let count = 0; count < ANSWERS_AT_ONCE; count++) waiting.push(ask(slow, path));
  const busy = await ask(slow, LOG);
  expect([busy.status, textOf(busy.body)]).toEqual([503, "busy with other requests; try again\n"]);
  fail(new Error("disk"));
  await expect(waiting.at(-1)).rejects.toThrow("disk");
  expect((await ask(slow, LOG)).status).toBe(200);
});

test("the slow chunks of one backup leave room for a second backup and for an auditor", async () => {
  const reads: ((chunk: null) => void)[] = [];
  const slow = access({ chunk: () => new Promise((resolve) => reads.push(resolve)) });
  // The second round shows that the slots are freed.
  for (let round = 0; round < 2; round++) {
    const waiting = Array.from({ length: 2 * ANSWERS_AT_ONCE }, () => ask(slow, CHUNK));
    expect((await ask(slow, LOG)).status).toBe(200);
    expect((await ask(slow, CHUNK)).status).toBe(503);
    expect(reads).toHaveLength(waiting.length);
    for (const finish of reads.splice(0)) finish(null);
    await Promise.all(waiting);
  }
});

test("a replica without its state does not tell a client that it lacks a right", async () => {
  const answers = await Promise.all(
    [true, false].map((has) =>
      ask(
        access({}, () => has),
        CHUNK,
        { as: mallory },
      ),
    ),
  );
  expect(answers.map(({ status }) => status)).toEqual([401, 503]);
});
