// Tier: slow-unit
/** A reader of slow mirrors, in fake time (protocol section 3, "Slow sources"). */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Mirror } from "../../../../client/proofs/mirror.ts";
import { MirrorOrder } from "../../../../client/proofs/mirror-order.ts";
import { SignedStore } from "../../apps/mirror/signed-store.ts";

const KEYS = Array.from({ length: 60 }, (_, at) => `pub/${100 + at}`);
type Serve = ReturnType<SignedStore["mirror"]>;

beforeEach(() => void vi.useFakeTimers({ toFake: ["performance"] }));
afterEach(() => void vi.useRealTimers().unstubAllGlobals());

const makeStore = (): SignedStore => new SignedStore(Object.fromEntries(KEYS.map((key) => [key, "v"])));

/** Answers with one key, after `ms`. */
function trickle(serve: Serve, ms: number): Serve {
  return (target) => {
    vi.advanceTimersByTime(ms);
    return serve(target.replace(/limit=\d+/, "limit=1"));
  };
}

/** Lists all keys. `asked` has the mirror's letter for each request. */
async function list(store: SignedStore, mirrors: Record<string, Serve>, pageSize = 0) {
  let asked = "";
  vi.stubGlobal("fetch", async (url: string) => {
    const { host } = new URL(url);
    asked += host;
    return new Response(new Uint8Array((mirrors[host] as Serve)(url).body));
  });
  const onLag = vi.fn();
  const urls = Object.keys(mirrors).map((host) => `http://${host}/`);
  const keys: string[] = [];
  const reader = new Mirror(store.notary.trust(), { urls, onLag });
  for await (const { key } of reader.range({ prefix: "pub/", pageSize })) keys.push(key);
  expect(keys).toEqual(KEYS);
  return { asked, lags: onLag.mock.calls };
}

test.each([
  [9_000, "ab", 8_999],
  [600, "aaaab", 2_396],
])("a reader leaves a mirror that sends one key every %d ms", async (ms, asked, lagMs) => {
  const store = makeStore();
  const mirrors = { a: trickle(store.mirror(), ms), b: store.mirror() };
  expect(await list(store, mirrors)).toEqual({ asked, lags: [[lagMs, "http://a/"]] });
});

test("a reader that asks for small pages stays with a distant mirror, and reports no lag", async () => {
  const store = makeStore();
  const mirrors = { a: trickle(store.mirror(), 600), b: store.mirror() };
  expect(await list(store, mirrors, 1)).toEqual({ asked: "a".repeat(60), lags: [] });
});

test("a reader on a slow link switches mirrors ever more rarely, and reports its lag", async () => {
  const store = makeStore();
  const slow = trickle(store.mirror(), 6_000);
  const { asked, lags } = await list(store, { a: slow, b: slow }, 1);
  expect(asked.match(/a+|b+/g)?.map(({ length }) => length)).toEqual([1, 10, 20, 29]);
  expect(lags).toHaveLength(60);
});

test.each([
  ["waits for another mirror to reach it", 9_000, /^a{4}b+$/],
  ["returns to it if the other mirror stays behind", Number.POSITIVE_INFINITY, /^a{4}b+a{56}$/],
])("a reader whose slow mirror has the newest head %s", async (_, behindMs, expected) => {
  const store = makeStore();
  const old = store.mirror();
  store.write({ other: "1" });
  const [fresh, freshAt] = [store.mirror(), performance.now() + behindMs];
  const b: Serve = (target) => (performance.now() < freshAt ? trickle(old, 4_000) : fresh)(target);
  expect((await list(store, { a: trickle(fresh, 600), b })).asked).toMatch(expected);
});

test.each([
  ["that it tries after one slow answer", ["a", "b"], 3_000, "abaaaa"],
  ["that comes first", ["b", "a"], 0, "bbbbaa"],
])("a reader whose caller gives up early leaves a hung mirror %s", async (_, hosts, firstMs, expected) => {
  const store = makeStore();
  let [asked, caller] = ["", new AbortController()];
  vi.stubGlobal("fetch", async (url: string) => {
    asked += new URL(url).host;
    if (asked === "a") vi.advanceTimersByTime(firstMs);
    if (asked.endsWith("a")) return new Response(new Uint8Array(store.mirror()(url).body));
    vi.advanceTimersByTime(500);
    caller.abort();
    throw caller.signal.reason;
  });
  const reader = new Mirror(store.notary.trust(), { urls: hosts.map((host) => `http://${host}/`) });
  while (asked.length < expected.length) {
    caller = new AbortController();
    await reader.get("pub/100", { signal: caller.signal }).catch(({ code }) => expect(code).toBe("ABORTED"));
  }
  expect(asked).toBe(expected);
});

test.each([
  [10, "b"],
  [9, "a"],
])("after mirror b fails with %d timely pages, and a is still slow, a reader asks %s", (count, first) => {
  const order = new MirrorOrder(["a", "b"], 10_000);
  const answer = (url: string, tookMs: number) => order.record(url, { order: order.urls, pages: 1, tookMs, now: 0 });
  answer("a", 9_000);
  for (let left = count; left > 0; left--) answer("b", 10);
  answer("a", 9_000);
  expect(order.urls[0]).toBe(first);
});

test.each([
  [80, "a"],
  [2_000, "b"],
])("after 30 reads from mirror a are cancelled together at %d ms, a reader asks %s", (now, first) => {
  const order = new MirrorOrder(["a", "b"], 10_000);
  const read = { order: order.urls, since: 0, now };
  for (let left = 30; left > 0; left--) order.recordAbort(read);
  expect(order.urls[0]).toBe(first);
});

test("a late answer to a concurrent read does not bring back a slow mirror", () => {
  const order = new MirrorOrder(["a", "b"], 10_000);
  const read = { order: order.urls, pages: 1, now: 0 };
  order.record("a", { ...read, tookMs: 9_000 });
  order.record("a", { ...read, tookMs: 1 });
  expect(order.urls).toEqual(["b", "a"]);
});
