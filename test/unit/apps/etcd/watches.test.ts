/** The etcd Watch service (docs/reference/etcd.md), over the real key-value service. */
import { expect, test } from "vitest";
import { connectedToService } from "../../client/real-store.ts";
import { type Answer, type ApiServer, base64, type Stream, startApiServer } from "./fixture.ts";

const ALL = { key: base64("\0"), range_end: base64("\0") };
const WATCH = "etcdserverpb.Watch/Watch";

async function put(apiServer: ApiServer, key: string, value: string): Promise<void> {
  await apiServer.call("etcdserverpb.KV/Put", { key: base64(key), value: base64(value) });
}

async function remove(apiServer: ApiServer, key: string): Promise<void> {
  await apiServer.call("etcdserverpb.KV/DeleteRange", { key: base64(key) });
}

const create = (stream: Stream, create_request: object): Promise<void> => stream.send({ create_request });

/** The events that a watch received, as text: `a=1@3` for a put at revision 3, and `a@4` for a deletion. */
function eventsOf({ answers }: Stream, id: number): string[] {
  const own = answers.filter(({ watch_id }) => watch_id === id);
  return own.flatMap(({ events }) =>
    events.map(({ type, kv }: Answer) => `${kv.key}${type === 0 ? `=${kv.value}` : ""}@${kv.mod_revision}`),
  );
}

test("etcd watches on one stream each receive events according to their own start revision and filters", async () => {
  const apiServer = await startApiServer();
  await put(apiServer, "a", "1");
  await put(apiServer, "b", "1");
  const stream = apiServer.stream(WATCH);
  await create(stream, { key: base64("a") });
  await create(stream, { ...ALL, start_revision: 2, watch_id: 7 });
  await create(stream, { ...ALL, start_revision: 5 });
  await create(stream, { ...ALL, filters: ["NOPUT"] });
  await create(stream, { ...ALL, filters: ["NODELETE"] });
  expect(stream.answers.filter(({ created }) => created)).toMatchObject([
    { watch_id: 0, header: { revision: 2 } },
    { watch_id: 7 },
    { watch_id: 1 },
    { watch_id: 2 },
    { watch_id: 3 },
  ]);
  await put(apiServer, "a", "2");
  await remove(apiServer, "a");
  await put(apiServer, "c", "3");
  await apiServer.clock.advance(200);
  expect(eventsOf(stream, 0)).toEqual(["a=2@3", "a@4"]);
  expect(eventsOf(stream, 7)).toEqual(["b=1@2", "a=2@3", "a@4", "c=3@5"]);
  expect(eventsOf(stream, 1)).toEqual(["c=3@5"]);
  expect(eventsOf(stream, 2)).toEqual(["a@4"]);
  expect(eventsOf(stream, 3)).toEqual(["a=2@3", "c=3@5"]);
  stream.cancel();
  await stream.ended;
});

test("etcd watch events include the previous entry with prev_kv", async () => {
  const apiServer = await startApiServer();
  const stream = apiServer.stream(WATCH);
  await create(stream, { ...ALL, prev_kv: true });
  await put(apiServer, "a", "1");
  await put(apiServer, "a", "2");
  await remove(apiServer, "a");
  await apiServer.clock.advance(200);
  const events = stream.answers.flatMap((answer) => answer.events);
  expect(events.map(({ prev_kv }) => prev_kv?.value)).toEqual([undefined, "1", "2"]);
  stream.cancel();
});

test("a cancelled etcd watch receives no more events", async () => {
  const apiServer = await startApiServer();
  const stream = apiServer.stream(WATCH);
  await create(stream, ALL);
  await create(stream, ALL);
  await stream.send({ cancel_request: { watch_id: 0 } });
  expect(stream.answers.at(-1)).toMatchObject({ watch_id: 0, canceled: true, compact_revision: 0 });
  await put(apiServer, "a", "1");
  await apiServer.clock.advance(200);
  expect(eventsOf(stream, 0)).toEqual([]);
  expect(eventsOf(stream, 1)).toEqual(["a=1@1"]);
  stream.cancel();
});

