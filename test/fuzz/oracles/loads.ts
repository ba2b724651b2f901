/**
 * Measures many inputs of one kind together: the batch that a faulty leader packs with them, from one account or from
 * many, and how long another client's put waits while a correct leader works through a backlog of them.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import * as limits from "../../../protocol/base/limits.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import { standsAlone } from "../../../protocol/ordering/administration.ts";
import { BATCH_REQUEST_HEADER_BYTES } from "../../../protocol/ordering/batch.ts";
import { decodeRequest, encodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import { resultCosts } from "../../../server/consensus/queue/debts.ts";
import { RequestQueue } from "../../../server/consensus/queue/request-queue.ts";
import type { Author } from "../generator/author.ts";
import { idOf, PARTIES } from "../generator/cast.ts";
import type { Choices } from "../generator/choices.ts";
import type { Plan } from "../generator/plans.ts";
import { crowdId } from "../generator/scene.ts";
import type { Shape } from "../generator/shape.ts";
import type { Replica } from "../subject/replica.ts";
import { type Gauge, smallPuts, UNITS_MAX } from "./gauges.ts";

export const LOADS = ["batch of one account", "batch of many accounts", "wait of a put"] as const;
export type Load = (typeof LOADS)[number];

/** Each bound on work can be exceeded by one request. A put waits for at most two batches of one account. */
export const LOAD_UNITS_MAX: Readonly<Record<Load, number>> = {
  "batch of one account": UNITS_MAX + 2,
  "batch of many accounts": 2 * UNITS_MAX + 10,
  "wait of a put": 2 * UNITS_MAX,
};

export interface MeasuredLoad {
  readonly name: string;
  readonly units: number;
  readonly detail: string;
}

interface Setting {
  readonly replica: Replica;
  readonly author: Author;
  readonly plan: Plan;
  readonly choices: Choices;
  readonly shape: Shape;
  readonly gauge: Gauge;
}

/** A load is this many times as large as its limit, if a batch can hold that, so that a fault does not take minutes. */
const EXCESS = 3;
const ACCOUNTS_MAX = 64;
const BYTES_MAX = limits.BATCH_BYTES_MAX - 64;
const SUSTAINED_BATCHES = 10;
/** A put arrives only now and then, because frequent ones would put the load's account in debt. */
const BATCHES_PER_PUT = 5;
const BATCH_US = 5_000;

/** Writes the plan's requests without acknowledgements, so that they can be executed in any order. */
function writerOf({ author, plan, choices }: Setting, senders: readonly Digest[]): () => Request | null {
  const share = choices.pick("share in a load", [0, 0, 1 / 1_024, 1 / 128, 1 / 16, 1]);
  const perSession = choices.pick("requests per session", [1, limits.SESSION_WINDOW / 2]);
  let count = 0;
  let session = 0;
  return () => {
    const { input } = plan.next(share);
    const request = input.type === "request" ? decodeRequest(crypto, input.bytes) : null;
    if (!request || request.kind === "unordered" || standsAlone(request)) return null;
    if (request.kind !== "ordered") return request;
    if (count % perSession === 0) {
      author.beginSession();
      session = author.last.session;
      author.beginSession();
    }
    const client = senders[count % senders.length] ?? request.client;
    const sequence = 1 + (count++ % perSession);
    return decodeRequest(crypto, encodeRequest({ ...request, client, session, sequence, ackedBelow: 0 }));
  };
}

function fill(next: () => Request | null, countMax: number): Request[] {
  const requests = new Map<string, Request>();
  let bytes = 0;
  for (let left = Math.min(countMax, limits.BATCH_REQUESTS_MAX); left > 0; left--) {
    const request = next();
    bytes += BATCH_REQUEST_HEADER_BYTES + (request?.bytes.length ?? 0);
    if (!request || bytes > BYTES_MAX) break;
    if (request.kind === "administer" && requests.size === limits.BATCH_STATEMENTS_MAX) break;
    requests.set(request.key, request);
  }
  return [...requests.values()];
}

async function execute({ replica, gauge }: Setting, requests: readonly Request[]) {
  const batch = replica.propose(requests);
  const since = gauge.read();
  const outcome = replica.outcomeOf(batch, requests);
  await replica.write();
  return { outcome, units: gauge.read() - since };
}

/** The leader proposes each batch before it executes the one before, and the put just misses that proposal. */
async function measureWait(setting: Setting, backlog: readonly Request[]): Promise<number> {
  const { executor } = setting.replica;
  const queue = new RequestQueue({ of: (client) => executor.governed.accountOf(client), version: () => 0 });
  let nowUs = 0;
  const propose = (countMax: number = limits.BATCH_REQUESTS_MAX): Request[] => {
    nowUs = Math.max(nowUs + BATCH_US, queue.readyUs(nowUs) ?? 0);
    const { timestampMs } = executor.applied;
    const batch = { requestsMax: countMax, bytesMax: BYTES_MAX, overheadBytes: BATCH_REQUEST_HEADER_BYTES };
    return queue.take({ ...batch, nowUs, timestampMs }).map(({ request }) => request);
  };
  for (const request of backlog) queue.add(request, EMPTY, 0, nowUs);
  // The backlog arrives over time, so the first batch has only a part of it.
  let next = propose(Math.ceil(backlog.length / 3));
  let put: Request | null = null;
  let [waited, longest] = [0, 0];
  for (let n = 0; n < SUSTAINED_BATCHES; n++) {
    const requests = next;
    queue.decided(requests, nowUs);
    next = propose();
    if (put === null && n % BATCHES_PER_PUT === 0) {
      setting.author.beginSession();
      const bytes = setting.author.request(idOf("dave"), "ordered", smallPuts({ count: 1, valueBytes: 1 }));
      put = decodeRequest(crypto, bytes);
      queue.add(put, EMPTY, 0, nowUs);
      waited = 0;
    }
    const { outcome, units } = await execute(setting, requests);
    const { instance, timestampMs } = executor.applied;
    const costs = resultCosts(outcome.replies, instance, outcome.work);
    queue.executed({ requests, timestampMs, costs, deferred: outcome.deferred, full: outcome.full }, nowUs);
    if (put === null) continue;
    waited += units;
    longest = Math.max(longest, waited);
    if (!queue.authentic(put.digest)) put = null;
  }
  return put === null ? longest : Number.POSITIVE_INFINITY;
}

export async function measureLoad(load: Load, setting: Setting): Promise<MeasuredLoad | null> {
  const crowd = Array.from({ length: Math.min(setting.shape.clients, ACCOUNTS_MAX) }, (_, n) => crowdId(n));
  const next = writerOf(setting, load === "batch of many accounts" ? [...PARTIES.map(idOf), ...crowd] : []);
  const first = next();
  if (!first) return null;
  const alone = await execute(setting, [first]);
  const requests = fill(next, Math.ceil((EXCESS * LOAD_UNITS_MAX[load]) / Math.max(0, alone.units)));
  const { name } = setting.plan;
  const detail = `${requests.length} requests of ${first.bytes.length} bytes`;
  if (load === "wait of a put") return { name, units: await measureWait(setting, requests), detail };
  const { outcome, units } = await execute(setting, requests);
  return { name, units, detail: `${detail}, ${outcome.deferred?.size ?? 0} deferred` };
}
