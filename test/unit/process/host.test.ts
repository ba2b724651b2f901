/** How a host handles disk problems, as one replica of four whose peers are silent (protocol sections 6 and 8). */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Cluster } from "../../../protocol/membership/cluster.ts";
import { encodeInvitation } from "../../../protocol/membership/reconfiguration.ts";
import { encodeSignedStatement, signStatement } from "../../../protocol/ordering/administration.ts";
import { BANDWIDTH_MBIT_MIN } from "../../../protocol/ordering/progress.ts";
import { type Member, viewOf } from "../../../protocol/ordering/view.ts";
import type { Gateway, TimedLinks } from "../../../server/network/base/contract.ts";
import { Host } from "../../../server/process/host.ts";
import type { Driver } from "../../../server/replica/driver.ts";
import { RequestHooks } from "../../../server/requests/request-hooks.ts";
import { kvService } from "../../../server/service/kv-service.ts";
import type { Storage } from "../../../storage/base/contract.ts";
import { SimulatedDisk } from "../../simulation/disk.ts";
import { NO_LINKS } from "../../support/network-stubs.ts";
import { CLUSTER, FakeClock, GENESIS, identityOf, viewOfSize } from "../archive/fixture.ts";

const ADMINISTRATOR = identityOf(9);
const cluster: Cluster = {
  id: CLUSTER,
  view: viewOf(nodeCrypto, { ...viewOfSize(4), administrators: [ADMINISTRATOR.signKey], administratorThreshold: 1 }),
  genesis: GENESIS,
  clients: "open",
  signedRequests: false,
  maxClients: 100,
  origin: null,
};
const options = {
  bandwidthMbitMin: BANDWIDTH_MBIT_MIN,
  batchRequestsMax: 100,
  batchBytesMax: 100_000,
  batchWaitUs: 20_000,
  farUs: Number.POSITIVE_INFINITY,
  clockDriftMs: 5_000,
  requestTimeoutMs: 1_000,
  statusIntervalMs: 500,
  executionLagMax: 16,
  emptyLagMax: 64,
};
const unexpectedCall = (): never => {
  throw new Error("nobody is there");
};
const noLinks: TimedLinks = {
  ...NO_LINKS,
  punish: unexpectedCall,
  throttle: () => undefined,
  traffic: () => ({ sentBytes: 0, receivedBytes: 0, windowBytes: null }),
  roundTripMs: () => null,
};
const noGateway: Gateway = {
  collectorChanged: () => undefined,
  port: 0,
  connectionOf: unexpectedCall,
  connections: 0,
  queuedBytes: 0,
  close: async () => undefined,
};

/** Runs successive server processes on the same disk. */
class World {
  readonly clock = new FakeClock();
  readonly disk = new SimulatedDisk();
  readonly fatal: unknown[] = [];
  readonly logged: { level: string; detail: Record<string, unknown>; message: string }[] = [];
  readonly dismissed: number[] = [];
  repairs = 0;
  /** The number of attempts to open the data directory. */
  opened = 0;
  /** Whether the cluster's initial state is available. */
  founding: "ready" | "gone" = "ready";
  /** Opening the storage waits for this. */
  gate: Promise<void> | null = null;
  /** Opening the gateway waits for this. `driver` is the replica for which it was last opened. */
  gatewayGate: Promise<void> | null = null;
  driver: Driver | null = null;
  /** If set, opening the storage throws it. */
  refusal: QuorateError | null = null;
  /** Whether the disk reports itself as full. */
  full = (): boolean => this.disk.full;
  /** The storage that the process has open. */
  storage: Storage | null = null;
  host = this.#process();

