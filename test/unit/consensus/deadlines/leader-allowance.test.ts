/** How much time a leader gets after each of a table of timelines (protocol section 5, "Slow links and disks"). */
import { describe, expect, it } from "vitest";
import { LeaderAllowance, type Wait } from "../../../../server/consensus/deadlines/leader-allowance.ts";
import { Arrivals } from "../../../../server/consensus/state/arrivals.ts";

const S = 1_000_000;
const TICK_US = 50_000;
const [LEADER, OTHER, SELF] = [0, 1, 3];
/** A link needs 6 µs for a byte, and 12.58 s for the largest request. */
const LINK = new Arrivals({ nowUs: 0 }, S / 6);

/** Plays steps such as "sync 5, wait 2". Times are in seconds. Members send heartbeats unless they are `mute`. */
class Timeline {
  readonly allowance: LeaderAllowance;
  nowUs = 100 * S;
  readonly #mute = new Set<number>();
  #roundTripUs = 0;
  #wantsChange = false;
  #tickets = 0;

  constructor(steps: string, { requestTimeoutMs = 1_000, statusIntervalMs = 250 } = {}) {
    this.allowance = new LeaderAllowance({ self: SELF, requestTimeoutMs, statusIntervalMs, link: LINK });
    this.#pass(0.05);
    for (const step of steps.split(", ").filter(Boolean)) {
      const [name, number = "0"] = step.split(" ");
      this.steps[name as keyof typeof this.steps](Number(number));
    }
  }

