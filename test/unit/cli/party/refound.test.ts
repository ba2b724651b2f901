// Tier: slow-unit
/** Founding from a snapshot, by several parties and by one owner (docs/internals/snapshot-format.md, "Founding"). */
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { openSource } from "../../../../cli/import/sources.ts";
import { readParty } from "../../../../cli/party/read-party.ts";
import { bytesOf, type Digest, hex } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import { encodeNaming } from "../../../../protocol/governance/names.ts";
import { byRole, partyFileText, signPartyFile } from "../../../../protocol/governance/party-file.ts";
import { type ClusterOrigin, clusterOf } from "../../../../protocol/membership/cluster.ts";
import { encodeGrant } from "../../../../protocol/ordering/grants.ts";
import { DEFAULT_RETENTION } from "../../../../protocol/ordering/settings.ts";
import { reservedId } from "../../../../protocol/store/lease-ids.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { readClusterFile } from "../../../../server/config.ts";
import { foundingEntries } from "../../../../server/service/administration/founding-entries.ts";
import { keptBy, markedRoot } from "../../../../server/snapshot/kept-mark.ts";
import { lease, set } from "../../service/store/fixture.ts";
import { History, Keys, START_MS } from "../snapshot/histories.ts";
import { kv, testIo } from "../streams.ts";
import { Parties } from "./parties.ts";

const HISTORY = { seconds: 7_200, changes: 50_000, bytes: 1 << 28 };
const [app, expiring, expired] = [0, START_MS * 2, START_MS].map((expiresMs) => {
  const keys = newIdentity(crypto);
  return { id: clientIdOf(crypto, keys), keys: publicKeysBytes(keys), read: ["a"], write: ["b\u001b"], expiresMs };
}) as [Client, Client, Client];
type Client = { id: Digest; keys: Uint8Array; read: string[]; write: string[]; expiresMs: number };

let parties: Parties;
let keys: Keys;
let path: string;
let founder: Digest;
let truth: History;

async function oldCluster(...options: string[]): Promise<void> {
  rmSync(parties.folder.in("old"), { recursive: true, force: true });
  keys = await Keys.create(parties.folder.in("old"), ...options);
  founder = parties.client("old");
  const names = [
    { key: bytesOf(app.id), name: "erin/app" },
    { key: keys.cluster.view.administrators[0] as Uint8Array, name: "owner" },
  ];
  const grants = keys.file.clients === "open" ? [] : [app, expiring, expired];
  const first = { level: LEVEL_NEWEST, grants, names, maxClients: 500, history: HISTORY, clientsMustEncrypt: true };
  truth = History.of(keys, foundingEntries(crypto, first)).put("a", "1").put("z", "2");
  await save(truth);
}

function save(history: History) {
  const signers = Array.from({ length: keys.file.f + 1 }, (_, replica) => [replica, history.last]);
  return history.writeSnapshot(path, { roots: Object.fromEntries(signers) });
}

function saveWithLease(...names: string[]) {
  const commands = [
    { type: "grantLease", id: lease("l"), seconds: 600 } as const,
    ...names.map((name) => set(name, "1", { lease: lease("l") })),
  ];
  return save(
    commands.reduce((history, each) => history.decide([history.request("ordered", encodeStoreCommand(each))]), truth),
  );
}

const from = (): string[] => ["--from-snapshot", path, "--cluster", keys.clusterPath];
const refound = (dir: string, ...options: string[]) => parties.foundWith(dir, ...from(), ...options);
const writesOf = async (...clients: Digest[]) => {
  const { grants } = (await parties.start("alice")).executor.governed;
  return clients.map((id) => grants.rightsOf(id, 0)?.write ?? null);
};

async function expectRefused(code: number, why: RegExp, ...options: string[]): Promise<void> {
  const before = parties.contents("alice");
  expect(await refound("alice", ...options)).toEqual({ code, out: "", err: expect.stringMatching(why) });
  expect(parties.contents("alice")).toEqual(before);
}