  #process(): Host {
    const log = (level: string) => (detail: Record<string, unknown>, message: string) =>
      void this.logged.push({ level, detail, message });
    const ignored = (): void => undefined;
    const logger = { info: log("info"), warn: log("warn"), error: log("error") };
    return new Host({
      cluster,
      self: 3,
      identityOf: () => identityOf(3),
      crypto: nodeCrypto,
      openStorage: async (founding) => {
        this.opened++;
        await this.gate;
        if (this.refusal) throw this.refusal;
        this.storage = await this.disk.open({ founding });
        return this.storage;
      },
      openLinks: async () => ({ ...noLinks, dismiss: (replica) => void this.dismissed.push(replica) }),
      openGateway: async (replica) => {
        this.driver = replica;
        await this.gatewayGate;
        return noGateway;
      },
      service: kvService,
      options,
      checkpointPeriod: 128,
      clock: this.clock,
      verifier: unexpectedCall,
      logger,
      hooks: new RequestHooks({ logger }),
      foundingUpgrades: [],
      probeDisk: async () => undefined,
      diskShortage: async () => (this.full() ? "bytes" : null),
      found: async () => this.founding,
      retired: unexpectedCall,
      fatal: (error) => this.fatal.push(error),
      observer: {
        decided: unexpectedCall,
        phase: ignored,
        fault: unexpectedCall,
        clientFault: unexpectedCall,
        equivocated: unexpectedCall,
        observed: unexpectedCall,
        suspected: unexpectedCall,
        regencyInstalled: unexpectedCall,
        moveOrdered: unexpectedCall,
        fetched: ignored,
        repaired: () => {
          this.repairs++;
        },
        checkpoint: ignored,
        rootMismatch: unexpectedCall,
      },
    });
  }

  async start(): Promise<void> {
    const started = this.host.start();
    started.catch(() => undefined);
    await this.clock.run();
    await started;
  }

  async stop(): Promise<void> {
    const stopped = this.host.stop(0);
    await this.clock.run(1_000_000);
    await stopped;
  }

  async restart(): Promise<void> {
    await this.stop();
    this.host = this.#process();
    await this.start();
  }

  get alarms(): string[] {
    return this.host.alarms.map(({ code, detail }) => `${code}: ${detail}`);
  }
}

let world: World;
beforeEach(async () => {
  world = new World();
});
afterEach(() => world.stop());

it("stopping the server while its client port is still opening also halts the replica", async () => {
  let open = (): void => undefined;
  world.gatewayGate = new Promise((resolve) => {
    open = resolve;
  });
  world.host.start().catch(() => undefined);
  await world.clock.run();
  expect(world.driver?.halted).toBe(false);
  const stopped = world.stop();
  open();
  await stopped;
  expect([world.driver?.halted, world.fatal]).toEqual([true, []]);
});

/** Halts the replica as if it had found this store damaged. */
async function damage(store: "journal" | "state", why: string): Promise<void> {
  world.host.replica?.halt(new QuorateError("STORAGE_DAMAGED", why, { store }));
  await world.clock.run();
}

describe("a server that finds a corrupt store at run time", () => {
  it("resets the store, and reports the cause and the location of the old files once", async () => {
    await world.start();
    await damage("state", "a bit has turned");
    expect(world.host.stage.type).toBe("replica");
    expect(world.alarms).toEqual([
      "REPAIRED: the state store was reset: a bit has turned; the old files are in aside/state-1",
    ]);
    const warnings = world.logged.filter(({ level }) => level === "warn");
    expect(warnings.map(({ detail }) => detail)).toEqual([
      { store: "state", reason: "a bit has turned", setAside: "aside/state-1" },
    ]);
    expect(world.repairs).toBe(1);
  });

  it("raises one alarm for the state store and one for the journal if both are corrupt", async () => {
    await world.start();
    await damage("state", "a bit has turned");
    await damage("journal", "a record is missing");
    expect(world.alarms.map((alarm) => alarm.split(": ").slice(0, 3))).toEqual([
      ["REPAIRED", "the state store was reset", expect.stringContaining("a bit has turned")],
      ["REPAIRED", "the journal store was reset", expect.stringContaining("a record is missing")],
    ]);
    expect(world.repairs).toBe(2);
  });

  it("treats a store whose files were moved or deleted as damaged", async () => {
    await world.start();
    await world.host.checkStores();
    await world.clock.run();
    expect(world.alarms).toEqual([]);
    if (world.storage) world.storage.lost = async () => "state";
    await world.host.checkStores();
    await world.clock.run();
    expect(world.host.stage.type).toBe("replica");
    expect(world.alarms.join()).toContain("the files of the state store were moved or deleted while it was open");
  });
});

