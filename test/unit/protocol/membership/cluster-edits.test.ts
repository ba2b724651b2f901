import { expect, test } from "vitest";
import type { ClusterFile } from "../../../../protocol/membership/cluster.ts";
import { editsOf } from "../../../../protocol/membership/cluster-edits.ts";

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

test.each<[Partial<ClusterFile>, string]>([
  [
    { members: [member(0), member(1, { host: "b", adminPort: 4 })] },
    "replica 1 has host b instead of a, adminPort 4 instead of 3 (kv view set-address 1 --host b --admin-port 4,",
  ],
  [{ members: [member(0), member(1, { boxKey: key(5) })] }, "replica 1 has different keys (kv init --rotate-key"],
  [
    { members: [member(0), member(2)] },
    "replica 2 was added (kv init --join, then kv view add); replica 1 was removed (kv view remove 1)",
  ],
  [{ f: 1 }, "f is 1 instead of 0 (kv view set-f 1)"],
  [{ maxClients: 20 }, "(kv client limit 20)"],
  [{ administrators: [key(5)] }, "(kv view set-administrators)"],
  [{ administratorThreshold: 2 }, "--threshold 2"],
  [{ clients: [key(6)] }, `(kv client revoke ${key(7)})`],
  [{ clients: "open" }, 'clients is "open" instead of a list (changing this requires a new cluster'],
  [{ mode: "cft" }, "mode is cft instead of bft (changing this requires a new cluster"],
  [{ signedRequests: true }, "signedRequests is true instead of false"],
])("describes the cluster file edit %j", (edit, text) => {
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
