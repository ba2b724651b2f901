// Tier: component
/** The reader of mirrors, against honest and lying HTTP servers (protocol section 12, "Mirrors"). */
import { gzipSync } from "node:zlib";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Answer } from "../../../../apps/mirror/public-server.ts";
import {
  bytes,
  connectMirror,
  json,
  type MirrorFault,
  type MirrorOptions,
  verifyReceipt,
} from "../../../../client/index.ts";
import { ANSWER_BYTES_MAX } from "../../../../client/proofs/download.ts";
import { Mirror } from "../../../../client/proofs/mirror.ts";
import { MirrorAnswers } from "../../../../client/proofs/mirror-answers.ts";
import * as portable from "../../../../client/verify.ts";
import { bytesOf, hex, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { parseReceipt, type ReceiptParts, receiptText } from "../../../../protocol/proofs/receipt.ts";
import { rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { sampled } from "../../../support/soak.ts";
import { SignedStore, type Site, site } from "../../../unit/apps/mirror/signed-store.ts";
import { Notary, WRITER } from "../../../unit/protocol/proofs/notary.ts";

const HOUR_MS = 3_600_000;
const LONG_LIMITS = { timeoutMs: HOUR_MS, maxAgeMs: HOUR_MS };
const FOUR = { "pub/a": "1", "pub/b": "2", "pub/c": "3", "pub/d": "4" };

function readerOf(store: SignedStore, sites: readonly { url: string }[], more: Partial<MirrorOptions<string>> = {}) {
  return connectMirror({ cluster: store.notary.file, urls: sites.map(({ url }) => url), ...LONG_LIMITS, ...more });
}

async function keysOf(entries: AsyncIterable<{ key: string }>): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of entries) keys.push(key);
  return keys;
}

const partsOf = ({ body }: Answer): ReceiptParts => parseReceipt(new TextDecoder().decode(body));
const changed = (answer: Answer, change: Partial<ReceiptParts>) => ({
  status: 200,
  body: utf8(receiptText({ ...partsOf(answer), ...change })),
});
const fault = (code: string, reason?: string) => ({ code, ...(reason ? { detail: { reason } } : {}) });

/** Stubs `fetch` to answer without a socket, so that the request cannot time out. */
function answerAtOnce(answer: (target: string) => Answer): { url: string } {
  vi.stubGlobal("fetch", async (url: string) => new Response(new Uint8Array(answer(url).body)));
  onTestFinished(() => void vi.unstubAllGlobals());
  return { url: "http://127.0.0.1/" };
}

