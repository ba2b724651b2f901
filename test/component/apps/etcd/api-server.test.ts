// Tier: component
/** Who may connect to the etcd API (docs/guides/etcd-api.md), on real sockets over fake replicas. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, linkSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { connect, Socket } from "node:net";
import { join } from "node:path";
import { json, text } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import { Client, credentials } from "@grpc/grpc-js";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { type ApiServer, type ApiServerOptions, serveEtcd } from "../../../../apps/etcd/api-server.ts";
import { type TlsFiles, tlsServer } from "../../../../apps/etcd/certificates.ts";
import { status } from "../../../../apps/etcd/errors.ts";
import { frameOf } from "../../../../apps/etcd/grpc-frames.ts";
import type { User } from "../../../../apps/etcd/login.ts";
import { listenOptions } from "../../../../cli/commands/etcd.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { temporaryFolder } from "../../../support/cluster.ts";
import { kv as run } from "../../../unit/cli/streams.ts";
import { opened } from "../../../unit/client/fixture.ts";
import { serviceCluster } from "../../../unit/client/real-store.ts";

const host = "127.0.0.1";
const warn = (): void => undefined;

function issueCertificate(): TlsFiles {
  const cwd = temporaryFolder();
  const key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert";
  const subject = `-subj /CN=server -addext subjectAltName=IP:${host}`;
  execFileSync("openssl", `req -x509 ${key} ${subject}`.split(" "), { cwd, stdio: "ignore" });
  return { cert: join(cwd, "cert"), key: join(cwd, "key") };
}

async function serve(tls?: TlsFiles, user?: User, more: Partial<ApiServerOptions> = {}): Promise<ApiServer> {
  const clock = systemClock();
  const kv = await opened(serviceCluster(clock).cluster, clock);
  onTestFinished(() => kv.close());
  const parts = { warn, connect: async () => kv, ask: async () => [] };
  const server = await serveEtcd(kv, { listen: { host, port: 0 }, tls, user, ...parts, ...more });
  onTestFinished(() => server.close());
  return server;
}

/** Returns the gRPC status. */
function listMembers({ url }: ApiServer, { cert }: TlsFiles, headers: object = {}): Promise<number> {
  const session = connectHttp2(url, { ca: readFileSync(cert) }).on("error", () => undefined);
  onTestFinished(() => session.destroy());
  const call = { ":method": "POST", ":path": "/etcdserverpb.Cluster/MemberList", "content-type": "application/grpc" };
  const stream = session.request({ ...call, ...headers });
  return new Promise((resolve, reject) => {
    for (const event of ["response", "trailers"])
      stream.on(event, ({ "grpc-status": code }) => code && resolve(Number(code)));
    stream.on("error", reject).resume().end(frameOf(EMPTY));
  });
}

test("the etcd API serves a gRPC call whose Origin a gRPC-web proxy has forwarded", async () => {
  const tls = issueCertificate();
  expect(await listMembers(await serve(tls), tls, { origin: "https://example.test" })).toBe(status.OK);
});

test("the etcd API server shuts down while a connection has not begun its TLS handshake", async () => {
  const tls = issueCertificate();
  const server = await serve(tls);
  const silent = connect(Number(new URL(server.url).port), host).on("error", () => undefined);
  onTestFinished(() => void silent.destroy());
  await once(silent.resume(), "connect");
  // Connections are accepted in order, so the server then has the silent one too.
  expect(await listMembers(server, tls)).toBe(status.OK);
  const closed = server.close();
  await expect.poll(() => silent.destroyed, { timeout: 10_000 }).toBe(true);
  await closed;
});

test("the etcd API server sends GOAWAY when it stops, and a gRPC client finds its watch UNAVAILABLE", async () => {
  const server = await serve();
  const session = connectHttp2(server.url).on("error", () => undefined);
  const client = new Client(new URL(server.url).host, credentials.createInsecure());
  onTestFinished(() => client.close());
  const same = (bytes: Buffer): Buffer => bytes;
  const watch = client.makeBidiStreamRequest("/etcdserverpb.Watch/Watch", same, same);
  // A create_request for the key "a".
  watch.write(Buffer.from([0x0a, 3, 0x0a, 1, 0x61]));
  await Promise.all([once(watch, "data"), once(session.request({ ":path": "/livez" }).resume(), "close")]);
  const [[error]] = await Promise.all([once(watch, "error"), once(session, "goaway"), server.close()]);
  expect(error.code).toBe(status.UNAVAILABLE);
});

test("the etcd API's TLS server closes a connection whose handshake has timed out", () => {
  const socket = new Socket();
  tlsServer(issueCertificate(), () => undefined, warn).emit(
    "tlsClientError",
    { code: "ERR_TLS_HANDSHAKE_TIMEOUT" },
    socket,
  );
  expect(socket.destroyed).toBe(true);
});

