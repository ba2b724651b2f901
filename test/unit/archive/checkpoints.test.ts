import { describe, expect, it } from "vitest";
import { hex, utf8 } from "../../../protocol/base/bytes.ts";
import { LOG_BYTES_MAX, ROOTS_KEPT } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { rootStatement } from "../../../protocol/ordering/image.ts";
import type { SignedRoot } from "../../../protocol/ordering/messages.ts";
import { BANDWIDTH_MBIT_MIN } from "../../../protocol/ordering/progress.ts";
import {
  decodeRoots,
  encodeRoots,
  logNeededFrom,
  type OwnRoot,
  withRoot,
} from "../../../server/archive/checkpoint-roots.ts";
import { Checkpoints } from "../../../server/archive/checkpoints.ts";
import type { StateSnapshot } from "../../../storage/base/contract.ts";
import { CLUSTER, FakeClock, identityOf, MemoryJournal, MemoryState, signerOf, viewOfSize } from "./fixture.ts";

const PERIOD = 40;
const SECOND_US = 1_000_000;
const MINUTE_US = 60 * SECOND_US;

class World {
  readonly clock: FakeClock;
  readonly state: MemoryState;
  readonly journal: MemoryJournal;
  readonly announced: SignedRoot[] = [];
  readonly errors: unknown[] = [];
  /** Snapshot callbacks that wait for the disk. */
  readonly waiting: (() => void)[] = [];
  held = false;
  readonly checkpoints: Checkpoints;

  constructor(before?: World, settledFrom = 0) {
    this.clock = before?.clock ?? new FakeClock();
    this.state = before?.state ?? new MemoryState();
    this.journal = before?.journal ?? new MemoryJournal();
    this.checkpoints = new Checkpoints({
      bandwidthMbitMin: BANDWIDTH_MBIT_MIN,
      crypto: nodeCrypto,
      view: viewOfSize(4),
      genesis: viewOfSize(4),
      self: 1,
      signer: signerOf(1),
      journal: this.journal,
      state: this.state,
      period: PERIOD,
      settledFrom,
      clock: this.clock,
      port: {
        executed: () => this.state.applied.instance,
        cut: (then) => this.#cut(then),
        busy: () => false,
        hasRequests: () => false,
        announce: (root) => this.announced.push(root),
        failed: (error) => this.errors.push(error),
      },
    });
  }

  #cut(then: (snapshot: StateSnapshot) => void): boolean {
    const snapshot = this.state.snapshotNow();
    if (this.held) this.waiting.push(() => then(snapshot));
    else then(snapshot);
    return true;
  }

  /** Executes up to `instance`, and lets each checkpoint that starts on the way finish. */
  async to(instance: number): Promise<void> {
    while (this.state.applied.instance < instance) {
      await this.step();
      if (this.checkpoints.status.computing) await this.clock.run();
    }
    await this.clock.run();
  }

  async step({ raisedLevel = false } = {}): Promise<void> {
    this.journal.grow(1);
    const at = this.journal.last;
    const digest = this.journal.records.at(-1)?.digest ?? "";
    const changes = new Map([[`k${at % 10}`, utf8(`${at}`)]]);
    await this.state.write({ changes, applied: { instance: at, digest, timestampMs: at } });
    this.checkpoints.executed(at, raisedLevel);
  }

  get instances(): number[] {
    return this.announced.map(({ instance }) => instance);
  }

  get open(): number[] {
    return this.state.snapshots.filter(({ closed }) => !closed).map(({ applied }) => applied.instance);
  }
}