describe("a client that reads from an honest mirror", () => {
  test("skips or reports a value that it cannot decode, as the onInvalid option specifies", async () => {
    const store = new SignedStore({ ...FOUR, "pub/b": "{" });
    const reader = await readerOf(store, [await site(store.mirror())], { codec: json<string>() });
    expect(await keysOf(reader.range({ prefix: "pub/", limit: 2, onInvalid: "skip" }))).toEqual(["pub/a", "pub/c"]);
    const onInvalid = vi.fn();
    expect(await reader.get("pub/b", { onInvalid })).toBeNull();
    expect(onInvalid.mock.calls).toMatchObject([[{ key: "pub/b", writer: hex(WRITER) }]]);
    await expect(reader.page({ prefix: "pub/" })).rejects.toThrow(/^"pub\/b": .*client \w{8} wrote it; pass onInvalid/);
  });

  test("verifies a value with its writer and time, and the absence of a key", async () => {
    const store = new SignedStore(FOUR);
    store.write({ "pub/b": "two" });
    const reader = await readerOf(store, [await site(store.mirror())]);
    const timeMs = store.changes.at(-1)?.timeMs;
    const revisions = { createRevision: 1n, modRevision: 2n, version: 2n };
    const entry = await reader.get("pub/b");
    expect(entry).toEqual({
      key: "pub/b",
      keyBytes: utf8("pub/b"),
      value: "two",
      ...revisions,
      writer: hex(WRITER),
      timeMs,
    });
    expect(JSON.parse(JSON.stringify(entry))).toMatchObject({ modRevision: "2", writer: hex(WRITER) });
    for (const absent of ["pub/", "pub/bb", "pub/z"]) expect(await reader.get(absent)).toBeNull();
    expect(await reader.page({ key: "pub/z" })).toMatchObject({ entries: [], revision: 2n, signers: [0, 1, 2] });
  });

  test("verifies a range page by page", async () => {
    const store = new SignedStore(FOUR);
    const mirror = await site(store.mirror());
    const reader = await readerOf(store, [{ url: `${mirror.url}base/path` }]);
    expect(await keysOf(reader.range({ prefix: "pub/", pageSize: 3 }))).toEqual(Object.keys(FOUR));
    expect(mirror.asked).toEqual([
      "/base/path/range?from=pub/&to=pub0&limit=3",
      "/base/path/range?from=pub/d&to=pub0&limit=3",
    ]);
    expect(await keysOf(reader.range({ from: "pub/b", to: "pub/d" }))).toEqual(["pub/b", "pub/c"]);
    expect(await keysOf(reader.range({ prefix: "pub/", limit: 3, pageSize: 2 }))).toEqual(["pub/a", "pub/b", "pub/c"]);
    expect(await keysOf(reader.range({ prefix: "pub/x" }))).toEqual([]);
  });

  test("can read a mirrored prefix that has no keys, and a mirror of the whole store", async () => {
    const empty = new SignedStore({ other: "1" });
    expect(await (await readerOf(empty, [await site(empty.mirror())])).get("pub/a")).toBeNull();
    const whole = new SignedStore({ a: "1", "\xff\xff": "2" }, "");
    expect(await keysOf((await readerOf(whole, [await site(whole.mirror())])).range({}))).toHaveLength(2);
  });

  test("returns binary keys of the maximum length and values of the maximum size", async () => {
    const odd = `pub/${latin1(Uint8Array.from({ length: 4_092 }, (_, at) => at))}`;
    const large = "\xff".repeat(1536 * 1024);
    const store = new SignedStore({ [odd]: large, "pub/a b+c&d=%/..": large, "pub/e": "" });
    const { url } = await site(store.mirror());
    const reader = await connectMirror({ cluster: store.notary.file, urls: [url], codec: bytes, ...LONG_LIMITS });
    for (const key of [odd, "pub/a b+c&d=%/.."])
      expect((await reader.get(bytesOf(key)))?.value.length).toBe(large.length);
    expect(await keysOf(reader.range({ from: bytesOf(odd), to: "pub0" }))).toHaveLength(3);
    await expect((await readerOf(store, [{ url }])).get(bytesOf(odd))).rejects.toMatchObject(fault("DECODE_FAILED"));
  });

  test("fails with NOT_MIRRORED outside the mirrored prefix, and names that prefix", async () => {
    const store = new SignedStore(FOUR);
    const reader = await readerOf(store, [await site(store.mirror())]);
    const outside = { code: "NOT_MIRRORED", message: expect.stringContaining("begin with pub/") };
    await expect(reader.get("private")).rejects.toMatchObject(outside);
    await expect(reader.page({ from: "pub/a" })).rejects.toMatchObject({ code: "NOT_MIRRORED" });
  });

  test("works through the quorate/verify entry point, which exports only four names", async () => {
    expect(Object.keys(portable).sort()).toEqual(["QuorateError", "connectMirror", "enableJsonForms", "verifyReceipt"]);
    const store = new SignedStore(FOUR);
    const { url } = await site(store.mirror());
    const reader = await portable.connectMirror({
      cluster: JSON.stringify(store.notary.file),
      urls: [url],
      ...LONG_LIMITS,
    });
    expect((await reader.get("pub/c"))?.value).toBe("3");
  });

  test("checks the signatures of a Merkle tree head only once for several reads", async () => {
    const store = new SignedStore(FOUR);
    const trust = store.notary.trust();
    const verify = vi.fn(trust.crypto.verify);
    const urls = [(await site(store.mirror())).url];
    const reader = new Mirror({ ...trust, crypto: { ...trust.crypto, verify } }, { urls, ...LONG_LIMITS });
    for (const key of Object.keys(FOUR)) await reader.get(key);
    expect(verify).toHaveBeenCalledTimes(3);
  });
});