test("an etcd watch with a duplicate id, an empty range or a compacted revision is cancelled with etcd's reason", async () => {
  const apiServer = await startApiServer();
  for (const value of ["1", "2", "3", "4"]) await put(apiServer, "a", value);
  await apiServer.call("etcdserverpb.KV/Compact", { revision: 3 });
  const stream = apiServer.stream(WATCH);
  await create(stream, { ...ALL, watch_id: 5 });
  await create(stream, { ...ALL, watch_id: 5 });
  await create(stream, { key: base64("b"), range_end: base64("a") });
  await create(stream, { ...ALL, start_revision: -1 });
  await create(stream, { ...ALL, start_revision: 2 });
  const compacted = "etcdserver: mvcc: required revision has been compacted";
  const refused = { watch_id: -1, created: true, canceled: true };
  expect(stream.answers).toMatchObject([
    { watch_id: 5, created: true, canceled: false },
    { ...refused, cancel_reason: "mvcc: duplicate watch ID provided on the WatchStream" },
    { ...refused, cancel_reason: "mvcc: watcher range is empty" },
    { ...refused, cancel_reason: compacted },
    { watch_id: 0, created: true, canceled: false },
    { watch_id: 0, canceled: true, compact_revision: 3, cancel_reason: compacted },
  ]);
  stream.cancel();
});

test("an etcd watch gets a large revision in several responses only if it has the fragment option", async () => {
  const apiServer = await startApiServer();
  // Three previous values exceed the 1.5 MiB of one response, and two do not.
  for (const key of ["a", "b", "c"]) await put(apiServer, key, "x".repeat(700_000));
  const stream = apiServer.stream(WATCH);
  await create(stream, { ...ALL, prev_kv: true });
  await create(stream, { ...ALL, prev_kv: true, fragment: true });
  await apiServer.call("etcdserverpb.KV/DeleteRange", ALL);
  await apiServer.clock.advance(200);
  const sizes = (id: number) =>
    stream.answers
      .filter(({ watch_id, events }) => watch_id === id && events.length > 0)
      .map(({ events, fragment }) => [events.length, fragment]);
  expect(sizes(0)).toEqual([[3, false]]);
  expect(sizes(1)).toEqual([
    [2, true],
    [1, false],
  ]);
  for (const id of [0, 1]) expect(eventsOf(stream, id)).toEqual(["a@4", "b@4", "c@4"]);
  stream.cancel();
});

test.each([1, 2])(
  "an etcd watch's progress notification is never behind the last delivered event (watches on the stream: %i)",
  async (watches) => {
    const apiServer = await startApiServer();
    const stream = apiServer.stream(WATCH);
    for (const key of ["busy", "idle"].slice(0, watches)) await create(stream, { key: base64(key) });
    // A write is delivered between the request's read of the revision and its response.
    const { store } = apiServer;
    const history = store.history.bind(store);
    store.history = async (options) => {
      const result = await history(options);
      const delivered = eventsOf(stream, 0).length;
      await store.write({ type: "put", key: Buffer.from("busy"), value: Buffer.from("v"), ifRevision: null });
      while (eventsOf(stream, 0).length === delivered)
        await new Promise<void>((resolve) => apiServer.clock.after(1, resolve));
      return result;
    };
    await stream.send({ progress_request: {} });
    const own = stream.answers.filter(({ watch_id, created }) => watch_id !== 1 && !created);
    expect(own.map(({ header, events }) => `${events.length > 0 ? "event" : "progress"} ${header.revision}`)).toEqual([
      "event 1",
      "progress 1",
    ]);
    stream.cancel();
  },
);

test.each([
  ["KV/Range", { key: base64("a"), revision: 1 }],
  ["KV/Txn", { success: [{ request_range: { key: base64("a"), revision: 1 } }] }],
  ["Maintenance/HashKV", { revision: 1 }],
])("the etcd call %s fails if its revision is compacted while it is being read", async (name, request) => {
  const apiServer = await startApiServer();
  for (const value of ["1", "2", "3"]) await put(apiServer, "a", value);
  const { store } = apiServer;
  const read = store.read.bind(store);
  store.read = async (...given) => {
    store.read = read;
    const result = await read(...given);
    await store.compaction.compact(3);
    return result;
  };
  await expect(apiServer.call(`etcdserverpb.${name}`, request)).rejects.toThrow("compacted");
});

test("an etcd progress request is answered if it arrives while the newest event is being sent", async () => {
  const apiServer = await startApiServer();
  const stream = apiServer.stream(WATCH);
  await create(stream, ALL);
  const drain = stream.stall();
  await put(apiServer, "a", "1");
  await stream.send({ progress_request: {} });
  drain();
  await apiServer.clock.advance(30_000);
  await stream.send({ progress_request: {} });
  expect(stream.answers.filter(({ watch_id }) => watch_id === -1).map(({ header }) => header.revision)).toEqual([1, 1]);
  await put(apiServer, "a", "2");
  expect(eventsOf(stream, 0)).toEqual(["a=1@1", "a=2@2"]);
  stream.cancel();
});

