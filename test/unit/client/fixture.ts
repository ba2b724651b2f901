/** A connected client on fake replicas and fake time. */

import { type Codec, utf8 } from "../../../client/base/codecs.ts";
import type { Clock } from "../../../client/base/ports.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { type ConnectionOptions, open } from "../../../client/open.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { FOUNDING_LEVEL, LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import type { Service } from "../../../server/service/contract.ts";
import { crypto, FakeClock, FakeCluster } from "./fake-replicas.ts";
import { FakeStore } from "./fake-store.ts";
import { serveWatches } from "./fake-watches.ts";

const STEP_MS = 20;

export interface Fixture {
  readonly clock: FakeClock;
  readonly cluster: FakeCluster;
  readonly kv: Kv<string>;
}

interface FixtureOptions extends Partial<ConnectionOptions<string>> {
  readonly level?: number;
  n?: number;
  f?: number;
  mode?: "bft" | "cft";
  prepare?: (cluster: FakeCluster) => void;
  service?: (clock: FakeClock) => Service;
}

export async function connected(options: FixtureOptions = {}): Promise<Fixture> {
  const {
    n = 4,
    mode = "bft",
    prepare,
    f,
    service,
    level = service ? FOUNDING_LEVEL : LEVEL_NEWEST,
    ...rest
  } = options;
  const clock = new FakeClock();
  const cluster = new FakeCluster({
    n,
    mode,
    clock,
    level,
    ...(f === undefined ? {} : { f }),
    ...(service ? { service: () => service(clock) } : {}),
  });
  prepare?.(cluster);
  const kv = await awaitResult(clock, opened(cluster, clock, rest));
  return { clock, cluster, kv };
}

/** A client of a cluster at level 2. */
export async function connectedToStore(
  options: Omit<FixtureOptions, "service"> = {},
): Promise<Fixture & { readonly store: FakeStore }> {
  let store: FakeStore | undefined;
  const service = (clock: FakeClock) => {
    store = new FakeStore(clock);
    return store;
  };
  const fixture = await connected({ ...options, service });
  if (!store) throw new Error("the cluster has no service");
  const { store: history } = store;
  store.onAnswered = serveWatches(fixture.cluster, () => history);
  return { ...fixture, store };
}

export function opened(
  cluster: FakeCluster,
  clock: Clock,
  options: Partial<ConnectionOptions<string>> = {},
): Promise<Kv<string>> {
  const codec: Codec<string> = utf8;
  return open({
    cluster: cluster.file,
    identity: newIdentity(crypto),
    crypto,
    clock,
    sessionNumbers: new SessionNumbers(),
    codec,
    ...options,
    transport: options.transport ?? cluster,
  });
}

/** Advances the fake clock until the promise settles, by at most `ms`. */
export async function outcomeOf<T>(
  clock: FakeClock,
  promise: Promise<T>,
  ms = 0,
): Promise<{ value: T } | { error: unknown }> {
  let outcome: { value: T } | { error: unknown } | null = null;
  promise.then(
    (value) => {
      outcome = { value };
    },
    (error: unknown) => {
      outcome = { error };
    },
  );
  await clock.settle();
  for (let passed = 0; !outcome && passed < ms; passed += STEP_MS) await clock.advance(Math.min(STEP_MS, ms - passed));
  if (!outcome) throw new Error(`still pending after ${ms} ms`);
  return outcome;
}

export async function awaitResult<T>(clock: FakeClock, promise: Promise<T>, ms = 0): Promise<T> {
  const outcome = await outcomeOf(clock, promise, ms);
  if ("error" in outcome) throw outcome.error;
  return outcome.value;
}

export async function errorOf(clock: FakeClock, promise: Promise<unknown>, ms = 0): Promise<unknown> {
  const outcome = await outcomeOf(clock, promise, ms);
  if ("value" in outcome) throw new Error(`resolved with ${String(outcome.value)}`);
  return outcome.error;
}
