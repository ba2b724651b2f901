// Tier: external
/** `kv etcd` over HTTP/1.1, HTTP/2, WebSocket and TLS (docs/reference/etcd.md). */
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect as connectHttp2, constants, type SecureClientSessionOptions } from "node:http2";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";
import { Etcd3 } from "etcd3";
import { expect, onTestFinished, test } from "vitest";
import { WebSocket } from "ws";
import { loadDefinitions } from "../../../apps/etcd/definitions/load.ts";
import { frameOf } from "../../../apps/etcd/grpc-frames.ts";
import { ANY_SIZE, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { connectEtcd3, issueCertificate, startApiServer } from "../../support/etcd-api-server.ts";
import { eventually } from "../../support/eventually.ts";

const key = Buffer.from("a").toString("base64");
const sharedCluster = TestCluster.shared(ANY_SIZE);

function sessionWith(url: string, options: SecureClientSessionOptions = {}) {
  const session = connectHttp2(url, options).on("error", () => undefined);
  onTestFinished(() => session.destroy());
  return session;
}

const definitions = loadDefinitions();
const frame = (name: string, message: object) => frameOf(definitions.lookupType(name).encode(message).finish());

async function runningCalls(url: string): Promise<string[]> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  const calls = new Map<string, number>();
  for (const [, kind, name = "", count] of metrics.matchAll(/^grpc_server_(\w+)_total.*method="(\w+)\S+ (\d+)/gm)) {
    calls.set(name, (calls.get(name) ?? 0) + (kind === "started" ? 1 : -1) * Number(count));
  }
  return [...calls].filter(([, count]) => count !== 0).map(([name]) => name);
}

test("kv etcd serves the JSON API over HTTP/1.1, HTTP/2 and WebSocket, and rejects cross-origin requests", async () => {
  const cluster = await TestCluster.start();
  const { address } = await startApiServer(cluster);
  const ask = async (path: string, body: object, headers: Record<string, string> = {}) => {
    const response = await fetch(`http://${address}${path}`, { method: "POST", body: JSON.stringify(body), headers });
    return { status: response.status, body: await response.json() };
  };
  expect((await ask("/v3/kv/range", { key })).body).toMatchObject({ header: { revision: "1" } });
  await ask("/v3/kv/put", { key, value: key });
  const entry = { key, value: key, create_revision: "2", mod_revision: "2", version: "1" };
  expect((await ask("/v3beta/kv/range", { key, comment: 1 })).body).toMatchObject({ count: "1", kvs: [entry] });
  const noKey = { status: 400, body: { message: "etcdserver: key is not provided" } };
  expect(await ask("/v3/kv/range", {})).toMatchObject(noKey);
  expect(await ask("/v3/kv/range", { key }, { origin: "http://example.test" })).toMatchObject({ status: 403 });
  const off = { status: 400, body: { message: "etcdserver: authentication is not enabled" } };
  expect(await ask("/v3/auth/authenticate", { name: "root", password: "any" })).toMatchObject(off);
  expect(await ask("/v3/kv/range", { key }, { authorization: "a token of another server" })).toMatchObject({
    body: { count: "1" },
  });
  expect(await ask("/v3/kv/other", {})).toMatchObject({ status: 404 });
  const unserved = { status: 501, body: { message: expect.stringContaining("kv client grant") } };
  expect(await ask("/v3/auth/user/add", {})).toMatchObject(unserved);
  for (const path of ["/v3/auth/user/list", "/v3/auth/role/list"])
    expect(await ask(path, {})).toMatchObject({ status: 200, body: { header: {} } });
  const urls = [`http://${address}`];
  expect((await ask("/v3/cluster/member/list", {})).body).toMatchObject({
    members: [{ peerURLs: urls, clientURLs: urls }],
  });
  for (const path of ["/health", "/version", "/livez", "/readyz", "/metrics"]) {
    expect((await fetch(`http://${address}${path}`)).status, path).toBe(200);
  }

  const create = JSON.stringify({ create_request: { key, start_revision: 1 } });
  const answers = [{ result: { created: true } }, { result: { events: [{ kv: entry }] } }];
  const watch = await fetch(`http://${address}/v3/watch`, { method: "POST", body: `${create}\n${create}` });
  let text = "";
  for await (const chunk of watch.body ?? []) {
    text += Buffer.from(chunk).toString();
    if (text.match(/events/g)?.length === 2) break;
  }
  expect(text.match(/created/g)).toHaveLength(2);

  const webSocket = new WebSocket(`ws://${address}/v3/watch`);
  onTestFinished(() => webSocket.terminate());
  const messages: unknown[] = [];
  webSocket.on("open", () => webSocket.send(create)).on("message", (data) => messages.push(JSON.parse(`${data}`)));
  await eventually(() => expect(messages).toMatchObject(answers));
  const [refusal] = await once(new WebSocket(`ws://${address}/v3/watch`, { origin: "http://example.test" }), "error");
  expect(refusal.message).toContain("403");

  // The body of this request stays open.
  const headers = { ":method": "POST", ":path": "/v3/watch", "grpc-metadata-hasleader": "true" };
  const open = sessionWith(`http://${address}`).request(headers);
  const lines: unknown[] = [];
  createInterface(open).on("line", (line) => lines.push(JSON.parse(line)));
  open.write(create);
  await eventually(() => expect(lines).toMatchObject(answers));
  await Promise.all([cluster.kill(0, "SIGKILL"), cluster.kill(1, "SIGKILL")]);
  await once(open, "end");
  expect(lines.at(-1)).toMatchObject({ error: { message: "etcdserver: no leader", code: 14, grpc_code: 14 } });
});

test("kv etcd handles large requests and responses, and leaks no calls when clients disconnect mid-call", async () => {
  const apiServer = await startApiServer(await sharedCluster());
  const { kv } = connectEtcd3(apiServer, { grpcOptions: { "grpc.max_receive_message_length": -1 } });
  const keys = Array.from({ length: 128 }, (_, at) => Buffer.from(`k/${at}`));
  const all = { key: Buffer.from("k/"), range_end: Buffer.from("k0") };
  for (const half of [keys.slice(0, 64), keys.slice(64)]) {
    await kv.txn({ success: half.map((each) => ({ request_put: { key: each, value: Buffer.alloc(20_000) } })) });
  }
  await kv.put({ key: Buffer.from("large"), value: Buffer.alloc(1_572_000) });
  await expect(kv.put({ key: all.key, value: Buffer.alloc(1_600_000) })).rejects.toThrow("request is too large");
  const reads = await kv.txn({ success: Array(9).fill({ request_range: all }) });
  expect(reads.responses.map(({ response_range }) => response_range.kvs.length)).toEqual(Array(9).fill(128));

  const url = `http://${apiServer.address}`;
  const everything = JSON.stringify({ key: "AA==", range_end: "AA==" });
  for (const [path, type, body] of [
    ["/etcdserverpb.KV/Range", "grpc", frame("RangeRequest", all)],
    ["/etcdserverpb.KV/RangeStream", "grpc", frame("RangeRequest", all)],
    ["/etcdserverpb.Watch/Watch", "grpc", frame("WatchRequest", { create_request: { ...all, start_revision: 1 } })],
    ["/etcdserverpb.Lease/LeaseKeepAlive", "grpc", frame("LeaseKeepAliveRequest", { ID: 1 })],
    ["/v3/kv/range", "json", Buffer.from(everything)],
    ["/v3/watch", "json", Buffer.from(`{"create_request":${everything}}`)],
  ] as const) {
    for (const moment of ["in the request", "after the request", "in the answer"]) {
      const session = sessionWith(url);
      const call = session.request({ ":method": "POST", ":path": path, "content-type": `application/${type}` });
      call.on("error", () => undefined);
      await new Promise((resolve) => call.write(moment === "in the request" ? body.subarray(0, 6) : body, resolve));
      if (moment === "in the answer") await once(call, "response");
      if (moment === "after the request") call.close(constants.NGHTTP2_CANCEL);
      else session.destroy();
    }
  }
  await eventually(async () => expect(await runningCalls(url)).toEqual([]));
  const deletions = await kv.txn({
    success: keys.map((each) => ({ request_delete_range: { key: each, prev_kv: true } })),
  });
  expect(deletions.responses.flatMap(({ response_delete_range }) => response_delete_range.prev_kvs)).toHaveLength(128);
  await expect(kv.put({ key: all.key, value: Buffer.alloc(3_000_000) })).rejects.toThrow("larger than max");
  // On a busy machine the cluster may not be ready when the API server starts.
  expect(
    apiServer.program.stderr.replace(/^kv: (?:waiting for the cluster|the cluster is responding now).*\n/gm, ""),
  ).toBe("");
});

test("kv etcd cleans up thousands of cancelled calls without affecting other calls on the same connection", async () => {
  const apiServer = await startApiServer(await sharedCluster());
  const url = `http://${apiServer.address}`;
  const session = sessionWith(url);
  const begin = (path: string, body: Buffer, signal?: AbortSignal) => {
    const type = path.startsWith("/v3/") ? "json" : "grpc";
    const headers = { ":method": "POST", ":path": path, "content-type": `application/${type}` };
    const call = session.request(headers, signal ? { signal } : {}).on("error", () => undefined);
    call.write(body);
    return call;
  };
  const name = Buffer.from("held");
  const watch = frame("WatchRequest", { create_request: { key: name } });
  let told = "";
  const standing = begin("/etcdserverpb.Watch/Watch", watch).on("data", (chunk) => {
    told += chunk;
  });
  await once(standing, "data");
  const { kv } = connectEtcd3(apiServer);
  const lock = "/v3lockpb.Lock/Lock";
  await once(begin(lock, frame("LockRequest", { name })).end().resume(), "end");

  const cancel = async (count: number, path: string, body: Buffer, awaitsAnswer: boolean): Promise<void> => {
    const cancelled = Array.from({ length: count }, async () => {
      const deadline = new AbortController();
      const call = begin(path, body, deadline.signal);
      await new Promise((resolve) => (awaitsAnswer ? call.once("response", resolve) : call.write("", resolve)));
      deadline.abort();
    });
    await Promise.all(cancelled);
  };
  await cancel(20, lock, frame("LockRequest", { name }), false);
  for (let round = 0; round < 4; round++) {
    for (const awaitsAnswer of [false, true]) {
      await cancel(100, "/etcdserverpb.Watch/Watch", watch, awaitsAnswer);
      await cancel(50, "/etcdserverpb.KV/Range", frame("RangeRequest", { key: name }), awaitsAnswer);
      await cancel(50, "/etcdserverpb.Lease/LeaseKeepAlive", frame("LeaseKeepAliveRequest", { ID: 1 }), awaitsAnswer);
      await cancel(50, "/v3electionpb.Election/Observe", frame("LeaderRequest", { name }), awaitsAnswer);
      await cancel(50, "/v3/watch", Buffer.from(JSON.stringify({ create_request: { key } })), awaitsAnswer);
    }
  }

  begin("/etcdserverpb.KV/Put", frame("PutRequest", { key: name, value: Buffer.from("still here") }))
    .end()
    .resume();
  await eventually(() => expect(told).toContain("still here"));
  standing.close(constants.NGHTTP2_CANCEL);
  await eventually(async () => expect(await runningCalls(url)).toEqual([]));
  const queue = { key: Buffer.from("held/"), range_end: Buffer.from("held0") };
  await eventually(async () => expect((await kv.range(queue)).count).toBe("1"));
  expect([session.closed, session.destroyed]).toEqual([false, false]);
});

test("kv etcd needs --allow-remote for a public address, can require client certificates, and reloads its TLS files", async () => {
  const cluster = await sharedCluster();
  const refused = await cluster.kv(["etcd", "--listen", "0.0.0.0:0"]);
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining("--allow-remote") });

  const folder = temporaryFolder();
  const files = { key: join(folder, "key.pem"), cert: join(folder, "cert.pem") };
  const issued = (name: string) => {
    issueCertificate(files, name);
    return { key: readFileSync(files.key), cert: readFileSync(files.cert), ca: readFileSync(files.cert) };
  };
  const first = issued("first");
  const options = ["--tls-cert", files.cert, "--tls-key", files.key, "--tls-client-ca", files.cert];
  const { address, program } = await startApiServer(cluster, 0, options);
  const credentials = { rootCertificate: first.ca, privateKey: first.key, certChain: first.cert };
  const grpcOptions = { "grpc.ssl_target_name_override": "first" };
  const etcd = new Etcd3({ hosts: `https://${address}`, credentials, grpcOptions });
  onTestFinished(() => etcd.close());
  await etcd.put("a").value("1");
  const count = async (tls: SecureClientSessionOptions): Promise<unknown> => {
    const request = sessionWith(`https://${address}`, tls).request({ ":method": "POST", ":path": "/v3/kv/range" });
    return ((await json(request.end(JSON.stringify({ key })))) as { count: string }).count;
  };
  expect(await count(first)).toBe("1");
  await expect(count({ ca: first.ca })).rejects.toThrow();
  await eventually(() => expect(program.stderr).toContain("refused a TLS handshake"));

  const renewed = issued("renewed");
  expect(await count(renewed)).toBe("1");
  await expect(count({ ...first, ca: renewed.ca })).rejects.toThrow();
  expect(await etcd.get("a").string()).toBe("1");
  // A program that renews certificates has written only one of the two files.
  for (const content of [first.key, ""]) {
    writeFileSync(files.key, content);
    expect(await count(renewed)).toBe("1");
  }
  await eventually(() => expect(program.stderr).toContain("still using the previous ones"));
});
