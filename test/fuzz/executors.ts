/**
 * Executes inputs at their boundaries on two executors, through eviction and expiry. One of them restarts from its
 * stored entries, as after a crash or a state transfer. Nothing may throw, both must agree, and the client's decoder
 * must accept every result.
 */
import { deepStrictEqual } from "node:assert";
import { runInNewContext } from "node:vm";
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import { LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import type { Position } from "../../protocol/base/position.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { encodeUpgrade } from "../../protocol/ordering/administration.ts";
import { decodeBatch, encodeBatch } from "../../protocol/ordering/batch.ts";
import { DATED_READ, type Request } from "../../protocol/ordering/request.ts";
import { encodeClientLimit } from "../../protocol/ordering/settings.ts";
import { decodeResults } from "../../protocol/store/commands.ts";
import { decodeStoreResult } from "../../protocol/store/store-commands.ts";
import { Executor } from "../../server/service/executor.ts";
import { seeded } from "../simulation/random.ts";
import { CLUSTER, kv } from "../unit/service/fixtures.ts";
import { firstView, Machine, textsOf } from "../unit/service/recorded/execution.ts";
import { ADMINISTRATOR, identityOf } from "../unit/service/recorded/identities.ts";
import { resultsIn } from "../unit/service/recorded/script.ts";
import { GRANTED, idOf } from "../unit/service/recorded/statements.ts";
import { forgeEntries } from "./forged-image.ts";
import { Inputs, type Senders } from "./inputs.ts";

const BATCHES = 60;
/** Only turns an endless loop into a failure with a seed. */
const HANG_MS = 100_000;
const DAY_MS = 86_400_000;
const PASSED_MS = [0, 1, 1000, 1000, 1000, 1000, 6000, 6000, 31_000, 3_600_000, 31 * DAY_MS];
const VIEW = firstView({
  administrator: hex(ADMINISTRATOR.signKey),
  members: [0, 1, 2, 3].map((id) => identityOf(`member ${id}`)).map((keys) => hex(keys.signKey) + hex(keys.boxKey)),
});
const SENDERS: Senders = {
  crypto: nodeCrypto,
  cluster: CLUSTER,
  administrator: ADMINISTRATOR,
  founders: GRANTED.slice(3, 6),
  granted: GRANTED.slice(0, 3),
};
/** Small, so that clients and sessions are evicted all the time. */
const OPTIONS = {
  clients: new Set(SENDERS.founders.map(idOf)),
  maxClients: 2,
  limits: { sessionsMax: 3, formerClientsMax: 3 },
};

/** Returns how many requests were executed. Half of the seeds run at the newest level. */
export function fuzzExecutors(seed: number): number {
  return runInNewContext("run(seed)", { run, seed }, { timeout: HANG_MS }) as number;
}

function run(seed: number): number {
  const random = seeded(seed);
  const level = random.chance(0.5) ? LEVEL_NEWEST : random.below(LEVEL_NEWEST);
  const [steady, restarted] = [new Machine(VIEW, OPTIONS), new Machine(VIEW, OPTIONS)];
  const known = { revision: 0, modRevision: () => 0, leases: [] as Uint8Array[] };
  const inputs = new Inputs(random, known, SENDERS);
  // With more room, a party can add clients.
  const limit = encodeClientLimit(random.pick([OPTIONS.maxClients, 5]));
  let nowMs = 1_700_000_000_000;
  let executed = 0;

  const next = (instance: number): (Request | null)[] => {
    if (instance <= level)
      return [inputs.signed({ type: "upgrade", body: encodeUpgrade(instance), ...inputs.times(nowMs) })];
    if (instance === level + 1 && random.chance(0.8))
      return [...inputs.partyNames(nowMs), inputs.signed({ type: "limit", body: limit, ...inputs.times(nowMs) })];
    if (random.chance(0.05)) return [inputs.reconfiguration(steady.view, { instance, nowMs })];
    const one = (): Request | null => {
      if (random.chance(0.1)) return inputs.statement(nowMs);
      if (random.chance(0.95)) return inputs.request({ level, nowMs });
      const id = random.below(VIEW.n);
      return inputs.spaceReport(identityOf(`member ${id}`), steady.executor.spaceReports.of(id).sequence);
    };
    return Array.from({ length: random.below(6) }, one);
  };

  for (let instance = 1; instance <= level + BATCHES; instance++) {
    nowMs += random.pick(PASSED_MS);
    const byKey = new Map(next(instance).flatMap((each) => (each ? [[each.key, each] as const] : [])));
    const requests = [...byKey.values()].map(({ bytes }) => bytes);
    const bytes = encodeBatch({ instance, timestampMs: nowMs, requests, upgrades: instance <= level });
    if (random.chance(0.2)) tryForgedState(forgeEntries(random, steady.entries), steady.executor.applied, bytes);
    const { replies } = steady.execute(bytes);
    deepStrictEqual(textsOf(restarted.execute(bytes).replies), textsOf(replies), `replies of batch ${instance}`);
    for (const { request, status, result } of replies) {
      steady.executor.screening.settled(request);
      if (request.kind !== "ordered" || status !== "OK" || !result) continue;
      executed++;
      for (const each of resultsIn(result)) if (each.type === "leaseGranted") known.leases.push(each.id);
    }
    known.revision = steady.executor.revision;
    const read = inputs.request({ level, nowMs, kind: "unordered" });
    const answer = read && steady.executor.query(read);
    // The date that follows the results of a dated read is not a store result.
    const dates = level >= SINCE.datedReads && read?.ackedBelow === DATED_READ;
    if (answer)
      decodeResults(answer.result)
        .slice(0, dates ? read.commands.length : undefined)
        .map(decodeStoreResult);
    if (random.chance(0.2)) restarted.restart();
  }
  deepStrictEqual(steady.executor.level, level, "the level");
  deepStrictEqual(entriesOf(restarted), entriesOf(steady), "stored entries");
  return executed;
}

/** A state transfer executes the log on a donor's state before it is confirmed. That may throw, but must terminate. */
function tryForgedState(stored: Map<string, Uint8Array>, applied: Position, batch: Uint8Array): void {
  try {
    const executor = new Executor({
      crypto: nodeCrypto,
      cluster: CLUSTER,
      view: VIEW,
      service: kv,
      stored,
      applied,
      ...OPTIONS,
    });
    for (const name of [...stored.keys()].sort())
      executor.loader.load(name, Buffer.from(stored.get(name) as Uint8Array));
    executor.execute(decodeBatch(nodeCrypto, batch), nodeCrypto.sha256(batch));
  } catch {}
}

function entriesOf({ entries }: Machine): Map<string, string> {
  return new Map([...entries].map(([name, value]) => [name, latin1(value)]));
}
