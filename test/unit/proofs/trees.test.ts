// Tier: slow-unit
/**
 * The trees of a replica on a real executor (protocol section 12, "Trees and heads"). The test decides when slices run.
 */
import { describe, expect, it } from "vitest";
import { bytesOf, utf8 } from "../../../protocol/base/bytes.ts";
import { KEY_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { checkProof } from "../../../protocol/proofs/proof-check.ts";
import { writeProof } from "../../../protocol/proofs/proof-write.ts";
import { Tree } from "../../../protocol/proofs/tree.ts";
import { leafHash } from "../../../protocol/proofs/tree-hashes.ts";
import { rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";
import { HEADS_KEPT } from "../../../server/proofs/prefix-tree.ts";
import { Trees } from "../../../server/proofs/trees.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import { seeded } from "../../simulation/random.ts";
import { LEVEL_6 } from "../../support/levels.ts";
import { searched } from "../../support/soak.ts";
import { entryWith } from "../protocol/proofs/tree-definition.ts";
import { ALICE, Bench, BOB, request } from "../service/fixtures.ts";
import { deleteRange, put, remove, set, txn } from "../service/store/fixture.ts";
import { batchOf, NOW, upgrade, VIEW } from "../service/upgrade-fixture.ts";
import { rangeOf, storedHead } from "./stored-root.ts";

const PREFIXES = ["pub/", "keys/"];
/** Each clock read takes this long, so a slice has a few units of work. */
const CLOCK_READ_US = 1_000;

/** Times are in milliseconds after `NOW`, which is a multiple of 8 s. */
class Replica {
  trees = new Trees(nodeCrypto, []);
  settledFrom = 0;
  /** How many inner nodes were hashed. */
  nodeHashes = 0;
  nowUs = 0;
  timer: { readonly us: number; readonly run: () => void } | null = null;
  #sequence = 0;
  readonly bench = new Bench({
    view: VIEW,
    service: (state, level) => {
      const sha256 = (data: Uint8Array): string => {
        if (data.length === 65 && data[0] === 1) this.nodeHashes++;
        return nodeCrypto.sha256(data);
      };
      const service = new KvService(state, level);
      this.trees = new Trees({ sha256 }, PREFIXES);
      service.listen(this.trees);
      return service;
    },
  });

  constructor(level: number = LEVEL_6) {
    this.start();
    while (this.bench.executor.level < level) this.raise();
    this.batch(0);
  }

  start(): void {
    const clock = {
      nowUs: () => {
        this.nowUs += CLOCK_READ_US;
        return this.nowUs;
      },
      at: (us: number, run: () => void) => {
        this.timer = { us, run };
        return () => {
          this.timer = null;
        };
      },
    };
    this.trees.start({ executor: this.bench.executor, settledFrom: this.settledFrom, clock, guard: (work) => work() });
  }

  restart(): void {
    this.trees.stop();
    this.bench.restart();
    this.start();
  }

  raise(): void {
    const { executor } = this.bench;
    const batch = batchOf(executor.applied.instance + 1, [upgrade(executor.level + 1)], true);
    executor.execute(batch, nodeCrypto.sha256(utf8("raised")));
  }

  batch(ms: number, ...commands: StoreCommand[]): void {
    const sequence = ++this.#sequence;
    const fields = { client: sequence % 2 ? ALICE : BOB, session: NOW * 1000, sequence, ackedBelow: sequence };
    const requests = commands.length > 0 ? [request({ ...fields, commands: commands.map(encodeStoreCommand) })] : [];
    this.trees.beforeBatch(NOW + ms);
    for (const { status } of this.bench.batch(requests, NOW + ms)) expect(status).toBe("OK");
  }

  /** Runs pending slices and returns how many ran. */
  slices(most = Number.POSITIVE_INFINITY): number {
    let count = 0;
    for (; this.timer && count < most; count++) {
      const { us, run } = this.timer;
      this.timer = null;
      this.nowUs = Math.max(this.nowUs, us);
      run();
    }
    return count;
  }

  head(ms: number, prefix = "pub/"): ReturnType<Trees["head"]> {
    return this.trees.head(rangeOf(prefix), NOW + ms);
  }

  stored(prefix = "pub/"): ReturnType<typeof storedHead> {
    return storedHead(this.bench.executor, prefix);
  }
}

describe("a replica's Merkle tree head for a mirrored prefix", () => {
  it("includes all changes before its timestamp and none at or after it", () => {
    const replica = new Replica();
    replica.batch(999, put("pub/a", "1"), put("other", "1"));
    const before = replica.stored();
    expect(replica.head(1000)).toBe("NOT_READY");
    replica.batch(1000, put("pub/a", "2"));
    replica.batch(1999, put("pub/b", "3"));
    expect(replica.head(1000)).toBe("NOT_READY");
    replica.slices();
    expect(replica.head(1000)).toEqual({ revision: 2, root: before.root });
    expect(replica.head(2000)).toBe("NOT_READY");
  });

  it("exists for every whole second of an idle period, but not for other times or other key ranges", () => {
    const replica = new Replica();
    replica.batch(1500, put("pub/a", "1"));
    const idle = replica.stored();
    replica.batch(86_400_500, put("pub/a", "2"));
    replica.slices();
    expect([2000, 43_200_000, 86_400_000].map((ms) => replica.head(ms))).toEqual([idle, idle, idle]);
    expect(replica.head(1000)).toMatchObject({ revision: 0 });
    expect(replica.head(2001)).toBe("HEAD_GONE");
    const ranges = [rangeOf("pub/a"), rangeOf("pub"), { from: "pub/", to: "pub/b" }, { from: "pub/", to: null }];
    for (const range of ranges) expect(replica.trees.head(range, NOW + 2000)).toBe("NOT_MIRRORED");
  });

  it("is kept until 64 newer ones exist", () => {
    const replica = new Replica();
    for (let second = 1; second <= HEADS_KEPT + 1; second++) {
      replica.batch(1000 * second, put("pub/a", `${second}`));
      replica.slices();
    }
    expect([replica.head(1000), replica.head(2000)]).toMatchObject(["HEAD_GONE", { revision: 1 }]);
  });

  it("is not created until a batch at protocol level 6 has given the revision a timestamp", () => {
    const replica = new Replica(LEVEL_6 - 1);
    replica.batch(0, put("pub/a", "old"));
    replica.raise();
    replica.batch(5000);
    replica.batch(6000);
    replica.slices();
    expect([replica.head(5000), replica.head(6000)]).toEqual(["HEAD_GONE", replica.stored()]);
  });

  it("is not created from a state transfer that is not yet verified", () => {
    const replica = new Replica();
    replica.settledFrom = replica.bench.executor.applied.instance + 2;
    replica.restart();
    replica.batch(1000, put("pub/a", "1"));
    replica.batch(2000, put("pub/b", "1"));
    replica.batch(3000);
    replica.slices();
    expect([1000, 2000, 3000].map((ms) => replica.head(ms))).toEqual(["HEAD_GONE", "HEAD_GONE", replica.stored()]);
  });

  it("matches the store across upgrades, restarts and compactions, however late the tree updates run", () => {
    const random = seeded(5);
    const replica = new Replica(0);
    const key = (): string => `${random.pick([...PREFIXES, "pub", "z/"])}${random.pick(["", "a", "ab", "b", "é"])}`;
    const write = (): StoreCommand => (random.chance(0.3) ? remove(key()) : put(key(), `${random.below(99)}`));
    for (; replica.bench.executor.level < LEVEL_6; replica.raise()) {
      replica.batch(0, write(), write(), write(), write());
      if (random.chance(0.4)) replica.restart();
    }
    replica.batch(0);
    const expected: [ms: number, prefix: string, head: object][] = [];
    let compared = 0;
    for (let ms = 0, step = 0; step < 400; step++) {
      const next = ms + random.pick([0, 1, 500, 1000, 20_000]);
      for (const prefix of Math.floor(next / 1000) > Math.floor(ms / 1000) ? PREFIXES : [])
        expected.push([next - (next % 1000), prefix, replica.stored(prefix)]);
      ms = next;
      const rare: StoreCommand[] = [
        deleteRange("pub/a", "pub/c"),
        txn([], [set("pub/a", "t"), set("keys/a", "t")]),
        { type: "compact", revision: replica.bench.executor.revision },
      ];
      replica.batch(ms, random.chance(0.2) ? random.pick(rare) : write());
      replica.slices(random.below(2));
      if (!random.chance(0.2)) continue;
      replica.slices();
      for (const [at, prefix, head] of expected.splice(0)) {
        expect(replica.head(at, prefix), `${prefix} at ${at}`).toEqual(head);
        compared++;
      }
      if (random.chance(0.3)) replica.restart();
    }
    expect([compared > 300, (replica.bench.executor.history?.compacted ?? 0) > 100]).toEqual([true, true]);
  });
});

describe("a replica whose Merkle trees for mirrored prefixes lag", () => {
  /** One write per second. Returns the expected head of each second. */
  function write(replica: Replica, seconds: number): Map<number, object> {
    const heads = new Map<number, object>();
    for (let second = 1; second <= seconds; second++) {
      heads.set(second, replica.stored());
      replica.batch(1000 * second, second % 3 ? put(`pub/${second % 5}`, `${second}`) : remove(`pub/${second % 5}`));
    }
    return heads;
  }

  function secondsWithHead(replica: Replica, heads: Map<number, object>): number[] {
    replica.slices();
    const kept = [...heads].filter(([second]) => replica.head(1000 * second) !== "HEAD_GONE");
    for (const [second, head] of kept) expect(replica.head(1000 * second)).toEqual(head);
    return kept.map(([second]) => second);
  }

  it.each([
    ["every second after a lag of 9 s", 9, [1, 2, 3, 4, 5, 6, 7, 8, 9]],
    ["only every eighth second after a lag of 30 s", 30, [8, 16, 24]],
  ])("has a correct tree head for %s", (_, seconds, expected) => {
    const replica = new Replica();
    replica.slices();
    expect(secondsWithHead(replica, write(replica, seconds))).toEqual(expected);
  });

  it("queues at most 16 pending tree heads, skips those that are too old, and then catches up", () => {
    const replica = new Replica();
    const heads = write(replica, 300);
    expect(replica.trees.status[0]?.waitingCuts).toBe(16);
    expect(replica.trees.heldBytes).toBeGreaterThan(1000);
    expect(secondsWithHead(replica, heads)).toEqual([]);
    replica.batch(301_000);
    replica.slices();
    expect(replica.head(301_000)).toEqual(replica.stored());
    expect(replica.trees.status[0]).toMatchObject({ prefix: "pub/", waitingCuts: 0, headTimeMs: NOW + 301_000 });
  });

  it("pauses the tree updates while stopped for a view change and resumes them afterwards", () => {
    const replica = new Replica();
    const heads = write(replica, 3);
    replica.trees.stop();
    expect(replica.slices()).toBe(0);
    replica.start();
    expect(secondsWithHead(replica, heads)).toEqual([1, 2, 3]);
  });
});

describe("a malicious writer who makes a mirrored prefix's Merkle tree very deep", () => {
  /** Each key leaves the path of zeros one bit later than the one before, so the tree is a chain. */
  const chainKey = (bit: number): string => "\0".repeat(bit >> 3) + String.fromCharCode(128 >> (bit & 7));
  const chain = (length: number): StoreCommand[] =>
    Array.from({ length }, (_, bit) => ({ ...put("", "v"), key: bytesOf(`pub/${chainKey(bit)}`) }));

  it("cannot delay execution or other prefixes' tree heads, because the tree is built in short time slices", () => {
    const replica = new Replica();
    replica.slices();
    replica.batch(500, ...chain(600), put("keys/a", "1"));
    const [deep, other] = PREFIXES.map((prefix) => replica.stored(prefix));
    replica.batch(1000);
    expect([replica.nodeHashes, replica.trees.status[0]?.keys]).toEqual([0, 0]);

    replica.slices(1);
    expect([replica.head(1000), replica.head(1000, "keys/")]).toEqual(["NOT_READY", other]);
    expect(replica.trees.status[0]?.keys).toBeLessThan(200);
    expect(replica.timer?.us).toBeGreaterThan(replica.nowUs);
    expect(replica.slices()).toBeGreaterThan(10);
    expect(replica.head(1000)).toEqual(deep);
  });

  it("cannot delay a replica's startup, because trees are built in the background", () => {
    const replica = new Replica();
    const ordinary = Array.from({ length: 1100 }, (_, index) => put(`keys/${index}`, "v"));
    replica.batch(500, ...ordinary.splice(0, 600));
    replica.batch(
      500,
      ...chain(searched(300, 100)),
      ...ordinary,
      remove("keys/7"),
      put("pub/z", "1"),
      put("pub/z", "2"),
    );
    replica.restart();
    expect(replica.trees.status.map(({ keys }) => keys)).toEqual([0, 0]);
    replica.batch(1000);
    replica.slices();
    for (const prefix of PREFIXES) expect(replica.head(1000, prefix)).toEqual(replica.stored(prefix));
  });

  it("cannot break proof verification, even with the deepest possible tree, whose proof has 1.1 MB", () => {
    const tree = new Tree(nodeCrypto);
    const entry = entryWith("v");
    const keyAt = (bit: number): string => {
      const key = Buffer.alloc(Math.min(KEY_BYTES_MAX, (bit >> 3) + 2));
      // The second bit leads each new key to a leaf at once, which keeps this test fast.
      for (const one of [bit, bit + 1]) key[one >> 3] = (key[one >> 3] ?? 0) | (128 >> (one & 7));
      return key.toString("latin1");
    };
    const deepest = keyAt(8 * KEY_BYTES_MAX - 1);
    tree.set(deepest, leafHash(nodeCrypto, deepest, entry));
    for (let bit = 8 * KEY_BYTES_MAX - 2; bit >= 0; bit--) tree.set(keyAt(bit), entry.valueHash);
    const proof = writeProof(tree, rangeOfKey(deepest), () => entry);
    expect((proof.length / 1e6).toFixed(1)).toBe("1.1");
    const page = checkProof(nodeCrypto, proof, tree.root(), rangeOfKey(deepest));
    expect(page).toEqual({ entries: [{ key: deepest, ...entry }], next: null });
  });
});