let made: Parties;
beforeAll(async () => {
  made = await Parties.create();
  return () => made.folder.remove();
});
beforeEach(async () => {
  parties = made.copy();
  path = parties.folder.in("s.qsnap");
  await oldCluster();
});
afterEach(() => parties.folder.remove());

describe("kv party found --from-snapshot", () => {
  test("without --keep carries over only the data and the protections, and prints what the snapshot proves", async () => {
    await oldCluster("--fault-model", "malicious", "--rotation", "7");
    const { out, err } = await refound("alice", "--quota", "1GiB");
    expect(err).toBe("");
    expect(out).toMatch(/\nproven +the old cluster had this data.*\nnot proven +that the newest writes and revoc/s);
    const { executor, cluster } = await parties.start("alice");
    expect([executor.revision, executor.governed.maxClients, executor.governed.clientsMustEncrypt]).toEqual([
      parties.foundedUs(),
      500,
      true,
    ]);
    expect(cluster.view).toMatchObject({ rotation: 7, administratorThreshold: 3 });
    expect(await writesOf(app.id, founder, parties.client("bob"))).toEqual([null, null, ["bob/"]]);
  });

  test("without --keep also keeps a shorter retention and a higher client limit", async () => {
    const settings = { maxClients: 500_000, history: { ...DEFAULT_RETENTION, seconds: 600 } };
    await save(History.of(keys, foundingEntries(crypto, { level: LEVEL_NEWEST, ...settings })).put("a", "1"));
    await refound("alice");
    const { governed } = (await parties.start("alice")).executor;
    expect(governed).toMatchObject({ maxClients: 500_000, retention: settings.history });
  });

  test("founds a cluster at the newest protocol level from a snapshot taken at level 0", async () => {
    await save(History.of(keys).put("a", "1").administer("grant", encodeGrant(app)));
    await refound("alice", "--keep");
    const { executor, entries } = await parties.start("alice");
    expect([executor.level, executor.revision]).toEqual([LEVEL_NEWEST, parties.foundedUs()]);
    expect(entries).toEqual([...new Set(entries)].sort());
    expect(await writesOf(app.id)).toEqual([app.write]);
  });

  test("--keep carries over rights, names and limits, and prints each client", async () => {
    const { out, err } = await refound("alice", "--keep");
    expect(out).toContain(`${hex(app.id)}  erin/app  "a"         "b\\u{1b}"   never`);
    expect(out).toMatch(new RegExp(`${hex(founder)} +- +everything +everything +never`));
    expect(out).not.toContain(hex(expired.id));
    expect(err).toMatch(/clients of erin keep their rights/);
    const { executor, entries } = await parties.start("alice");
    expect(executor.governed).toMatchObject({ maxClients: 500, retention: HISTORY, clientsMustEncrypt: true });
    expect([...executor.governed.names.all.values()].filter((name) => /erin|owner/.test(name))).toEqual(["erin/app"]);
    expect(executor.governed.grants.rightsOf(expiring.id, 0)).toMatchObject({ expiresMs: expiring.expiresMs });
    expect(await writesOf(app.id, founder, expired.id)).toEqual([app.write, [""], null]);
    await refound("bob", "--keep");
    expect((await parties.start("bob")).entries).toEqual(entries);
  });

  test("--keep does not restore the rights of a founding client that was revoked or restricted", async () => {
    await save(truth.administer("revoke", bytesOf(founder)));
    expect((await refound("alice", "--keep")).out).not.toContain(hex(founder));
    expect(await writesOf(founder)).toEqual([null]);
    const { signKey, boxKey } = JSON.parse(readFileSync(parties.of("old", "client.key"), "utf8"));
    await save(truth.administer("grant", encodeGrant({ ...app, keys: Buffer.from(signKey + boxKey, "hex") })));
    await refound("alice", "--keep");
    expect(await writesOf(founder)).toEqual([app.write]);
    expect(readClusterFile(parties.of("alice", "cluster.json")).clients).toEqual([]);
  });

  test("takes its first revision from the median time of the party files, unless that is in the future", async () => {
    const redate = async (name: string, createdMs: number): Promise<void> => {
      const about = { ...(await readParty(parties.file(name))).file, createdMs };
      const identities = byRole(() => newIdentity(crypto));
      writeFileSync(parties.file(name), partyFileText(signPartyFile(crypto, about, identities)));
    };
    await redate("dave", 4e12);
    await refound("alice");
    expect((await parties.start("alice")).executor.revision).toBeLessThan(4e15);
    await redate("carol", 4e12);
    await expectRefused(2, /the party files of carol, dave are dated in the future/);
  });

  test("rejects a party file with a key of the old cluster", async () => {
    const { name, level, address } = (await readParty(parties.file("dave"))).file;
    const identities = { ...byRole(() => newIdentity(crypto)), replica: keys.identity(keys.cluster.view, 3) };
    writeFileSync(parties.file("dave"), partyFileText(signPartyFile(crypto, { name, level, address }, identities)));
    await expectRefused(2, /the party file of dave has keys of the old cluster/);
  });

  test("neither command lowers the old cluster's f unasked", async () => {
    await oldCluster("--replicas", "7");
    await expectRefused(2, /f=2 needs 7 parties.*--faults 1/);
    expect((await refound("alice", "--faults", "1")).code).toBe(0);
    await kv(["init", "--dir", parties.folder.in("new"), ...from()]);
    expect(readClusterFile(parties.of("new", "cluster.json"))).toMatchObject({ f: 2, maxClients: 500 });
  });

  test("--keep does not give each party the power of a single owner", async () => {
    expect(JSON.parse((await refound("alice", "--keep", "-o", "json")).out).settings.threshold).toBe(3);
  });

  test("--drop-client drops a client's rights but keeps its name, and rejects an unknown id", async () => {
    await expectRefused(2, /has no such client/, "--keep", "--drop-client", hex(app.id).slice(0, 8));
    await refound("alice", "--keep", "--drop-client", hex(app.id), "--drop-client", hex(founder).toUpperCase());
    expect(await writesOf(app.id, founder, expiring.id)).toEqual([null, null, app.write]);
    expect((await parties.start("alice")).executor.governed.names.get(app.id)).toBe("erin/app");
  });

  test("--keep leaves an open cluster open only with --clients open, which it refuses for another", async () => {
    await expectRefused(2, /cannot keep the grants/, "--keep", "--clients", "open");
    await oldCluster("--clients", "open");
    expect(JSON.parse((await refound("alice", "--keep", "-o", "json")).out).settings.clients).toBe("own");
    expect((await refound("alice", "--keep", "--clients", "open")).err).toContain("the cluster is open");
    expect((await parties.start("alice")).executor.governed.names.get(app.id)).toBe("erin/app");
  });

  test("requires --unproven for a snapshot salvaged from one replica, and records that in charter.json", async () => {
    await truth.writeData(3, { applied: truth.last });
    rmSync(path);
    expect((await kv(["snapshot", "salvage", keys.of(3, "node.yaml"), path])).code).toBe(0);
    await expectRefused(4, /could have forged every value.* add --unproven/, "--keep");
    expect((await refound("alice", "--unproven")).out).toMatch(
      /\nproven +NO VALUE, GRANT OR NAME: only replica 3 at 127.0.0.1, key \w{8} has/,
    );
    expect(readFileSync(parties.of("alice", "charter.json"), "utf8")).toContain('"unproven": true');
    expect((await parties.start("alice")).executor.revision).toBe(parties.foundedUs());
    truth.rotate(3).publishViews();
    await expectRefused(4, /a key that the cluster has replaced.* add --former-view/, "--unproven");
  });

  test("--keep lists the client names kept for a cluster open to all, minus dropped clients and former members", async () => {
    await oldCluster("--clients", "open");
    const former = keys.cluster.view.members[3]?.signKey as Uint8Array;
    await save(truth.administer("name", encodeNaming({ key: former, name: "dave" })).rotate(3));
    const { out } = await refound("alice", "--keep");
    expect(out).toMatch(new RegExp(`the names of these clients.*\nCLIENT +NAME\n${hex(app.id)}  erin/app\n\n`));
    const dropped = await refound("alice", "--keep", "--drop-client", hex(app.id), "-o", "json");
    expect(JSON.parse(dropped.out).keptNames).toEqual([]);
  });

  test("warns about a snapshot that predates a known membership change", async () => {
    truth.rotate(3).publishViews();
    expect((await refound("alice")).err).toMatch(/is from view 0, but the cluster has reached view 1/);
  });

  test("lists only the signers that are still members as keys of the newest view", async () => {
    await truth.writeSnapshot(path, { roots: { 0: truth.last, 1: truth.last, 2: truth.last } });
    truth.rotate(0).publishViews();
    const { out } = await refound("alice");
    expect(out).toMatch(/by keys of view 1 .*\n +replica 1 at .*\n +replica 2 at .*\nnot proven/);
  });

  test("requires --former-view for a snapshot signed by retired keys, or if the membership history is damaged", async () => {
    truth.rotate(0, 1).publishViews();
    await expectRefused(4, /is not current.* add --former-view/, "--unproven");
    expect((await refound("alice", "--former-view")).out).toMatch(/\nproven +ONLY BY KEYS THAT WERE REPLACED/);
    writeFileSync(`${keys.clusterPath}.views`, "");
    await expectRefused(4, /damaged or from another cluster.* --former-view/);
  });

  test("yields a replica that rejects a swapped snapshot file, and uses state transfer if the file is missing", async () => {
    await refound("alice");
    await save(truth.put("a", "other"));
    copyFileSync(path, parties.of("alice", "data/snapshot"));
    await expect(parties.start("alice")).rejects.toThrow(/is not the snapshot .* that charter.json names/);
    rmSync(parties.of("alice", "data/snapshot"));
    expect((await parties.start("alice")).outcome).toBe("gone");
  });
});

