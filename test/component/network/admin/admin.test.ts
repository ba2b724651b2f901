// Tier: component
/** The admin port (server/network/admin/admin.ts). */
import { once } from "node:events";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { connect, type Socket } from "node:net";
import { buffer, text } from "node:stream/consumers";
import { setImmediate as nextIteration } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { adminGet } from "../../../../admin/members/admin-port.ts";
import { type Digest, sameBytes } from "../../../../protocol/base/bytes.ts";
import { type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { authorizationText } from "../../../../protocol/gateway/admin-request.ts";
import { sealRequest } from "../../../../protocol/gateway/sealed-request.ts";
import { type Admin, type AdminRoutes, type Health, openAdmin } from "../../../../server/network/admin/admin.ts";
import { AdminAccess, type AdminAccessOptions } from "../../../../server/network/admin/admin-access.ts";
import { freeBasePort } from "../../../support/ports.ts";
import { until } from "../links/tcp-harness.ts";

/** A generous timeout for quick operations, because the machine may stall. */
const TIMEOUT_MS = 20_000;
const GOOD: Health = { ok: true, checks: [{ name: "journal", ok: true, detail: "synced" }] };
const BAD: Health = {
  ok: false,
  checks: [
    { name: "journal", ok: true },
    { name: "quorum", ok: false, detail: "2 of 4 connected" },
  ],
};

describe("a replica's admin HTTP port", () => {
  let admin: Admin;
  let health: Health;
  let metrics: () => Promise<string>;
  let errors: unknown[];

  beforeEach(async () => {
    health = GOOD;
    metrics = async () => "quorate_view 0\n";
    errors = [];
    const routes: AdminRoutes = {
      livez: () => ({ ok: true, checks: [] }),
      readyz: () => health,
      metrics: () => metrics(),
      status: async () => ({ replica: 1, decided: 5 }),
    };
    const listen = { host: "127.0.0.1", port: 0 };
    admin = await openAdmin({ access: null, listen, routes, onError: (error) => errors.push(error) });
  });
  afterEach(() => admin.close());

  const get = async (path: string, method = "GET") => {
    const response = await fetch(`http://127.0.0.1:${admin.port}${path}`, { method });
    return { response, status: response.status, text: await response.text() };
  };

  test("answers health checks with 200 when healthy, and lists every check with ?verbose", async () => {
    for (const path of ["/livez", "/readyz", "/health"]) {
      expect(await get(path)).toMatchObject({ status: 200, text: "ok\n" });
    }
    expect((await get("/readyz?verbose")).text).toBe("[+]journal ok\n    synced\nreadyz passed\n");
  });

  test("answers /readyz and /health with 503 and the failed checks if not ready, but /livez with 200", async () => {
    health = BAD;
    const failed = "[-]quorum failed\n    2 of 4 connected\nreadyz failed\n";
    expect(await get("/readyz")).toMatchObject({ status: 503, text: failed });
    expect(await get("/health")).toMatchObject({ status: 503, text: failed });
    expect(await get("/readyz?verbose")).toMatchObject({ status: 503, text: `[+]journal ok\n${failed}` });
    expect((await get("/livez")).status).toBe(200);
  });

  test("answers HEAD like GET, without the body", async () => {
    const head = await get("/livez", "HEAD");
    expect(head).toMatchObject({ status: 200, text: "" });
    expect(head.response.headers.get("content-length")).toBe("3");
    health = BAD;
    expect(await get("/readyz", "HEAD")).toMatchObject({ status: 503, text: "" });
    expect((await get("/livez")).text).toBe("ok\n");
  });

  test("serves metrics as text and status as JSON, both uncacheable", async () => {
    const metricsAnswer = await get("/metrics");
    expect(metricsAnswer.text).toBe("quorate_view 0\n");
    expect(metricsAnswer.response.headers.get("content-type")).toBe("text/plain; version=0.0.4; charset=utf-8");
    const status = await get("/status");
    expect(JSON.parse(status.text)).toEqual({ replica: 1, decided: 5 });
    expect(status.response.headers.get("content-type")).toBe("application/json; charset=utf-8");
    for (const { response } of [metricsAnswer, status]) {
      expect(response.headers.get("cache-control")).toBe("no-store");
    }
  });

  test("returns 404 for unknown paths and 405 for unsupported methods", async () => {
    for (const path of ["/", "/livez/", "/readyz/x", "/metrics%20", "/__proto__"]) {
      expect((await get(path)).status, path).toBe(404);
    }
    for (const method of ["POST", "PUT", "DELETE", "OPTIONS"]) {
      const { status, response } = await get("/status", method);
      expect([status, response.headers.get("allow")]).toEqual([405, "GET, HEAD"]);
    }
  });

  test("relays the snapshot handler's bytes and status, and returns 404 without a handler", async () => {
    expect((await get("/snapshot/offer")).status).toBe(404);
    await admin.close();
    const body = Uint8Array.from({ length: 3_000_000 }, (_, index) => index);
    const asked: object[] = [];
    let status: 200 | 401 | 503 = 200;
    const routes: AdminRoutes = {
      livez: () => GOOD,
      readyz: () => GOOD,
      metrics,
      status: async () => ({}),
      async snapshot(request) {
        const { path, query, authorization } = request;
        asked.push({ path, query, authorization });
        return { status, body };
      },
    };
    admin = await openAdmin({ access: null, listen: { host: "127.0.0.1", port: 0 }, routes });
    const url = `http://127.0.0.1:${admin.port}/snapshot/chunk`;
    const response = await fetch(`${url}?instance=1&root=00&index=2`, { headers: { authorization: "Quorate x" } });
    expect(response.headers.get("content-type")).toBe("application/octet-stream");
    expect(Buffer.compare(Buffer.from(await response.arrayBuffer()), body)).toBe(0);
    await get("/snapshot/offer");
    expect(asked).toEqual([
      { path: "/snapshot/chunk", query: "instance=1&root=00&index=2", authorization: "Quorate x" },
      { path: "/snapshot/offer", query: "", authorization: "" },
    ]);
    status = 401;
    expect((await get("/snapshot/log")).response.headers.get("www-authenticate")).toBe("Quorate");
    status = 503;
    expect((await get("/snapshot/manifest")).response.headers.get("retry-after")).toBe("1");
    for (const path of ["/snapshot", "/snapshot/", "/snapshot/other"]) expect((await get(path)).status).toBe(404);
    const refused = await get("/snapshot/offer", "POST");
    expect([refused.status, refused.response.headers.get("allow")]).toEqual([405, "GET"]);
  });

  describe("with access rules", () => {
    const [replica, client, stranger] = [1, 2, 3].map(() => newIdentity(nodeCrypto)) as [Identity, Identity, Identity];
    const cluster: Digest = "c".repeat(32);
    const address = { id: 1, host: "127.0.0.1", boxKey: replica.boxKey };

    async function openWith(rules: Partial<AdminAccessOptions>, remote?: string): Promise<void> {
      await admin.close();
      const access = new AdminAccess({
        crypto: nodeCrypto,
        cluster,
        replica: 1,
        keys: () => replica,
        nowMs: Date.now,
        access: "local",
        token: null,
        knows: ({ signKey }) => sameBytes(signKey, client.signKey),
        ...rules,
      });
      if (remote !== undefined) fakeRemoteAddress(access, remote);
      const routes: AdminRoutes = {
        livez: () => GOOD,
        readyz: () => GOOD,
        metrics,
        status: async () => ({ replica: 1 }),
        snapshot: async () => ({ status: 200, body: new Uint8Array(3_000_000).fill(7) }),
      };
      admin = await openAdmin({ listen: { host: "127.0.0.1", port: 0 }, routes, access });
    }

    /** Makes every request appear to come from `remote`. */
    function fakeRemoteAddress(access: AdminAccess, remote: string): void {
      const status = access.refusesStatus.bind(access);
      const snapshot = access.refusesSnapshot.bind(access);
      access.refusesStatus = (request) => status({ ...request, remote });
      access.refusesSnapshot = (request) => snapshot({ ...request, remote });
    }

    const asked = (path: string, as: Identity | null, secret = false) =>
      adminGet({ ...address, adminPort: admin.port }, path, {
        asker: as && { cluster, keys: as, sign: nodeCrypto.signer(as.signSeed) },
        secret,
        timeoutMs: TIMEOUT_MS,
        bytesMax: 4_000_000,
      });

    test("lets local requests read status and metrics without a key", async () => {
      await openWith({});
      for (const path of ["/status", "/metrics"]) expect((await get(path)).status).toBe(200);
    });

    /** `fetch` cannot set Host. */
    async function send(path: string, headers: Record<string, string>, body?: Uint8Array) {
      const method = body ? "POST" : "GET";
      const request = httpRequest({ host: "127.0.0.1", port: admin.port, path, method, headers }).end(body);
      const [response] = (await once(request, "response")) as [IncomingMessage];
      return { status: response.statusCode, body: await buffer(response) };
    }
    const FOREIGN = { host: "page.example:7002" };

    test("refuses the status, the metrics and the cluster file to a local caller with a foreign Host, and says why", async () => {
      await openWith({ hostNames: () => ["kv.example"] });
      for (const path of ["/status", "/metrics", "/cluster.json"]) {
        const { status, body } = await send(path, FOREIGN);
        expect([status, String(body)]).toEqual([403, expect.stringMatching(/Host header .* use an IP address/)]);
        for (const host of ["localhost:1", "kv.example"]) expect((await send(path, { host })).status).toBe(200);
      }
    });

    test("ignores Host for health checks, with the token, and if access is open to all", async () => {
      await openWith({ token: "0123456789abcdef" });
      for (const path of ["/livez", "/readyz", "/health"]) expect((await send(path, FOREIGN)).status).toBe(200);
      for (const path of ["/status", "/metrics"])
        expect((await send(path, { ...FOREIGN, authorization: "Bearer 0123456789abcdef" })).status).toBe(200);
      await openWith({ access: "all" });
      expect((await send("/status", FOREIGN)).status).toBe(200);
    });

    test("refuses a wrong token from a local caller too", async () => {
      await openWith({ token: "0123456789abcdef" });
      expect((await send("/status", { authorization: "Bearer wrong" })).status).toBe(403);
      expect((await send("/status", {})).status).toBe(200);
    });

    test("fails a health check that is meant for another replica or cluster", async () => {
      await openWith({});
      const own = Buffer.from(cluster, "latin1").toString("hex");
      const statusFor = async (meant: string) => (await get(`/readyz?replica=${meant}`)).status;
      expect(await Promise.all([`${own}.1`, `${own}.2`, "00.1"].map(statusFor))).toEqual([200, 409, 409]);
    });

    test("answers a local request without Host", async () => {
      await openWith({});
      const socket = connect({ host: "127.0.0.1", port: admin.port });
      expect(await text(socket.end("GET /status HTTP/1.0\r\n\r\n"))).toContain("200 OK");
    });

    test("does not make a remote caller local because of its Host", async () => {
      await openWith({}, "10.0.0.9");
      expect((await send("/status", { host: "localhost" })).status).toBe(403);
    });

    test("requires a known key for an encrypted request with a foreign Host", async () => {
      await openWith({});
      const statusOf = async (keys: Identity): Promise<number | undefined> => {
        const request = { cluster, replica: 1, timestampMs: Date.now(), method: "SEALED", path: "/status" } as const;
        const authorization = authorizationText(request, { keys, sign: nodeCrypto.signer(keys.signSeed) });
        const to = { cluster, replica: 1, boxKey: replica.boxKey };
        const sealed = sealRequest(nodeCrypto, to, { path: "/status", authorization });
        return sealed.open((await send("/sealed", FOREIGN, sealed.message)).body)?.status;
      };
      expect([await statusOf(stranger), await statusOf(client)]).toEqual([403, 200]);
    });

    test("does not treat requests forwarded by a local proxy as local", async () => {
      await openWith({});
      for (const name of ["forwarded", "x-forwarded-for", "x-real-ip"]) {
        const answer = await fetch(`http://127.0.0.1:${admin.port}/status`, { headers: { [name]: "192.0.2.9" } });
        expect(answer.status, name).toBe(403);
      }
    });

    test("requires a known client key or the bearer token for remote requests, except health checks", async () => {
      await openWith({ token: "0123456789abcdef" }, "10.0.0.9");
      for (const path of ["/livez", "/readyz", "/health"]) expect((await get(path)).status).toBe(200);
      for (const path of ["/status", "/metrics", "/snapshot/offer"]) expect((await get(path)).status).toBe(403);
      const url = `http://127.0.0.1:${admin.port}/metrics`;
      const monitor = (token: string) => fetch(url, { headers: { authorization: `Bearer ${token}` } });
      expect((await monitor("0123456789abcdef")).status).toBe(200);
      expect((await monitor("0123456789abcdeg")).status).toBe(403);
      const status = await asked("/status", client);
      expect(status.problem === null && JSON.parse(Buffer.from(status.bytes).toString())).toEqual({ replica: 1 });
      expect(await asked("/status", stranger)).toMatchObject({ status: 403 });
      expect(await asked("/status", null)).toMatchObject({ status: 403 });
    });

    test.each(["127.0.0.1", "10.0.0.9"])("sends a snapshot to %s only encrypted", async (remote) => {
      await openWith({ access: "all" }, remote);
      const chunk = await asked("/snapshot/chunk?index=1", client, true);
      expect(chunk.problem === null && chunk.bytes.length).toBe(3_000_000);
      expect((await get("/snapshot/chunk?index=1")).status).toBe(403);
    });

    test("gets no plaintext request from the client if it claims not to know encrypted ones", async () => {
      await admin.close();
      const snapshot = vi.fn();
      const routes = { livez: () => GOOD, readyz: () => GOOD, metrics, status: async () => ({}), snapshot };
      admin = await openAdmin({ access: null, listen: { host: "127.0.0.1", port: 0 }, routes });
      expect(await asked("/snapshot/offer", client, true)).toMatchObject({ status: 404 });
      expect(snapshot).not.toHaveBeenCalled();
    });

    test("rejects encrypted requests that are malformed, altered or meant for another replica", async () => {
      await openWith({});
      const post = (body: Uint8Array) =>
        fetch(`http://127.0.0.1:${admin.port}/sealed`, { method: "POST", body }).then(({ status }) => status);
      const request = { path: "/status", authorization: "" };
      const to = { cluster, replica: 1, boxKey: replica.boxKey };
      const { message } = sealRequest(nodeCrypto, to, request);
      const changed = message.map((byte, index) => (index === 40 ? byte ^ 1 : byte));
      const other = sealRequest(nodeCrypto, { ...to, replica: 2 }, request).message;
      const wrong = [new Uint8Array(0), new Uint8Array(64), message.subarray(0, 50), changed, other];
      for (const body of wrong) expect(await post(body)).toBe(400);
      expect(await post(message)).toBe(200);
      expect((await get("/sealed")).status).toBe(405);
    });
  });

  test("returns 500 without details when a route throws, and passes the error to onError", async () => {
    metrics = () => Promise.reject(new Error("secret detail"));
    const answer = await get("/metrics");
    expect(answer.status).toBe(500);
    expect(answer.text).not.toContain("secret");
    expect(errors).toMatchObject([{ message: "secret detail" }]);
    expect((await get("/livez")).status).toBe(200);
  });

  test("keeps serving when a client disconnects before its response", async () => {
    let answer: (text: string) => void = () => undefined;
    let asked: () => void = () => undefined;
    const waiting = new Promise<void>((resolve) => {
      asked = resolve;
    });
    metrics = () => {
      asked();
      return new Promise((resolve) => {
        answer = resolve;
      });
    };
    const request = httpRequest({ host: "127.0.0.1", port: admin.port, path: "/metrics" });
    request.on("error", () => undefined);
    request.end();
    await waiting;
    request.destroy();
    await get("/livez");
    answer("late");
    expect((await get("/livez")).status).toBe(200);
    expect(errors).toEqual([]);
  });

  describe("on a raw connection", () => {
    const LAST = "Connection: close\r\n";
    const scrape = (headers = ""): string => `GET /metrics HTTP/1.1\r\nHost: a\r\n${headers}\r\n`;

    function send(requests: string): Socket {
      const socket = connect(admin.port, "127.0.0.1").on("error", () => undefined);
      onTestFinished(() => void socket.destroy());
      socket.write(requests);
      return socket;
    }

    async function countBytes(socket: Socket): Promise<number> {
      await new Promise((resolve) => socket.resume().on("close", resolve));
      return socket.bytesRead;
    }

    test("answers pipelined requests one at a time", async () => {
      let started = 0;
      metrics = async () => {
        started++;
        for (let iteration = 0; iteration < 5; iteration++) await nextIteration();
        return `<${started}>`;
      };
      const answers = await text(send(scrape().repeat(2) + scrape(LAST)));
      expect(answers.match(/<\d>/g)).toEqual(["<1>", "<2>", "<3>"]);
    });

    test("answers a thousand pipelined requests, also after a flood and after other such callers", async () => {
      await countBytes(send(scrape().repeat(2_000) + scrape(LAST)));
      metrics = async () => "";
      for (let caller = 0; caller < 2; caller++)
        expect((await text(send(scrape().repeat(999) + scrape(LAST)))).match(/200 OK/g)).toHaveLength(1_000);
    });

    test("disconnects a caller that pipelines thousands of requests, without working on them", async () => {
      let started = 0;
      metrics = async () => `${++started}`;
      await countBytes(send(scrape().repeat(2_000) + scrape(LAST)));
      expect(started).toBeLessThan(100);
    });

    test("applies its bounds also to requests with an unknown Expect header", async () => {
      const expecting = scrape(`${LAST}Expect: x\r\nTransfer-Encoding: chunked\r\n`);
      expect(await text(send(`${expecting}0\r\n\r\n`))).toContain("200 OK");
      expect(await countBytes(send(`${expecting}${"1\r\na\r\n".repeat(17 * 1024)}0\r\n\r\n`))).toBe(0);
    });

    test("accepts the largest body byte by byte, and disconnects a caller that goes on", async () => {
      const inChunks = (count: number): string =>
        `${scrape(`${LAST}Transfer-Encoding: chunked\r\n`)}${"1\r\na\r\n".repeat(count)}0\r\n\r\n`;
      expect(await text(send(inChunks(16 * 1024)))).toContain("200 OK");
      expect(await countBytes(send(inChunks(17 * 1024)))).toBe(0);
    });

    test("disconnects the oldest slow reader when unsent responses exceed the memory limit", async () => {
      const body = "a".repeat(40 * 1024 * 1024);
      metrics = async () => body;
      const older = send(scrape(LAST));
      await once(older, "readable");
      const newer = send(scrape(LAST));
      await once(newer, "readable");
      expect(await countBytes(older)).toBeLessThan(body.length);
      expect(await countBytes(newer)).toBeGreaterThan(body.length);
    });

    test("answers a health check whose caller has already finished sending, as netcat does", async () => {
      expect(await text(send("GET /livez HTTP/1.0\r\n\r\n").end())).toContain("200 OK");
    });

    test("answers callers that have finished sending, also if they must wait for each other", async () => {
      const sockets = Array.from({ length: 4 }, () => send(""));
      // Connections are accepted in order, so after this answer the server reads all requests together.
      await text(send(scrape(LAST)));
      const answers = await Promise.all(sockets.map((socket) => text(socket.end("GET /livez HTTP/1.0\r\n\r\n"))));
      for (const answer of answers) expect(answer).toContain("200 OK");
    });
  });

  test("limits the number of connections, and accepts new ones after others close", async () => {
    await admin.close();
    const routes: AdminRoutes = { livez: () => GOOD, readyz: () => GOOD, metrics, status: async () => ({}) };
    let rejected = 0;
    admin = await openAdmin({
      access: null,
      listen: { host: "127.0.0.1", port: 0 },
      routes,
      socketsMax: 3,
      onFull: () => rejected++,
    });
    let closed = 0;
    const silent = Array.from({ length: 8 }, () => connect({ host: "127.0.0.1", port: admin.port }));
    for (const socket of silent)
      socket
        .resume()
        .on("error", () => undefined)
        .on("close", () => closed++);
    await until(() => closed === 5, "the others to be closed");
    expect(rejected).toBe(5);
    for (const socket of silent) socket.destroy();
    const answered = () =>
      get("/livez").then(
        ({ status }) => status,
        () => 0,
      );
    await expect.poll(answered, { timeout: TIMEOUT_MS }).toBe(200);
  });

  describe("with all connections in use", () => {
    beforeEach(async () => {
      await admin.close();
      const routes: AdminRoutes = { livez: () => GOOD, readyz: () => GOOD, metrics, status: async () => ({}) };
      admin = await openAdmin({ access: null, listen: { host: "127.0.0.1", port: 0 }, routes, socketsMax: 3 });
    });

    /** Rejects if the connection is closed instead. */
    function probe(socket: Socket): Promise<Socket> {
      return new Promise((resolve, reject) => {
        if (socket.destroyed) reject(new Error("closed"));
        socket.once("data", () => resolve(socket)).once("close", () => reject(new Error("closed")));
        socket.write("GET /livez HTTP/1.1\r\nHost: replica\r\n\r\n");
      });
    }
    const open = (localAddress: string): Promise<Socket> =>
      probe(connect({ host: "127.0.0.1", port: admin.port, localAddress }).on("error", () => undefined));

    test("answers a probe, and closes the least recently used connection for it", async () => {
      const [used, idle] = [await open("127.0.0.1"), await open("127.0.0.1"), await open("127.0.0.1")];
      await probe(used);
      await open("127.0.0.1");
      await expect(probe(idle)).rejects.toThrow("closed");
      await probe(used);
    });

    // Other systems have only one loopback address.
    test.runIf(process.platform === "linux")("closes only connections of the address that has the most", async () => {
      const other = await open("127.0.0.1");
      for (let count = 0; count < 10; count++) await open("127.0.0.2");
      await probe(other);
    });
  });

  test("fails with PORT_IN_USE if the port is taken, and frees the port on close", async () => {
    const port = await freeBasePort();
    const listen = { host: "127.0.0.1", port };
    const routes = { livez: () => GOOD, readyz: () => GOOD, metrics, status: async () => ({}) };
    await admin.close();
    admin = await openAdmin({ access: null, listen, routes });
    await expect(openAdmin({ access: null, listen, routes })).rejects.toMatchObject({
      code: "PORT_IN_USE",
      message: expect.stringContaining(`port ${port} is in use`),
    });
    await admin.close();
    admin = await openAdmin({ access: null, listen, routes });
    expect(admin.port).toBe(port);
  });
});
