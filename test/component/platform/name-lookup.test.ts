// Tier: component
/** DNS lookups that hang do not block other names. No test queries a name server. */
import type { ChildProcess } from "node:child_process";
import type { LookupAddress } from "node:dns";
import { once } from "node:events";
import type { LookupFunction } from "node:net";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { type ChildResolver, inChildProcess, startLookupProcess } from "../../../platform/lookup-process.ts";
import {
  type NameQuery,
  oneAtATime,
  QUEUE_WAIT_MS,
  type Resolve,
  SLOW_LOOKUP_MS,
  sharedLookup,
  slowNames,
} from "../../../platform/name-lookup.ts";

const FOUND: LookupAddress[] = [{ address: "127.0.0.1", family: 4 }];

/** Answers at once, except for names that begin with "dead". */
function resolver(): { resolve: Resolve; asked: string[]; fail(error: Error): void } {
  const asked: string[] = [];
  const stuck: ((error: Error) => void)[] = [];
  const resolve: Resolve = ({ host }) => {
    asked.push(host);
    return host.startsWith("dead") ? new Promise((_, reject) => stuck.push(reject)) : Promise.resolve(FOUND);
  };
  return { resolve, asked, fail: (error) => stuck.shift()?.(error) };
}

const ask = (lookup: LookupFunction, host: string, all = true): Promise<unknown> =>
  new Promise((resolve) => lookup(host, { all }, (error, ...found) => resolve(error ?? found)));

afterEach(() => void vi.useRealTimers());

test("concurrent dials of one host share a DNS lookup and its error, and a later dial looks it up again", async () => {
  const { resolve, asked, fail } = resolver();
  const lookup = sharedLookup(resolve);
  const dials = [ask(lookup, "dead"), ask(lookup, "dead"), ask(lookup, "dead", false)];
  expect(asked).toEqual(["dead"]);
  const error = new Error("EAI_AGAIN");
  fail(error);
  expect(await Promise.all(dials)).toEqual([error, error, error]);
  void ask(lookup, "dead");
  expect(asked).toEqual(["dead", "dead"]);
});

test("a DNS lookup returns one or all addresses as requested, and is not cached", async () => {
  const { resolve, asked } = resolver();
  const lookup = sharedLookup(resolve);
  expect(await ask(lookup, "a")).toEqual([FOUND]);
  expect(await ask(lookup, "a", false)).toEqual(["127.0.0.1", 4]);
  expect(asked).toEqual(["a", "a"]);
});

test("DNS lookups that answer promptly run in-process, not in the child process for slow lookups", async () => {
  vi.useFakeTimers();
  const [own, child] = [resolver(), resolver()];
  const lookup = sharedLookup(oneAtATime(own.resolve, child.resolve));
  await Promise.all(["a", "b", "c"].map((host) => ask(lookup, host)));
  vi.runAllTimers();
  expect([own.asked, child.asked]).toEqual([["a", "b", "c"], []]);
});

test.each([1, 2, 10])(
  "hanging DNS lookups (%i of them) occupy only one thread, and do not block the lookup of another host",
  async (f) => {
    vi.useFakeTimers();
    const [own, child] = [resolver(), resolver()];
    const lookup = sharedLookup(oneAtATime(own.resolve, child.resolve));
    const dead = Array.from({ length: f }, (_, index) => `dead-${index}`);
    for (const host of [...dead, ...dead]) void ask(lookup, host);
    const healthy = ask(lookup, "a");
    vi.advanceTimersByTime(QUEUE_WAIT_MS);
    expect(await healthy).toEqual([FOUND]);
    expect([own.asked, child.asked]).toEqual([["dead-0"], [...dead.slice(1), "a"]]);

    own.fail(new Error("EAI_AGAIN"));
    await vi.runAllTimersAsync();
    await ask(lookup, "b");
    expect(own.asked).toEqual(["dead-0", "b"]);
  },
);

describe("the DNS lookup child process", () => {
  const query: NameQuery = { host: "127.0.0.2", family: 0, hints: 0 };

  function withChild(fallback = resolver()): { resolve: ChildResolver; children: ChildProcess[] } {
    const children: ChildProcess[] = [];
    onTestFinished(() => {
      for (const child of children) child.kill("SIGKILL");
    });
    const resolve = inChildProcess(fallback.resolve, () => {
      const child = startLookupProcess() as ChildProcess;
      children.push(child);
      return child;
    });
    return { resolve, children };
  }

  test("returns addresses and errors, and exits when its parent disconnects", async () => {
    const { resolve, children } = withChild();
    expect(await resolve(query)).toEqual([{ address: "127.0.0.2", family: 4 }]);
    await expect(resolve({ ...query, family: 5 })).rejects.toMatchObject({ code: "ERR_INVALID_ARG_VALUE" });
    expect(children).toHaveLength(1);
    const child = children[0] as ChildProcess;
    child.removeAllListeners("disconnect").disconnect();
    await once(child, "exit");
  });

  test("is replaced on the next lookup if it dies, and the fallback resolver answers meanwhile", async () => {
    const { resolve, children } = withChild();
    const answer = resolve(query);
    children[0]?.kill("SIGKILL");
    expect(await answer).toEqual(FOUND);
    expect(await resolve(query)).toEqual([{ address: "127.0.0.2", family: 4 }]);
  });

  test("is reaped on close, and no lookup then starts another child or reaches the fallback resolver", async () => {
    vi.useFakeTimers();
    const fallback = resolver();
    const { resolve, children } = withChild(fallback);
    void resolve(query);
    await resolve.close();
    void resolve(query);
    expect(children.map((child) => child.signalCode)).toEqual(["SIGKILL"]);
    expect(fallback.asked).toEqual([]);
  });

  test("is replaced by the fallback resolver if it cannot start", async () => {
    expect(await inChildProcess(resolver().resolve, () => null)(query)).toEqual(FOUND);
  });
});

test("a host name counts as slow while its DNS lookup hangs, but not after a quick answer or error", async () => {
  vi.useFakeTimers();
  const { resolve, asked, fail } = resolver();
  const isSlow = slowNames((host) => resolve({ host, family: 0, hints: 0 }));
  const verdicts = Promise.all(["dead", "dead", "a"].map(isSlow));
  await vi.advanceTimersByTimeAsync(5 * SLOW_LOOKUP_MS);
  expect([await verdicts, await isSlow("dead"), asked]).toEqual([[true, true, false], true, ["dead", "a"]]);
  fail(new Error("EAI_AGAIN"));
  await vi.advanceTimersByTimeAsync(SLOW_LOOKUP_MS);
  const again = isSlow("dead");
  fail(new Error("ENOTFOUND"));
  expect(await again).toBe(false);
});