describe("a replica's checkpoints", () => {
  it("are dropped to free disk space, even during their computation, and can be requested again", async () => {
    const world = new World();
    await world.to(58);
    await world.step();
    world.checkpoints.release();
    await world.clock.run();
    expect([world.instances, world.open]).toEqual([[19], []]);
    world.checkpoints.requested(1);
    await world.clock.run();
    expect(world.open).toEqual([59]);
  });

  it("are not taken of a transferred state that is not yet confirmed, even on request", async () => {
    const world = new World(undefined, 19);
    world.checkpoints.start();
    for (let instance = 1; instance <= 18; instance++) {
      await world.step();
      world.checkpoints.requested(1);
      await world.clock.run();
    }
    expect(world.announced).toEqual([]);
    await world.to(25);
    expect(world.instances).toEqual([19]);
  });

  it("are taken on schedule: each root hash is signed, announced and persisted, and the newest is offered for transfer", async () => {
    const world = new World();
    expect(world.checkpoints.status).toEqual({ newest: null, computing: false, period: PERIOD });
    await world.to(60);
    // Position 1 of 4: instances with i mod 40 = 19.
    expect(world.instances).toEqual([19, 59]);
    for (const { instance, root, signature } of world.announced) {
      const statement = rootStatement(CLUSTER, { view: 0, instance, root });
      expect(nodeCrypto.verify(identityOf(1).signKey, statement, signature)).toBe(true);
    }
    expect(world.checkpoints.roots()).toEqual([...world.announced].reverse());
    const [offer, ...others] = world.checkpoints.offers();
    expect(others).toEqual([]);
    expect(offer).toMatchObject({ instance: 59, timestampMs: 59, chunks: 1 });
    const root = hex(world.announced[1]?.root ?? "");
    expect(world.checkpoints.status.newest).toEqual({ instance: 59, root, bytes: offer?.bytes, chunks: 1 });
    expect(world.open).toEqual([59]);
    const note = decodeRoots(world.state.note("roots") ?? new Uint8Array(0));
    expect(note.map(({ instance, kind }) => [instance, kind])).toEqual([
      [59, "checkpoint"],
      [19, "checkpoint"],
    ]);
  });

  it("include an extra root hash at a protocol level upgrade, which is announced but keeps no snapshot open", async () => {
    const world = new World();
    await world.to(24);
    await world.step({ raisedLevel: true });
    await world.clock.run();
    expect([world.instances, world.open]).toEqual([[19, 25], [19]]);
    await world.to(60);
    expect(world.instances).toEqual([19, 25, 59]);
  });

  it("truncate the log up to the second-newest completed checkpoint", async () => {
    const world = new World();
    await world.to(58);
    expect(world.journal.truncated).toEqual([]);
    await world.to(59);
    expect(world.journal.truncated).toEqual([20]);
    await world.to(150);
    expect(world.journal.truncated).toEqual([20, 60, 100]);
    expect(world.journal.base.instance).toBe(99);
    expect(world.errors).toEqual([]);
  });

  it("do not truncate the log before the newer checkpoint is complete and its root hash is on disk", async () => {
    const world = new World();
    await world.to(58);
    const write = world.state.writeNote.bind(world.state);
    let finish = (): void => undefined;
    world.state.writeNote = (name, value) => {
      const disk = new Promise<void>((resolve) => {
        finish = resolve;
      });
      return disk.then(() => write(name, value));
    };
    await world.to(62);
    expect([world.journal.truncated, world.instances]).toEqual([[], [19]]);
    finish();
    await world.clock.run();
    expect([world.journal.truncated, world.instances]).toEqual([[20], [19, 59]]);
  });

  it("are not offered for transfer and do not truncate the log if taken only to compare state hashes", async () => {
    const world = new World();
    await world.to(16 * PERIOD);
    expect(world.instances.slice(-2)).toEqual([619, 640]);
    expect(world.checkpoints.offers().map(({ instance }) => instance)).toEqual([619]);
    expect(world.open).toEqual([619]);
    expect(world.journal.base.instance).toBe(579);
    await world.to(16 * PERIOD + 19);
    expect(world.journal.base.instance).toBe(619);
    expect(world.checkpoints.roots().length).toBe(ROOTS_KEPT);
  });

  it("still determine log retention after a restart, although their data can no longer be served", async () => {
    const before = new World();
    await before.to(16 * PERIOD);
    before.checkpoints.close();
    await before.clock.run();
    expect(before.open).toEqual([]);
    const world = new World(before);
    expect(world.checkpoints.roots()).toEqual(before.checkpoints.roots());
    expect(world.checkpoints.offers()).toEqual([]);
    world.checkpoints.start();
    await world.to(645);
    expect(world.checkpoints.offers()).toEqual([]);
    await world.clock.run(5 * SECOND_US);
    expect(world.checkpoints.offers().map(({ instance }) => instance)).toEqual([645]);
    // 640 was only a common root, and checkpoints taken at startup or on request do not truncate the log.
    expect(world.journal.base.instance).toBe(579);
  });

  it("are taken once soon after startup, but not before the first instance is executed", async () => {
    const world = new World();
    world.checkpoints.start();
    await world.clock.run(10 * SECOND_US);
    expect(world.instances).toEqual([]);
    await world.to(3);
    expect(world.instances).toEqual([1]);
    await world.clock.run(10 * SECOND_US);
    expect(world.instances).toEqual([1]);
  });

  it("start with an empty list of root hashes if the persisted list is corrupt", () => {
    const before = new World();
    before.state.notes.set("roots", utf8("nonsense"));
    expect(new World(before).checkpoints.roots()).toEqual([]);
  });

  it("are computed one at a time, plus at most one state hash for comparison between replicas", async () => {
    const world = new World();
    world.held = true;
    while (world.state.applied.instance < 19) await world.step();
    world.checkpoints.requested(19);
    for (let instance = 20; instance <= 60; instance++) await world.step();
    expect(world.waiting).toHaveLength(1);
    expect(world.checkpoints.status.computing).toBe(true);
    for (let instance = 61; instance <= 640; instance++) await world.step();
    expect(world.waiting).toHaveLength(2);
    for (const then of world.waiting.splice(0)) then();
    await world.clock.run();
    expect(world.instances).toEqual([19, 640]);
    expect(world.checkpoints.status.computing).toBe(false);
  });

  it("are not started, announced or left open after shutdown", async () => {
    const world = new World();
    world.held = true;
    await world.to(18);
    await world.step();
    world.checkpoints.close();
    for (const then of world.waiting.splice(0)) then();
    await world.to(70);
    expect([world.instances, world.open, world.errors]).toEqual([[], [], []]);
  });
});