describe("a server with a full disk", () => {
  it("raises DISK_FULL at startup, and starts its replica automatically once space is freed", async () => {
    world.disk.fill();
    await world.start();
    expect(world.host.stage.type).toBe("full");
    expect(world.alarms).toEqual([
      "DISK_FULL: no writes are acknowledged, not even deletions; free up 64 MiB of disk space",
    ]);
    expect(world.host.diskLow).toBe(true);
    await world.clock.run(10_000_000);
    expect(world.host.stage.type).toBe("full");
    world.disk.repair();
    await world.clock.run(1_000_000);
    expect(world.host.stage.type).toBe("replica");
    expect([world.alarms, world.host.diskLow, world.fatal]).toEqual([[], false, []]);
  });

  it("still reports the repair, once, if the disk fills up during the reset of a damaged store", async () => {
    await world.start();
    await world.stop();
    // The first record of an empty state store is its applied position.
    world.disk.flipByte({ store: "state", record: 0, byte: 9 });
    world.disk.fill();
    await world.restart();
    expect(world.host.stage.type).toBe("full");
    const repaired = expect.stringMatching(/^REPAIRED: .*does not match its digest.*are in aside.state-1$/);
    expect(world.alarms).toEqual([
      "DISK_FULL: no writes are acknowledged, not even deletions; free up 64 MiB of disk space",
      repaired,
    ]);
    world.disk.repair();
    await world.clock.run(1_000_000);
    expect(world.host.stage.type).toBe("replica");
    expect([world.alarms, world.repairs]).toEqual([[repaired], 1]);
  });

  it("retries once a second if the disk still reports free space", async () => {
    world.full = () => false;
    world.disk.fill();
    await world.start();
    const attempts = world.opened;
    await world.clock.run(5_500_000);
    expect(world.opened).toBe(attempts + 5);
    expect(world.host.stage.type).toBe("full");
  });

  it("keeps reporting the last known disk usage", async () => {
    await world.start();
    const use = await world.host.diskUse();
    expect(use.journalBytes).toBeGreaterThan(0);
    world.disk.fill();
    world.host.replica?.halt(new QuorateError("STORAGE_FULL", "no room", { store: "journal" }));
    await world.clock.run();
    expect(world.host.stage.type).toBe("full");
    expect(await world.host.diskUse()).toEqual(use);
  });

  it("first raises DISK_LOW, which keeps its start time and clears when there is space again", async () => {
    await world.start();
    const sinceMs = world.clock.wallMs();
    world.host.diskLow = true;
    await world.clock.run(2_000_000);
    world.host.diskLow = true;
    const detail = expect.stringContaining("refused with STORAGE_FULL");
    expect(world.host.alarms).toEqual([{ code: "DISK_LOW", detail, sinceMs }]);
    expect(world.host.replica?.space.diskLow).toBe(true);
    world.host.diskLow = false;
    expect([world.host.alarms, world.host.diskLow]).toEqual([[], false]);
  });

  it("still treats its votes as lost once space is freed, if it could not record that its journal was rolled back", async () => {
    await world.start();
    const core = world.host.replica?.core;
    if (!core) throw new Error("no replica runs");
    world.disk.fill();
    vi.spyOn(core, "step").mockReturnValueOnce([
      { type: "forgotten", reason: "older" },
      { type: "journal", ticket: 1_000, records: [{ type: "forgotten", until: null, regency: 0 }] },
    ]);
    world.host.replica?.input({ type: "draining" });
    await world.clock.run();
    expect(world.host.replica?.space.diskFull).toBe(true);
    world.disk.repair();
    await world.clock.run(1_000_000);
    expect(world.host.replica?.core).not.toBe(core);
    expect(world.host.replica?.core.forgotten).toEqual({ until: null, regency: 0 });
  });

  it("does not treat its votes as lost once space is freed, if it had already recovered from a journal rollback", async () => {
    await world.start();
    const core = world.host.replica?.core;
    if (!core) throw new Error("no replica runs");
    world.disk.fill();
    vi.spyOn(core, "step").mockReturnValueOnce([
      { type: "forgotten", reason: "older" },
      { type: "remembered" },
      { type: "journal", ticket: 1_000, records: [{ type: "started" }] },
    ]);
    world.host.replica?.input({ type: "draining" });
    await world.clock.run();
    world.disk.repair();
    await world.clock.run(1_000_000);
    expect(world.host.replica?.core).not.toBe(core);
    expect(world.host.replica?.core.forgotten).toBeNull();
  });

  it("can still shut down", async () => {
    world.disk.fill();
    await world.start();
    await world.stop();
    expect([world.host.stage.type, world.fatal]).toEqual(["ended", []]);
  });
});