describe("a faulty or malicious mirror", () => {
  test("is tried last by the client if its DNS lookup is slow", async () => {
    const store = new SignedStore(FOUR);
    const [slow, other] = [await site(store.mirror()), await site(store.mirror())];
    const readWith = (hasSlowName: (url: string) => Promise<boolean>) =>
      new Mirror(store.notary.trust(), { urls: [slow.url, other.url], ...LONG_LIMITS }, hasSlowName).page({
        key: "pub/a",
      });
    expect(await readWith(async (url) => url === slow.url)).toMatchObject({ url: other.url });
    expect(slow.asked).toEqual([]);
    expect(await readWith(async () => true)).toMatchObject({ url: slow.url });
  });

  test("is skipped if it sends an error, a redirect or garbage, and the reader stays with the working mirror", async () => {
    const store = new SignedStore(FOUR);
    const honest = await site(store.mirror());
    const sites = [
      await site(() => ({ status: 503, body: utf8("\x1b[2Jbusy\nmore") })),
      await site((_, response) => void response.destroy()),
      await site((target, response) => void response.writeHead(302, { location: honest.url + target }).end()),
      await site(() => ({ status: 200, body: utf8("<html>Log in</html>") })),
    ];
    const faults: MirrorFault[] = [];
    const reader = await readerOf(store, [...sites, honest], { onFault: (one) => faults.push(one) });
    for (const key of ["pub/a", "pub/b"]) expect(await reader.get(key)).not.toBeNull();
    expect([...sites, honest].map(({ asked }) => asked.length)).toEqual([1, 1, 1, 1, 2]);
    expect(faults.map(({ message }) => message)).toEqual([
      'status 503, "\\u{1b}[2Jbusy"',
      expect.stringContaining("no answer"),
      expect.stringContaining("redirects"),
      expect.stringContaining("not a receipt"),
    ]);
    const none = (await readerOf(store, sites)).get("pub/a");
    await expect(none).rejects.toMatchObject({ code: "RECEIPT_INVALID", detail: { faults } });
  });

  test("cannot serve a signed state that is older than maxAgeMs or dated in the future", async () => {
    const store = new SignedStore(FOUR);
    const readAt = async (timeMs: number) =>
      (await readerOf(store, [await site(store.mirror({ timeMs }))])).get("pub/a");
    expect(await readAt(Date.now() - HOUR_MS / 2)).toMatchObject({ value: "1" });
    await expect(readAt(Date.now() - HOUR_MS - 1)).rejects.toMatchObject(fault("STALE", "TOO_OLD"));
    await expect(readAt(Date.now() + 2 * HOUR_MS)).rejects.toMatchObject(fault("STALE", "FUTURE"));
  });

  test("cannot serve a signed tree head older than maxAgeMs, even one that the reader has already verified", async () => {
    const store = new SignedStore(FOUR);
    const reader = await readerOf(store, [await site(store.mirror())]);
    await reader.get("pub/a");
    const later = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 2 * HOUR_MS);
    onTestFinished(() => later.mockRestore());
    await expect(reader.get("pub/a")).rejects.toMatchObject(fault("STALE", "TOO_OLD"));
  });

  test("cannot change a value or invent a key without the reader rejecting the proof", async () => {
    const store = new SignedStore(FOUR);
    const honest = store.mirror();
    const forger = new SignedStore({ ...FOUR, "pub/a": "9", "pub/new": "5" }).mirror();
    const liar = await site(honest);
    const reader = await readerOf(store, [liar]);
    await reader.get("pub/a");
    const rootOf = (target: string): string => /root \w+/.exec(partsOf(forger(target)).text)?.[0] ?? "";
    const lies: [string, Site["answer"]][] = [
      ["PROOF", (target) => changed(honest(target), { proof: partsOf(forger(target)).proof })],
      [
        "OTHER_CLUSTER",
        (target) =>
          changed(honest(target), {
            text: partsOf(honest(target)).text.replace(/cluster \w+/, `cluster ${"0".repeat(64)}`),
          }),
      ],
      ["QUORUM", store.mirror({ signers: [0, 1] })],
      [
        "SIGNATURE",
        (target) => {
          const text = partsOf(honest(target)).text.replace(/root \w+/, rootOf(target));
          return changed(honest(target), { text, proof: partsOf(forger(target)).proof });
        },
      ],
      ["FORM", (target) => changed(honest(target), { proof: null })],
      ["FORM", (target) => changed(honest(target), store.notary.sign(store.notary.keys({ timeMs: Date.now() })))],
    ];
    for (const [reason, lie] of lies) {
      liar.answer = lie;
      for (const key of ["pub/a", "pub/new"]) {
        await expect(reader.get(key), reason).rejects.toMatchObject(fault("RECEIPT_INVALID", reason));
      }
    }
  });

  test("cannot hide a key by sending the proof for a different query", async () => {
    const store = new SignedStore(FOUR);
    const honest = store.mirror();
    const liar = await site(honest);
    const reader = await readerOf(store, [liar]);
    for (const other of [
      "/get?key=pub/bb",
      "/get?key=pub/a",
      "/get?key=pub/z",
      "/range?from=pub/c",
      "/range?to=pub/a",
    ]) {
      liar.answer = () => honest(other);
      await expect(reader.get("pub/b"), other).rejects.toMatchObject(fault("RECEIPT_INVALID", "PROOF"));
    }
    liar.answer = () => honest("/range?from=pub/b");
    await expect(reader.page({ prefix: "pub/" })).rejects.toMatchObject(fault("RECEIPT_INVALID", "PROOF"));
    liar.answer = () => changed(honest("/range"), { proof: new Uint8Array(0) });
    await expect(reader.get("pub/b")).rejects.toMatchObject(fault("RECEIPT_INVALID", "PROOF"));
  });

  test("cannot hide a key by sending the signed tree head of a narrower prefix", async () => {
    const store = new SignedStore({ "pub/a": "1", "pub/b/1": "2", "pub/c": "3" }, "pub/b/");
    const honest = store.mirror();
    const reader = await readerOf(store, [await site(() => honest("/range"))]);
    for (const range of [{ from: "pub/a", to: "pub/b0" }, { from: "pub/b/", to: "pub/d" }, { from: "pub/b/" }]) {
      await expect(reader.page(range)).rejects.toMatchObject(fault("NOT_MIRRORED"));
    }
  });

  test("cannot truncate a range by sending short pages, or make the reader return more than its page limit", async () => {
    const store = new SignedStore(FOUR);
    const honest = store.mirror();
    const liar = await site((target) => honest(target.replace(/limit=\d+/, "limit=1")));
    const reader = await readerOf(store, [liar]);
    expect(await keysOf(reader.range({ prefix: "pub/" }))).toEqual(Object.keys(FOUR));
    liar.answer = (target) => honest(target.replace(/limit=\d+/, "limit=9"));
    expect((await reader.page({ prefix: "pub/", limit: 3 })).entries).toHaveLength(3);
    expect(await keysOf(reader.range({ prefix: "pub/", pageSize: 3 }))).toEqual(Object.keys(FOUR));
  });

  test("cannot roll the reader back to an older revision", async () => {
    const store = new SignedStore(FOUR);
    const old = store.mirror();
    store.write({ "pub/a": null });
    let answer = store.mirror();
    const reader = await readerOf(store, [answerAtOnce((target) => answer(target))], { timeoutMs: 50 });
    expect(await reader.get("pub/a")).toBeNull();
    answer = old;
    await expect(reader.get("pub/a")).rejects.toMatchObject(fault("STALE", "BEHIND"));
    const later = await readerOf(store, [answerAtOnce(old)], { timeoutMs: 50, minRevision: reader.revision });
    await expect(later.get("pub/a")).rejects.toMatchObject(fault("STALE", "BEHIND"));
  });

  test("cannot roll the reader back by delaying an old answer until after a newer one", async () => {
    const store = new SignedStore(FOUR);
    const old = store.mirror();
    store.write({ "pub/a": "new" });
    const newer = store.mirror();
    let release = (): void => {};
    const liar = await site((target, response) => {
      release = () => void response.end(old(target).body);
      liar.answer = newer;
      return undefined;
    });
    const reader = await readerOf(store, [liar]);
    const delayed = reader.get("pub/a");
    await expect.poll(() => liar.asked, { timeout: 60_000 }).toHaveLength(1);
    await reader.get("pub/b");
    release();
    expect(await delayed).toMatchObject({ value: "new" });
  });

  test("cannot raise the reader's minimum revision with an answer that the reader rejects", async () => {
    const store = new SignedStore(FOUR);
    const honest = await site(store.mirror());
    store.write({ "pub/a": "new" });
    const reader = await readerOf(store, [await site(store.mirror({ timeMs: 1 })), honest]);
    expect(await reader.get("pub/a")).toMatchObject({ value: "1" });
  });

  test("cannot change any byte of an answer or truncate it without detection", () => {
    const store = new SignedStore(FOUR);
    const { body } = store.mirror()("/get?key=pub/b");
    const answers = new MirrorAnswers(store.notary.trust(), { maxAgeMs: HOUR_MS, minRevision: 0 });
    const accept = (answer: Uint8Array) => answers.accept(answer, { range: rangeOfKey("pub/b"), minRevision: 0 });
    expect(accept(body).entries).toHaveLength(1);
    for (const [at, byte] of sampled(7, [...body.entries()])) {
      for (const other of [Uint8Array.from(body).fill(byte ^ 1, at, at + 1), body.subarray(0, at)]) {
        expect(() => accept(other), `byte ${at}`).toThrow(expect.objectContaining({ code: "RECEIPT_INVALID" }));
      }
    }
  });

  test("cannot stall the reader beyond its timeout or make it buffer more than 8 MiB", async () => {
    const store = new SignedStore(FOUR);
    const silent = await site(() => undefined);
    const stalling = await site((_, response) => void response.writeHead(200).write("quorate/"));
    for (const slow of [silent, stalling]) {
      const read = (await readerOf(store, [slow], { timeoutMs: 30 })).get("pub/a");
      await expect(read).rejects.toMatchObject({
        code: "MIRROR_UNAVAILABLE",
        message: expect.stringContaining("30 ms"),
      });
    }
    const stop = new AbortController();
    const aborted = (await readerOf(store, [await site(() => void stop.abort())])).get("pub/a", {
      signal: stop.signal,
    });
    await expect(aborted).rejects.toMatchObject(fault("ABORTED"));
    const zeros = Buffer.alloc(ANSWER_BYTES_MAX + 1);
    const endless = await site((_, response) => void response.writeHead(200).write(zeros));
    const packed = await site((_, out) => void out.writeHead(200, { "content-encoding": "gzip" }).end(gzipSync(zeros)));
    for (const large of [endless, packed]) {
      await expect((await readerOf(store, [large])).get("pub/a")).rejects.toThrow("more than 8388608 bytes");
    }
  });
});

