/** Which request a worker gets next, and the order in which outcomes are released (protocol section 8). */
import { describe, expect, test } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { reject } from "../../../protocol/base/errors.ts";
import {
  CLIENT_FRAME_BYTES_MAX,
  INTAKE_BYTES_MAX,
  INTAKE_REQUESTS_MAX,
  INTAKE_REQUESTS_PER_CLIENT_MAX,
} from "../../../protocol/base/limits.ts";
import {
  type Answer,
  decodeAnswers,
  decodeRaw,
  encodeAnswers,
  encodeRaw,
} from "../../../server/requests/intake-stage/batches.ts";
import { FairQueue } from "../../../server/requests/intake-stage/fair-queue.ts";
import { ConnectionOrder } from "../../../server/requests/intake-stage/order.ts";
import { TestConnection } from "./intake-requests.ts";

describe("the round-robin queue of requests that wait for authentication", () => {
  test("takes one item per client in each round, and each client's items in order", () => {
    const queue = new FairQueue<string>();
    for (const item of ["a1", "a2", "a3", "a4", "b1", "b2", "c1"]) queue.push(item.slice(0, 1), item);
    const taken: (string | undefined)[] = [];
    for (let count = 0; count < 4; count++) taken.push(queue.take(() => true));
    // A client that arrives later does not wait for the whole backlog.
    queue.push("d", "d1");
    while (queue.size > 0) taken.push(queue.take(() => true));
    expect(taken).toEqual(["a1", "b1", "c1", "a2", "b2", "a3", "d1", "a4"]);
    expect(queue.take(() => true)).toBeUndefined();
  });

  test("keeps an item that is too large to take at the head, and lets no smaller one overtake it", () => {
    const queue = new FairQueue<string>();
    queue.push("a", "large");
    queue.push("b", "small");
    expect(queue.take((item) => item !== "large")).toBeUndefined();
    expect(queue.size).toBe(2);
    expect(queue.take(() => true)).toBe("large");
    expect(queue.take(() => true)).toBe("small");
  });
});

describe("the per-connection queue of requests being authenticated", () => {
  const outcome = (code: string) => reject("ignore", code);

  test("holds a result back only for earlier requests on the same connection", () => {
    const released: string[] = [];
    const order = new ConnectionOrder((connection, settled) => {
      released.push(`${connection.id === one.id ? "one" : "two"} ${"code" in settled ? settled.code : ""}`);
      return true;
    });
    const [one, two] = [new TestConnection("a"), new TestConnection("a")];
    const [first, second, third] = [order.join(one, 1), order.join(one, 1), order.join(one, 1)];
    const other = order.join(two, 1);
    order.settle(second, outcome("2"));
    expect(released).toEqual([]);
    order.settle(other, outcome("x"));
    order.settle(first, outcome("1"));
    expect(released).toEqual(["two x", "one 1", "one 2"]);
    expect(order.waits(one)).toBe(true);
    order.settle(third, outcome("3"));
    expect(order.waits(one)).toBe(false);
    expect(order.waiting).toBe(0);
    expect(() => order.settle(third, outcome("again"))).toThrow("one outcome");
  });

  test("discards the remaining requests of a closed connection and frees their capacity", () => {
    const released: string[] = [];
    const order = new ConnectionOrder((_, settled) => {
      released.push("code" in settled ? settled.code : "");
      return false;
    });
    const connection = new TestConnection("a");
    const places = [1, 2, 3].map(() => order.join(connection, 10));
    order.settle(places[0] as (typeof places)[0], outcome("1"));
    expect(order.waiting).toBe(0);
    // This request starts a new queue, so the discarded ones are not released with it.
    const late = order.join(connection, 10);
    order.settle(places[1] as (typeof places)[0], outcome("2"));
    expect(released).toEqual(["1"]);
    order.settle(late, outcome("late"));
    expect(released).toEqual(["1", "late"]);
  });

  test("limits a client's waiting requests across all its connections", () => {
    const order = new ConnectionOrder(() => true);
    const places = Array.from({ length: INTAKE_REQUESTS_PER_CLIENT_MAX }, () => order.join(new TestConnection("a"), 1));
    expect(order.room("a", 1)).toBe(false);
    expect(order.room("b", 1)).toBe(true);
    order.settle(places[0] as (typeof places)[0], outcome("1"));
    expect(order.room("a", 1)).toBe(true);
  });

  test.each([1, 2 ** 20])("keeps room for a client when nine others send requests of %i bytes", (bytes) => {
    const order = new ConnectionOrder(() => true);
    for (const client of "abcdefghi") {
      const connection = new TestConnection(client);
      while (order.room(client, bytes)) order.join(connection, bytes);
    }
    expect(order.room("j", CLIENT_FRAME_BYTES_MAX)).toBe(true);
  });

  test("limits the waiting bytes and requests of all clients together", () => {
    const order = new ConnectionOrder(() => true);
    const bytes = 2 ** 20;
    for (let client = 0; client < INTAKE_BYTES_MAX / bytes; client++) {
      expect(order.room(`${client}`, bytes)).toBe(true);
      order.join(new TestConnection(`${client}`), bytes);
    }
    expect(order.room("one more", 1)).toBe(false);
    const many = new ConnectionOrder(() => true);
    for (let client = 0; client < INTAKE_REQUESTS_MAX; client++) many.join(new TestConnection(`${client}`), 1);
    expect(many.room("one more", 1)).toBe(false);
  });
});

describe("messages to and from the worker threads that authenticate requests", () => {
  test("decode to the original requests and answers", () => {
    const requests = [
      { keys: utf8("k".repeat(64)), envelope: utf8("envelope"), request: utf8("request") },
      { keys: new Uint8Array(0), envelope: new Uint8Array(0), request: new Uint8Array(70_000).fill(7) },
    ];
    const { position, requests: back } = decodeRaw(encodeRaw(3, requests));
    expect(position).toBe(3);
    expect(back.map((raw) => Object.values(raw).map((part) => Buffer.from(part)))).toEqual(
      requests.map((raw) => Object.values(raw).map((part) => Buffer.from(part))),
    );
    const answers: Answer[] = [
      { type: "authentic", digest: "d".repeat(32) },
      { type: "malformed", code: "REQUEST_MAGIC" },
      { type: "forged", digest: "\xff".repeat(32) },
      { type: "unproven", digest: "\0".repeat(32) },
    ];
    expect(decodeAnswers(encodeAnswers(answers))).toEqual(answers);
    expect(() => decodeAnswers(new Uint8Array([9]).buffer)).toThrow(RangeError);
  });
});
