/** No client can take over another client's lease by reusing its id (docs/internals/store.md, "Lease ids"). */
import { describe, expect, test } from "vitest";
import { bytesOf, type Digest, fromHex, hex, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_ENTRY } from "../../../../protocol/base/levels.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { decodeResults, NO_COMMAND } from "../../../../protocol/store/commands.ts";
import {
  decodeStoreResult,
  encodeStoreCommand,
  type StoreCommand,
  type StoreResult,
} from "../../../../protocol/store/store-commands.ts";
import { KvService } from "../../../../server/service/kv-service.ts";
import { newestEntries } from "../../../../server/snapshot/newest-entries.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { loadOrigin } from "../../../support/stored-origin.ts";
import { ALICE, Bench, BOB, byteOrder, CLUSTER, request, type StoredMap } from "../fixtures.ts";

const CHOSEN = fromHex("00000000000000ff");
const GONE = { type: "refused", code: "LEASE_NOT_FOUND" };
const TAKEN = { type: "refused", code: "LEASE_EXISTS" };

const levelValue = (level: number) => Uint8Array.of(0, 0, 0, level);
const put = (key: string, lease: Uint8Array) =>
  ({ type: "set", key: utf8(key), value: utf8("v"), lease, ifRevision: null }) as const;
const show = (id: Uint8Array) => ({ type: "lease", id, keys: true, after: null }) as const;
const txnOf = (operation: Uint8Array): StoreCommand => ({
  type: "txn",
  conditions: [],
  success: [operation],
  failure: [],
});

/** All clients have all rights, except that Bob has only `bobReads` if this is set. */
class Cluster extends Bench {
  readonly #id: Digest;
  #sequence = 0;

  constructor(store: StoredMap, id = CLUSTER, bobReads: readonly string[] | null = null) {
    super({
      store,
      cluster: id,
      service: (state, level) =>
        new (class extends KvService {
          override execute(...[command, context]: Parameters<KvService["execute"]>) {
            const limited = context.client === BOB && bobReads;
            return super.execute(command, limited ? { ...context, allRights: false, readPrefixes: limited } : context);
          }
        })(state, level),
    });
    this.#id = id;
  }