describe("a snapshot with keys that have a lease", () => {
  const LOCK = `lock/${hex(lease("l"))}-1`;
  const init = (...options: string[]) => kv(["init", "--dir", parties.folder.in("new"), ...from(), ...options]);
  const FOUNDINGS = [
    ["kv party found", (...options: string[]) => refound("alice", ...options), "alice", "alice/charter.json"],
    ["kv init", init, "new/replica-0", "new/cluster.json"],
  ] as const;
  const keysOf = async (dir: string) => [...(await parties.start(dir)).keys().keys()];

  test.for(FOUNDINGS)("%s keeps them, except those of locks, and names both", async ([, found, dir]) => {
    await saveWithLease("t", LOCK);
    const { out, err } = await found();
    expect(out + err).toMatch(/keeps 1 key \(t\) with a TTL or lease.*leaves out 1 key \(lock.*\) of locks/s);
    expect(await keysOf(dir)).toEqual(["a", "t", "z"]);
  });

  test.for(FOUNDINGS)("%s --leased-keys skip leaves them out, and marks nothing", async ([, found, dir, file]) => {
    await saveWithLease("t", LOCK);
    const { out, err } = await found("--leased-keys", "skip");
    expect(out + err).toContain("leaves out 1 key (t) with a TTL or lease");
    expect(readFileSync(parties.folder.in(file), "utf8")).not.toMatch(/leases/i);
    expect(await keysOf(dir)).toEqual(["a", "z"]);
  });

  describe.for([
    ["alone", [], []],
    ["with a leased key", ["t"], []],
    ["with a skipped leased key", ["t"], ["--leased-keys", "skip"]],
  ] as const)("and a lock's key that was put without its lease, %s", ([, leased, options]) => {
    test.for(FOUNDINGS)("%s creates that key anew, so that its holder's guard fails", async ([, found, dir]) => {
      const orphan = `lock/${hex(reservedId(keys.cluster.id, 0))}`;
      truth = truth.put(orphan, "holder");
      await saveWithLease(...leased);
      const { out, err } = await found(...options);
      const { executor, keys: restored } = await parties.start(dir);
      expect([...restored().keys()]).toEqual(["a", orphan, ...(options.length > 0 ? [] : leased), "z"]);
      expect(restored().get(orphan)?.createRevision).toBeGreaterThanOrEqual(executor.revision - 1);
      expect([restored().get(orphan)?.lease, restored().get("z")?.createRevision]).toEqual(["", 2]);
      expect(out + err).toContain(`gives new revisions to 1 key (${orphan})`);
    });
  });

  test("the genesis digest covers what the cluster file keeps", async () => {
    await saveWithLease("t");
    await init();
    const file = readClusterFile(parties.of("new", "cluster.json"));
    const origin = file.origin as ClusterOrigin;
    expect(Object.keys(origin)).toEqual(["clusterId", "root", "instance", "snapshot", "revisionOffset"]);
    const all = keptBy(crypto, origin);
    expect(all).toEqual(["encryption", "history", "leases"]);
    const digests = [[], ["history" as const], ["leases" as const], all].map((keeps) => {
      const root = markedRoot(crypto, { ...origin, root: origin.snapshot }, keeps);
      expect(keptBy(crypto, { ...origin, root })).toEqual(keeps);
      return clusterOf(crypto, { ...file, origin: { ...origin, root } }).genesis;
    });
    expect(new Set(digests).size).toBe(4);
  });

  test("is not imported without a choice", async () => {
    await saveWithLease("t", LOCK);
    const why = /1 key \(t\) with a TTL or lease.*--leased-keys skip/;
    const io = testIo();
    const source = await openSource(io, { cluster: keys.clusterPath, output: "simple" }, path, { refusesLeased: true });
    await expect(source({ note() {}, omit() {}, onEtcdRevision() {} }, async () => {})).rejects.toThrow(why);
  });
});

