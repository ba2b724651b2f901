// Tier: component
/** Who may connect to the etcd API (docs/guides/etcd-api.md), on real sockets over fake replicas. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { connect, Socket } from "node:net";
import { join } from "node:path";
import { Client, credentials } from "@grpc/grpc-js";
import { expect, onTestFinished, test } from "vitest";
import { type ApiServer, serveEtcd } from "../../../../apps/etcd/api-server.ts";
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

async function serve(tls?: TlsFiles, user?: User): Promise<ApiServer> {
  const clock = systemClock();
  const kv = await opened(serviceCluster(clock).cluster, clock);
  const server = await serveEtcd(kv, { host, port: 0, tls, user, warn, connect: async () => kv, ask: async () => [] });
  onTestFinished(async () => {
    await server.close();
    await kv.close();
  });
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