describe("checkpoints requested by another replica", () => {
  it("are taken at once if none exists, and otherwise rate-limited and only if a newer one is needed", async () => {
    const world = new World();
    await world.to(5);
    world.checkpoints.requested(0);
    world.checkpoints.requested(6);
    expect(world.checkpoints.status.computing).toBe(false);
    world.checkpoints.requested(1);
    await world.clock.run();
    expect(world.instances).toEqual([5]);
    world.checkpoints.requested(3);
    for (const instance of [6, 7, 8, 9]) {
      await world.to(instance);
      world.checkpoints.requested(instance);
      await world.clock.run();
    }
    await world.clock.run(4 * SECOND_US);
    world.checkpoints.requested(9);
    await world.clock.run();
    expect(world.instances).toEqual([5, 6, 7, 8]);
    await world.clock.run(SECOND_US);
    for (const instance of [9, 10]) {
      await world.to(instance);
      world.checkpoints.requested(instance);
      await world.clock.run();
    }
    expect(world.instances).toEqual([5, 6, 7, 8, 9]);
  });

  it("do not truncate the log, so repeated requests cannot remove entries that other replicas need", async () => {
    const world = new World();
    await world.to(59);
    expect(world.journal.base.instance).toBe(19);
    for (let instance = 62; instance <= 90; instance += 4) {
      await world.to(instance);
      await world.clock.run(6 * SECOND_US);
      world.checkpoints.requested(instance);
      await world.clock.run();
    }
    expect(world.instances.length).toBeGreaterThan(8);
    expect(world.journal.base.instance).toBe(19);
    expect(logNeededFrom(decodeRoots(world.state.note("roots") ?? utf8("")), (kind) => kind === "checkpoint")).toBe(20);
    await world.to(99);
    expect(world.journal.base.instance).toBe(59);
  });

  it("do truncate the log if it is oversized, which by itself also triggers rate-limited checkpoints", async () => {
    const world = new World();
    await world.to(21);
    world.journal.logBytes = LOG_BYTES_MAX + 1;
    await world.to(25);
    expect(world.instances).toEqual([19, 22]);
    await world.clock.run(29 * SECOND_US);
    await world.to(26);
    world.checkpoints.requested(26);
    await world.clock.run();
    expect(world.journal.truncated).toEqual([20, 23]);
    await world.clock.run(2 * SECOND_US);
    await world.to(28);
    expect(world.instances).toEqual([19, 22, 26, 27]);
    expect(world.journal.base.instance).toBe(26);
  });
});