describe("kv init --from-snapshot of a cluster with a client allowlist and the malicious fault model", () => {
  beforeEach(() => oldCluster("--fault-model", "malicious", "--rotation", "7"));

  async function init(...options: string[]) {
    const { code, err } = await kv(["init", "--dir", parties.folder.in("new"), ...options]);
    expect(code, err).toBe(0);
    return { err, file: readClusterFile(parties.of("new", "cluster.json")) };
  }

  test("keeps both if given the old cluster file, and reports what is lost", async () => {
    const { file, err } = await init(...from());
    const clients = [hex(parties.client("new"))];
    expect(file).toMatchObject({ clients, faultModel: "malicious", rotation: 7, signedRequests: true });
    expect(err).toMatch(/only the new client.key has rights.*rights of 4 clients are not restored/s);
  });

  test.for([
    [[], HISTORY],
    [["--without", "retention"], DEFAULT_RETENTION],
  ] as const)("with %j, keeps the other settings", async ([options, retention]) => {
    await init(...from(), ...options);
    const { governed } = (await parties.start("new/replica-0")).executor;
    expect(governed).toMatchObject({ retention, maxClients: 500, clientsMustEncrypt: true });
  });

  test("lets --clients and --fault-model override the old settings", async () => {
    const { file } = await init(...from(), "--clients", "open", "--fault-model", "plain");
    expect([file.clients, file.faultModel]).toEqual(["open", undefined]);
  });

  test("keeps both without the old cluster file, but takes no client from a file that vouches for itself", async () => {
    const { file } = await init("--from-snapshot", path, "--any-cluster");
    expect(file).toMatchObject({ clients: [hex(parties.client("new"))], faultModel: "malicious", rotation: 7 });
  });

  test("refuses to drop the fault model for --mode cft, and creates nothing", async () => {
    const dir = parties.folder.in("new");
    expect(await kv(["init", "--dir", dir, ...from(), "--mode", "cft"])).toMatchObject({
      code: 2,
      err: expect.stringMatching(/add --fault-model plain/),
    });
    expect(existsSync(dir)).toBe(false);
  });
});
