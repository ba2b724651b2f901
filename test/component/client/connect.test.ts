// Tier: component
/** `connect()` on Node: real WebSockets, files, faults while connecting. */
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import net, { type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, describe, expect, test, vi } from "vitest";
import { WebSocket, WebSocketServer } from "ws";
import { systemClock } from "../../../client/base/clock.ts";
import { connect as connectBrowser } from "../../../client/browser.ts";
import { connect, newIdentity } from "../../../client/connect.ts";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { DIAL_OPTIONS } from "../../../platform/dial-options.ts";
import { keyFileText } from "../../../protocol/crypto/identity.ts";
import { CLOSE_CODES } from "../../../protocol/gateway/client-frames.ts";
import { type ClusterFile, clusterFileText } from "../../../protocol/membership/cluster.ts";
import { EncryptingGateways } from "../../unit/client/encrypting-gateways.ts";
import { FakeClock, FakeCluster } from "../../unit/client/fake-replicas.ts";
import { awaitResult, errorOf, opened } from "../../unit/client/fixture.ts";

/** The default timeout of a poll, one second, is too short on a busy machine. */
const LONG_POLL = { timeout: 20_000 };

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Real WebSocket servers in front of fake replicas. `state.sockets` counts the open connections. */
async function listening(options: { only?: readonly number[] } = {}) {
  const cluster = new FakeCluster({ clock: systemClock() });
  const state = { sockets: 0 };
  const members = [];
  for (const [at, member] of cluster.file.members.entries()) {
    const server = new WebSocketServer({ host: "127.0.0.1", port: 0, perMessageDeflate: false });
    await new Promise((resolve) => server.once("listening", resolve));
    const { port } = server.address() as AddressInfo;
    const close = () => {
      for (const socket of server.clients) socket.terminate();
      return new Promise<void>((resolve) => server.close(() => resolve()));
    };
    if (options.only && !options.only.includes(at)) await close();
    else cleanups.push(close);
    server.on("connection", (socket) => {
      state.sockets++;
      const channel = new EncryptingGateways(cluster).open(cluster.replica(at).member, {
        onFrame: (bytes) => socket.send(bytes),
        onClosed: ({ code }) => socket.close(code === 0 || code === 1006 ? 1011 : code),
      });
      socket.on("message", (data) => channel.send(data as Buffer));
      socket.on("close", () => {
        state.sockets--;
        channel.close();
      });
    });
    members.push({ ...member, clientPort: port });
  }
  const file: ClusterFile = { ...cluster.file, members };
  return { cluster, file, state };
}

function files(file: ClusterFile | string, key: string, mode = 0o600): string {
  const directory = mkdtempSync(join(tmpdir(), "quorate-client-"));
  cleanups.push(() => rmSync(directory, { recursive: true, force: true }));
  const path = join(directory, "cluster.json");
  writeFileSync(path, typeof file === "string" ? file : clusterFileText(file));
  writeFileSync(join(directory, "client.key"), key);
  chmodSync(join(directory, "client.key"), mode);
  return path;
}

const clientKey = () => keyFileText("client", newIdentity());

