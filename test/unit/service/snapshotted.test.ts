/** What `snapshotted` stores and passes on at each level. */
import { expect, test } from "vitest";
import { bytesOf, EMPTY, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { encodeRevocation } from "../../../protocol/ordering/grants.ts";
import { decodeResults } from "../../../protocol/store/commands.ts";
import type { ExecutionContext, ServiceState } from "../../../server/service/contract.ts";
import { snapshotted } from "../../../server/service/snapshotted.ts";
import { LEVEL_6, LEVEL_11, LEVEL_12 } from "../../support/levels.ts";
import { request } from "./fixtures.ts";
import { id, Shared } from "./rules/fixture.ts";

function counter(level: () => number) {
  const entries = new Map<string, Uint8Array>();
  const state = { set: (key, value) => void entries.set(key, Uint8Array.from(value)) } as ServiceState;
  const memory = Buffer.alloc(20_000);
  const service = snapshotted(() => ({
    execute: () => Uint8Array.of(memory.writeUInt8(memory.readUInt8() + 1)),
    query: () => null,
    snapshot: () => memory,
    install: (snapshot) => memory.set(snapshot),
  }))(state, level);
  const add = () => {
    service.execute(new Uint8Array(), {} as ExecutionContext);
    service.endBatch?.();
    return entries.get("\0\0\0\0")?.[0];
  };
  return { service, memory, add };
}

test("at protocol level 6, a custom service's changes are all stored even if its snapshot() reuses one Buffer", () => {
  const { add } = counter(() => LEVEL_6);
  expect([add(), add(), add()]).toEqual([1, 2, 3]);
});

test("below protocol level 6, changes in a custom service's reused snapshot Buffer are missed, as in old releases", () => {
  let level = LEVEL_6 - 1;
  const { add } = counter(() => level);
  expect([add(), add()]).toEqual([1, 1]);
  level = LEVEL_6;
  expect([add(), add()]).toEqual([3, 4]);
});

test("a custom service's snapshot chunks are copied on load, because the store reuses its Buffer", () => {
  const { service, memory } = counter(() => 0);
  const reused = Buffer.alloc(16 * 1024, 1);
  service.load("", Buffer.from("0000000000004e20", "hex"));
  service.load("\0\0\0\0", reused);
  service.load("\0\0\0\x01", reused.fill(2).subarray(0, 20_000 - 16 * 1024));
  expect([memory[0], memory.at(-1)]).toEqual([1, 2]);
});

/** Its state is the client that sent the last command, until that client is revoked. An empty command frees it. */
function holder(level: number) {
  const service = snapshotted(() => {
    let held = utf8("initial");
    return {
      execute: (command, { client }) => (held = command.length === 0 ? EMPTY : bytesOf(client)),
      query: () => held,
      onClientsRevoked: (clients) => {
        if (clients.has(latin1(held))) held = utf8("released");
      },
      snapshot: () => held,
      install: (snapshot) => {
        held = snapshot;
      },
    };
  });
  const cluster = new Shared({ level }, { service });
  const send = (command: Uint8Array) =>
    cluster.one(request({ client: id("bob"), session: cluster.nowMs * 1_000, commands: [command] }), cluster.nowMs);
  const revoke = () => cluster.submit(cluster.signed("revoke", encodeRevocation(id("bob"))));
  const afterRestart = (): string => {
    cluster.restart();
    const answer = cluster.executor.query(request({ client: id("alice"), kind: "unordered", commands: [EMPTY] }));
    return latin1(decodeResults(answer?.result as Uint8Array)[0] as Uint8Array);
  };
  return { cluster, send, revoke, afterRestart };
}

test.each([
  [LEVEL_12, ""],
  [LEVEL_11, "initial"],
])("at level %i, a service whose first snapshot is empty restarts with the state %j", (level, state) => {
  const { send, afterRestart } = holder(level);
  send(EMPTY);
  expect(afterRestart()).toBe(state);
});

test("an empty snapshot from a lower level is stored after the upgrade, in one batch that the service asks for", () => {
  const { cluster, send, afterRestart } = holder(LEVEL_11);
  send(EMPTY);
  expect(cluster.executor.wakeMs).toBeNull();
  cluster.upgrade(LEVEL_12);
  expect(cluster.executor.wakeMs).toBe(0);
  cluster.batch([]);
  expect(cluster.executor.wakeMs).toBeNull();
  expect(afterRestart()).toBe("");
  expect(cluster.executor.wakeMs).toBeNull();
});

test.each([
  [LEVEL_12, "is told of a revoked client, and its change is stored", "released"],
  [LEVEL_11, "is not told of a revoked client", id("bob")],
])("at level %i, a snapshotted service %s", (level, _, state) => {
  const { send, revoke, afterRestart } = holder(level);
  send(utf8("take"));
  expect(revoke()).toEqual({ type: "executed" });
  expect(afterRestart()).toBe(state);
});
