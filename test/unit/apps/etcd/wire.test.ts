/** Request encodings: JSON and gRPC frames. */
import { Readable } from "node:stream";
import { deflateSync, gzipSync } from "node:zlib";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { loadDefinitions } from "../../../../apps/etcd/definitions/load.ts";
import { status } from "../../../../apps/etcd/errors.ts";
import { FrameReader, frameOf } from "../../../../apps/etcd/grpc-frames.ts";
import { jsonOf, requestsIn } from "../../../../apps/etcd/json-messages.ts";

const definitions = loadDefinitions();

/** The body arrives byte by byte. */
async function read(name: string, body: string): Promise<object[]> {
  const type = definitions.lookupType(name);
  const requests: object[] = [];
  const pieces = Readable.from([...Buffer.from(body)].map((byte) => Uint8Array.of(byte)));
  for await (const request of requestsIn(type, pieces)) requests.push(jsonOf(type, request));
  return requests;
}

test.for([
  [
    "a 64-bit integer without losing precision",
    "LeaseGrantRequest",
    '{"TTL":60,"ID":7587869753155676423}',
    [{ TTL: "60", ID: "7587869753155676423" }],
  ],
  [
    "a negative 64-bit integer surrounded by spaces",
    "LeaseGrantRequest",
    '{"ID": -9223372036854775807 }',
    [{ ID: "-9223372036854775807" }],
  ],
  [
    "an integer with an exponent, and a 64-bit integer in a string",
    "LeaseGrantRequest",
    '{"TTL":6e1,"ID":"9007199254740993"}',
    [{ TTL: "60", ID: "9007199254740993" }],
  ],
  [
    "a nested 64-bit integer next to an unknown field",
    "TxnRequest",
    '{"compare":[{"lease":9007199254740993,"x":1}]}',
    [{ compare: [{ lease: "9007199254740993" }] }],
  ],
  [
    "the largest unsigned 64-bit integer",
    "AlarmRequest",
    '{"memberID":18446744073709551615}',
    [{ memberID: "18446744073709551615" }],
  ],
  [
    "a string with quotes, braces and digits unchanged",
    "AuthenticateRequest",
    '{"name":"\\"}: 12345678901234567,"}',
    [{ name: '"}: 12345678901234567,' }],
  ],
  [
    "camelCase names, URL-safe or unpadded base64, null and unknown fields",
    "RangeRequest",
    '{"key":"aw","rangeEnd":"-_-_","limit":null,"note":{"a":[1]}}',
    [{ key: "aw==", range_end: "+/+/" }],
  ],
  [
    "several requests in one body",
    "LeaseKeepAliveRequest",
    ' {"ID":1}\r\n{"ID":2}{"ID":3}\n',
    [{ ID: "1" }, { ID: "2" }, { ID: "3" }],
  ],
  ["an empty body as an empty request", "StatusRequest", "", [{}]],
] as const)("the etcd API's JSON parser reads %s (%s)", async ([, name, body, requests]) => {
  expect(await read(name, body)).toEqual(requests);
});

test.for([
  [
    "a 64-bit integer with an exponent, which would lose precision",
    "LeaseGrantRequest",
    '{"ID":7.587869753155676423e18}',
  ],
  ["a 64-bit integer with a decimal point", "LeaseGrantRequest", '{"ID":"9007199254740993.0"}'],
  ["an integer above the int64 range", "LeaseGrantRequest", '{"ID":9223372036854775808}'],
  ["a number in place of a base64 key", "PutRequest", '{"key":1234567890123456}'],
  ["an enum value in lower case", "TxnRequest", '{"compare":[{"target":"value"}]}'],
  ["a truncated object", "RangeRequest", '{"key":"aw=="'],
  ["an array in place of an object", "RangeRequest", '[{"key":"aw=="}]'],
  ["base64 with a line break", "RangeRequest", '{"key":"aw==\\n"}'],
  ["a duplicate field", "RangeRequest", '{"key":"aw==","key":"bA=="}'],
  ["a number in place of an object", "RangeRequest", "0"],
  ["a form-encoded body", "RangeRequest", "key=aw"],
] as const)("the etcd API's JSON parser rejects %s (%s)", async ([, name, body]) => {
  await expect(read(name, body)).rejects.toMatchObject({ code: 3 });
});

test("the etcd API decodes gRPC frames however the byte stream is split", async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array()), fc.integer({ min: 1, max: 40 }), (messages, size) => {
      const bytes = Buffer.concat(messages.map((message) => frameOf(message)));
      const reader = new FrameReader(1_000);
      const found: Buffer[] = [];
      for (let at = 0; at < bytes.length; at += size) found.push(...reader.push(bytes.subarray(at, at + size)));
      expect(found).toEqual(messages.map((message) => Buffer.from(message)));
    }),
  );
});

test("the etcd API's gRPC message size limit also applies after decompression", () => {
  const packed = (bytes: number): Buffer => frameOf(gzipSync(Buffer.alloc(bytes))).fill(1, 0, 1);
  expect([...new FrameReader(100, "gzip").push(packed(100))]).toEqual([Buffer.alloc(100)]);
  expect(() => [...new FrameReader(100, "gzip").push(packed(101))]).toThrow("at most 100 bytes");
  expect(() => [...new FrameReader(100).push(frameOf(Buffer.alloc(101)).subarray(0, 5))]).toThrow("larger than max");
});

test("the etcd API reads a gRPC message that is compressed with deflate", () => {
  const frame = frameOf(deflateSync("text")).fill(1, 0, 1);
  expect([...new FrameReader(100, "deflate").push(frame)]).toEqual([Buffer.from("text")]);
});

test.for([
  ["an unknown encoding", "UNIMPLEMENTED", "snappy", 1, gzipSync("text")],
  ["an unknown encoding that it does not use", "UNIMPLEMENTED", "snappy", 0, Buffer.from("text")],
  ["the flag for compression, but no encoding", "INTERNAL", undefined, 1, gzipSync("text")],
  ["the flag for compression, and the encoding identity", "INTERNAL", "identity", 1, gzipSync("text")],
  ["an unknown flag", "INTERNAL", "gzip", 2, gzipSync("text")],
  ["damaged compressed data", "INTERNAL", "gzip", 1, Buffer.from("text")],
  ["too many bytes after decompression", "RESOURCE_EXHAUSTED", "gzip", 1, gzipSync(Buffer.alloc(101))],
] as const)("a gRPC message with %s gets the status %s", ([, name, encoding, flag, message]) => {
  const read = (): Buffer[] => [...new FrameReader(100, encoding).push(frameOf(message).fill(flag, 0, 1))];
  expect(read).toThrow(expect.objectContaining({ code: status[name] }));
});
