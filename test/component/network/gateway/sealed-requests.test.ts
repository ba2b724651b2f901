// Tier: component
/**
 * Sealed requests at the client port (protocol section 2), from `MemberRequests` through a real gateway to the routes.
 */

import { describe, expect, onTestFinished, test } from "vitest";
import { MemberRequests } from "../../../../admin/members/member-requests.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { wsTransport } from "../../../../client/transports/transport-ws.ts";
import { type Digest, EMPTY, hex, latin1, sameBytes, utf8 } from "../../../../protocol/base/bytes.ts";
import { FRAME_BYTES_MAX, SEAL_BYTES_MAX, SEALED_BODY_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { clientIdOf, type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import { authorizationText } from "../../../../protocol/gateway/admin-request.ts";
import { encodeSignal } from "../../../../protocol/gateway/capabilities.ts";
import { CLOSE_CODES, encodeSealed } from "../../../../protocol/gateway/client-frames.ts";
import { sealRequest } from "../../../../protocol/gateway/sealed-request.ts";
import type { Member } from "../../../../protocol/ordering/view.ts";
import { type Answering, answerAtClientPort } from "../../../../server/network/admin/admin.ts";
import { AdminAccess } from "../../../../server/network/admin/admin-access.ts";
import { type GatewayOptions, openGateway } from "../../../../server/network/gateway/gateway.ts";
import { whyNoUws } from "../../../../server/network/gateway/uws.ts";
import { OPEN_GATEWAY_EVENTS } from "../../../support/network-stubs.ts";
import { freeBasePort } from "../../../support/ports.ts";
import { FakeClock } from "../../../unit/client/fake-replicas.ts";

const cluster = latin1(new Uint8Array(32).fill(9)) as Digest;
const [replica, client, administrator, stranger] = [0, 1, 2, 3].map(() => newIdentity(crypto)) as [
  Identity,
  Identity,
  Identity,
  Identity,
];
const LIMITS = { timeoutMs: 30_000, bytesMax: FRAME_BYTES_MAX };
const HEALTHY = { ok: true, checks: [] };

/** /governance/echo returns the body, /governance/bytes/N returns N bytes, and /governance/never hangs. */
function answering(toldMs = () => Date.now()) {
  const seen = { signers: [] as string[], invitations: [] as string[], known: [client, administrator] };
  const options: Answering = {
    access: new AdminAccess({
      crypto,
      cluster,
      replica: 3,
      keys: () => replica,
      nowMs: () => Date.now(),
      toldMs,
      access: "local",
      token: null,
      knows: ({ signKey }) => seen.known.some((known) => sameBytes(known.signKey, signKey)),
    }),
    routes: {
      livez: () => HEALTHY,
      readyz: () => HEALTHY,
      metrics: async () => "",
      status: async () => ({ replica: 3 }),
      invitation: (body) => seen.invitations.push(latin1(body)) > 0,
      async governance({ path, body, keys }) {
        seen.signers.push(hex(keys.signKey));
        if (path === "/governance/never") await new Promise(() => undefined);
        return {
          status: 200,
          body: path === "/governance/echo" ? body : new Uint8Array(Number(path.split("/").at(-1))),
        };
      },
    },
  };
  return { seen, options };
}

async function started(more: Partial<GatewayOptions> & { aheadMs?: number } = {}) {
  const timeMs = (): number => Date.now() + (more.aheadMs ?? 0);
  const { seen, options } = answering(timeMs);
  const faults: string[] = [];
  const gateway = await openGateway({
    crypto,
    cluster,
    identity: replica,
    view: 0,
    replica: 3,
    listen: { host: "127.0.0.1", port: await freeBasePort() },
    events: {
      ...OPEN_GATEWAY_EVENTS,
      admit: (id) => id === clientIdOf(crypto, client),
      administers: (signKey) => sameBytes(signKey, administrator.signKey),
      timeMs,
      onRequest: () => undefined,
      onClosed: () => undefined,
      onFault: ({ code }) => faults.push(code),
      sealed: (message) => answerAtClientPort(options, message),
    },
    ...more,
  });
  onTestFinished(() => gateway.close());
  const { signKey, boxKey } = replica;
  const member: Member = {
    id: 3,
    signKey,
    boxKey,
    host: "127.0.0.1",
    clientPort: gateway.port,
    peerPort: 1,
    adminPort: 1,
  };
  return { gateway, member, seen, faults };
}

function requestsOf(identity: Identity, clock = systemClock()): MemberRequests {
  const requests = new MemberRequests({ crypto, transport: wsTransport, clock, cluster, identity });
  onTestFinished(() => requests.close());
  return requests;
}

const carriers: [string, Partial<GatewayOptions>][] = [
  ["the ws library", { implementation: "ws" }],
  ["a worker thread", { thread: { failed: (error) => expect.unreachable(String(error)) } }],
];
if ((await whyNoUws()) === null) carriers.push(["uWebSockets.js", { implementation: "uws" }]);

test.each(carriers)(
  "the client gateway on %s carries many encrypted admin requests on one connection, up to the maximum size",
  async (_, carrier) => {
    const { gateway, member, seen, faults } = await started(carrier);
    const requests = requestsOf(client);
    const body = crypto.random(SEALED_BODY_BYTES_MAX);
    const most = FRAME_BYTES_MAX - SEAL_BYTES_MAX;
    const bodies = [body, ...Array.from({ length: 6 }, (_, index) => utf8(`body ${index}`))];
    const echoes = await Promise.all(
      bodies.map((body) => requests.ask(member, { path: "/governance/echo", body, ...LIMITS })),
    );
    expect(echoes.map((echo) => echo.problem ?? crypto.sha256(echo.body))).toEqual(
      bodies.map((each) => crypto.sha256(each)),
    );
    const large = await requests.ask(member, { path: `/governance/bytes/${most}`, ...LIMITS });
    expect(large.problem ?? large.body.length).toBe(most);
    expect(new Set(seen.signers)).toEqual(new Set([hex(client.signKey)]));
    expect([gateway.connections, faults]).toEqual([1, []]);
  },
);

describe("authorization of encrypted admin requests on the client port", () => {
  test("accepts a replica invitation from an administrator without client rights, not from a stranger", async () => {
    const { member, seen } = await started();
    const invitation = { path: "/invitation", body: utf8("come"), ...LIMITS };
    expect(await requestsOf(stranger).ask(member, invitation)).toMatchObject({ cause: "refused" });
    expect(await requestsOf(administrator).ask(member, invitation)).toMatchObject({ status: 204 });
    expect(seen.invitations).toEqual(["come"]);
  });

  test("refuses an administrator who poses as another client by changing its X25519 key", async () => {
    const { member } = await started();
    const { boxKey, boxSecret } = stranger;
    const ask = (identity: Identity) => requestsOf(identity).ask(member, { path: "/status", ...LIMITS });
    expect(await ask(administrator)).toMatchObject({ status: 200 });
    expect(await ask({ ...administrator, boxKey, boxSecret })).toMatchObject({ cause: "refused" });
    expect(await ask(administrator)).toMatchObject({ status: 200 });
  });

  test("tolerates minutes of clock skew between the client, the replica and the cluster", async () => {
    const { member } = await started({ aheadMs: 180_000 });
    const behind = { ...systemClock(), wallMs: () => Date.now() - 180_000 };
    expect(await requestsOf(client, behind).ask(member, { path: "/status", ...LIMITS })).toMatchObject({ status: 200 });
  });

  test("is dated by the client's clock if the replica's time is more than an hour ahead", async () => {
    const { member } = await started({ aheadMs: 2 * 3_600_000 });
    expect(await requestsOf(client).ask(member, { path: "/status", ...LIMITS })).toMatchObject({ status: 200 });
    // The replica would accept its own time, so this failure shows that the client does not sign it.
    const behind = { ...systemClock(), wallMs: () => Date.now() - 180_000 };
    const answer = await requestsOf(client, behind).ask(member, { path: "/status", ...LIMITS });
    expect(answer).toMatchObject({ problem: expect.stringContaining("a clock that differs from this machine's") });
  });

  test("is sent again with a new time if the replica's time has fallen behind that of its HELLO", async () => {
    const time = { aheadMs: 30 * 60_000 };
    const { member } = await started(time);
    const requests = requestsOf(client);
    expect(await requests.ask(member, { path: "/status", ...LIMITS })).toMatchObject({ status: 200 });
    time.aheadMs = 20 * 60_000;
    expect(await requests.ask(member, { path: "/status", ...LIMITS })).toMatchObject({ status: 200 });
  });

  test("denies a revoked client on its open connection, even from localhost", async () => {
    const { member, seen } = await started();
    const requests = requestsOf(client);
    expect(await requests.ask(member, { path: "/status", ...LIMITS })).toMatchObject({ status: 200 });
    seen.known = [];
    for (const path of ["/status", "/metrics", "/cluster.json", "/governance/echo"]) {
      expect(await requests.ask(member, { path, ...LIMITS })).toMatchObject({ status: 403 });
    }
    expect(seen.signers).toEqual([]);
  });

  async function statusOf(sent: { path: string; body: Uint8Array }, signed: { path: string; body: Uint8Array }) {
    const request = { cluster, replica: 3, timestampMs: Date.now(), method: "SEALED", ...signed } as const;
    const authorization = authorizationText(request, { keys: client, sign: crypto.signer(client.signSeed) });
    const sealed = sealRequest(crypto, { cluster, replica: 3, boxKey: replica.boxKey }, { authorization, ...sent });
    return sealed.open((await answerAtClientPort(answering().options, sealed.message)) ?? EMPTY)?.status;
  }

  test("rejects a request whose body differs from the signed one", async () => {
    const signed = { path: "/governance/echo", body: utf8("yes") };
    expect(await statusOf(signed, signed)).toBe(200);
    expect(await statusOf({ ...signed, body: utf8("no!") }, signed)).toBe(403);
    expect(await statusOf({ ...signed, body: EMPTY }, signed)).toBe(403);
  });

  test("rejects an encrypted request nested in another", async () => {
    const to = { cluster, replica: 3, boxKey: replica.boxKey };
    const nested = { path: "/sealed", body: sealRequest(crypto, to, { path: "/livez", authorization: "" }).message };
    expect(await statusOf(nested, nested)).toBe(404);
  });

  test("closes a connection that sends such a request before it has authenticated", async () => {
    const { member, faults } = await started();
    const code = await new Promise((resolve) => {
      const channel = wsTransport.open(member, {
        onFrame: () => channel.send(encodeSealed({ id: 1, message: EMPTY })),
        onClosed: ({ code }) => resolve(code),
      });
    });
    expect([code, faults]).toEqual([CLOSE_CODES.UNAUTHENTICATED, ["UNAUTHENTICATED"]]);
  });
});

describe("the client for encrypted admin requests", () => {
  const STATUS = { path: "/status", ...LIMITS };

  test("gives distinct errors for a closed port, a wrong replica, a bad key and an oversized message", async () => {
    const { member } = await started();
    const requests = requestsOf(client);
    const problemAt = async (other: Partial<Member>, more = {}) =>
      (await requests.ask({ ...member, ...other }, { ...STATUS, ...more })).problem;
    expect(await problemAt({ clientPort: await freeBasePort() })).toBe("not running");
    expect(await problemAt({ id: 2 })).toBe("is replica 3");
    expect(await problemAt({ boxKey: stranger.boxKey })).toMatch(/^has a different key/);
    expect(await problemAt({ boxKey: new Uint8Array(32) })).toBe("has a weak key");
    expect(await problemAt({}, { bytesMax: 3 })).toBe("sent an oversized response");
    expect(await problemAt({}, { body: new Uint8Array(SEALED_BODY_BYTES_MAX + 1) })).toMatch(/this large/);
  });

  test("times out an unanswered request without blocking later ones", async () => {
    const { member, faults } = await started();
    const requests = requestsOf(client);
    await requests.ask(member, STATUS);
    const never = { ...LIMITS, path: "/governance/never", timeoutMs: 50 };
    const answers = await Promise.all([requests.ask(member, never), requests.ask(member, STATUS)]);
    expect(answers).toMatchObject([{ cause: "timeout" }, { status: 200 }]);
    expect(await requests.ask(member, STATUS)).toMatchObject({ status: 200 });
    expect(faults).toEqual([]);
  });

  test("has no timeout for an answer with a flow, but reports its bytes, pings, and can cancel it", async () => {
    const { member, faults } = await started();
    const clock = Object.assign(new FakeClock(), { wallMs: () => Date.now() });
    const sent: Uint8Array[] = [];
    let arrivingBytes = 0;
    const open: typeof wsTransport.open = (to, events) => {
      const channel = wsTransport.open(to, events);
      const send = channel.send.bind(channel);
      channel.send = (frame) => sent.push(frame) && send(frame);
      return Object.defineProperty(channel, "arrivingBytes", { get: () => arrivingBytes });
    };
    const requests = new MemberRequests({ crypto, transport: { open }, clock, cluster, identity: client });
    onTestFinished(() => requests.close());
    const [abort, reported] = [new AbortController(), [] as number[]];
    const flow = { signal: abort.signal, onBytes: (bytes: number) => reported.push(bytes) };
    expect(await requests.ask(member, { ...STATUS, flow })).toMatchObject({ status: 200 });

    const never = requests.ask(member, { ...LIMITS, path: "/governance/never", timeoutMs: 1_000, flow });
    for (arrivingBytes of [100, 100, 250]) await clock.advance(5_000);
    expect(reported).toEqual([100, 150]);
    expect(sent.filter((frame) => sameBytes(frame, encodeSignal("PING")))).toHaveLength(3);
    // This answer comes after those to the pings.
    expect(await requests.ask(member, { ...STATUS, flow })).toMatchObject({ status: 200 });
    abort.abort();
    expect(await never).toMatchObject({ problem: "request was cancelled" });
    expect(faults).toEqual([]);
  });

  test("reconnects for the next request after the replica's gateway restarts", async () => {
    const first = await started();
    const requests = requestsOf(client);
    await requests.ask(first.member, STATUS);
    await first.gateway.close();
    const second = await started({ listen: { host: "127.0.0.1", port: first.gateway.port } });
    expect(await requests.ask(first.member, STATUS)).toMatchObject({ status: 200 });
    requests.close();
    await expect.poll(() => second.gateway.connections, { timeout: 10_000 }).toBe(0);
  });
});