  readonly steps = {
    wait: (seconds: number) => this.#pass(seconds),
    roundTrip: (seconds: number) => (this.#roundTripUs = seconds * S),
    mute: (member: number) => this.#mute.add(member),
    unmute: (member: number) => this.#mute.delete(member),
    hang: () => this.allowance.syncBegan(++this.#tickets, this.nowUs),
    sync: (seconds: number) => {
      this.steps.hang();
      this.#pass(seconds);
      this.allowance.syncEnded(this.#tickets, this.nowUs);
    },
    probe: (seconds: number) => {
      expect(this.allowance.beginsProbe(this.nowUs)).toBe(true);
      this.#pass(seconds);
      this.allowance.probeEnded(this.nowUs);
    },
    decide: (seconds: number) => {
      this.#pass(seconds);
      this.allowance.decided(this.nowUs, this.nowUs - seconds * S);
    },
    /** This replica asks for a leader change, which takes this long from now, or from `stop`. */
    change: (seconds: number) => {
      this.steps.stop(seconds);
      this.#wantsChange = false;
      this.allowance.regencyInstalled(this.nowUs);
    },
    stop: (seconds: number) => {
      this.#wantsChange = true;
      this.#pass(seconds);
    },
  };

  /** The seconds from now until the leader is late. */
  deadlineS(details: Partial<Wait> = {}): number {
    const plain = { onProbation: false, lagsBehindQuorum: false, transfer: null, excusedUntilUs: 0 };
    const wait: Wait = { duty: "decision", leader: LEADER, sinceUs: this.nowUs, ...plain, ...details };
    while (!this.allowance.isLate(wait, this.nowUs)) this.#pass(0.05);
    return (this.nowUs - wait.sinceUs) / S;
  }

  #pass(seconds: number): void {
    for (let ticks = Math.round((seconds * S) / TICK_US); ticks > 0; ticks--) {
      this.nowUs += TICK_US;
      for (const member of [LEADER, OTHER]) if (!this.#mute.has(member)) this.allowance.heard(member, this.nowUs);
      this.allowance.tick(this.nowUs, { roundTripUs: this.#roundTripUs, wantsChange: this.#wantsChange });
    }
  }
}

const THREE_CHANGES = "change, change, change";

describe("the deadline of a leader", () => {
  it.each<[string, string, Partial<Wait>, number]>([
    ["is 2 T for a decision", "", {}, 2],
    ["is T for a SYNC", "change", { duty: "sync" }, 1],
    ["is shorter on probation", "change", { duty: "sync", onProbation: true }, 0.25],
    ["doubles with each regency that decides nothing", THREE_CHANGES, {}, 8],
    ["loses the doublings after 4 T of silence", `${THREE_CHANGES}, mute 0`, {}, 4],
    ["gets them back when the leader is heard again", `${THREE_CHANGES}, mute 0, wait 9, unmute 0`, {}, 8],
    ["keeps them for this replica itself", `${THREE_CHANGES}, wait 9`, { leader: SELF }, 8],
    ["loses them for a member that was never heard", THREE_CHANGES, { leader: 2 }, 4],
    ["adds six round trips", "roundTrip 0.5", {}, 5],
    ["adds them for a silent leader too", "roundTrip 0.5, mute 0", {}, 5],
    ["adds three syncs of this replica's disk", "sync 5", {}, 17],
    ["does not add them for a silent leader", "sync 5, mute 0", {}, 2],
    ["forgets a slow sync after four times its length", "sync 5, wait 10", {}, 10],
    ["counts at most 60 s for a sync", "sync 100", {}, 182],
    ["counts at most 10 s for a sync once a later one was fast", "sync 100, sync 0", {}, 32],
    ["counts a sync as at most twelve probes", "sync 40, wait 8, probe 0.1", {}, 5.6],
    ["adds three times a slow leader change", "change 5", {}, 17],
    ["does not add a change that took less than T", "change 0.9", {}, 2],
    ["keeps the slower of two changes", "change 5, decide 2, change 2", {}, 17],
    ["does not add it for a synchronizer that lags behind the quorum", "change 5", { lagsBehindQuorum: true }, 2],
    ["does not add the wait for an absent member", "mute 1, stop 20, unmute 1, change 0.5", {}, 2],
    ["forgets a slow change after a fast instance", "change 5, decide 0.5", {}, 2],
    ["forgets it after four times its length without a decision", "change 5, wait 10", {}, 10],
    ["keeps it while instances are slow", "change 5, decide 10, decide 10, decide 10", {}, 17],
    ["forgets it after 16 times its length anyway", `change 5${", decide 10".repeat(7)}`, {}, 10],
    ["forgets it when a probe finds the own disk fast again", "sync 20, change 5, wait 3, probe 0", {}, 2],
    ["leaves out the batch's transfer", "", { transfer: { fromUs: 101.05 * S, untilUs: 104.05 * S } }, 5],
    ["begins when the leader can have fetched the request", "", { excusedUntilUs: 103.05 * S }, 5],
  ])("%s", (_, steps, details, seconds) => {
    expect(new Timeline(steps).deadlineS(details)).toBe(seconds);
  });

  it("keeps the doublings for eight heartbeats if those are slower than T", () => {
    const { allowance, nowUs } = new Timeline(THREE_CHANGES, { requestTimeoutMs: 50 });
    expect([2 * S - 1, 2 * S].map((us) => allowance.timeoutOfUs(LEADER, nowUs + us))).toEqual([200_000, 50_000]);
  });
});

it.each([
  ["is nothing on fast disks and links", "", 0],
  ["has three syncs and six round trips", "roundTrip 0.5, sync 5", 18],
  ["counts a sync that is still in progress", "hang, wait 4", 12],
  ["leaves out leader changes and doublings", "change 5, change 5", 0],
])("the allowance in the backstop %s", (_, steps, seconds) => {
  const { allowance, nowUs } = new Timeline(steps);
  expect(allowance.forBackstopUs(nowUs) / S).toBe(seconds);
});

it.each([
  ["does not grow at the first leader change", "i", [1]],
  ["doubles with each regency that decides nothing, up to 32 times", "iiiiiiii", [1, 2, 4, 8, 16, 32, 32, 32]],
  ["does not grow after a regency with a decision", "idid", [1, 1, 1, 1]],
  ["halves with each decision, down to its initial value", "iiiidddd", [1, 2, 4, 8, 4, 2, 1, 1]],
  ["doubles after a regency without a decision, even if the one before had one", "idiii", [1, 1, 1, 2, 4]],
  ["doubles from the halved value, not from its earlier peak", "iiiidii", [1, 2, 4, 8, 4, 4, 8]],
])("T %s", (_, events, times) => {
  const { allowance, steps } = new Timeline("");
  const after = [...events].map((event) => {
    steps[event === "i" ? "change" : "decide"](0);
    return allowance.timeoutUs / S;
  });
  expect(after).toEqual(times);
});

it.each([
  ["is not probed while it is fast", "sync 0.5, wait 9", false],
  ["is not probed soon after a sync", "sync 5, wait 7", false],
  ["is not probed during a sync", "sync 5, wait 8, hang", false],
  ["is probed if it was slow, and has been idle for 8 s", "sync 5, wait 8", true],
])("a disk %s", (_, steps, probes) => {
  const { allowance, nowUs } = new Timeline(steps);
  expect(allowance.beginsProbe(nowUs)).toBe(probes);
});
