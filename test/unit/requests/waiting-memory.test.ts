// Tier: slow-unit
/** The heap that requests take while they wait, and after they are served (protocol section 8, "Memory"). */
import { expect, test } from "vitest";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { REQUEST_COMMANDS_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import { decodeRequest, type Request, type RequestKind } from "../../../protocol/ordering/request.ts";
import { RequestQueue } from "../../../server/consensus/queue/request-queue.ts";
import { Authenticity } from "../../../server/requests/authenticity.ts";
import { FairTasks } from "../../../server/requests/fair-tasks.ts";
import { heapUsed } from "../../support/heap.ts";
import { buildIntake, IDLE_EXECUTOR } from "../../support/intake.ts";
import { identityOf } from "../archive/fixture.ts";
import { cluster, EVERYBODY_KNOWN, SELF, type Sent, TestClient, TestConnection } from "./intake-requests.ts";

const MIB = 1024 * 1024;
/** Decoded, they would take 40 MiB. */
const REQUESTS = 40;
const HELD_BYTES_MAX = 8 * MIB;
const COMMANDS = Array.from({ length: REQUEST_COMMANDS_MAX }, (_, at) => Uint8Array.of(at));
const client = new TestClient("a client");

function fullRequest(kind: RequestKind, signed = false): Sent {
  return client.send({ keys: true, signed, fields: { kind, commands: COMMANDS } });
}

function isWhole({ commands }: Request): boolean {
  return commands.length === COMMANDS.length && commands.every((command, at) => command[0] === at % 256);
}

test("a queue of tasks that is never empty keeps none that it has served", () => {
  const tasks = new FairTasks<number[]>();
  const add = (): void => tasks.add("a", new Array(10_000).fill(0), { cost: 1, bytes: 1 });
  add();
  const before = heapUsed();
  for (let round = 0; round < 200; round++) {
    add();
    tasks.run(
      () => tasks.size > 1,
      () => 0,
    );
  }
  expect(heapUsed() - before).toBeLessThan(MIB);
  expect(tasks.size).toBe(1);
});

test.each([
  ["their turn", () => false],
  ["their signature check", () => true],
  ["an earlier request's signature check", (at: number) => at === 0],
])("reads with many commands take little heap while they wait for %s, and are answered in full", (_, isSigned) => {
  const answered: boolean[] = [];
  const verifying: (() => void)[] = [];
  const query = (request: Request) => ({ result: EMPTY, revision: answered.push(isWhole(request)) });
  const identity = identityOf(SELF);
  const intake = buildIntake(
    {
      cluster,
      self: SELF,
      executor: { ...IDLE_EXECUTOR, query },
      verifier: (_checks, then) => verifying.push(() => then([true])),
    },
    { authenticity: new Authenticity({ crypto: nodeCrypto, cluster, self: SELF, identity, known: EVERYBODY_KNOWN }) },
  );
  const connection = new TestConnection(client.credentials.client);
  const before = heapUsed();
  for (let at = 0; at < REQUESTS; at++) {
    const { envelope, request } = fullRequest("unordered", isSigned(at));
    intake.receive(connection, envelope, request);
  }
  expect(heapUsed() - before).toBeLessThan(HELD_BYTES_MAX);
  for (const verified of verifying) verified();
  for (let at = 0; at < REQUESTS; at++) intake.runAllPasses();
  expect(answered).toEqual(Array(REQUESTS).fill(true));
});

test("pending requests with many commands take little heap, and keep their commands", () => {
  const queue = new RequestQueue();
  const before = heapUsed();
  for (let at = 0; at < REQUESTS; at++)
    queue.add(decodeRequest(nodeCrypto, fullRequest("ordered").request), EMPTY, 0, 0);
  expect(heapUsed() - before).toBeLessThan(HELD_BYTES_MAX);
  expect(queue.pendingRequests().map(isWhole)).toEqual(Array(REQUESTS).fill(true));
  for (const { key } of queue.pendingRequests()) queue.forget(key);
  const next = decodeRequest(nodeCrypto, fullRequest("ordered").request);
  const { commands } = next;
  queue.add(next, EMPTY, 0, 0);
  expect(next.commands === commands, "a request in a short queue is decoded only once").toBe(true);
});

test("a decoded batch of requests with many commands takes little heap, and keeps their commands", () => {
  const requests = Array.from({ length: REQUESTS }, () => fullRequest("ordered").request);
  const bytes = encodeBatch({ instance: 1, timestampMs: 1, requests });
  const before = heapUsed();
  const batch = decodeBatch(nodeCrypto, bytes);
  expect(heapUsed() - before).toBeLessThan(HELD_BYTES_MAX);
  expect(batch.requests.map(isWhole)).toEqual(Array(REQUESTS).fill(true));
});
