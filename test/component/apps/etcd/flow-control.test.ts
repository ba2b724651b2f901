// Tier: component
/** HTTP/2's default window of 64 KiB would limit both directions to that much per round trip. */
import { once } from "node:events";
import { connect, createServer as createHttp2Server, type Http2Session } from "node:http2";
import { type AddressInfo, createServer, type Server } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { EtcdClient } from "../../../../apps/etcd/client.ts";
import { Http2Sessions, serveHttp2 } from "../../../../apps/etcd/http2.ts";
import { ALL_KEYS } from "../../../../apps/etcd/key-range.ts";
import { eventually } from "../../../support/eventually.ts";

const MIB = 2 ** 20;

async function urlOf(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function expectWindows(session: Http2Session, bytes: number): Promise<void> {
  onTestFinished(() => session.destroy());
  return eventually(() => {
    expect(session.remoteSettings.initialWindowSize ?? 0, "of a stream").toBeGreaterThanOrEqual(bytes);
    expect(session.state.remoteWindowSize ?? 0, "of the connection").toBeGreaterThanOrEqual(bytes);
  });
}

test("the etcd API server opens HTTP/2 flow-control windows that fit the largest request (1.5 MiB)", async () => {
  const server = createServer({ pauseOnConnect: true }, (socket) =>
    serveHttp2(socket, () => undefined, 60_000, new Http2Sessions()),
  );
  await expectWindows(connect(await urlOf(server)), 1.5 * MIB);
});

test("the client that imports from etcd opens HTTP/2 flow-control windows that fit a page of keys (4 MiB)", async () => {
  const etcd = createHttp2Server();
  const client = new EtcdClient({ url: await urlOf(etcd), tls: {}, user: null, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  client.count(ALL_KEYS).catch(() => undefined);
  const [session] = await once(etcd, "session");
  await expectWindows(session, 4 * MIB);
});
