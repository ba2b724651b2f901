/** The product accepts the test vectors as a reader of the protocol reference would copy them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { assert, expect, it } from "vitest";
import { buildRequest, executeRequest, startExecutor } from "../../../build/client-protocol/example-replica.ts";
import { Proof } from "../../../client/watch/proof.ts";
import { EMPTY, fromHex, hex, latin1 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { decodeClientFrame, decodeGatewayFrame } from "../../../protocol/gateway/client-frames.ts";
import { decodeAddressFile, newestValidList, reachedMembers } from "../../../protocol/membership/address-list.ts";
import { clusterOf, parseClusterFile } from "../../../protocol/membership/cluster.ts";
import { decodeChain } from "../../../protocol/membership/view-chain.ts";
import { decodeResolution, encodeResults } from "../../../protocol/store/commands.ts";
import {
  decodeStoreCommand,
  decodeStoreResult,
  type StoreCommand,
  storeCommandSchema,
  storeResultSchema,
} from "../../../protocol/store/store-commands.ts";
import type { Executor } from "../../../server/service/executor.ts";
import { clientNamed, Reader, resultIn, WatchedStore } from "../requests/watches/watching.ts";

const pages = ["client-protocol.md", "store-protocol.md"]
  .map((name) => readFileSync(join(import.meta.dirname, "../../../docs/reference", name), "utf8"))
  .join("");
const vectors = [...pages.matchAll(/^# (.+)\n((?:[0-9a-f]+\n)+)/gm)].map(([, name = "", digits = ""]) => ({
  name,
  bytes: fromHex(digits.replaceAll("\n", "")),
}));
const { view } = clusterOf(crypto, parseClusterFile(/```json\n(.*?)```/s.exec(pages)?.[1] ?? "", "cluster.json"));

function findVector(wanted: string): Uint8Array {
  const vector = vectors.find(({ name }) => name === wanted);
  assert(vector, `there is no vector "${wanted}"`);
  return vector.bytes;
}

function listVectors(prefix: string): Uint8Array[] {
  return vectors.filter(({ name }) => name.startsWith(prefix)).map(({ bytes }) => bytes);
}

/** Undefined if the command does not concern watches. */
function askWatches({ history }: Executor, command: StoreCommand): Uint8Array | undefined {
  const watched = new WatchedStore();
  if (history) watched.history = history;
  const connection = new Reader(clientNamed("alice"));
  watched.receive(connection, command);
  watched.settle();
  return connection.sent[0]?.result;
}

it.each([
  ["command", decodeStoreCommand, storeCommandSchema.tags],
  ["result", decodeStoreResult, storeResultSchema.tags],
])("every store %s has a published vector", (kind, decode, tags) => {
  expect(new Set(listVectors(`${kind} `).map((bytes) => decode(bytes).type))).toEqual(new Set(Object.keys(tags)));
});

it("a replica answers the published store commands with the published results", () => {
  const executor = startExecutor();
  const answers = listVectors("command ").map(
    (bytes, index) =>
      askWatches(executor, decodeStoreCommand(bytes)) ??
      executeRequest(executor, buildRequest("ordered", index + 1, bytes)),
  );
  expect(answers.map(hex)).toEqual(listVectors("result ").map((result) => hex(encodeResults([result]))));
});

it("the SDK delivers the published watch report once a quorum has sent the published digests", () => {
  const findDigest = (interval: string): string => latin1(findVector(`digest of the report ${interval}`));
  const report = resultIn(findVector("report after 2 up to 5"));
  assert(report.type === "changes");
  const proof = new Proof({ crypto, view, after: 2 });
  for (const member of [0, 1, 2]) proof.asked(member);
  proof.supply(0, { ...report, digest: findDigest("after 2 up to 5") });
  for (const member of [1, 2]) {
    expect(proof.take()).toBeNull();
    proof.report(member, { upTo: 3, digest: findDigest("after 2 up to 3") });
    proof.report(member, { upTo: 5, digest: findDigest("after 3 up to 5") });
  }
  expect(proof.take()).toEqual({ upTo: 5, changes: report.changes });
});

it.each([
  ["the put", "replied"],
  ["request 2", "cancelled"],
  ["the end", "unknown"],
])("a replica answers the published resolve of %s with `%s`", (target, type) => {
  const executor = startExecutor();
  const put = decodeClientFrame(findVector("REQUEST"));
  assert(!isRejection(put) && put.type === "REQUEST");
  executeRequest(executor, put.request);
  const result = executeRequest(executor, findVector(`resolve ${target}: request`));
  expect(hex(result)).toBe(hex(findVector(`resolve ${target}: result`)));
  expect(decodeResolution(result).type).toBe(type);
});

it("the SDK decodes the published PONG and NOTICE", () => {
  expect(decodeGatewayFrame(findVector("PONG"))).toEqual({ type: "PONG", serves: true });
  expect(decodeGatewayFrame(findVector("NOTICE of 65536 bytes"))).toEqual({ type: "NOTICE", frameBytes: 65_536 });
});

it("the published views file leads from the sample cluster.json to view 1", () => {
  const chain = decodeChain(crypto, view, findVector("cluster.json.views"));
  assert(!isRejection(chain));
  expect(chain.newest.digest).toBe(latin1(findVector("digest of view 1")));
});

it("the published addresses file and ADDRESSES frame have the same valid address list", () => {
  const known = decodeAddressFile(crypto, view, findVector("cluster.json.addresses"));
  const frame = decodeGatewayFrame(findVector("ADDRESSES"));
  assert(!isRejection(known) && !isRejection(frame) && frame.type === "ADDRESSES");
  expect(reachedMembers(known).map(({ host }) => host)).toEqual(["10.0.1.0", "10.0.1.1", "10.0.1.2", "10.0.1.3"]);
  expect(newestValidList(crypto, { chain: known.chain, list: null }, frame.list ?? EMPTY)).toEqual(known.list);
});
