// Tier: component
/** The routes of a mirror, its HTTP server, and the commands that read from it. */
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { describe, expect, onTestFinished, test } from "vitest";
import { type PublicOptions, servePublic, TEXT } from "../../../../apps/mirror/public-server.ts";
import { answerOf } from "../../../../apps/mirror/routes.ts";
import { hex, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { parseReceipt, receiptText } from "../../../../protocol/proofs/receipt.ts";
import { SignedStore, site } from "../../../unit/apps/mirror/signed-store.ts";
import { kv, temporaryFolder } from "../../../unit/cli/streams.ts";
import { Notary, WRITER } from "../../../unit/protocol/proofs/notary.ts";

const SOON = { timeout: 60_000 };
const ENTRIES = { "pub/a": "1", "pub/a b": "<script>", "pub/\xff": "3" };

describe("the HTTP API of a mirror for the prefix pub/", () => {
  const store = new SignedStore(ENTRIES);
  const answer = store.mirror();

  test.each([
    ["a /get of an absent key", "/get?key=pub/none", 200],
    ["a /get with a base path, an escaped key and an unknown parameter", "/any/base/get?key=pub%2Fa&other=1", 200],
    ["a /range without bounds", "/range", 200],
    ["a /range with a very large limit", "/range?from=pub/b&limit=99999", 200],
    ["a raw /value of an absent key", "/value?key=pub/none", 404],
    ["a request for the root path", "/", 404],
    ["a route with a trailing slash", "/get/", 404],
    ["a /get without a key", "/get", 400],
    ["a /get whose key parameter has no value", "/get?key", 400],
    ["a /get whose key has a broken percent escape", "/get?key=pub/%f", 400],
    ["a /get with two keys", "/get?key=pub/a&key=pub/b", 400],
    ["a /get with a negative minimum revision", "/get?key=pub/a&min=-1", 400],
    ["a /range with a limit of 0", "/range?limit=0", 400],
    ["a /range whose start is after its end", "/range?from=pub/b&to=pub/a", 400],
    ["a /get of a key outside the prefix", "/get?key=private", 422],
    ["a raw /value of a key just outside the prefix", "/value?key=pub", 422],
    ["a /range that starts before the prefix", "/range?from=", 422],
    ["a /range that starts after the prefix", "/range?from=q", 422],
    ["a /range that ends after the prefix", "/range?to=q", 422],
  ])("answers %s (%s) with status %i", (_, target, status) => {
    expect(answer(target).status).toBe(status);
  });

  test("rejects keys and range bounds above 4 KiB", () => {
    for (const route of ["/get?key=", "/range?from="])
      expect(answer(`${route}pub/${"a".repeat(4_093)}`).status).toBe(400);
  });

  test("serves a raw value as application/octet-stream, never as HTML", () => {
    expect(answer("/value?key=pub/a+b")).toMatchObject({
      type: "application/octet-stream",
      body: Buffer.from("<script>"),
    });
    expect(latin1(answer("/value?key=pub/%Ff").body)).toBe("3");
  });

  test("responds in the canonical receipt format, even for an empty store", () => {
    for (const mirror of [answer, new SignedStore().mirror()]) {
      const receipt = new TextDecoder().decode(mirror("/range").body);
      expect(receiptText(parseReceipt(receipt))).toBe(receipt);
    }
  });

  test("allows caching until the next refresh, except for errors and answers older than the requested revision", () => {
    const served = { ...store.served({ timeMs: 0 }), everyMs: 3_600_000 };
    const kept = (target: string, everyMs = served.everyMs) => answerOf({ ...served, everyMs }, target).keepSeconds;
    for (const target of ["/get?key=pub/a&min=1", "/range", "/value?key=pub/none", "/views?min=0"]) {
      expect(Math.abs(kept(target) - 3_300), target).toBeLessThanOrEqual(300);
    }
    expect(kept("/range", 1)).toBe(1);
    const never = ["/get?key=pub/a&min=2", "/value?key=pub/none&min=2", "/views?min=1", "/health", "/get", "/"];
    expect(never.filter((target) => kept(target) > 0)).toEqual([]);
  });
});

describe("a mirror's HTTP server", () => {
  async function serving(options: Pick<PublicOptions, "answer"> & Partial<PublicOptions>) {
    const server = await servePublic({ host: "127.0.0.1", port: 0, onError: () => {}, warn: () => {}, ...options });
    onTestFinished(() => server.close());
    const send = (requests: string): Socket => {
      const socket = connect(Number(new URL(server.url).port), "127.0.0.1").on("error", () => {});
      onTestFinished(() => void socket.destroy());
      socket.write(requests);
      return socket;
    };
    return { url: server.url, send };
  }
  const request = (path: string, more = ""): string => `GET ${path} HTTP/1.1\r\nHost: a\r\n${more}\r\n`;
  const echo = (target: string) => ({ status: 200, type: TEXT, keepSeconds: 3, body: utf8(`<${target}>`) });

  test("serves GET, HEAD and OPTIONS to any origin, and rejects other methods", async () => {
    const { url } = await serving({ answer: echo });
    const ask = async (method: string) => {
      const response = await fetch(`${url}x`, { method });
      return { status: response.status, ...Object.fromEntries(response.headers), body: await response.text() };
    };
    const always = { "access-control-allow-origin": "*", "x-content-type-options": "nosniff" };
    const found = { status: 200, ...always, "cache-control": "public, max-age=3", "content-length": "4" };
    expect(await ask("GET")).toMatchObject({ ...found, body: "</x>" });
    expect(await ask("HEAD")).toMatchObject({ ...found, body: "" });
    expect(await ask("OPTIONS")).toMatchObject({ status: 204, ...always, "access-control-allow-headers": "*" });
    expect(await ask("PUT")).toMatchObject({ status: 405, allow: "GET, HEAD, OPTIONS", "cache-control": "no-store" });
  });

  test("survives a handler exception and a malformed request, and accepts the longest valid URL", async () => {
    const errors: unknown[] = [];
    const answer = (target: string) => (target === "/bad" ? JSON.parse("") : echo(target));
    const { url, send } = await serving({ answer, onError: (error) => errors.push(error) });
    expect([(await fetch(`${url}bad`)).status, errors.length]).toEqual([500, 1]);
    expect(await text(send("\x00\x01\r\n\r\n"))).toContain("400 Bad Request");
    expect((await fetch(`${url}range?from=${"%FF".repeat(4_096)}&to=${"%FF".repeat(4_096)}`)).status).toBe(200);
  });

  test("answers pipelined requests in order, and disconnects a client that floods it with them", async () => {
    let answers = 0;
    const { send } = await serving({ answer: (target) => ({ ...echo(target), keepSeconds: ++answers }) });
    const few = await text(send(request("/1") + request("/2") + request("/3", "Connection: close\r\n")));
    expect(few.match(/<.*?>/g)).toEqual(["</1>", "</2>", "</3>"]);
    await new Promise((resolve) => send(request("/").repeat(500)).resume().on("close", resolve));
    expect(answers).toBeLessThan(100);
  });

  test("disconnects the oldest slow reader when unsent responses exceed the memory limit", async () => {
    const body = Buffer.alloc(48 * 1024 * 1024);
    const { send } = await serving({
      answer: (target) => ({ ...echo(target), body }),
      unsentBytesMax: body.length + 999,
    });
    const received = async (socket: Socket): Promise<number> => {
      await new Promise((resolve) => socket.resume().on("close", resolve));
      return socket.bytesRead;
    };
    const sockets: Socket[] = [];
    for (const path of ["/old", "/new"]) {
      const socket = send(request(path, "Connection: close\r\n"));
      await once(socket, "readable");
      sockets.push(socket);
    }
    const [old = 0, young = 0] = await Promise.all(sockets.map(received));
    expect([old < body.length, young > body.length]).toEqual([true, true]);
  });

  test("does not starve the event loop: timers run between expensive responses", async () => {
    const events: string[] = [];
    const { send } = await serving({
      answer(target) {
        events.push("answer");
        setTimeout(() => events.push("timer"));
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 12);
        return echo(target);
      },
    });
    for (let reader = 0; reader < 5; reader++) send(request("/"));
    await expect.poll(() => events, SOON).toHaveLength(10);
    expect(events.join(" ")).not.toContain("answer answer");
  });
});

