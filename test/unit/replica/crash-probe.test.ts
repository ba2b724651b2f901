/** When a refused connection shows that a member has crashed (protocol section 5, "A crashed leader"). */
import { expect, it } from "vitest";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { ProbeResult } from "../../../server/network/base/contract.ts";
import { CrashProbe } from "../../../server/replica/crash-probe.ts";
import { coreView } from "../../simulation/core-replica.ts";

const ACCEPTED = { type: "accepted", address: "192.0.2.1" } as const;
const REFUSED = { type: "refused" } as const;
const FAILED = { type: "failed" } as const;

function probing() {
  const open: ((result: ProbeResult) => void)[] = [];
  const addresses: (string | null)[] = [];
  const timers: (() => void)[] = [];
  const crashed: number[] = [];
  const probe = new CrashProbe({
    view: coreView(4),
    clock: {
      nowUs: () => 0,
      at: (_, callback) => {
        timers.push(callback);
        return () => undefined;
      },
    },
    links: () => ({
      probe: (_, address, then) => {
        addresses.push(address);
        open.push(then);
      },
    }),
    refused: (peer) => crashed.push(peer),
  });
  const answer = (...results: ProbeResult[]): void => {
    for (const result of results) {
      open.shift()?.(result);
      timers.shift()?.();
    }
  };
  const status = (view = 0, from = 0): void => probe.received(from, { type: "STATUS", view } as Message);
  return { probe, addresses, crashed, answer, status };
}

it("the crash probe reports a member as crashed if an address that accepted connections before refuses one", () => {
  const { probe, addresses, crashed, answer, status } = probing();
  status();
  status();
  answer(ACCEPTED);
  probe.check(0);
  probe.check(0);
  answer(REFUSED);
  expect([addresses, crashed]).toEqual([[null, ACCEPTED.address], [0]]);
});

it("the crash probe retries a limited number of times if a dying process still accepts or resets connections", () => {
  const { probe, addresses, crashed, answer, status } = probing();
  status();
  answer(ACCEPTED);
  probe.check(0);
  answer(...Array(20).fill(ACCEPTED));
  expect([addresses.length, crashed]).toEqual([5, []]);
  probe.check(0);
  answer(ACCEPTED, FAILED, REFUSED);
  expect(crashed).toEqual([0]);
});

for (const first of [REFUSED, FAILED]) {
  const outcome = first === REFUSED ? "was refused" : "failed";
  it(`the crash probe does not check a member if the very first connection to its port ${outcome}`, () => {
    const { probe, addresses, answer, status } = probing();
    status();
    answer(first);
    probe.check(0);
    expect(addresses).toEqual([null]);
  });
}

it("the crash probe does not connect to a member in another view, or to a non-member", () => {
  const { probe, addresses, answer, status } = probing();
  status(1);
  status(0, 9);
  answer(ACCEPTED, ACCEPTED);
  for (const peer of [0, 9]) probe.check(peer);
  expect(addresses).toEqual([]);
});

it("the crash probe forgets a member's address and cancels its pending check when the member reconnects", () => {
  const { probe, addresses, crashed, answer, status } = probing();
  status();
  answer(ACCEPTED);
  probe.check(0);
  probe.connected(0);
  answer(REFUSED);
  probe.check(0);
  expect([addresses.length, crashed]).toEqual([2, []]);
});
