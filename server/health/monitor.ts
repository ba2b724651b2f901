/**
 * The periodic checks of a replica's process, on one timer: heap, disk, stores, clocks, votes, and whether a new
 * cluster can start.
 */

import { HEAP_FACTOR } from "../../protocol/governance/rules.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { ServerConfig } from "../config.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { Executor } from "../service/executor.ts";
import { ClockAlarms } from "./clock-alarms.ts";
import { type Contact, surroundingsIn } from "./contact.ts";
import type { DiskLatency } from "./disk-latency.ts";
import { DiskReserve } from "./disk-reserve.ts";
import type { EvidenceFiles } from "./evidence-files.ts";
import type { FoundingWatch } from "./founding-watch.ts";
import type { HostView } from "./host-view.ts";
import { LevelAlarm } from "./level-alarm.ts";
import { CatchingUpReport } from "./recovery-report.ts";
import { stateOf } from "./replica-state.ts";
import type { Settings } from "./settings.ts";
import type { Voters } from "./voters.ts";
import { VotingWatch } from "./voting-watch.ts";

const CHECK_MS = 500;
/** The interval for checking free space while it is close to the reserve. */
const NEAR_CHECK_MS = 40;

export interface MonitorParts {
  readonly host: HostView;
  readonly founding: FoundingWatch;
  readonly voters: Voters;
  readonly contact: Contact;
  readonly evidence: Pick<EvidenceFiles, "refresh" | "alarm">;
  readonly config: Pick<ServerConfig, "replica" | "dataDir" | "diskReserveBytes">;
  readonly heapBytes: number;
  readonly disk: Pick<DiskLatency, "stalled" | "during">;
  readonly settings: Pick<Settings, "check">;
  readonly logger: DriverLogger;
}

export class Monitor {
  readonly #parts: MonitorParts;
  readonly #reserve: DiskReserve;
  readonly #clocks: ClockAlarms;
  readonly #voting: VotingWatch;
  readonly #level: LevelAlarm;
  readonly #catchingUp: CatchingUpReport;
  #quotas: Alarm | null = null;
  #checks = 0;
  #checkingDisk = false;
  #checkingStores = false;
  #timer: NodeJS.Timeout | null = null;
  #nearTimer: NodeJS.Timeout | null = null;
  #closed = false;

  constructor(parts: MonitorParts) {
    const { config, logger } = parts;
    this.#parts = parts;
    this.#reserve = new DiskReserve(config.dataDir, config.diskReserveBytes);
    this.#clocks = new ClockAlarms(logger);
    this.#voting = new VotingWatch(logger);
    this.#level = new LevelAlarm(logger);
    this.#catchingUp = new CatchingUpReport(logger);
  }

  get alarms(): readonly Alarm[] {
    const level = this.#level.alarmIn(this.#parts.host.stage);
    const alarms = [...this.#clocks.list, this.#voting.alarm, this.#parts.contact.alarm, this.#quotas, level];
    return alarms.filter((alarm) => alarm !== null);
  }

  get cutOff(): boolean {
    return this.#parts.contact.alarm !== null;
  }

  /** Resolves after the first disk check and the first check that the cluster can start. */
  async start(): Promise<void> {
    const { host, evidence, founding } = this.#parts;
    await this.#checkDisk();
    await evidence.refresh();
    founding.check(host);
    this.#timer = setInterval(() => this.#check(), CHECK_MS);
  }

  close(): void {
    this.#closed = true;
    if (this.#timer) clearInterval(this.#timer);
    if (this.#nearTimer) clearTimeout(this.#nearTimer);
  }

  #check(): void {
    const { host, founding, contact, voters, disk, config } = this.#parts;
    const { stage } = host;
    this.#checks++;
    if (stage.type === "replica") stage.replica.space.diskStalled = disk.stalled;
    host.checkHeap();
    host.checkInvitations();
    founding.check(host);
    contact.check(surroundingsIn(stage, config.replica), Date.now());
    voters.check(host, performance.now());
    if (this.#checks % 2 === 0) this.#checkEverySecond();
    void this.#checkDisk();
  }

  #checkEverySecond(): void {
    const { host, settings, evidence, heapBytes, logger } = this.#parts;
    const { stage, recovery } = host;
    const replica = stage.type === "replica" ? stage.replica : null;
    const wallMs = Date.now();
    this.#voting.check({ state: stateOf(stage), nowMs: performance.now(), wallMs });
    this.#clocks.check(replica?.core.time ?? null, wallMs);
    this.#level.check(stage, wallMs);
    const sizes = { diskBytes: this.#reserve.sizeBytes, heapBytes };
    const sinceMs = this.#quotas?.sinceMs ?? wallMs;
    if (stage.type === "replica") this.#quotas = quotaAlarm(stage.executor, { sinceMs, ...sizes });
    if (stage.type === "replica") settings.check({ level: stage.executor.level, diskBytes: sizes.diskBytes });
    host.checkRecovery();
    this.#catchingUp.update(replica ? recovery : null);
    replica?.archive.checkSpace(host.diskLow);
    replica?.guard(() => {
      const raised = replica.archive.checkSplit();
      if (raised) logger.error({ code: raised.code }, raised.detail);
    });
    void this.#checkStores();
    if (evidence.alarm) void evidence.refresh();
  }

  /** Checks never overlap, so a hanging disk blocks only one thread. */
  async #checkDisk(): Promise<void> {
    const { host, disk } = this.#parts;
    if (this.#checkingDisk) return;
    this.#checkingDisk = true;
    host.diskLow = await disk.during("stat", null, this.#reserve.isTouched());
    host.diskLowOn = this.#reserve.shortage;
    this.#checkingDisk = false;
    const { stage, diskLow } = host;
    if (stage.type === "replica") stage.replica.archive.reclaim.guard(diskLow, this.#reserve.freeBytes);
    if (!this.#reserve.isNear || this.#closed) return;
    this.#nearTimer ??= setTimeout(() => {
      this.#nearTimer = null;
      void this.#checkDisk();
    }, NEAR_CHECK_MS);
  }

  async #checkStores(): Promise<void> {
    if (this.#checkingStores) return;
    this.#checkingStores = true;
    try {
      await this.#parts.host.checkStores();
    } finally {
      this.#checkingStores = false;
    }
  }
}

/** The alarm QUOTAS_TOO_LARGE: the parties could fill this replica although each stays within its quota. */
export function quotaAlarm(
  { governed: { rules }, history }: Pick<Executor, "governed" | "history">,
  { diskBytes, heapBytes, sinceMs }: Readonly<Record<"diskBytes" | "heapBytes" | "sinceMs", number>>,
): Alarm | null {
  const quotas = rules?.usage.reduce((sum, { quota }) => sum + (quota ?? 0), 0) ?? 0;
  const [disk, heap] = [quotas + 2 * (history?.kept?.most.bytes ?? 0), quotas / HEAP_FACTOR];
  if (quotas === 0 || (disk <= diskBytes && heap <= heapBytes)) return null;
  const [what, needed, size] = disk > diskBytes ? ["disk", disk, diskBytes] : ["heap", heap, heapBytes];
  const mib = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;
  const detail = `the quotas allow the parties to use ${mib(needed)} of this replica's ${what}, which has ${mib(size)}; increase it, or lower the quotas (kv rule quota)`;
  return { code: "QUOTAS_TOO_LARGE", detail, sinceMs };
}
