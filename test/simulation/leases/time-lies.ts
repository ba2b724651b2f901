/**
 * A liar that does everything right, except that it plays with time when it leads. Its own core makes the batches, so
 * it also votes for them, and nobody has another reason to suspect it.
 */
import { UNSTATED_MS_MAX } from "../../../protocol/ordering/batch.ts";
import type { Core } from "../../../server/replica/core.ts";
import type { Attacker } from "../contract.ts";
import type { Machine } from "../machine.ts";
import type { Random } from "../random.ts";

/** Nearly as far from the clocks as voters allow. */
const OFFSET_MS = 4_500;

type Lie = (core: Core, machine: Machine, random: Random) => void;

/** Proposes an empty batch after this pause while there are leases. Otherwise the cluster would never come to rest. */
function everyMs(core: Core, machine: Machine, pauseMs: number): void {
  const { scheduler } = machine.parts;
  const next = core.time.next.bind(core.time);
  let proposedUs = 0;
  core.time.next = () => {
    proposedUs = scheduler.nowUs;
    return next();
  };
  const msUntil = core.time.msUntil.bind(core.time);
  core.time.msUntil = (wantedMs) =>
    wantedMs > core.state.lastDecided.timestampMs + UNSTATED_MS_MAX
      ? msUntil(wantedMs)
      : Math.max(0, pauseMs - (scheduler.nowUs - proposedUs) / 1_000);
  Object.defineProperty(core.elapsedTime, "lags", { value: false });
}

function reporting(core: Core, lie: (honestMs: number) => number): void {
  const next = core.elapsedTime.next.bind(core.elapsedTime);
  core.elapsedTime.next = () => {
    const honestMs = next();
    return honestMs === undefined ? undefined : Math.floor(lie(honestMs));
  };
}

const standsAndJumps: Lie = (core, machine) => {
  let heldMs = 0;
  core.time.next = () => {
    if (heldMs < machine.wallMs - OFFSET_MS) heldMs = machine.wallMs + OFFSET_MS;
    return Math.max(heldMs, core.state.lastDecided.timestampMs);
  };
  core.elapsedTime.next = () => undefined;
  everyMs(core, machine, 500);
};

const reportsLittle: Lie = (core, machine, random) => {
  const mostMs = random.pick([0, 100, 1_000]);
  reporting(core, (honestMs) => Math.min(honestMs, mostMs));
  everyMs(core, machine, random.pick([500, 3_700]));
};

const reportsMuch: Lie = (core, machine, random) => {
  const moreMs = random.pick([100, 1_000, 6_000]);
  reporting(core, (honestMs) => honestMs + moreMs);
  everyMs(core, machine, 300);
};

/** `machine` is that of the liar. Each of its processes gets a lie of its own. */
export function timeLiar(machine: Machine, random: Random): Attacker {
  let lying: Core | null = null;
  return {
    rewrite: (outgoing) => [outgoing],
    observe: () => undefined,
    idle: () => {
      const core = machine.replica?.core ?? null;
      if (core && core !== lying)
        random.pick([standsAndJumps, standsAndJumps, reportsLittle, reportsMuch])(core, machine, random);
      lying = core ?? lying;
      return [];
    },
  };
}
