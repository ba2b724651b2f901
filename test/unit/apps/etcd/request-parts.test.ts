/** What a request to the etcd API may cost before it is refused, as protobuf and as JSON. */
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import protobuf, { type Type } from "protobufjs";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { loadDefinitions } from "../../../../apps/etcd/definitions/load.ts";
import { FrameReader, frameOf } from "../../../../apps/etcd/grpc-frames.ts";
import { requestsIn } from "../../../../apps/etcd/json-messages.ts";
import { limitJsonParts, limitProtobufParts } from "../../../../apps/etcd/request-parts.ts";
import { JsonObjects } from "../../../../platform/json-objects.ts";
import { TXN_DEPTH_MAX, TXN_PARTS_MAX } from "../../../../protocol/base/limits.ts";

const definitions = loadDefinitions();
const [TXN, WATCH] = [definitions.lookupType("TxnRequest"), definitions.lookupType("WatchRequest")];
const [TOO_MANY, TOO_LARGE] = ["too many operations in txn request", "request is too large"];

const times = <T>(count: number, part: T): T[] => Array(count).fill(part);
const nested = (depth: number, inner: object): object =>
  depth === 1 ? inner : { success: [{ request_txn: nested(depth - 1, inner) }] };
const bodyOf = (text: string): Readable => Readable.from([Buffer.from(text)]);

describe.for([
  ["protobuf", (type: Type, request: object) => limitProtobufParts(type, type.encode(request).finish())],
  ["JSON", (type: Type, request: object) => limitJsonParts(type, Buffer.from(JSON.stringify(request, null, 1)))],
] as const)("an etcd request as %s", ([, limit]) => {
  test.for([
    ["conditions", TXN, { compare: times(TXN_PARTS_MAX + 1, {}) }, TOO_MANY],
    ["operations in its two branches", TXN, { success: times(TXN_PARTS_MAX, {}), failure: [{}] }, TOO_MANY],
    ["parts in short lists", TXN, { failure: times(100, { request_txn: { compare: times(100, {}) } }) }, TOO_MANY],
    ["levels", TXN, nested(40, {}), TOO_MANY],
    ["filters", WATCH, { create_request: { filters: times(TXN_PARTS_MAX + 1, 1) } }, TOO_LARGE],
  ] as const)("is refused for too many %s", ([, type, request, why]) => {
    expect(() => limit(type, request)).toThrow(why);
  });

  test("may have the most parts and levels that the store allows, with every field", () => {
    const fields = definitions.lookupType("RangeRequest").fieldsArray;
    const request_range = Object.fromEntries(fields.map(({ name, type }) => [name, type === "bytes" ? "YQ==" : 1]));
    const success = times(TXN_PARTS_MAX - (TXN_DEPTH_MAX - 1), { request_range });
    expect(() => limit(TXN, nested(TXN_DEPTH_MAX, { compare: [], success }))).not.toThrow();
  });
});

test("the parts of a protobuf field that occurs many times add up, as they do when it is decoded", () => {
  const request = Buffer.concat(times(TXN_PARTS_MAX + 1, Buffer.from([0x0a, 2, 0x28, 1])));
  expect(WATCH.decode(request)).toMatchObject({ create_request: { filters: times(TXN_PARTS_MAX + 1, 1) } });
  expect(() => limitProtobufParts(WATCH, request)).toThrow(TOO_LARGE);
});

test("bytes and strings that look like parts do not count", () => {
  const value = Buffer.concat(times(2 * TXN_PARTS_MAX, Buffer.from([0x0a, 0])));
  const unknown = protobuf.Writer.create().uint32(0x7a).bytes(value).finish();
  limitProtobufParts(TXN, Buffer.concat([TXN.encode({ compare: [{ value }] }).finish(), unknown]));
  const text = `\\"${"[{:,".repeat(20 * TXN_PARTS_MAX)}\\`;
  expect(() => limitJsonParts(TXN, Buffer.from(JSON.stringify({ a: text, b: text })))).not.toThrow();
});

test.for([
  ["conditions", `{"compare":[${"{},".repeat(1_300_000)}{}]}`],
  ["elements of an unknown field", `{"x":[${"[],".repeat(1_300_000)}0]}`],
  ["unknown fields", `{${'"x":{},'.repeat(500_000)}"x":0}`],
])("a JSON request with too many %s is refused before it is parsed", async ([, text = ""]) => {
  const parse = vi.spyOn(JSON, "parse");
  onTestFinished(() => parse.mockRestore());
  await expect(requestsIn(TXN, bodyOf(text)).next()).rejects.toThrow(TOO_MANY);
  // The test runner parses JSON too, when it loads a module or a source map.
  expect(parse.mock.calls.filter(([parsed]) => String(parsed).startsWith(text.slice(0, 12)))).toHaveLength(0);
});

test("the requests of a large WebSocket message are cut out as they are needed", async () => {
  const push = vi.spyOn(JsonObjects.prototype, "push");
  onTestFinished(() => push.mockRestore());
  await requestsIn(WATCH, bodyOf("{}".repeat(2_000_000))).next();
  expect(push.mock.results.map(({ value }) => value.length)).toEqual([32_768]);
});

test("the compressed gRPC messages of one chunk are expanded as they are needed", () => {
  const packed = (message: Buffer): Buffer => frameOf(message).fill(1, 0, 1);
  const chunk = Buffer.concat([packed(gzipSync("first")), packed(Buffer.from("damaged"))]);
  const messages = new FrameReader(100, "gzip").push(chunk);
  expect(String(messages.next().value)).toBe("first");
  expect(() => messages.next()).toThrow("failed to decompress");
});