describe("a client that reads from a mirror through an HTTP cache", () => {
  /** A cache that stores every cacheable answer forever. */
  function cacheOf(origin: () => (target: string) => Answer): (target: string) => Answer {
    const kept = new Map<string, Answer>();
    return (target) => {
      const answer = kept.get(target) ?? origin()(target);
      if (answer.keepSeconds > 0) kept.set(target, answer);
      return answer;
    };
  }

  test("retries until the answer reaches minRevision, even if the mirror receives the write late", async () => {
    const store = new SignedStore(FOUR);
    const old = store.mirror();
    const minRevision = store.write({ "pub/a": "new" });
    const newer = store.mirror();
    const cached = cacheOf(() => (cache.asked.length < 4 ? old : newer));
    const cache: Site = await site((target) =>
      cache.asked.length > 4 ? { status: 429, body: utf8("") } : cached(target),
    );
    const reader = await readerOf(store, [cache]);
    expect(await reader.get("pub/a")).toMatchObject({ value: "1" });
    expect(await reader.get("pub/a", { minRevision })).toMatchObject({ value: "new" });
    expect(cache.asked.slice(1)).toEqual(["/get?key=pub/a", "/get?key=pub/a&min=2", "/get?key=pub/a&min=2"]);
  });

  test("bypasses a cached answer that is older than maxAgeMs, even if nothing was written since", async () => {
    const store = new SignedStore(FOUR);
    let origin = store.mirror({ timeMs: 1 });
    const cached = cacheOf(() => origin);
    cached("/get?key=pub/a");
    origin = store.mirror();
    expect(await (await readerOf(store, [await site(cached)])).get("pub/a")).toMatchObject({ value: "1" });
  });
});