const USER = { name: "root", password: "0123456789abcdef" };

async function post({ url }: ApiServer, path: string, body: object, headers: Record<string, string> = {}) {
  const response = await fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body), headers });
  return { status: response.status, text: await response.text() };
}

test("with a password, the etcd API serves only calls that have its token, which all its servers accept", async () => {
  const tls = issueCertificate();
  const [plain, secure] = [await serve(undefined, USER), await serve(tls, USER)];
  for (const wrong of [{}, { ...USER, password: "other" }, { ...USER, name: "other" }])
    expect((await post(plain, "auth/authenticate", wrong)).text).toContain("authentication failed");
  const { token } = JSON.parse((await post(plain, "auth/authenticate", USER)).text);
  const key = btoa("a");
  for (const path of ["kv/range", "kv/put", "watch"]) {
    expect((await post(plain, path, { key })).text).toContain("user name is empty");
    expect((await post(plain, path, { key }, { authorization: "other" })).status).toBe(401);
  }
  expect((await post(plain, "kv/range", { key }, { authorization: token })).status).toBe(200);
  expect(await listMembers(secure, tls)).toBe(status.INVALID_ARGUMENT);
  expect(await listMembers(secure, tls, { token: "other" })).toBe(status.UNAUTHENTICATED);
  expect(await listMembers(secure, tls, { token })).toBe(status.OK);
});

test("with a password, AuthStatus and the health service need no token, but AuthStatus refuses a wrong one", async () => {
  const tls = issueCertificate();
  const [plain, secure] = [await serve(undefined, USER), await serve(tls, USER)];
  expect(JSON.parse((await post(plain, "auth/status", {})).text)).toMatchObject({ enabled: true });
  expect((await post(plain, "auth/status", {}, { authorization: "other" })).status).toBe(401);
  for (const call of ["Check", "List"])
    expect(await listMembers(secure, tls, { ":path": `/grpc.health.v1.Health/${call}` })).toBe(status.OK);
  const watch = { ":path": "/grpc.health.v1.Health/Watch", "grpc-timeout": "1m" };
  expect(await listMembers(secure, tls, watch)).toBe(status.DEADLINE_EXCEEDED);
});

test("MemberList names the URLs of --advertise-client-urls", async () => {
  const advertiseClientUrls = ["http://127.0.0.1:2379", "http://127.0.0.1:2381"];
  const server = await serve(undefined, undefined, listenOptions({ listen: { host, port: 0 }, advertiseClientUrls }));
  const { members } = JSON.parse((await post(server, "cluster/member/list", {})).text);
  expect(members).toMatchObject([{ clientURLs: advertiseClientUrls }]);
});

