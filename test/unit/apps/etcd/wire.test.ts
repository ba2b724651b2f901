/** Request encodings: JSON and gRPC frames. */
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import fc from "fast-check";
import { expect, test } from "vitest";
import { loadDefinitions } from "../../../../apps/etcd/definitions/load.ts";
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
  ["LeaseGrantRequest", '{"TTL":60,"ID":7587869753155676423}', [{ TTL: "60", ID: "7587869753155676423" }]],
  ["LeaseGrantRequest", '{"ID": -9223372036854775807 }', [{ ID: "-9223372036854775807" }]],
  ["LeaseGrantRequest", '{"TTL":6e1,"ID":"9007199254740993"}', [{ TTL: "60", ID: "9007199254740993" }]],
  ["TxnRequest", '{"compare":[{"lease":9007199254740993,"x":1}]}', [{ compare: [{ lease: "9007199254740993" }] }]],
  ["AlarmRequest", '{"memberID":18446744073709551615}', [{ memberID: "18446744073709551615" }]],
  ["AuthenticateRequest", '{"name":"\\"}: 12345678901234567,"}', [{ name: '"}: 12345678901234567,' }]],
  [
    "RangeRequest",
    '{"key":"aw","rangeEnd":"-_-_","limit":null,"note":{"a":[1]}}',
    [{ key: "aw==", range_end: "+/+/" }],
  ],
  ["LeaseKeepAliveRequest", ' {"ID":1}\r\n{"ID":2}{"ID":3}\n', [{ ID: "1" }, { ID: "2" }, { ID: "3" }]],
  ["StatusRequest", "", [{}]],
] as const)("parses a %s from the JSON body %s", async ([name, body, requests]) => {
  expect(await read(name, body)).toEqual(requests);
});

test.for([
  ["LeaseGrantRequest", '{"ID":7.587869753155676423e18}'],
  ["LeaseGrantRequest", '{"ID":"9007199254740993.0"}'],
  ["LeaseGrantRequest", '{"ID":9223372036854775808}'],
  ["PutRequest", '{"key":1234567890123456}'],
  ["TxnRequest", '{"compare":[{"target":"value"}]}'],
  ["RangeRequest", '{"key":"aw=="'],
  ["RangeRequest", '[{"key":"aw=="}]'],
  ["RangeRequest", '{"key":"aw==\\n"}'],
  ["RangeRequest", '{"key":"aw==","key":"bA=="}'],
  ["RangeRequest", "0"],
  ["RangeRequest", "key=aw"],
] as const)("rejects a %s with the invalid JSON body %s", async ([name, body]) => {
  await expect(read(name, body)).rejects.toMatchObject({ code: 3 });
});

test("gRPC frames are decoded however the byte stream is split", () => {
  fc.assert(
    fc.property(fc.array(fc.uint8Array()), fc.integer({ min: 1, max: 40 }), (messages, size) => {
      const bytes = Buffer.concat(messages.map((message) => frameOf(message)));
      const reader = new FrameReader(1_000);
      const found: Buffer[] = [];
      for (let at = 0; at < bytes.length; at += size) found.push(...reader.push(bytes.subarray(at, at + size)));
      expect(found).toEqual(messages.map((message) => Buffer.from(message)));
    }),
  );
});

test("the gRPC message size limit also applies after decompression", () => {
  const packed = (bytes: number): Buffer => frameOf(gzipSync(Buffer.alloc(bytes))).fill(1, 0, 1);
  expect(new FrameReader(100).push(packed(100))).toEqual([Buffer.alloc(100)]);
  expect(() => new FrameReader(100).push(packed(101))).toThrow("at most 100 bytes");
  expect(() => new FrameReader(100).push(frameOf(Buffer.alloc(101)).subarray(0, 5))).toThrow("larger than max");
});
