/** Which port of a replica `kv` queries, and what it reports if neither responds. */
import { expect, test } from "vitest";
import { askerOf } from "../../../../admin/members/admin-port.ts";
import { askMember } from "../../../../admin/members/member-ports.ts";
import { type ChannelEvents, type Transport, UNENCRYPTED } from "../../../../client/base/ports.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { CLOSE_CODES } from "../../../../protocol/gateway/client-frames.ts";

const asker = askerOf("09".repeat(32), newIdentity(nodeCrypto));
const { signKey, boxKey } = newIdentity(nodeCrypto);
const member = { id: 1, signKey, boxKey, host: "127.0.0.1", clientPort: 7010, adminPort: 7012 };

const CLIENT_PORTS = {
  closed: (events: ChannelEvents) => events.onClosed({ code: 0, reason: "connect ECONNREFUSED 127.0.0.1:7010" }),
  silent: () => undefined,
  refusing: (events: ChannelEvents) => events.onClosed({ code: CLOSE_CODES.NOT_A_CLIENT, reason: "\x1b[2J" }),
  old: (events: ChannelEvents) => events.onClosed(UNENCRYPTED),
};
const ADMIN_PORTS = {
  open: async () => new Response("report"),
  closed: () => Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } })),
};

function networkWith(client: keyof typeof CLIENT_PORTS, admin: keyof typeof ADMIN_PORTS) {
  const opened: number[] = [];
  const transport: Transport = {
    open({ clientPort }, events) {
      opened.push(clientPort);
      setImmediate(() => CLIENT_PORTS[client](events));
      return { send: () => undefined, close: () => undefined, queuedBytes: 0 };
    },
  };
  return { opened, options: { transport, fetch: ADMIN_PORTS[admin], asker, timeoutMs: 600_000, bytesMax: 100 } };
}

test.each([
  ["is closed", "closed"],
  ["is silent", "silent"],
  ["rejects the client's key", "refusing"],
  ["cannot encrypt", "old"],
] as const)(
  "kv's status query falls back to a replica's admin port before the timeout if its client port %s",
  async (_, client) => {
    const answer = await askMember(member, "/status", networkWith(client, "open").options);
    expect(answer).toEqual({ problem: null, bytes: Buffer.from("report") });
  },
);

test.each([
  ["is closed too", "closed", { problem: "not running", tried: "client port 7010: closed; admin port 7012: closed" }],
  ["rejects the client's key", "refusing", { problem: "does not know this key", status: 403 }],
  ["cannot encrypt", "old", { problem: UNENCRYPTED.reason }],
] as const)(
  "kv's status query reports the cause if a replica's admin port is closed and its client port %s",
  async (_, client, expected) => {
    expect(await askMember(member, "/status", networkWith(client, "closed").options)).toMatchObject(expected);
  },
);

test("kv's status query reports a replica's unresponsive client port once the timeout expires", async () => {
  expect(await askMember(member, "/status", { ...networkWith("silent", "closed").options, timeoutMs: 40 })).toEqual({
    problem: "no answer in time",
    tried: "client port 7010: no answer in time; admin port 7012: closed",
  });
});

test("kv's status query without a client key tries a replica's client port only if its admin port is closed", async () => {
  const keyless = { asker: null, clusterId: "09".repeat(32) };
  const open = networkWith("refusing", "open");
  expect(await askMember(member, "/status", { ...open.options, ...keyless })).toMatchObject({ problem: null });
  expect(open.opened).toEqual([]);
  expect(await askMember(member, "/status", { ...networkWith("refusing", "closed").options, ...keyless })).toEqual({
    problem: "requires a client key (--identity)",
    status: 403,
    tried: "client port 7010: requires a client key (--identity); admin port 7012: closed",
  });
});
