import { expect, test } from "vitest";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { type ClusterFile, clusterOf } from "../../../../protocol/membership/cluster.ts";
import { editsOf, findUnhashedEdit } from "../../../../protocol/membership/cluster-edits.ts";

const key = (digit: number): string => String(digit).repeat(64);
const member = (id: number, more: object = {}) => ({
  id,
  host: "a",
  clientPort: 1,
  peerPort: 2,
  adminPort: 3,
  signKey: key(id),
  boxKey: key(id),
  ...more,
});
const FILE: ClusterFile = {
  format: 1,
  clusterId: key(9),
  mode: "bft",
  f: 0,
  members: [member(0), member(1)],
  administrators: [key(8)],
  clients: [key(6), key(7)],
  signedRequests: false,
  maxClients: 10,
};

test.each<[string, Partial<ClusterFile>, string]>([
  [
    "a replica's changed host and port",
    { members: [member(0), member(1, { host: "b", adminPort: 4 })] },
    "replica 1 has host b instead of a, adminPort 4 instead of 3 (kv view set-address 1 --host b --admin-port 4,",
  ],
  [
    "a replica's changed keys",
    { members: [member(0), member(1, { boxKey: key(5) })] },
    "replica 1 has different keys (kv init --rotate-key",
  ],
  [
    "an added and a removed replica",
    { members: [member(0), member(2)] },
    "replica 2 was added (kv init --join, then kv view add); replica 1 was removed (kv view remove 1)",
  ],
  ["a changed f", { f: 1 }, "f is 1 instead of 0 (kv view set-f 1)"],
  ["a changed client limit", { maxClients: 20 }, "(kv client limit 20)"],
  ["changed administrators", { administrators: [key(5)] }, "(kv view set-administrators)"],
  ["a changed administrator threshold", { administratorThreshold: 2 }, "--threshold 2"],
  ["a removed client", { clients: [key(6)] }, `(kv client revoke ${key(7)})`],
  [
    "a switch from listed clients to open access",
    { clients: "open" },
    'clients is "open" instead of a list (changing this requires a new cluster',
  ],
  ["a switch to crash mode", { mode: "cft" }, "mode is cft instead of bft (changing this requires a new cluster"],
  ["a switch to signed requests", { signedRequests: true }, "signedRequests is true instead of false"],
])("the error message for a manually edited cluster file explains %s", (_, edit, text) => {
  expect(editsOf(FILE, { ...FILE, ...edit })).toContain(text);
});

test("reordering lists or spelling out a default does not count as an edit of the cluster file", () => {
  const same: ClusterFile = {
    ...FILE,
    members: [member(1), member(0)],
    clients: [key(7), key(6)],
    administratorThreshold: 1,
    faultModel: "plain",
  };
  expect(editsOf(FILE, same)).toBe("");
});

test("an open cluster and one without clients have the same genesis digest, but are told apart", () => {
  const open: ClusterFile = { ...FILE, clients: "open" };
  const closed: ClusterFile = { ...FILE, clients: [] };
  expect(clusterOf(nodeCrypto, open).genesis).toBe(clusterOf(nodeCrypto, closed).genesis);
  expect(findUnhashedEdit(open, closed)).toBe('clients is a list instead of "open"');
  expect(findUnhashedEdit(closed, open)).toBe('clients is "open" instead of a list');
  expect(findUnhashedEdit(open, { ...open, faultModel: "plain" })).toBeNull();
  expect(findUnhashedEdit(FILE, { ...FILE, clients: [key(7), key(6), key(7)] })).toBeNull();
});