test("an etcd watch gets no events of a cancelled watch with the same id", async () => {
  const apiServer = await startApiServer();
  for (const key of ["a", "b"]) await put(apiServer, key, "x".repeat(800_000));
  for (const key of ["a", "b"]) await remove(apiServer, key);
  const stream = apiServer.stream(WATCH);
  const drain = stream.stall();
  await create(stream, { ...ALL, watch_id: 5, start_revision: 3, prev_kv: true });
  await stream.send({ cancel_request: { watch_id: 5 } });
  await create(stream, { key: base64("c"), watch_id: 5 });
  drain();
  await put(apiServer, "c", "1");
  expect(eventsOf(stream, 5)).toEqual(["a@3", "c=1@5"]);
  stream.cancel();
});

test("an etcd watch is not ended by the compaction of a cancelled watch with the same id", async () => {
  const apiServer = await startApiServer();
  for (const value of ["1", "2", "3"]) await put(apiServer, "a", value);
  await apiServer.call("etcdserverpb.KV/Compact", { revision: 3 });
  const { store, clock } = apiServer;
  store.compaction.firstRevision = () => new Promise((resolve) => clock.after(1_000, () => resolve(3)));
  const stream = apiServer.stream(WATCH);
  await create(stream, { ...ALL, watch_id: 5, start_revision: 1 });
  await stream.send({ cancel_request: { watch_id: 5 } });
  await create(stream, { ...ALL, watch_id: 5 });
  await clock.advance(1_000);
  expect(stream.answers.map(({ canceled }) => canceled)).toEqual([false, true, false]);
  stream.cancel();
});

test("an etcd watch without a key watches the first possible key", async () => {
  const apiServer = await startApiServer();
  const stream = apiServer.stream(WATCH);
  await create(stream, { watch_id: 1 });
  await put(apiServer, "\0", "1");
  expect(eventsOf(stream, 1)).toEqual(["\0=1@1"]);
});

const progressOf = ({ answers }: Stream, id: number): number[] =>
  answers
    .filter(({ watch_id, created, events }) => watch_id === id && !created && events.length === 0)
    .map(({ header }) => header.revision);

test("an etcd watch without hasleader survives a progress request during an outage", async () => {
  const service = await connectedToService();
  const { cluster, clock } = service;
  const apiServer = await startApiServer([], service);
  const stream = apiServer.stream(WATCH);
  await create(stream, ALL);
  await put(apiServer, "a", "1");
  for (const replica of cluster.replicas) cluster.disconnect(Object.assign(replica, { down: true }));
  await stream.send({ progress_request: {} });
  await clock.advance(30_000);
  expect(await Promise.race([stream.ended, "open"])).toBe("open");
  for (const replica of cluster.replicas) replica.down = false;
  await clock.advance(30_000);
  expect(progressOf(stream, -1)).toEqual([1]);
  stream.cancel();
});

test("an etcd progress request that overlaps an earlier one reports the writes before it", async () => {
  const apiServer = await startApiServer();
  const { store } = apiServer;
  const stream = apiServer.stream(WATCH);
  await create(stream, ALL);
  await put(apiServer, "a", "1");
  const drain = stream.stall({ everyAnswer: true });
  await stream.send({ progress_request: {} });
  await put(apiServer, "a", "2");
  await stream.send({ progress_request: {} });
  drain();
  await apiServer.clock.advance(200);
  expect(progressOf(stream, -1)).toEqual([1, store.revision]);
  stream.cancel();
});

test("an etcd watch with progress_notify reports every 10 s while nobody writes", async () => {
  const apiServer = await startApiServer();
  await put(apiServer, "a", "1");
  const stream = apiServer.stream(WATCH);
  await create(stream, { ...ALL, progress_notify: true });
  await create(stream, ALL);
  await create(stream, { ...ALL, progress_notify: true, start_revision: 9 });
  await apiServer.clock.advance(20_000);
  expect([0, 1, 2].map((id) => progressOf(stream, id))).toEqual([[1, 1], [], []]);
  // The event replaces one report.
  await put(apiServer, "a", "2");
  await apiServer.clock.advance(20_000);
  expect(progressOf(stream, 0)).toEqual([1, 1, 2]);
  await stream.send({ cancel_request: { watch_id: 0 } });
  const { length } = stream.answers;
  await apiServer.clock.advance(20_000);
  expect(stream.answers).toHaveLength(length);
  stream.cancel();
});