describe("pinning a checkpoint that another replica is fetching", () => {
  const indexes = (world: World): number[] => world.checkpoints.images.all.map(({ instance }) => instance);
  const use = (world: World, instance: number, receiver: number, index: number | null): void => {
    const held = world.checkpoints.images.all.find((one) => one.instance === instance);
    if (!held) throw new Error(`no image at ${instance}`);
    world.checkpoints.images.used(held, receiver, index);
  };

  it("keeps a superseded checkpoint and the log after it until a minute after the receiver's last progress", async () => {
    const world = new World();
    await world.to(59);
    use(world, 59, 2, null);
    await world.clock.run(SECOND_US);
    await world.to(99);
    await world.to(139);
    expect(indexes(world)).toEqual([139, 59]);
    expect(world.checkpoints.offers().map(({ instance }) => instance)).toEqual([139, 59]);
    expect(world.journal.base.instance).toBe(59);
    await world.clock.run(30 * SECOND_US);
    use(world, 59, 2, 0);
    await world.clock.run(40 * SECOND_US);
    // Requesting the same chunk again is not progress.
    use(world, 59, 2, 0);
    expect(indexes(world)).toEqual([139, 59]);
    await world.clock.run(21 * SECOND_US);
    expect(indexes(world)).toEqual([139]);
    expect(world.open).toEqual([139]);
    expect(world.journal.base.instance).toBe(99);
    expect(world.clock.timers).toBe(0);
  });

  it("keeps only the two newest superseded checkpoints", async () => {
    const world = new World();
    for (const instance of [19, 59, 99]) {
      await world.to(instance);
      use(world, instance, 2, 0);
    }
    await world.to(139);
    expect(indexes(world)).toEqual([139, 99, 59]);
    expect(world.journal.base.instance).toBe(59);
  });

  it("does not let one receiver's pins evict another receiver's checkpoint", async () => {
    const world = new World();
    for (const instance of [19, 59, 99]) {
      await world.to(instance);
      use(world, instance, instance === 19 ? 3 : 2, 0);
    }
    await world.to(139);
    expect(indexes(world)).toContain(19);
  });

  it("does not prevent the truncation of a log that exceeds twice its size limit", async () => {
    const world = new World();
    await world.to(59);
    use(world, 59, 2, 0);
    world.journal.logBytes = 2 * LOG_BYTES_MAX + 1;
    await world.to(99);
    await world.to(139);
    expect(indexes(world)).toContain(59);
    expect(world.journal.base.instance).toBeGreaterThanOrEqual(99);
  });

  it("expires after the maximum transfer time, however often the receiver sends requests", async () => {
    const world = new World();
    await world.to(59);
    use(world, 59, 2, 0);
    await world.to(99);
    for (let second = 0; second < 630 && indexes(world).includes(59); second += 30) {
      // The manifest may be asked for again and again.
      use(world, 59, 2, null);
      await world.clock.run(MINUTE_US / 2);
    }
    expect(indexes(world)).toEqual([99]);
  });

  it("lasts 10 minutes while a receiver keeps polling, and twice as long after the receiver has timed out", async () => {
    const world = new World();
    const minutesKept = async (instance: number): Promise<number> => {
      await world.to(instance);
      use(world, instance, 2, 0);
      await world.to(instance + 40);
      let minutes = 0;
      for (; minutes < 60 && indexes(world).includes(instance); minutes += 0.5) {
        world.checkpoints.images.stillFetches(2);
        await world.clock.run(MINUTE_US / 2);
      }
      return Math.floor(minutes);
    };
    expect([await minutesKept(59), await minutesKept(139)]).toEqual([10, 20]);
  });

  it("keeps a dropped checkpoint's snapshot open until a read in progress finishes", async () => {
    const world = new World();
    await world.to(59);
    const held = world.checkpoints.images.newest;
    let finish = (): void => undefined;
    const reading = held?.reading(
      () =>
        new Promise<void>((resolve) => {
          finish = resolve;
        }),
    );
    await world.to(99);
    expect(indexes(world)).toEqual([99]);
    expect(world.open).toEqual([59, 99]);
    finish();
    await reading;
    expect(world.open).toEqual([99]);
  });
});

