// Tier: component
/** Snapshot files: a saved one verifies, a modified one does not, and a cluster can be founded from one. */

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  chmodSync,
  createReadStream,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { buffer } from "node:stream/consumers";
import { afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { deliver, destinationAt } from "../../../../cli/snapshot/destination.ts";
import { hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { encode } from "../../../../protocol/base/codec.ts";
import { Reader } from "../../../../protocol/base/layout.ts";
import type { Position } from "../../../../protocol/base/position.ts";
import { type Identity, keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import {
  type ClusterFile,
  clusterFileText,
  clusterOf,
  parseClusterFile,
} from "../../../../protocol/membership/cluster.ts";
import { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { encodeMessage, imageHeaderSchema, type MessageOf } from "../../../../protocol/ordering/messages.ts";
import { type Admin, openAdmin } from "../../../../server/network/admin/admin.ts";
import { AdminAccess } from "../../../../server/network/admin/admin-access.ts";
import { adviseReplica } from "../../../../server/replica/heap.ts";
import { SnapshotAccess, type SnapshotSource } from "../../../../server/snapshot/access.ts";
import { type RootOfMember, SnapshotWriter } from "../../../../server/snapshot/file.ts";
import { foundFromSnapshot, foundOrigin, needsFounding } from "../../../../server/snapshot/founding.ts";
import { verifySnapshot } from "../../../../server/snapshot/verify.ts";
import type { StagedChunk, StagedState, StateStore, Storage } from "../../../../storage/base/contract.ts";
import { fillHeap } from "../../../support/full-heap.ts";
import { sampled } from "../../../support/soak.ts";
import {
  cluster,
  clusterFile,
  digestOf,
  FakeHistory,
  identities,
  LAST,
} from "../../../unit/cli/snapshot/snapshot-fixture.ts";
import { folderPerTest, kv, testIo } from "../../../unit/cli/streams.ts";

const A = 4;
const END = 9;
let truth: FakeHistory;
const folder = folderPerTest();
let path: string;

beforeAll(() => {
  truth = new FakeHistory();
});
beforeEach(() => {
  path = folder.in("s.qsnap");
});

interface Contents {
  clusterFile: ClusterFile;
  links: Uint8Array[];
  header: Uint8Array;
  manifest: Uint8Array;
  chunks: Uint8Array[];
  log: MessageOf<"HISTORY">[];
  roots: RootOfMember[];
}

function contents(): Contents {
  const { header, manifest, chunks } = truth.checkpoint(A);
  return {
    clusterFile,
    links: [],
    header: encode(imageHeaderSchema, header),
    manifest,
    chunks: [...chunks],
    log: [truth.history(A + 1, 6), truth.history(7, END)],
    roots: [truth.rootBy(0, A), truth.rootBy(2, 6), truth.rootBy(1, END)],
  };
}

async function write(change: (parts: Contents) => void = () => {}): Promise<void> {
  const parts = contents();
  change(parts);
  const writer = await SnapshotWriter.create(path);
  await writer.add("cluster", utf8(clusterFileText(parts.clusterFile)));
  for (const link of parts.links) await writer.add("link", link);
  await writer.add("header", parts.header);
  await writer.add("manifest", parts.manifest);
  for (const chunk of parts.chunks) await writer.add("chunk", chunk);
  for (const segment of parts.log) await writer.add("history", encodeMessage(segment));
  await writer.addRoots(parts.roots);
  await writer.finish();
}

const verify = () => kv(["snapshot", "verify", path, "--any-cluster"]);

describe("kv snapshot verify", () => {
  test("shows the final state and the signers of a valid snapshot", async () => {
    await write();
    const { code, out, err } = await kv(["snapshot", "verify", path, "--any-cluster", "-o", "json"]);
    expect({ code, err }).toEqual({ code: 0, err: "" });
    expect(JSON.parse(out)).toEqual({
      valid: true,
      file: path,
      instance: END,
      revision: String(END * 20),
      entries: expect.any(Number),
      leased: 0,
      bytes: truth.checkpoint(END).header.bytes,
      root: hex(truth.checkpoint(END).root),
      clusterId: clusterFile.clusterId,
      sha256: createHash("sha256").update(readFileSync(path)).digest("hex"),
      timestampMs: 1_000 + END,
      checkpoint: A,
      signedBy: [
        { replica: 0, instance: A },
        { replica: 1, instance: END },
        { replica: 2, instance: 6 },
      ],
      contradictedBy: [],
      standing: "current",
      view: 0,
      signers: clusterFile.members
        .slice(0, 3)
        .map(({ id, signKey }) => ({ replica: id, signKey, present: true, name: null })),
      known: null,
    });
    expect(truth.checkpoint(A).chunks.length).toBeGreaterThan(2);
    const text = await verify();
    expect(text.out).toContain("taken from the snapshot, not verified");
    expect(readdirSync(folder.path)).toEqual(["s.qsnap"]);
  });

  test("accepts a snapshot without a log if f+1 members signed the checkpoint's state hash", async () => {
    await write((parts) => {
      parts.log = [];
      parts.roots = [truth.rootBy(0, A), truth.rootBy(3, A)];
    });
    expect(JSON.parse((await kv(["snapshot", "verify", path, "--any-cluster", "-o", "json"])).out)).toMatchObject({
      instance: A,
    });
  });

  test("accepts a snapshot and names, without accusing it, a member that signed a different state hash", async () => {
    await write((parts) => parts.roots.push(truth.rootBy(3, 8, digestOf("a lie"))));
    const { code, out } = await verify();
    expect(code).toBe(0);
    expect(out).toContain(
      "not by     replica 3 at 8: signed a different root; either that root or the file's checkpoint is false\n",
    );
  });

  test("rejects a snapshot that does not match the given cluster file", async () => {
    await write();
    writeFileSync(folder.in("cluster.json"), clusterFileText(clusterFile));
    const own = await kv(["snapshot", "verify", path, "--cluster", folder.in("cluster.json")]);
    expect(own).toMatchObject({ code: 0, out: expect.stringContaining(`(of ${folder.in("cluster.json")})`) });
    writeFileSync(folder.in("cluster.json"), clusterFileText({ ...clusterFile, maxClients: 99 }));
    const other = await kv(["snapshot", "verify", path], { env: { KV_CLUSTER: folder.in("cluster.json") } });
    expect(other).toMatchObject({ code: 2, out: "", err: expect.stringMatching(/maxClients is 99 instead of 100/) });
  });

  test.each<[string, (parts: Contents) => void, RegExp]>([
    [
      "state hashes signed by fewer than f+1 members",
      (parts) => parts.roots.splice(1),
      /signed by 1 of the 2 members required/,
    ],
    [
      "f+1 state hashes that are all signed by the same member",
      (parts) => parts.roots.splice(1, 2, truth.rootBy(0, END)),
      /signed by 1 of the 2/,
    ],
    [
      "a wrong state hash among the f+1 signed ones that it needs",
      (parts) => parts.roots.splice(1, 2, truth.rootBy(1, END, digestOf("a lie"))),
      /signed by 1 of the 2 .*; replica 1 signed a different state at instance 9/,
    ],
    [
      "one of its f+1 signed state hashes lying beyond the end of its log",
      (parts) => parts.roots.splice(1, 2, truth.rootBy(1, END + 1)),
      /signed by 1 of the 2/,
    ],
    [
      "a signature attributed to the wrong member",
      (parts) => parts.roots.splice(1, 1, { ...truth.rootBy(2, 6), replica: 3 }),
      /the signature of replica 3 on its state root at instance 6 is invalid/,
    ],
    [
      "a state hash signed by a non-member",
      (parts) => parts.roots.push({ ...truth.rootBy(1, 5), replica: 9 }),
      /replica 9, which is not a member/,
    ],
    [
      "a chunk that does not match the manifest",
      (parts) => parts.chunks.splice(0, 1, parts.chunks[1] as Uint8Array),
      /chunk 1 of \d+ does not match its manifest/,
    ],
    [
      "an invalid proof of a membership change",
      (parts) => parts.links.push(utf8("a link")),
      /view links do not form a chain/,
    ],
    ["a missing chunk", (parts) => parts.chunks.pop(), /it contains \d+ of \d+ chunks/],
    [
      "the manifest of another checkpoint",
      (parts) => {
        parts.manifest = truth.checkpoint(5).manifest;
      },
      /manifest does not match its header/,
    ],
    [
      "a wrong hash of the preceding log in its header",
      (parts) => {
        parts.header = encode(imageHeaderSchema, { ...truth.checkpoint(A).header, digest: digestOf("a lie") });
      },
      /its log does not continue at instance 5/,
    ],
    ["a gap in its log", (parts) => parts.log.shift(), /its log does not continue at instance 5/],
    [
      "a duplicate log segment",
      (parts) => parts.log.push(truth.history(7, END)),
      /its log does not continue at instance 10/,
    ],
    [
      "a log that lacks a quorum certificate",
      (parts) => {
        parts.log = [{ ...truth.history(A + 1, END), proof: null }];
      },
      /log from instance 5 on is not certified/,
    ],
    [
      "a quorum certificate that repeats one vote",
      ({ log }) => {
        const proof = log[0]?.proof;
        if (proof)
          proof.certificate = {
            ...proof.certificate,
            votes: proof.certificate.votes.map(() => proof.certificate.votes[0] as never),
          };
      },
      /log from instance 5 on is not certified/,
    ],
    [
      "a batch that its quorum certificate does not cover",
      (parts) => {
        parts.log = [truth.history(A + 1, LAST)];
      },
      /log from instance 5 on is not certified/,
    ],
    [
      "an invalid cluster file",
      (parts) => {
        parts.clusterFile.f = -1;
      },
      /f: /,
    ],
  ])("rejects a snapshot with %s", async (_, change, why) => {
    await write((parts) => {
      parts.clusterFile = structuredClone(parts.clusterFile);
      parts.log = structuredClone(parts.log);
      change(parts);
    });
    const { code, out, err } = await verify();
    expect({ code, out }).toEqual({ code: 2, out: "" });
    expect(err).toMatch(why);
    expect(err).toMatch(/^kv: snapshot [^\n]+\n$/);
    expect(readdirSync(folder.path)).toEqual(["s.qsnap"]);
  });

  test("detects truncation or a flipped bit at offsets across the file, and trailing data", async () => {
    await write();
    const whole = readFileSync(path);
    const check = async () => {
      const options = { file: path, crypto: nodeCrypto, clusterFile, scratchParent: folder.path };
      const result = await verifySnapshot(options).catch((error: { code: string }) => error.code);
      expect(result).toBe("SNAPSHOT_INVALID");
    };
    const places = Array.from({ length: 40 }, (_, index) => Math.floor((index * (whole.length - 1)) / 39));
    for (const at of [...sampled(8, places), 0, 5, 6, 7, 10, whole.length - 33, whole.length - 37]) {
      writeFileSync(path, whole.subarray(0, at));
      await check();
      const flipped = Buffer.from(whole);
      flipped[at] = (flipped[at] ?? 0) ^ 1;
      writeFileSync(path, flipped);
      await check();
    }
    writeFileSync(path, Buffer.concat([whole, Buffer.of(0)]));
    expect((await verify()).err).toContain("it has extra data after its end");
  });

  test("reports its steps, and detects a chunk that changes after the file was hashed", async () => {
    let chunk: Uint8Array = Buffer.alloc(0);
    await write(({ chunks }) => {
      chunk = chunks[0] as Uint8Array;
    });
    const options = { file: path, crypto: nodeCrypto, clusterFile, scratchParent: folder.path };
    const steps: string[] = [];
    await (await verifySnapshot({ ...options, onProgress: ({ step }) => steps.push(step) })).state.close();
    expect([...new Set(steps)]).toEqual(["reading", "checking chunks", "replaying the log", "loading keys"]);
    const changed = readFileSync(path);
    const at = changed.indexOf(chunk) + chunk.length - 1;
    changed[at] = (changed[at] ?? 0) ^ 1;
    let recordsLeft = steps.indexOf("checking chunks");
    const onProgress = (): void => {
      if (--recordsLeft === 0) writeFileSync(path, changed);
    };
    await expect(verifySnapshot({ ...options, onProgress })).rejects.toThrow("does not match its manifest");
  });

  test("fails with an explanation for a path that does not exist or is a directory", async () => {
    expect(await verify()).toMatchObject({ code: 2, err: expect.stringMatching(/does not exist; specify a file/) });
    path = folder.path;
    const err = `kv: snapshot ${path} is a directory; specify a file that kv snapshot save wrote [SNAPSHOT_INVALID]\n`;
    expect(await verify()).toEqual({ code: 2, out: "", err });
  });
});

class FakeStaged implements StagedState {
  readonly held = new Map<string, number>();
  readonly entries = new Map<string, Uint8Array>();
  readonly notes = new Map<string, Uint8Array | null>();
  applied: Position | null = null;
  async retain(): Promise<void> {
    this.entries.clear();
  }
  async add(chunks: readonly StagedChunk[]): Promise<boolean> {
    for (const { entries } of chunks) for (const [key, value] of entries) this.entries.set(key, new Uint8Array(value));
    return true;
  }
  async complete(applied: Position): Promise<StateStore> {
    this.applied = applied;
    const writeNote = async (name: string, value: Uint8Array | null) => void this.notes.set(name, value);
    return { applied, writeNote, note: (name: string) => this.notes.get(name) ?? null } as unknown as StateStore;
  }
  async close(): Promise<void> {}
}

describe("founding a cluster from a snapshot", () => {
  test("a replica whose heap is too small for the snapshot fails with MEMORY_FULL, and leaves no files", async () => {
    await write();
    await kv(["init", "--dir", folder.in("new"), "--any-cluster", "--from-snapshot", path]);
    const founded = clusterOf(nodeCrypto, parseClusterFile(readFileSync(folder.in("new/cluster.json"), "utf8"), ""));
    const directory = folder.in("new/replica-1/data");
    const files = readdirSync(directory);
    let isStaged = false;
    const storage = {
      state: { applied: { instance: 0 }, note: () => null },
      async unstage() {
        isStaged = false;
      },
      async stage() {
        isStaged = true;
        return new FakeStaged();
      },
    } as unknown as Storage;
    const logger = { info: () => undefined, warn: () => undefined };
    fillHeap();
    const founding = foundOrigin({ directory, cluster: founded, crypto: nodeCrypto, storage, logger });
    await expect(founding.catch(adviseReplica)).rejects.toThrow(/do not fit in the heap .*; give this replica more/);
    expect([isStaged, readdirSync(directory)]).toEqual([false, files]);
  });

  test("kv init --from-snapshot verifies the file, records the origin and gives each replica its own copy", async () => {
    await write();
    const { code, out, err } = await kv([
      "init",
      "--dir",
      folder.in("new"),
      "--any-cluster",
      "--from-snapshot",
      path,
      "-o",
      "json",
    ]);
    expect({ code, err }).toMatchObject({ code: 0, err: expect.stringContaining("valid snapshot of cluster") });
    const file = parseClusterFile(readFileSync(folder.in("new/cluster.json"), "utf8"), "");
    expect(file.origin).toEqual({
      clusterId: clusterFile.clusterId,
      root: hex(truth.checkpoint(END).root),
      instance: END,
      snapshot: createHash("sha256").update(readFileSync(path)).digest("hex"),
      revisionOffset: expect.toSatisfy((offset: number) => offset > Date.UTC(2025, 0) * 1_000),
    });
    expect(JSON.parse(out).origin).toEqual(file.origin);
    const copies = [0, 1, 2, 3].map((replica) => folder.in(`new/replica-${replica}/data/snapshot`));
    expect(new Set([path, ...copies].map((copy) => statSync(copy).ino)).size).toBe(5);
    for (const copy of copies) {
      expect(readFileSync(copy).equals(readFileSync(path))).toBe(true);
      expect(statSync(copy).mode & 0o777).toBe(0o600);
    }
    const { origin, ...without } = file;
    const genesis = clusterOf(nodeCrypto, file).genesis;
    expect(genesis).not.toBe(clusterOf(nodeCrypto, without).genesis);
    const elsewhere = { ...file, origin: { ...(origin as NonNullable<typeof origin>), instance: END + 1 } };
    expect(genesis).not.toBe(clusterOf(nodeCrypto, elsewhere).genesis);
  });

  test("kv restore refuses another cluster's snapshot with the commands that load it, and keeps its options", async () => {
    await write();
    await kv(["init", "--dir", folder.in("other")]);
    const env = { KV_CLUSTER: folder.in("other/cluster.json") };
    const refused = await kv(["restore", path, "--dry-run", "--prefix", "a  b/"], { env });
    expect(refused.code).toBe(2);
    expect(refused.err).toContain(
      " --any-cluster > s.jsonl && kv restore s.jsonl --dry-run --prefix 'a '' b/'` [SNAPSHOT_INVALID]",
    );
    expect((await kv(["snapshot", "dump", path], { env })).code).toBe(2);
    const dumped = await kv(["snapshot", "dump", path, "--any-cluster"], { env });
    expect(dumped).toMatchObject({ code: 0, out: expect.stringContaining('"type":"key"') });
  });

  test("kv init --from-snapshot creates nothing if the snapshot is not from the specified cluster", async () => {
    await write();
    writeFileSync(folder.in("own.json"), clusterFileText(clusterFile));
    await kv(["init", "--dir", folder.in("other")]);
    const other = folder.in("other/cluster.json");
    const found = (dir: string, ...more: string[]) =>
      ["init", "--dir", folder.in(dir), "--from-snapshot", path, ...more] as const;
    for (const ran of [
      await kv(found("new", "--cluster", other)),
      await kv(found("new"), { env: { KV_CLUSTER: other } }),
    ]) {
      expect(ran).toMatchObject({ code: 2, out: "" });
      expect(ran.err).toMatch(/it belongs to cluster id [0-9a-f]+, not to [0-9a-f]+/);
    }
    expect((await kv(found("new", "--cluster", folder.in("none")))).err).toMatch(/none does not exist/);
    expect(existsSync(folder.in("new"))).toBe(false);
    const own = await kv(found("new", "--cluster", folder.in("own.json")), { env: { KV_CLUSTER: other } });
    expect(own.code).toBe(0);
  });

  test("kv init --from-snapshot creates nothing if the snapshot is invalid", async () => {
    await write((parts) => parts.roots.splice(1));
    const { code } = await kv(["init", "--dir", folder.in("new"), "--any-cluster", "--from-snapshot", path]);
    expect(code).toBe(2);
    expect(existsSync(folder.in("new"))).toBe(false);
  });

  test("a replica imports the keys at a higher revision, drops the old client sessions, and checks the file's hash", async () => {
    await write();
    await kv(["init", "--dir", folder.in("new"), "--any-cluster", "--from-snapshot", path]);
    const founded = clusterOf(nodeCrypto, parseClusterFile(readFileSync(folder.in("new/cluster.json"), "utf8"), ""));
    const directory = folder.in("new/replica-1/data");
    const staged = new FakeStaged();
    await foundFromSnapshot({ directory, cluster: founded, crypto: nodeCrypto, staged });
    expect(staged.applied).toEqual({ instance: 0, digest: founded.genesis, timestampMs: 0 });
    const state = { applied: { instance: 0, digest: founded.genesis, timestampMs: 0 } };
    expect(needsFounding(founded, { ...state, note: () => null })).toBe(true);
    expect(needsFounding(founded, { ...state, note: (name) => staged.notes.get(name) ?? null })).toBe(false);
    expect(needsFounding(cluster, { ...state, note: () => null })).toBe(false);
    const keys = [...staged.entries.keys()];
    expect(keys.every((key) => key.startsWith("k"))).toBe(true);
    expect(new Reader(staged.entries.get("k") as Uint8Array).u53()).toBe(
      Number(founded.origin?.revisionOffset) + END * 20,
    );
    const entry = keys.find((key) => key !== "k" && truth.store.has(key)) as string;
    expect(staged.entries.get(entry)?.length).toBeGreaterThan(20_000);
    writeFileSync(folder.in("other"), "");
    path = folder.in("other");
    await write((parts) => parts.roots.push(truth.rootBy(3, 5)));
    const moved = { ...founded, origin: founded.origin && { ...founded.origin, snapshot: "00".repeat(32) } };
    const wrong = foundFromSnapshot({ directory, cluster: moved, crypto: nodeCrypto, staged: new FakeStaged() });
    await expect(wrong).rejects.toMatchObject({ code: "SNAPSHOT_INVALID" });
  });
});

describe("a replica of a cluster founded from a snapshot, whose copy of it is damaged", () => {
  const logged: string[] = [];
  const note = (_detail: object, message: string) => void logged.push(message);
  const logger = { info: note, warn: note };

  /** A replica with an empty state and `last` instances in its journal, or with no journal if `lost`. */
  async function found(journal: { last?: number; lost?: boolean }): Promise<string> {
    await write();
    await kv(["init", "--dir", folder.in("new"), "--any-cluster", "--from-snapshot", path]);
    const founded = clusterOf(nodeCrypto, parseClusterFile(readFileSync(folder.in("new/cluster.json"), "utf8"), ""));
    const directory = folder.in("new/replica-1/data");
    truncateSync(`${directory}/snapshot`, 1_000);
    const { last = 0, lost = false } = journal;
    const storage = {
      journal: { atOpen: { last, forgotten: lost ? { until: null, regency: 0 } : null } },
      state: { applied: { instance: 0, digest: founded.genesis, timestampMs: 0 }, note: () => null },
      repairs: [],
      unstage: async () => {},
      stage: async () => new FakeStaged(),
    } as unknown as Storage;
    return await foundOrigin({ directory, cluster: founded, crypto: nodeCrypto, storage, logger });
  }

  test("refuses to start if it has never run, because every founder must verify its own copy", async () => {
    const message = expect.stringMatching(
      /; copy another founder's data\/snapshot here, or remove it: the state is then fetched once /,
    );
    await expect(found({})).rejects.toMatchObject({ code: "SNAPSHOT_INVALID", message });
  });

  test.each([
    ["its journal has entries", { last: 7 }],
    ["it has run before and lost its journal", { lost: true }],
  ])("fetches its state from the other replicas if %s", async (_, journal) => {
    expect(await found(journal)).toBe("gone");
    expect(logged.at(-1)).toContain("fetching the state from the other replicas");
  });
});

describe("kv snapshot save", () => {
  let admins: Admin[];
  let sources: SnapshotSource[];
  let file: ClusterFile;
  let clients: ClusterFile["clients"];

  beforeEach(async () => {
    admins = [];
    clients = "open";
    sources = [
      truth.source(0, { checkpoint: A, roots: [truth.rootBy(0, A)] }),
      truth.source(1, { checkpoint: 0, roots: [truth.rootBy(1, 7), truth.rootBy(1, 2)] }),
      truth.source(2, { checkpoint: 0, roots: [truth.rootBy(2, END)] }),
      truth.source(3, { checkpoint: 0, roots: [] }),
    ];
    const ports: number[] = [];
    for (const replica of [0, 1, 2, 3]) {
      // Addresses are part of the cluster's genesis, so the real ports go into a separate cluster file.
      const admin = await openAdmin({
        access: new AdminAccess({
          crypto: nodeCrypto,
          cluster: cluster.id,
          replica,
          keys: () => identities[replica] as Identity,
          nowMs: Date.now,
          access: "local",
          token: null,
          knows: () => clients === "open",
        }),
        listen: { host: "127.0.0.1", port: 0 },
        routes: {
          livez: () => ({ ok: true, checks: [] }),
          readyz: () => ({ ok: true, checks: [] }),
          metrics: async () => "",
          status: async () => ({}),
          snapshot: (request) =>
            new SnapshotAccess({
              crypto: nodeCrypto,
              cluster,
              replica,
              source: sources[replica] as SnapshotSource,
              nowMs: Date.now,
              mayRead: () => clients === "open",
            }).answer(request),
        },
      });
      admins.push(admin);
      ports.push(admin.port);
    }
    file = {
      ...clusterFile,
      members: clusterFile.members.map((member, id) => ({ ...member, adminPort: ports[id] as number })),
    };
    writeFileSync(folder.in("client.key"), keyFileText("client", newIdentity(nodeCrypto)), { mode: 0o600 });
  });
  afterEach(async () => {
    for (const admin of admins) await admin.close();
  });

  /** Requests go to the real ports, while proofs are checked against the fixture's cluster file with its own ports. */
  async function save(options: { fresh?: boolean; waitMs?: number; to?: string; orderBatch?: () => void } = {}) {
    const { AdminClient } = await import("../../../../apps/backup/admin-client.ts");
    const { saveSnapshot } = await import("../../../../apps/backup/save.ts");
    const identity = newIdentity(nodeCrypto);
    const client = new AdminClient({
      cluster: cluster.id,
      keys: identity,
      sign: nodeCrypto.signer(identity.signSeed),
      timeoutMs: 60_000,
    });
    const at = (member: { id: number }) => file.members[member.id] as ClusterFile["members"][number];
    const redirected = {
      offer: (member, from) => client.offer(at(member), from),
      manifest: (member, checkpoint, flow) => client.manifest(at(member), checkpoint, flow),
      chunk: (member, chunk, flow) => client.chunk(at(member), chunk, flow),
      history: (member, range, flow) => client.history(at(member), range, flow),
    } as typeof client;
    const troubles: string[] = [];
    const phases = new Set<string>();
    const io = testIo();
    const { summary } = await deliver(io, destinationAt(options.to ?? path, io), (file) =>
      saveSnapshot({
        crypto: nodeCrypto,
        clusterFile,
        chain: ViewChain.of(cluster.view),
        follow: async () => ViewChain.of(cluster.view),
        client: redirected,
        path: file,
        fresh: options.fresh ?? false,
        waitMs: options.waitMs ?? 0,
        orderBatch: async () => options.orderBatch?.(),
        onPhase: ({ phase }) => phases.add(phase),
        onTrouble: (line) => troubles.push(line),
      }),
    );
    return { summary, troubles, phases: [...phases], out: io.outBytes() };
  }

  test("saves one replica's checkpoint and its log up to the first state hash that another member signed", async () => {
    const { summary, troubles, phases } = await save();
    expect(summary).toMatchObject({ checkpoint: A, instance: 7, contradictedBy: [] });
    expect(summary.signedBy.map(({ replica }) => replica)).toEqual([0, 1]);
    expect(troubles).toEqual([]);
    expect(phases).toEqual(["asking", "chunks", "log", "verifying"]);
    expect((await verify()).code).toBe(0);
    expect(readdirSync(folder.path).sort()).toEqual(["client.key", "s.qsnap"]);
  });

  test("fails with MEMORY_FULL if the keys do not fit in the heap, and leaves no files", async () => {
    fillHeap();
    await expect(save()).rejects.toMatchObject({ code: "MEMORY_FULL" });
    expect(readdirSync(folder.path)).toEqual(["client.key"]);
  });

  test("first makes a brand-new cluster order a batch, so that there is a checkpoint to save", async () => {
    const later = sources;
    sources = later.map((source) => ({
      ...source,
      offer: async (rootsFrom) => {
        const offer = (await source.offer(rootsFrom)) as MessageOf<"OFFER">;
        return { ...offer, decided: 0, checkpoints: [], roots: [] };
      },
    }));
    const orderBatch = (): void => {
      sources = later;
    };
    expect((await save({ orderBatch, waitMs: 20_000 })).summary).toMatchObject({ checkpoint: A });
  });

  test("writes to stdout (-), or into a named pipe or through a symlink without replacing them", async () => {
    const { out } = await save({ to: "-" });
    await save();
    expect(out.equals(readFileSync(path))).toBe(true);

    execFileSync("mkfifo", [folder.in("pipe")]);
    const read = buffer(createReadStream(folder.in("pipe")));
    await save({ to: folder.in("pipe") });
    expect((await read).equals(out)).toBe(true);
    expect(lstatSync(folder.in("pipe")).isFIFO()).toBe(true);

    writeFileSync(folder.in("older"), "older");
    symlinkSync("older", folder.in("latest"));
    await save({ to: folder.in("latest") });
    expect(lstatSync(folder.in("latest")).isSymbolicLink()).toBe(true);
    expect(readFileSync(folder.in("older")).equals(out)).toBe(true);
    expect(readdirSync(folder.path).sort()).toEqual(["client.key", "latest", "older", "pipe", "s.qsnap"]);
  });

  test("retries and succeeds if a member signed a wrong state hash, and names that member", async () => {
    sources[1] = truth.source(1, { checkpoint: 0, roots: [truth.rootBy(1, 6, digestOf("a lie"))] });
    const { summary, troubles } = await save();
    expect(summary).toMatchObject({ instance: END, contradictedBy: [{ replica: 1, instance: 6 }] });
    expect(troubles).toEqual([
      expect.stringMatching(/^with replica 0 as the donor: .*replica 1 signed a different state at instance 6/),
    ]);
  });

  test("downloads from another replica if one serves a corrupt chunk", async () => {
    const honest = sources[0] as SnapshotSource;
    sources[0] = {
      ...honest,
      // Only one is corrupt, because chunks are requested concurrently and arrive in any order.
      chunk: async (at, index) =>
        index > 0
          ? honest.chunk(at, index)
          : { type: "CHUNK", view: 0, regency: 0, ...at, index, chunk: utf8("wrong") },
    };
    // An older checkpoint, so that replica 0 is tried first.
    sources[2] = truth.source(2, { checkpoint: A - 1, roots: [truth.rootBy(2, A - 1)] });
    const { summary, troubles } = await save();
    expect(troubles).toEqual([
      expect.stringMatching(/^with replica 0 as the donor: chunk 1 of \d+ has the wrong digest$/),
    ]);
    expect(summary.checkpoint).toBe(A - 1);
  });

  test("asks the replicas to sign a new state hash if those on offer do not prove a checkpoint", async () => {
    const asked: number[] = [];
    const plain = sources;
    sources = plain.map((source, replica) => ({
      ...source,
      async offer(rootsFrom) {
        asked.push(rootsFrom);
        const fresh = truth.source(replica, { checkpoint: LAST, roots: [truth.rootBy(replica, LAST)] });
        const none = truth.source(replica, { checkpoint: 0, roots: [] });
        return await (rootsFrom > 0 ? fresh : none).offer(rootsFrom);
      },
      manifest: (at) => truth.source(replica, { checkpoint: LAST, roots: [] }).manifest(at),
      chunk: (at, index) => truth.source(replica, { checkpoint: LAST, roots: [] }).chunk(at, index),
    }));
    const { summary } = await save({ fresh: true, waitMs: 20_000 });
    expect(summary).toMatchObject({ checkpoint: LAST, instance: LAST });
    expect(new Set(asked)).toEqual(new Set([0, LAST]));
  });

  test("fails if no provable snapshot includes the latest decided batch, unless a stale one is allowed", async () => {
    await expect(save({ fresh: true })).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
    expect((await save()).summary.instance).toBeLessThan(LAST);
  });

  test("fails with the reason and leaves no file if no checkpoint is signed by f+1 members", async () => {
    sources = sources.map((_, replica) => truth.source(replica, { checkpoint: 0, roots: [] }));
    await expect(save()).rejects.toMatchObject({
      code: "QUORUM_UNAVAILABLE",
      message: expect.stringMatching(/4 replicas responded, but no checkpoint is confirmed/),
    });
    expect(readdirSync(folder.path)).toEqual(["client.key"]);
  });

  test("reports that the cluster's service is not the key-value store only if f+1 replicas' states show it", async () => {
    const counter = new FakeHistory();
    counter.becomeForeign(A);
    sources = [0, 1, 2, 3].map((replica) =>
      counter.source(replica, { checkpoint: A, roots: [counter.rootBy(replica, A)] }),
    );
    await expect(save()).rejects.toMatchObject({
      code: "DECODE_FAILED",
      message: expect.stringMatching(/runs a service other than/),
    });
    // One donor alone may lie.
    const [lie, ...others] = sources as [SnapshotSource, ...SnapshotSource[]];
    sources = [lie, ...others.map((_, at) => truth.source(at + 1, { checkpoint: 0, roots: [] }))];
    await expect(save()).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
    expect(readdirSync(folder.path)).toEqual(["client.key"]);
  });

  test.each([
    ["a directory", "there", /^kv: \S+\/there is a directory; specify a file in it, like \S+\/there\/backup\.qsnap\n$/],
    [
      "a file in a missing folder",
      "gone/s.qsnap",
      /^kv: the directory \S+\/gone does not exist; create it first, or [^\n]+\n$/,
    ],
    ["a missing folder", "gone/", /^kv: the directory \S+\/gone does not exist; create it first, or [^\n]+\n$/],
    [
      "a path below a regular file",
      "client.key/s.qsnap",
      /^kv: the directory \S+\/client.key does not exist; create it first, or [^\n]+\n$/,
    ],
  ])("rejects %s as the destination before contacting any replica", async (_, name, message) => {
    mkdirSync(folder.in("there"));
    // The cluster file is not even read.
    const { code, out, err } = await kv(["snapshot", "save", folder.in(name), "--cluster", folder.in("none.json")]);
    expect({ code, out }).toEqual({ code: 2, out: "" });
    expect(err).toMatch(message);
    expect(readdirSync(folder.path).sort()).toEqual(["client.key", "there"]);
  });

  const run = (timeout: string) => {
    writeFileSync(folder.in("cluster.json"), clusterFileText(file));
    return kv(["snapshot", "save", path, "--cluster", folder.in("cluster.json"), "--timeout", timeout]);
  };

  test("fails at once with NOT_PERMITTED for a client without full read access, even with a replica down", async () => {
    clients = [];
    await admins[3]?.close();
    const { code, out, err } = await run("1m");
    expect({ code, out }).toEqual({ code: 4, out: "" });
    expect(err).toMatch(
      /^kv: a snapshot needs read access to every key[^\n]*grant --keys HEX --read-all[^\n]*NOT_PERMITTED\]\n$/,
    );
  });

  test("keeps waiting if fewer than f+1 replicas refuse the client, then lists their responses", async () => {
    clients = [];
    for (const admin of admins.slice(1)) await admin.close();
    const { code, out, err } = await run("1s");
    expect({ code, out }).toEqual({ code: 3, out: "" });
    expect(err).toMatch(/^kv: 0 of 4 replicas offer a snapshot, but 2 are needed \(replica \d: [^\n]*\n$/);
    expect(err).toContain("replica 0: rejected this client");
  });

  test("refuses a group-readable client key file, but accepts a world-readable folder around it", async () => {
    clients = [];
    chmodSync(folder.path, 0o755);
    expect(await run("1m")).toMatchObject({ code: 4, err: expect.stringContaining("[NOT_PERMITTED]") });
    chmodSync(folder.in("client.key"), 0o640);
    expect(await run("1m")).toMatchObject({ code: 2, err: expect.stringContaining("[KEY_FILE_PERMISSIONS]") });
  });
});