const httpRequest = (line: string, body = ""): string =>
  `${line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

function dial({ url }: ApiServer): Socket {
  const socket = connect(Number(new URL(url).port), host);
  onTestFinished(() => void socket.destroy());
  return socket;
}

test.for(["/version", "/health", "/metrics"])("a client that half-closes, as nc -N does, gets %s", async (path) => {
  // An answer that takes a turn of the event loop is not ready when the client's end arrives.
  const server = await serve(undefined, undefined, { ask: () => setImmediate([]) });
  expect(await text(dial(server).end(httpRequest(`GET ${path}`)))).toMatch(/^HTTP\/1.1 200/);
});

test.for(["before", "after"])("a half-close ends a watch, also with a probe %s it", async (order) => {
  const requests = [httpRequest("GET /version"), httpRequest("POST /v3/watch", '{"create_request":{"key":"YQ=="}}')];
  const socket = dial(await serve());
  socket.write((order === "before" ? requests : requests.toReversed()).join(""));
  let received = "";
  for await (const chunk of socket) {
    received += chunk;
    if (received.includes('"created":true')) socket.end();
  }
  expect(received).toContain('"created":true');
});

describe.runIf(process.platform === "linux")("another user of the machine", () => {
  const own = process.geteuid?.() ?? 0;
  /** The server takes itself for another user than this process. */
  function serveAsOther(...options: Parameters<typeof serve>): Promise<ApiServer> {
    const uid = vi.spyOn(process as { geteuid(): number }, "geteuid").mockReturnValue(own + 1);
    return serve(...options).finally(() => uid.mockRestore());
  }

  test("is refused by default, with one line in the log", async () => {
    const logged: string[] = [];
    const server = await serveAsOther(undefined, undefined, { warn: (text) => logged.push(text) });
    for (const path of ["kv/put", "kv/range"]) await expect(post(server, path, { key: btoa("a") })).rejects.toThrow();
    expect(logged).toEqual([expect.stringMatching(`^refused a connection of uid ${own} .*--allow-anyone`)]);
  });

  test("is refused after a half-close too", async () => {
    const socket = dial(await serveAsOther()).end(httpRequest("GET /version"));
    expect(await text(socket).catch(() => "")).toBe("");
  });

  test("is refused with TLS alone, and served with a client certificate", async () => {
    const tls = issueCertificate();
    await expect(listMembers(await serveAsOther(tls), tls)).rejects.toThrow();
    const { url } = await serveAsOther({ ...tls, ca: tls.cert });
    const [cert, key] = [readFileSync(tls.cert), readFileSync(tls.key)];
    const session = connectHttp2(url, { ca: cert, cert, key }).on("error", () => undefined);
    onTestFinished(() => session.destroy());
    expect((await once(session.request({ ":path": "/livez" }).resume(), "response"))[0][":status"]).toBe(200);
  });

  test("is served with a password, or with --allow-anyone", async () => {
    expect((await post(await serveAsOther(undefined, USER), "auth/authenticate", USER)).status).toBe(200);
    const anyone = listenOptions({ listen: { host, port: 0 }, allowAnyone: true });
    expect((await post(await serveAsOther(undefined, undefined, anyone), "kv/range", { key: "YQ" })).status).toBe(200);
  });
});

describe("the etcd API on a Unix socket", () => {
  const newPath = (): string => join(temporaryFolder(), "etcd.sock");
  const serveAt = (path: string, more: Partial<ApiServerOptions> = {}): Promise<ApiServer> =>
    serve(undefined, undefined, { listen: { path }, ...more });
  async function membersAt(socketPath: string): Promise<unknown> {
    const options = { socketPath, method: "POST", path: "/v3/cluster/member/list", headers: { host: "localhost:80" } };
    return json((await once(request(options).end(), "response"))[0]);
  }

  test("lists the socket as its URL, and removes it when it stops", async () => {
    const path = newPath();
    const server = await serveAt(path);
    expect(server.url).toBe(`unix://${path}`);
    expect(await membersAt(path)).toMatchObject({ members: [{ clientURLs: [server.url] }] });
    await server.close();
    expect(existsSync(path)).toBe(false);
  });

  test.for([
    ["by default", {}, 0o600],
    ["with a password", { user: USER }, 0o666],
    ["with --allow-anyone", { allowAnyone: true }, 0o666],
  ] as const)("has the right mode %s, and leaves the umask as it was", async ([, more, mode]) => {
    const [path, umask] = [newPath(), process.umask(0)];
    onTestFinished(() => void process.umask(umask));
    await serveAt(path, more);
    expect([statSync(path).mode & 0o777, process.umask(umask)]).toEqual([mode, 0]);
  });

  test("replaces a socket on which nobody listens, but not one that is in use", async () => {
    const [first, stale] = [newPath(), newPath()];
    const server = await serveAt(first);
    await expect(serveAt(first)).rejects.toMatchObject({ code: "PORT_IN_USE" });
    expect(await membersAt(first)).toHaveProperty("members");
    linkSync(first, stale);
    await server.close();
    await serveAt(stale);
    expect(await membersAt(stale)).toHaveProperty("members");
  });

  test("refuses another kind of file, a missing directory and a long path", async () => {
    const path = newPath();
    await expect(serveAt(join(path, "etcd.sock"))).rejects.toThrow("no such file or directory");
    await expect(serveAt(path + "x".repeat(110))).rejects.toThrow("only about 100 bytes");
    writeFileSync(path, "kept");
    await expect(serveAt(path)).rejects.toThrow("is not a socket");
    expect(readFileSync(path, "utf8")).toBe("kept");
  });
});

test.for([
  ["--listen 0.0.0.0:0 --allow-remote", /--password-file or --tls-client-ca, or with --allow-anyone/],
  ["--listen 0.0.0.0:0 --allow-anyone", /use --allow-remote/],
  ["--allow-anyone --password-file FILE", /cannot be used with/],
  ["--user root", /only with --password-file/],
  ["--password-file FILE", /at least 16 characters/],
] as const)("kv etcd %s is refused before it listens", async ([options, why]) => {
  const file = join(temporaryFolder(), "password");
  writeFileSync(file, `${" ".repeat(20)}\n`, { mode: 0o600 });
  const { code, err } = await run(["etcd", ...options.replace("FILE", file).split(" ")]);
  expect([code, err]).toEqual([2, expect.stringMatching(why)]);
});

test("a password from a pipe is read only once", () => {
  const passwordFile = join(temporaryFolder(), "password");
  execFileSync("mkfifo", ["-m", "600", passwordFile]);
  spawn("sh", ["-c", 'echo 0123456789abcdef > "$0"', passwordFile], { stdio: "ignore" });
  const { user, readUser } = listenOptions({ listen: { host, port: 0 }, passwordFile });
  expect([user?.password, readUser]).toEqual(["0123456789abcdef", undefined]);
});
