/**
 * Charges the machines of a world virtual time for what commands make them do. The times were measured on a real
 * replica. Keys are counted where the store touches them, whatever the replica itself believes that they cost.
 */
import { Work } from "../../../server/service/store/work.ts";
import type { Machine } from "../machine.ts";
import type { World } from "../world.ts";

const US = { scan: 0.3, returned: 3, remove: 6, request: 20, requestByte: 0.3, resultByte: 0.004 };
/** The first bytes of a request cost nothing: the world has its own delays for ordinary requests. */
const FREE_BYTES = 256;
/** Nor do the first requests of a batch. */
const FREE_REQUESTS = 4;

let keysUs = 0;
for (const name of ["scan", "returned", "remove"] as const) {
  const count = Work.prototype[name] as (counted: unknown) => void;
  Work.prototype[name] = function (this: Work, counted?: unknown): void {
    keysUs += US[name] * (typeof counted === "number" ? counted : 1);
    count.call(this, counted);
  };
}

function charged<T>(machine: Machine, times: number, work: () => T, usOf: (result: T) => number): T {
  keysUs = 0;
  const result = work();
  const us = keysUs + usOf(result);
  if (us >= 10) machine.spend(us * times);
  return result;
}

/** Holds for the processes that run now. `slowness` multiplies the times of each machine, those of its disk too. */
export function chargeForWork({ machines }: World, slowness: readonly number[] = []): void {
  for (const machine of machines) {
    const { executor } = machine;
    if (!executor) continue;
    const times = slowness[machine.self] ?? 1;
    machine.diskUs = { min: machine.diskUs.min * times, max: machine.diskUs.max * times };
    const [execute, query] = [executor.execute.bind(executor), executor.query.bind(executor)];
    const usOf = (request: { bytes: Uint8Array }, result: Uint8Array | null | undefined): number =>
      Math.max(0, request.bytes.length - FREE_BYTES) * US.requestByte + (result?.length ?? 0) * US.resultByte;
    executor.execute = (batch, digest) =>
      charged(
        machine,
        times,
        () => execute(batch, digest),
        ({ replies }) =>
          replies.reduce(
            (sum, { request, result }) => sum + usOf(request, result),
            Math.max(0, replies.length - FREE_REQUESTS) * US.request,
          ),
      );
    executor.query = (request) =>
      charged(
        machine,
        times,
        () => query(request),
        (answer) => usOf(request, answer?.result),
      );
  }
}