describe("a replica's list of its own checkpoint root hashes", () => {
  const root = (instance: number, kind: OwnRoot["kind"] = "checkpoint"): OwnRoot => ({
    kind,
    instance,
    root: nodeCrypto.sha256(utf8(`${instance}`)),
    signature: Buffer.alloc(64, instance),
  });

  it("survives encoding and decoding, and is rejected if truncated", () => {
    const roots = [root(9), root(7, "common"), root(5, "requested")];
    const copies = roots.map((each) => ({ ...each, signature: new Uint8Array(each.signature) }));
    expect(decodeRoots(encodeRoots(roots))).toEqual(copies);
    expect(decodeRoots(encodeRoots([]))).toEqual([]);
    expect(() => decodeRoots(encodeRoots(roots).subarray(1))).toThrow();
  });

  it("is bounded, but always keeps the two newest scheduled checkpoints", () => {
    let roots: OwnRoot[] = [];
    for (const instance of [1, 2, 3]) roots = withRoot(roots, root(instance));
    for (let instance = 10; instance < 50; instance++) roots = withRoot(roots, root(instance, "requested"));
    expect(roots).toHaveLength(ROOTS_KEPT);
    expect(roots.slice(-3).map(({ instance }) => instance)).toEqual([36, 3, 2]);
    expect(logNeededFrom(roots, (kind) => kind === "checkpoint")).toBe(3);
    expect(logNeededFrom(roots.slice(0, -1), (kind) => kind === "checkpoint")).toBeNull();
    expect(withRoot(roots, root(3, "common"))).toEqual(roots);
  });
});

describe("renewing the checkpoint to reclaim disk space", () => {
  it("closes the old checkpoint and shortens the log before it takes the new one", async () => {
    const world = new World();
    await world.to(30);
    const meanwhile = async () => expect([world.open, world.journal.base.instance]).toEqual([[], 24]);
    expect(await world.checkpoints.renew(25, meanwhile)).toBe(true);
    await world.clock.run();
    expect(world.open).toEqual([30]);
  });

  it("defers a checkpoint that another replica requests during the renewal", async () => {
    const world = new World();
    await world.to(30);
    await world.checkpoints.renew(25, async () => {
      world.checkpoints.requested(30);
      expect(world.open).toEqual([]);
    });
    await world.clock.run();
    expect(world.open).toEqual([30]);
  });
});

describe("a timed root", () => {
  it("keeps no snapshot, and does not suppress a requested checkpoint at its instance", async () => {
    const world = new World();
    await world.to(25);
    world.checkpoints.takeTimedRoot();
    await world.clock.run();
    expect([world.instances, world.open]).toEqual([[19, 25], [19]]);
    world.checkpoints.requested(25);
    await world.clock.run();
    expect(world.open).toEqual([25]);
  });

  it("never evicts the root of the checkpoint on offer, or shortens the log", async () => {
    const world = new World();
    await world.to(20);
    world.checkpoints.requested(20);
    for (let instance = 21; instance <= 22 + ROOTS_KEPT; instance++) {
      await world.to(instance);
      world.checkpoints.takeTimedRoot();
    }
    expect(world.checkpoints.roots().slice(-2)).toMatchObject([{ instance: 20 }, { instance: 19 }]);
    expect(world.journal.base.instance).toBe(0);
  });
});

describe("a checkpoint that is requested for a future instance", () => {
  it("is taken at exactly that instance, whatever another member requests for later", async () => {
    const world = new World();
    await world.to(20);
    world.checkpoints.requested(25, 3);
    world.checkpoints.requested(1_000, 2);
    await world.to(30);
    expect(world.instances).toEqual([19, 25]);
  });

  it("only delays a scheduled checkpoint that falls into its computation", async () => {
    const world = new World();
    await world.to(57);
    world.checkpoints.requested(58, 3);
    world.held = true;
    await world.to(59);
    world.held = false;
    world.waiting.shift()?.();
    await world.clock.run();
    await world.to(62);
    expect([world.instances, world.journal.base.instance]).toEqual([[19, 58, 60], 19]);
  });

  it("is subject to the limit on requests, and leaves the log alone", async () => {
    const world = new World();
    for (let instance = 20; instance < 30; instance++) {
      await world.to(instance);
      world.checkpoints.requested(instance + 1, instance % 4);
    }
    expect([world.instances, world.journal.base.instance]).toEqual([[19, 21, 22, 23, 24], 0]);
  });
});

it("checkpoints that were only offered do not displace one that a backup is fetching", async () => {
  const world = new World();
  const { images } = world.checkpoints;
  for (const instance of [19, 59, 99, 139]) {
    await world.to(instance);
    images.keepOffered();
    if (instance < 99 && images.newest) images.used(images.newest, -1, null);
  }
  expect(world.open).toEqual([19, 59, 99, 139]);
});