describe("the SDK's connect() over WebSockets", () => {
  test("accepts timeoutMs: Infinity, and dials with a longer timeout per address than Node's default", async () => {
    const dialled = vi.spyOn(net, "connect");
    cleanups.push(() => dialled.mockRestore());
    const { file } = await listening();
    const kv = await connect({ cluster: file, identity: newIdentity(), timeoutMs: Number.POSITIVE_INFINITY });
    await kv.put("a", "1");
    await kv.close();
    expect(dialled).toHaveBeenCalledWith(expect.objectContaining(DIAL_OPTIONS));
  });

  test("rejects an invalid member host with CONFIG_INVALID, in a cluster file on disk or already parsed", async () => {
    const { file } = await listening();
    const [first, ...others] = file.members as [ClusterFile["members"][number], ...ClusterFile["members"]];
    const cluster = { ...file, members: [{ ...first, host: "127.0.0.1:7000" }, ...others] };
    const error = { code: "CONFIG_INVALID", message: expect.stringContaining("members.0.host") };
    await expect(connect({ cluster, identity: newIdentity() })).rejects.toMatchObject(error);
    await expect(connect({ cluster: files(cluster, clientKey()) })).rejects.toMatchObject(error);
  });

  test("gives a client that keeps working when a replica disconnects, and leaves no socket open after close", async () => {
    const { cluster, file, state } = await listening();
    // The file has other ports than the fake cluster, so the view digests differ. Replies carry only the view's id.
    const kv = await connect({ cluster: files(file, clientKey()) });
    await kv.put("greeting", "hello", { ifAbsent: true });
    const value = "x".repeat(200_000);
    await Promise.all([kv.put("large", value), kv.put("small", "1")]);
    expect((await kv.get("large"))?.value).toBe(value);
    cluster.disconnect(cluster.replica(1));
    await kv.put("greeting", "again");
    expect(cluster.faults).toEqual([]);
    const keys: string[] = [];
    for await (const { key } of kv.range()) keys.push(key);
    expect(keys).toEqual(["greeting", "large", "small"]);
    expect(kv.replicas().filter(({ connected }) => connected).length).toBeGreaterThanOrEqual(3);
    await kv.close();
    await expect.poll(() => state.sockets, LONG_POLL).toBe(0);
  });

  test("in the browser build uses the global WebSocket, and can write and read a large value", async () => {
    const { cluster, file, state } = await listening();
    vi.stubGlobal("WebSocket", WebSocket);
    cleanups.push(() => {
      vi.unstubAllGlobals();
    });
    const kv = await connectBrowser({ cluster: file, identity: newIdentity() });
    const value = "x".repeat(100_000);
    await kv.put("large", value);
    expect((await kv.get("large"))?.value).toBe(value);
    expect(cluster.faults).toEqual([]);
    await kv.close();
    await expect.poll(() => state.sockets, LONG_POLL).toBe(0);
  });

  test("succeeds with one of four replicas down, and fails with an error that names them if two are down", async () => {
    const three = await listening({ only: [0, 1, 2] });
    const kv = await connect({ cluster: three.file, identity: newIdentity() });
    await kv.put("a", "1");
    await kv.close();
    const two = await listening({ only: [0, 3] });
    const error = await connect({ cluster: two.file, identity: newIdentity(), timeoutMs: 3_000 }).catch(
      (thrown) => thrown,
    );
    expect(error).toMatchObject({ code: "QUORUM_UNAVAILABLE", detail: { have: 2, need: 3 } });
    expect(error.message).toMatch(/replica 1 .*replica 2 /);
    await expect.poll(() => two.state.sockets, LONG_POLL).toBe(0);
  });
});

describe("the SDK's connect() with a bad configuration", () => {
  test.each([
    ["the cluster file is missing", "CONFIG_MISSING", () => "/nonexistent/cluster.json"],
    ["the cluster file is not JSON", "CONFIG_INVALID", () => files("{", clientKey())],
    ["the cluster file lacks required fields", "CONFIG_INVALID", () => files('{"format":1}', clientKey())],
    [
      "the key file contains garbage",
      "KEY_FILE_INVALID",
      () => files(new FakeCluster({ clock: new FakeClock() }).file, "nonsense"),
    ],
    [
      "the key file is a replica's, not a client's",
      "KEY_FILE_INVALID",
      () => files(new FakeCluster({ clock: new FakeClock() }).file, keyFileText("replica", newIdentity())),
    ],
    [
      "the key file is readable by other users",
      "KEY_FILE_PERMISSIONS",
      () => files(new FakeCluster({ clock: new FakeClock() }).file, clientKey(), 0o644),
    ],
  ])("fails if %s, with the code %s", async (_, code, path) => {
    await expect(connect({ cluster: path() })).rejects.toMatchObject({ code });
  });

  test("rejects a missing key file, a directory as a file, a missing identity and a timeout of 0", async () => {
    const { file } = new FakeCluster({ clock: new FakeClock() });
    const path = files(file, clientKey());
    await expect(connect({ cluster: path, identity: "/nonexistent" })).rejects.toMatchObject({
      code: "KEY_FILE_UNREADABLE",
    });
    for (const wrong of [{ identity: dirname(path) }, { cluster: dirname(path) }]) {
      await expect(connect({ cluster: path, ...wrong })).rejects.toThrow(/\(EISDIR\): it is a directory, not a file$/);
    }
    await expect(connect({ cluster: file })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    const identity = newIdentity();
    await expect(connect({ cluster: file, identity, timeoutMs: 0 })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
    });
  });
});

test("if the runtime hides the user id, the SDK reads a key file with mode 600 but reports the runtime's error for 640", async () => {
  const { file } = new FakeCluster({ clock: new FakeClock() });
  const key = join(dirname(files(file, clientKey())), "client.key");
  const hidden = vi.spyOn(process as { getuid(): number }, "getuid").mockImplementation(() => {
    throw new Error("needs --allow-sys");
  });
  cleanups.push(() => hidden.mockRestore());
  await readIdentityFile(key);
  chmodSync(key, 0o640);
  await expect(readIdentityFile(key)).rejects.toThrow(/needs --allow-sys$/);
});