describe("a server that is stopped while it reopens its storage", () => {
  it.each(["replica", "transfer"] as const)("shuts down instead of starting its next phase (%s)", async (next) => {
    await world.start();
    if (next === "transfer") world.founding = "gone";
    let opens: () => void = () => undefined;
    world.gate = new Promise((resolve) => {
      opens = resolve;
    });
    await damage("state", "a bit has turned");
    expect(world.host.stage.type).toBe("opening");
    const stopped = world.stop();
    opens();
    await stopped;
    expect([world.host.stage.type, world.fatal]).toEqual(["ended", []]);
  });
});

describe("an unrecoverable storage error", () => {
  const LOCKED = new QuorateError("STORAGE_LOCKED", "another server has it");

  it("makes the server's start() reject during startup, without calling the fatal error handler", async () => {
    world.refusal = LOCKED;
    await expect(world.start()).rejects.toBe(LOCKED);
    expect([world.host.stage.type, world.fatal]).toEqual(["ended", []]);
  });

  it("ends a running server through the fatal error handler", async () => {
    world.disk.fill();
    await world.start();
    world.disk.repair();
    world.refusal = LOCKED;
    await world.clock.run(1_000_000);
    expect([world.host.stage.type, world.fatal]).toEqual(["ended", [LOCKED]]);
  });
});

describe("store damage found at startup", () => {
  it("is counted as a repair and reported in an alarm", async () => {
    await world.start();
    await world.stop();
    world.disk.lose();
    await world.restart();
    // The peers are silent, so the recovery cannot complete.
    world.host.checkRecovery();
    expect(world.alarms).toEqual(["REPAIRED: the journal store was reset: the journal was missing"]);
    expect(world.repairs).toBe(1);
  });
});

describe("a founding member without the cluster's initial state", () => {
  it("starts a state transfer and raises SNAPSHOT_MISSING, which clears once the state is available", async () => {
    world.founding = "gone";
    await world.start();
    expect(world.host.stage.type).toBe("transfer");
    expect(world.alarms).toEqual([expect.stringMatching(/^SNAPSHOT_MISSING: .*copy the file from one of them/)]);
    world.founding = "ready";
    await world.restart();
    expect(world.host.stage.type).toBe("replica");
    expect(world.alarms).toEqual([]);
  });
});

describe("the peer link to a replica that was invited to join", () => {
  it("is closed only when its newest invitation expires", async () => {
    await world.start();
    const invite = (number: number): boolean => {
      const body = encodeInvitation(viewOfSize(5).members[4] as Member);
      const statement = { type: "invite", number, notAfterMs: Math.ceil(world.clock.wallMs()) + 2_000, body } as const;
      const signer = { signKey: ADMINISTRATOR.signKey, sign: nodeCrypto.signer(ADMINISTRATOR.signSeed) };
      return world.host.invite(encodeSignedStatement(signStatement(CLUSTER, statement, [signer])));
    };
    const dismissedAfter = async (ms: number) => {
      await world.clock.run(ms * 1_000);
      world.host.checkInvitations();
      return world.dismissed;
    };
    for (const number of [1, 2]) {
      expect(invite(number)).toBe(true);
      expect(await dismissedAfter(1_500)).toEqual([]);
    }
    expect(await dismissedAfter(1_000)).toEqual([4]);
  });
});

describe("a link that closes during a send, because its queue is full", () => {
  it("does not let timers overtake the remaining effects of that step", async () => {
    await world.start();
    await world.clock.run(1_000);
    const { stage } = world.host;
    if (stage.type !== "replica") throw new Error(`the stage is ${stage.type}`);
    const step = vi.spyOn(stage.replica.core, "step");
    const sentTo: number[] = [];
    vi.spyOn(stage.links, "send").mockImplementation((peer) => {
      if (peer !== 1) return;
      // By now a heartbeat is due, which would go to all members.
      vi.spyOn(world.clock, "nowUs").mockReturnValueOnce(world.clock.nowUs() + 2_000_000);
      vi.mocked(stage.links.send).mockImplementation((to) => void sentTo.push(to));
      stage.replica.input({ type: "disconnected", peer });
    });
    stage.replica.onConnected(1);
    expect(step).toHaveBeenCalledWith({ type: "disconnected", peer: 1 });
    expect(sentTo.filter((peer) => peer !== 1)).toEqual([]);
  });
});