describe("a client that reads from a mirror across membership changes", () => {
  function rotate({ notary }: SignedStore, ids: readonly number[], timeMs = Date.now()): void {
    for (const id of ids) notary.change((view) => notary.world.rotating(view, id), timeMs);
  }

  test("fetches the views only when an answer is signed by an unknown view, and can pass them to another client", async () => {
    const store = new SignedStore(FOUR);
    const mirror = await site(store.mirror());
    const reader = await readerOf(store, [mirror]);
    await reader.get("pub/a");
    rotate(store, [0, 1]);
    mirror.answer = store.mirror();
    const { receipt } = await reader.page({ key: "pub/b" });
    await reader.get("pub/c");
    await (await readerOf(store, [mirror], { views: reader.views })).get("pub/d");
    expect(mirror.asked.filter((target) => target.startsWith("/views"))).toEqual(["/views?min=2"]);
    expect(verifyReceipt(receipt, { cluster: store.notary.file }).get("pub/b")).toMatchObject({ value: "2" });
  });

  test("rejects a chain of views that is forged, malformed or lacks the view that signed the answer", async () => {
    const store = new SignedStore(FOUR);
    const before = store.notary.views;
    rotate(store, [0]);
    const honest = store.mirror();
    const forged = Uint8Array.from(store.notary.views, (byte, at) =>
      at === store.notary.views.length - 1 ? byte ^ 1 : byte,
    );
    for (const [reason, body] of [
      ["LINK", forged],
      ["LINK", utf8("none")],
      ["UNKNOWN_VIEW", before],
    ] as const) {
      const liar = await site((target) => (target.startsWith("/views") ? { status: 200, body } : honest(target)));
      await expect((await readerOf(store, [liar])).get("pub/a")).rejects.toMatchObject(
        fault("RECEIPT_INVALID", reason),
      );
    }
  });

  test("rejects an answer signed by a quorum of a view that had already ended, even one that it verified earlier", async () => {
    const store = new SignedStore(FOUR);
    const thief = store.mirror();
    const mirror = await site(thief);
    const reader = await readerOf(store, [mirror]);
    await reader.get("pub/a");
    rotate(store, [0], Date.now() - HOUR_MS / 2);
    mirror.answer = store.mirror();
    await reader.get("pub/a");
    mirror.answer = thief;
    await expect(reader.get("pub/a")).rejects.toMatchObject(fault("RECEIPT_INVALID", "VIEW_ENDED"));
  });

  test("accepts an answer signed just before a view ended only while f+1 of its signers still have the same keys", async () => {
    const store = new SignedStore(FOUR);
    const old = answerAtOnce(store.mirror());
    const read = async () => (await readerOf(store, [old], { views: store.notary.views, timeoutMs: 50 })).get("pub/a");
    rotate(store, [0]);
    expect(await read()).toMatchObject({ value: "1" });
    rotate(store, [1]);
    await expect(read()).rejects.toMatchObject(fault("STALE", "OLD_VIEW"));
  });
});

