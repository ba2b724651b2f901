/** The repair of `:authority` in HPACK blocks, and the address that a repaired one names. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { repairAuthority } from "../../../../apps/etcd/authority.ts";
import { addressOf } from "../../../../apps/etcd/calls.ts";
import { FrameFilter } from "../../../../apps/etcd/frame-filter.ts";
import { frameOf, HEADERS, OLD_AUTHORITY, PREFACE, plain } from "../../../support/http2-frames.ts";

const REPAIRED = "_initially=[http:__etcd-0.example:2379;etcd-1:2379]";
const SENT = plain("#initially=[http://etcd-0.example:2379;etcd-1:2379]");
/** The bytes 0 to 255, as Go's Huffman coder writes them. */
const ALL_BYTES = [
  "/8gD/8f//Y///+L///4////k///+X///5v///n///+j//+r////z///6f///q////9///+v///7P///t///+7///7////w////H///8v////v///",
  "z////T///9f///2////f///+P///5////r///+1P4/n/r/yr8f6/r+/n/f0suwAImWm3HXn7n3//IP+/8/9Q3b1/BhxY8mXNn0adWvZt3b+HHl+c",
  "/3/3//w/+f/kX/9HGSQss05unWimo9faxCbe/jz69//7/n/7/9////z//m//9L//n//6P//T//9T//1f//s//+t//9r//7f//3P//u///e///r//",
  "+////Z///b//6///4P//7v//w///i///H//+T//uf/+x//+X//2f//zf//n///v//9r//u//9P//t//+5//+j//9P//e///V//7v//vf//4f/9//",
  "/3///1///s//8H//h//+D//xf//t//+H//93//7//+r//4v//j//+T//+H//y///N///H///g///4f/+v//j//8///8v//o///2f//8X///H///y",
  "f//97///v///8v//+P//+3//l//4///+b///wf//+H///n///8X//+X//k//8v///R///0////7///4////J///5f/+z///P//t//83//0//+f//",
  "0f//z//+r//6///93//+////T///X///q///p///1///+b///s///7f///P///6P///T///6v///X////3///s///9v///u///9////w///7vw==",
].join("");
const repair = (block: readonly number[]): number[] => [...repairAuthority(Buffer.from(block))];

test.each([
  ["that enters the dynamic table", [0x83, 0x41]],
  ["that is not indexed", [0x01]],
  ["that is never indexed", [0x11]],
  ["with a literal name", [0x40, ...plain(":authority")]],
  ["after a table size, a long index and a literal", [0x3f, 0xe1, 0x1f, 0xff, 0x02, 0x44, ...plain("/a#b"), 0x41]],
])("an invalid :authority %s is repaired, and the other fields stay", (_, before) => {
  const after = [0x40, ...plain("te"), ...plain("#/")];
  expect(repair([...before, ...SENT, ...after])).toEqual([...before, ...plain(REPAIRED), ...after]);
});

test("a Huffman-coded :authority is repaired to a value of the same length", () => {
  expect(repair([0x41, ...OLD_AUTHORITY])).toEqual([0x41, ...plain(REPAIRED)]);
  expect(repair([0x41, ...Buffer.from(ALL_BYTES, "base64")])).toEqual([
    ...[0x41, 0x7f, 0x81, 0x01],
    ...Buffer.from(
      Array.from({ length: 256 }, (_, code) => String.fromCharCode(code).replace(/[^\w!$-.:;=[\]~]/, "_")).join(""),
    ),
  ]);
});

test.each([
  ["a valid :authority", [0x41, ...plain("[::1]:2379")]],
  ["an :authority that is cut off", [0x41, ...SENT.slice(0, -1)]],
  ["an endless integer", [0x41, ...Array<number>(200).fill(0xff)]],
])("a header block with %s stays as it is", (_, bytes) => {
  const block = Buffer.from(bytes);
  expect(repairAuthority(block)).toBe(block);
});

test("no header block makes the repair throw, and a second repair changes nothing", async () => {
  await fc.assert(
    fc.property(fc.constantFrom([], [0x41]), fc.uint8Array({ maxLength: 300, size: "max" }), (start, rest) => {
      const once = repair([...start, ...rest]);
      expect(repair(once)).toEqual(once);
    }),
  );
});

test.each([
  ["plain", 0x04, [], []],
  ["padded and prioritized", 0x2c, [2, 0, 0, 0, 0, 0x41], [0, 0]],
])("the frame filter repairs a %s HEADERS frame, wherever the bytes are split", (_, flags, before, after) => {
  const bytesWith = (value: readonly number[]): Buffer => {
    const frame = frameOf(HEADERS, flags, 1, [...before, 0x41, ...value, ...after]);
    return Buffer.concat([PREFACE, frame, frameOf(0, 0, 1, [0x41, ...SENT]), frame]);
  };
  const sent = bytesWith(OLD_AUTHORITY);
  for (let at = 0; at < sent.length; at++) {
    const filter = new FrameFilter();
    const passed = Buffer.concat([filter.push(sent.subarray(0, at)), filter.push(sent.subarray(at))]);
    expect(passed).toEqual(bytesWith(plain(REPAIRED)));
  }
});

test.each([
  [REPAIRED, "etcd-0.example:2379"],
  ["_initially=[[::1]:2379]", "[::1]:2379"],
  ["_initially=[unix:___run_etcd]", "0.0.0.0:1"],
])("the member list gives a client with the :authority %s the address %s", (authority, address) => {
  expect(addressOf(authority, "0.0.0.0:1")).toBe(address);
});
