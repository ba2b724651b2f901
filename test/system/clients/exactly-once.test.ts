// Tier: external
/**
 * A lying leader has a put executed and keeps every answer from its client, and the session expires meanwhile (protocol
 * section 3, "Expired sessions"). No SDK may send that put again.
 */

import { join } from "node:path";
import { expect, test } from "vitest";
import type { Transport } from "../../../client/base/ports.ts";
import * as today from "../../../client/index.ts";
import { wsTransport } from "../../../client/transports/transport-ws.ts";
import { bundled } from "../../support/bundled.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { LAST_RELEASE, MISSING, type Release, releasedSdk, SKIPPED } from "../../support/released-package.ts";

const LIAR = await bundled(new URL("../../support/lying-leader.ts", import.meta.url));
const LEADER = 0;
const CLIENTS_MAX = 2;

/** From `cut` on, frames to the followers wait and the leader's frames are lost, until `reconnect`. */
function interruptibleNetwork(inner: Transport) {
  let late: (() => void)[] | null = null;
  const transport: Transport = {
    open(member, events) {
      const onFrame = (frame: Uint8Array) => (late && member.id === LEADER ? undefined : events.onFrame(frame));
      const channel = inner.open(member, { onFrame, onClosed: (closed) => events.onClosed(closed) });
      const send = channel.send.bind(channel);
      channel.send = (frame) => (late && member.id !== LEADER ? void late.push(() => send(frame)) : send(frame));
      // The SDK of the last release reads these fields, which the channels of its own transport have.
      return Object.assign(channel, { encrypts: true, encrypted: true });
    },
  };
  const cut = () => {
    late = [];
  };
  const reconnect = () => {
    for (const send of late ?? []) send();
    late = null;
  };
  return { transport, cut, reconnect };
}

/**
 * Another session of the cluster's client key becomes its newest one, and then strangers push the key out of the client
 * table.
 */
async function expireSessions(cluster: TestCluster): Promise<void> {
  const strangers = Array.from({ length: CLIENTS_MAX + 1 }, () => ({ identity: today.newIdentity() }));
  for (const options of [{}, ...strangers]) await (await cluster.connect(options)).put("other", "x");
}

async function withLyingLeader(release: Release | null): Promise<void> {
  const sdk: typeof today = release ? releasedSdk(release) : today;
  const cluster = await TestCluster.create({ settings: { requestTimeoutMs: 10_000 } });
  await cluster.startAll((id) => (id === LEADER ? { program: LIAR, args: ["--way", "marking"] } : {}));
  expect((await cluster.kv(["client", "limit", `${CLIENTS_MAX}`])).code).toBe(0);
  cluster.server(LEADER).signal("SIGUSR2");
  const other = await cluster.connect({ identity: today.newIdentity() });
  const { transport, cut, reconnect } = interruptibleNetwork(wsTransport);
  const victim = await sdk.connect({ cluster: join(cluster.directory, "cluster.json"), transport, timeoutMs: 60_000 });
  await eventually(() => victim.replicas().every(({ connected }) => connected));
  cut();
  const put = victim.put("owner", "first").catch((error: unknown) => error);
  await eventually(() => other.get("owner"));
  await other.put("owner", "second");
  await expireSessions(cluster);
  reconnect();
  expect(await put).toMatchObject({ code: "UNKNOWN_OUTCOME" });
  await victim.close();
  expect(await other.get("owner")).toMatchObject({ value: "second", version: 2n });
}

test("the SDK does not resend an executed put whose replies were withheld until its session expired", () =>
  withLyingLeader(null));

test.skipIf(MISSING)(
  `the SDK of the last release does not resend an executed put whose replies were withheld until its session expired${SKIPPED}`,
  () => withLyingLeader(LAST_RELEASE),
);

test("the SDK resends a put in a session that expired while idle, and the put is executed once", async () => {
  const cluster = await TestCluster.start();
  expect((await cluster.kv(["client", "limit", `${CLIENTS_MAX}`])).code).toBe(0);
  const idle = await cluster.connect();
  await idle.put("key", "first");
  await expireSessions(cluster);
  await idle.put("key", "second");
  expect(await idle.get("key")).toMatchObject({ value: "second", version: 2n });
});