describe("the command line with mirrors", () => {
  /** A folder with nothing but the cluster file. */
  function reader({ file }: Notary) {
    const folder = temporaryFolder();
    onTestFinished(folder.remove);
    const path = folder.in("cluster.json");
    writeFileSync(path, JSON.stringify(file));
    return { views: `${path}.views`, run: (...args: string[]) => kv([...args, "--cluster", path, "--timeout", "1h"]) };
  }

  test("kv get and kv range read from a mirror with only the cluster file", async () => {
    const store = new SignedStore(ENTRIES);
    const { run, views } = reader(store.notary);
    const from = ["--mirror", (await site(store.mirror())).url, "--max-age", "1h"];
    expect(await run("get", "pub/a", ...from)).toEqual({ code: 0, out: "1\n", err: "" });
    expect(JSON.parse((await run("get", "pub/a", "-o", "json", ...from)).out)).toMatchObject({ writer: hex(WRITER) });
    for (const read of [
      ["get", "pub/a"],
      ["range", "--prefix", "pub/", "--limit", "1"],
    ])
      expect(JSON.parse((await run(...read, "-o", "json", ...from)).out)).toMatchObject({ leaseUnknown: true });
    expect(await run("get", "pub/b", ...from)).toEqual({ code: 1, out: "", err: "kv: not found: pub/b\n" });
    expect((await run("range", "--prefix", "pub/", "--limit", "2", ...from)).out).toBe("pub/a\t1\npub/a b\t<script>\n");
    expect((await run("range", "--prefix", "pub/a ", "--keys-only", ...from)).out).toBe("pub/a b\n");
    expect(await run("range", ...from)).toMatchObject({ code: 4, err: expect.stringContaining("[NOT_MIRRORED]") });
    expect(existsSync(views)).toBe(false);
  });

  test("kv get exits with 4 on an invalid proof and 3 on a stale one, unless another mirror answers correctly", async () => {
    const store = new SignedStore(ENTRIES);
    const { run } = reader(store.notary);
    const honest = store.mirror();
    const [liar, old, good] = [
      await site(() => honest("/get?key=pub/z")),
      await site(store.mirror({ timeMs: 1 })),
      await site(honest),
    ];
    const get = (...sites: { url: string }[]) =>
      run("get", "pub/a", "--max-age", "1h", ...sites.flatMap(({ url }) => ["--mirror", url]));
    expect(await get(liar)).toMatchObject({ code: 4, out: "", err: expect.stringContaining("[RECEIPT_INVALID]") });
    expect(await get(old)).toMatchObject({ code: 3, out: "", err: expect.stringContaining("[STALE]") });
    expect(await get(liar, good)).toMatchObject({
      code: 0,
      out: "1\n",
      err: expect.stringContaining(`warning: mirror ${liar.url}`),
    });
  });

  test("kv get saves new views next to the cluster file, and then rejects answers signed with replaced replica keys", async () => {
    const store = new SignedStore(ENTRIES);
    const { notary } = store;
    const { run, views } = reader(notary);
    const thief = await site(store.mirror());
    notary.change((view) => notary.world.rotating(view, 0), Date.now() - 3_600_000);
    const get = ({ url }: { url: string }) => run("get", "pub/a", "--max-age", "1h", "--mirror", url);
    expect((await get(await site(store.mirror()))).code).toBe(0);
    expect(hex(readFileSync(views))).toBe(hex(notary.views));
    expect(await get(thief)).toMatchObject({ code: 4, err: expect.stringContaining("after the end of view 0") });
    writeFileSync(views, "cut");
    expect(await get(thief)).toMatchObject({ code: 2, err: expect.stringContaining("damaged") });
  });

  test.each([
    ["--max-age without --mirror", "get a --max-age 5s", "need --mirror"],
    ["--revision together with --mirror", "get a --mirror http://127.0.0.1/ --revision 3", "cannot be used with"],
    ["--reverse together with --mirror", "range --mirror http://127.0.0.1/ --reverse", "cannot be used with"],
    ["a mirror URL without http://", "get a --mirror localhost:7300", "must start with http://"],
    ["kv mirror without --prefix", "mirror", "--prefix"],
    ["kv mirror --all without a client key file", "mirror --all --listen 127.0.0.1:0", "client.key does not exist"],
    ["a refresh interval that is not whole seconds", "mirror --prefix pub/ --every 1500ms", "whole seconds"],
    ["a --listen address without a host", "mirror --prefix pub/ --listen 7300", "127.0.0.1:7300"],
    ["kv mirror without a client key file", "mirror --prefix pub/ --listen 127.0.0.1:0", "client.key does not exist"],
  ])("exits with a usage error for %s (kv %s)", async (_, line, message) => {
    const ran = await reader(new Notary()).run(...line.split(" "));
    expect(ran).toMatchObject({ code: 2, err: expect.stringContaining(message) });
  });

  test("kv mirror reports a port in use, and refuses a cluster in crash mode", async () => {
    const listen = ["mirror", "--prefix", "pub/", "--listen", new URL((await site(() => undefined)).url).host];
    expect(await reader(new Notary()).run(...listen)).toMatchObject({
      code: 2,
      err: expect.stringContaining("[PORT_IN_USE]"),
    });
    const crash = await reader(new Notary({ n: 3, mode: "cft" })).run(...listen);
    expect(crash).toMatchObject({ code: 4, err: expect.stringContaining("crash mode has no mirrors") });
  });
});