describe("the client's handshake with the replicas", () => {
  test("waits for a quorum, and connects to the remaining replicas in the background", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    for (const id of [2, 3]) cluster.replica(id).down = true;
    const opening = opened(cluster, clock, { timeoutMs: 5_000 });
    await clock.advance(1_000);
    cluster.replica(2).down = false;
    const kv = await awaitResult(clock, opening, 4_000);
    expect(kv.replicas().map(({ connected }) => connected)).toEqual([true, true, true, false]);
    cluster.replica(3).down = false;
    await clock.advance(5_000);
    expect(kv.replicas().map(({ connected }) => connected)).toEqual([true, true, true, true]);
    await awaitResult(clock, kv.close());
  });

  test("tolerates one replica with a wrong cluster id or replica id, and fails at once with CLUSTER_MISMATCH for two", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    cluster.replica(0).hello = { cluster: "\x01".repeat(32) };
    const kv = await awaitResult(clock, opened(cluster, clock));
    expect(kv.replicas()[0]?.fault).toMatchObject({ code: "CLUSTER_MISMATCH" });
    await awaitResult(clock, kv.close());
    cluster.replica(1).hello = { replica: 2 };
    expect(await errorOf(clock, opened(cluster, clock))).toMatchObject({ code: "CLUSTER_MISMATCH" });
    expect(cluster.openChannels).toBe(0);
    expect(clock.timers).toBe(0);
  });

  test("fails at once with REFUSED if f+1 replicas reject the client's key as unauthorized", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    for (const id of [1, 3]) cluster.replica(id).closeCode = CLOSE_CODES.NOT_A_CLIENT;
    const error = await errorOf(clock, opened(cluster, clock));
    expect(error).toMatchObject({ code: "REFUSED" });
    expect(String(error)).not.toContain("connected");
    expect(String(error)).toMatch(
      /is not authorized as a client.* revoked .*; ask an administrator .*: kv client grant$/,
    );
  });

  test("suggests `kv client grant` when it times out after only one replica rejected the client's key", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    cluster.replica(1).closeCode = CLOSE_CODES.NOT_A_CLIENT;
    for (const id of [0, 2]) cluster.replica(id).down = true;
    const error = await errorOf(clock, opened(cluster, clock, { timeoutMs: 1_000 }), 1_000);
    expect(error).toMatchObject({ code: "QUORUM_UNAVAILABLE", message: expect.stringMatching(/: kv client grant$/) });
    cluster.replica(1).closeCode = null;
    cluster.replica(1).down = true;
    const down = await errorOf(clock, opened(cluster, clock, { timeoutMs: 1_000 }), 1_000);
    expect(String(down)).not.toContain("kv client grant");
  });

  test("stops on an abort signal and leaves no connection or timer behind", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    for (const replica of cluster.replicas) replica.down = true;
    const controller = new AbortController();
    const opening = opened(cluster, clock, { signal: controller.signal });
    controller.abort();
    expect(await errorOf(clock, opening)).toMatchObject({ code: "ABORTED" });
    expect([cluster.openChannels, clock.timers]).toEqual([0, 0]);
  });

  test("counts a malformed frame as a fault of the replica that sent it, and reconnects to that replica", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ clock });
    const kv = await awaitResult(clock, opened(cluster, clock));
    for (const garbage of [new Uint8Array(0), new Uint8Array([3, 1, 2]), new Uint8Array(300).fill(255)]) {
      cluster.inject(cluster.replica(2), garbage);
      await clock.advance(6_000);
    }
    expect(kv.replicas()[2]).toMatchObject({ connected: true, faults: 3 });
    expect(kv.replicas()[1]).toMatchObject({ connected: true, faults: 0 });
    await awaitResult(clock, kv.put("a", "1"));
    await awaitResult(clock, kv.close());
  });
});

describe("the SDK's session numbers", () => {
  test("are microsecond timestamps with random low bits, increase if the clock steps back a little, and obey a minimum", () => {
    const clock = new FakeClock();
    const numbers = new SessionNumbers();
    const first = numbers.next(clock);
    expect(Number.isSafeInteger(first)).toBe(true);
    expect(Math.abs(first - clock.wallMs() * 1_000)).toBeLessThan(2_048);
    let last = first;
    const lows = new Set<number>();
    for (let at = 0; at < 50; at++) {
      clock.now += 10;
      const next = numbers.next(clock);
      expect(next).toBeGreaterThan(last);
      lows.add(next % 1_024);
      last = next;
    }
    expect(lows.size).toBeGreaterThan(20);
    clock.now += 3_600_000;
    numbers.next(clock);
    clock.now -= 3_600_000;
    expect(numbers.next(clock), "the clock was an hour ahead").toBeLessThan(last + 10_000);
    last = numbers.next(clock);
    clock.now -= 400;
    expect(numbers.next(clock)).toBe(last + 1);
    const above = numbers.next(clock, last + 1_000_000);
    expect(above).toBeGreaterThan(last + 1_000_000);
    expect(above).toBeLessThan(last + 100_000_000);
  });
});
