// Tier: system
/**
 * Replicas whose gateway and intake run on worker threads (`workers: 1`; protocol section 8): small and large writes
 * are served, hostile requests close their connections as they do without threads, and SIGTERM shuts down cleanly.
 */
import { expect, onTestFinished, test } from "vitest";
import { newIdentity } from "../../../client/index.ts";
import { latin1 } from "../../../protocol/base/bytes.ts";
import { encodeRequestFrame } from "../../../protocol/gateway/client-frames.ts";
import { EVERYBODY, encodeEnvelope, macAt } from "../../../protocol/ordering/request.ts";
import type { Command } from "../../../protocol/store/commands.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { change } from "../../support/joining.ts";
import { Load } from "../../support/load.ts";
import { randomBytes } from "../../support/random.ts";
import { SOAK, variants } from "../../support/soak.ts";
import { WireClient } from "../../support/wire.ts";

const put = (size: number): Command => ({
  type: "put",
  key: Buffer.from("hostile"),
  value: new Uint8Array(size),
  ifRevision: null,
});

/** Invalid frames of an authenticated client, each with the fault code that it must cause. */
const attacks: readonly (readonly [code: string, frameOf: (client: WireClient) => Uint8Array])[] = [
  ["REQUEST_SIGNATURE", (client) => forged(client)],
  ["REQUEST_MAC", (client) => client.frameOf({ ...client.request(1, put(1)), digest: latin1(randomBytes(32)) })],
  [
    "REQUEST_MAC",
    (client) => client.frameOf({ ...client.request(1, put(50_000)), digest: latin1(randomBytes(32)) }, "signature"),
  ],
  ["REQUEST_OWNER", (client) => client.frameOf(client.request(1, put(50_000), { client: latin1(randomBytes(32)) }))],
  ["REQUEST_MAGIC", (client) => client.frameOf({ ...client.request(1, put(1)), bytes: randomBytes(40_000) })],
];

/** A request with a valid MAC for this replica and an invalid signature. */
function forged(client: WireClient): Uint8Array {
  const request = client.request(1, put(1));
  const { macs } = client.credentials.prove(request.digest, false);
  const authenticator = {
    type: "signature",
    signature: randomBytes(64),
    mac: macAt(macs, client.replica),
  } as const;
  const { publicKeys: keys } = client.credentials;
  return encodeRequestFrame(encodeEnvelope({ view: 0, replier: EVERYBODY, keys, authenticator }), request.bytes);
}

test.each(variants([{ signedRequests: true }], [{ signedRequests: false }]))(
  "a cluster with worker threads serves load, rejects forged requests, and shuts down cleanly (signedRequests: $signedRequests)",
  async ({ signedRequests }) => {
    const cluster = await TestCluster.start({ signedRequests, settings: { workers: 1 } });
    const connections = [await cluster.connect(), await cluster.connect()];
    const patient = { connections, strict: true, putTimeoutMs: 30_000 };
    const small = new Load({ ...patient, writers: 8, readers: 1 });
    const large = new Load({ ...patient, writers: 2, name: "large", valueChars: 40_000 });
    await small.progress(50);
    const identity = newIdentity();
    let session = 0;
    for (const [code, frameOf] of attacks) {
      const client = await WireClient.open(cluster.file, { replica: 1, identity, session: ++session });
      client.send(frameOf(client));
      // If signatures are required, the replica replies MUST_SIGN before it checks the MAC.
      if (signedRequests && code === "REQUEST_MAC" && session === 2) {
        expect((await client.reply()).status).toBe("MUST_SIGN");
        client.socket.close();
        continue;
      }
      expect(await client.closed, code).toBe(4400);
    }
    await small.progress(50);
    await large.progress(10);
    for (const load of [small, large]) await load.stop();
    for (const load of [small, large]) await load.verify(await cluster.connect());
    await cluster.agreement();
    for (const [code] of attacks)
      await eventually(async () => (await cluster.faults(1)).some((fault) => fault.code === code));
    for (const replica of cluster.ids) {
      expect(await cluster.kill(replica, "SIGTERM"), `replica ${replica}`).toEqual({ code: 0, signal: null });
    }
  },
);

test("a second stop signal makes a replica exit with code 1 while its worker thread has open client connections", async () => {
  const cluster = await TestCluster.start({ replicas: 2, settings: { workers: 1 } });
  const client = await WireClient.open(cluster.file, { replica: 1, identity: newIdentity(), session: 1 });
  onTestFinished(() => client.socket.terminate());
  // Both signals are pending until SIGCONT. The second one forces an exit while sockets are open.
  cluster.signal(1, "SIGSTOP");
  cluster.server(1).signal("SIGINT");
  const exit = cluster.kill(1, "SIGTERM");
  cluster.signal(1, "SIGCONT");
  expect(await exit).toEqual({ code: 1, signal: null });
});

if (SOAK)
  test("a cluster with worker threads keeps serving clients after a membership change", async () => {
    const cluster = await TestCluster.start({ replicas: 5, settings: { workers: 1 } });
    const load = new Load({ connections: [await cluster.connect()], strict: true, putTimeoutMs: 30_000, writers: 4 });
    await load.progress(20);
    await change(cluster, ["remove", "4"]);
    await load.progress(20);
    await load.stop();
    await load.verify(await cluster.connect());
    expect(await cluster.server(4).exited).toEqual({ code: 0, signal: null });
  });