describe("the client for mirrors", () => {
  const store = new SignedStore();

  test.each([
    ["an empty list of URLs", { urls: [] }],
    ["a single URL instead of a list", { urls: "http://127.0.0.1/" }],
    ["a URL with an IP address but no scheme", { urls: ["127.0.0.1:7300"] }],
    ["a URL with a host name but no scheme", { urls: ["localhost:7300"] }],
    ["a URL with a user name and password", { urls: ["http://user:secret@127.0.0.1/"] }],
    ["a URL with a query string", { urls: ["http://127.0.0.1/?a=b"] }],
    ["a maxAgeMs of NaN", { maxAgeMs: Number.NaN }],
    ["a maxAgeMs that is a string", { maxAgeMs: "60s" }],
    ["a timeoutMs of 0", { timeoutMs: 0 }],
    ["a minRevision that is not a bigint", { minRevision: 5 }],
    ["an unknown option", { maxAge: 5 }],
  ])("fails to connect with INVALID_ARGUMENT if given %s", async (_, wrong) => {
    const connecting = readerOf(store, [{ url: "http://127.0.0.1/" }], wrong as object);
    await expect(connecting).rejects.toMatchObject(fault("INVALID_ARGUMENT"));
  });

  test.each([
    ["both a key and a prefix", { key: "pub/a", prefix: "pub/" }],
    ["an empty range", { from: "pub/b", to: "pub/b" }],
    ["a past revision", { prefix: "pub/", revision: 3n }],
    ["a negative limit", { prefix: "pub/", limit: -1 }],
    ["a continuation token outside the prefix", { prefix: "pub/", continuation: "=61" }],
  ])("rejects a page read with %s, without sending a request", async (_, wrong) => {
    const mirror = await site(() => undefined);
    await expect((await readerOf(store, [mirror])).page(wrong)).rejects.toMatchObject(fault("INVALID_ARGUMENT"));
    expect(mirror.asked).toEqual([]);
  });

  test("refuses to connect for a cluster in crash mode", async () => {
    const { file } = new Notary({ n: 3, mode: "cft" });
    await expect(connectMirror({ cluster: file, urls: ["http://127.0.0.1/"] })).rejects.toThrow("crash mode");
  });
});