  run(client: Digest, command: StoreCommand): StoreResult {
    const commands = [encodeStoreCommand(command)];
    const { result } = this.one(request({ cluster: this.#id, client, sequence: ++this.#sequence, commands }), 1_000);
    return decodeStoreResult(decodeResults(result as Uint8Array)[0] as Uint8Array);
  }

  choose(client: Digest, id: Uint8Array | null): StoreResult {
    return this.run(client, { type: "grantLease", id, seconds: 60 });
  }

  grant(client = ALICE): Uint8Array {
    const result = this.choose(client, null);
    if (result.type !== "leaseGranted") throw new Error(JSON.stringify(result));
    return result.id;
  }

  /** Returns the id of a revoked lease whose id the replicas assigned. */
  ended(): Uint8Array {
    const id = this.grant();
    expect(this.run(ALICE, { type: "revokeLease", id }).type).toBe("leaseRevoked");
    return id;
  }

  raise(): void {
    this.store.set(LEVEL_ENTRY, levelValue(LEVEL_6));
    this.restart();
  }

  snapshot(): StoredMap {
    this.restart();
    return new Map(this.store);
  }
}

const clusterAt = (level: number, bobReads: readonly string[] | null = null) =>
  new Cluster(new Map([[LEVEL_ENTRY, levelValue(level)]]), CLUSTER, bobReads);

async function restored(snapshot: StoredMap, name: string): Promise<Cluster> {
  const store: StoredMap = new Map(await newestEntries(loadOrigin(snapshot, LEVEL_6), { revisionOffset: 100 }));
  expect([...store.keys()]).toEqual([...store.keys()].sort(byteOrder));
  return new Cluster(store, nodeCrypto.sha256(utf8(name)));
}

describe("a lease id assigned by the replicas", () => {
  test("is never granted again, also after a restart", () => {
    const cluster = clusterAt(LEVEL_6);
    const id = cluster.ended();
    cluster.restart();
    expect(cluster.choose(BOB, id)).toMatchObject(TAKEN);
    expect(cluster.choose(ALICE, id)).toMatchObject(TAKEN);
    expect(hex(cluster.grant())).not.toBe(hex(id));
  });

  test("is not reused after the upgrade to protocol level 6, and a live lease from level 5 can still be renewed", () => {
    const cluster = clusterAt(LEVEL_5);
    const [ended, living] = [cluster.ended(), cluster.grant()];
    cluster.raise();
    expect(cluster.choose(BOB, ended)).toMatchObject(TAKEN);
    expect(cluster.run(BOB, { type: "keepLeases", ids: [living] })).toMatchObject({ seconds: [60] });
    expect(cluster.choose(BOB, fromHex("0000000000000003")).type).toBe("leaseGranted");
  });

  test("is not reused in a cluster restored from a snapshot, whether assigned before or after the snapshot", async () => {
    const cluster = clusterAt(LEVEL_5);
    const ids = [cluster.ended()];
    cluster.run(ALICE, put("kept", new Uint8Array(0)));
    cluster.raise();
    ids.push(cluster.grant());
    const snapshot = cluster.snapshot();
    ids.push(cluster.grant());
    const [first, second] = [await restored(snapshot, "first"), await restored(snapshot, "second")];
    for (const each of [first, second, await restored(first.snapshot(), "third")]) {
      for (const id of ids) expect(each.choose(BOB, id)).toMatchObject(TAKEN);
      ids.push(each.grant(), each.grant(), each.grant());
      each.restart();
      expect(each.run(ALICE, { type: "get", key: utf8("kept") }).type).toBe("found");
    }
    expect(new Set(ids.map(hex)).size).toBe(ids.length);
  });

  test("can be used and revoked by any client with all rights", () => {
    const cluster = clusterAt(LEVEL_6);
    const id = cluster.grant();
    expect(cluster.run(BOB, put("a", id)).type).toBe("written");
    expect(cluster.run(BOB, { type: "revokeLease", id })).toMatchObject({ deleted: 1 });
  });
});

describe("a lease id chosen by a client", () => {
  test.each([
    ["both have all rights", null],
    ["one has limited rights", ["a/"]],
  ])("can be reused by another client, and the former owner cannot access the new lease, if %s", (_, reads) => {
    const cluster = clusterAt(LEVEL_6, reads);
    for (const [former, owner] of [
      [ALICE, BOB],
      [BOB, ALICE],
    ] as const) {
      const other = cluster.grant(former);
      expect(cluster.choose(owner, CHOSEN).type).toBe("leaseGranted");
      expect(cluster.run(owner, put("a/own", CHOSEN)).type).toBe("written");
      expect(cluster.run(former, put("a/secret", CHOSEN))).toMatchObject(GONE);
      expect(cluster.run(former, txnOf(encodeStoreCommand(put("a/secret", CHOSEN))))).toMatchObject(GONE);
      expect(cluster.run(former, { type: "keepLeases", ids: [CHOSEN, other] })).toMatchObject({ seconds: [0, 60] });
      expect(cluster.run(former, show(CHOSEN))).toMatchObject(GONE);
      expect(cluster.run(former, { type: "revokeLease", id: CHOSEN })).toMatchObject(GONE);
      expect(cluster.run(owner, { type: "revokeLease", id: CHOSEN })).toMatchObject({ deleted: 1 });
    }
  });

  test.each(["0000000000000001", "7fffffffffffffff", "8000000000000000", "ffffffffffffffff"])(
    "is accepted anywhere in the 64-bit range, such as 0x%s",
    (id) => {
      expect(clusterAt(LEVEL_6).choose(ALICE, fromHex(id)).type).toBe("leaseGranted");
    },
  );

  test("can be revoked by a client with all rights that names the owner", () => {
    const cluster = clusterAt(LEVEL_6, ["a/"]);
    const revoke = (client: Digest, owner: Digest) =>
      cluster.run(client, { type: "revokeLeaseOf", id: CHOSEN, owner: bytesOf(owner) });
    cluster.choose(BOB, CHOSEN);
    expect(revoke(ALICE, ALICE)).toMatchObject(GONE);
    expect(revoke(ALICE, BOB).type).toBe("leaseRevoked");
    cluster.choose(ALICE, CHOSEN);
    expect(revoke(BOB, ALICE)).toMatchObject({ code: "NOT_PERMITTED" });
  });
});

test("below protocol level 6, revoking a lease by owner (revokeLeaseOf) is an unknown command, also in a transaction", () => {
  const cluster = clusterAt(LEVEL_5);
  const command = { type: "revokeLeaseOf", id: cluster.grant(), owner: bytesOf(ALICE) } as const;
  expect(cluster.run(ALICE, command)).toEqual(NO_COMMAND);
  expect(cluster.run(ALICE, txnOf(encodeStoreCommand(command)))).toEqual(
    cluster.run(ALICE, txnOf(Uint8Array.of(0xff))),
  );
});

test("the owner of a lease is shown only the keys that it may read", () => {
  const cluster = clusterAt(LEVEL_6, ["b/"]);
  const id = cluster.grant(BOB);
  for (const key of ["a/secret", "b/1", "c/secret"]) cluster.run(ALICE, put(key, id));
  const keysFor = (client: Digest) => {
    const result = cluster.run(client, show(id));
    return result.type === "lease" ? result.keys.map((key) => latin1(key)) : result;
  };
  expect(keysFor(BOB)).toEqual(["b/1"]);
  expect(keysFor(ALICE)).toEqual(["a/secret", "b/1", "c/secret"]);
});
