// Tier: external
/**
 * `kv etcd` gives the same answers as etcd itself: random requests go to both, as JSON. Requests that
 * docs/reference/etcd.md names as different are left out. The test needs the program `etcd`.
 */
import { expect, onTestFinished, test } from "vitest";
import { EtcdCluster, type EtcdPrograms, findEtcd } from "../../bench/etcd/etcd-cluster.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { startApiServer } from "../../support/etcd-api-server.ts";

const REQUESTS = 400;
const TEST_MS_MAX = 400_000;
const KEYS = [..."abcdef"].map((name) => `same/${name}`);
/** The ids of leases that both systems have. Negative ids come before 0 in comparisons. */
const LEASES = ["7", "-7", "9000000000000000000"];
/** The fields with revisions. Requests have them relative to the first revision of the test. */
const REVISIONS: ReadonlySet<string> = new Set([
  "revision",
  "create_revision",
  "mod_revision",
  "min_mod_revision",
  "max_mod_revision",
  "min_create_revision",
  "max_create_revision",
]);

type Json = Readonly<Record<string, unknown>>;

function etcdHere(): EtcdPrograms | null {
  try {
    return findEtcd({});
  } catch {
    return null;
  }
}

/** Adds `offset` to all revisions in a request or an answer. */
function shiftRevisions(value: unknown, offset: number): unknown {
  if (Array.isArray(value)) return value.map((each) => shiftRevisions(each, offset));
  if (typeof value !== "object" || value === null) return value;
  const fields = Object.entries(value).filter(([name]) => !["cluster_id", "member_id", "raft_term"].includes(name));
  return Object.fromEntries(
    fields.map(([name, each]) => [
      name,
      REVISIONS.has(name) ? String(Number(each) + offset) : shiftRevisions(each, offset),
    ]),
  );
}

/** One of the two systems. Its first revision counts as 0. */
class System {
  readonly #url: string;
  #first = 0;

  constructor(url: string) {
    this.#url = url;
  }

  async begin(): Promise<void> {
    const { header } = (await this.#ask("/v3/kv/put", { key: base64("begin") })) as { header: { revision: string } };
    this.#first = Number(header.revision);
    for (const ID of LEASES) await this.#ask("/v3/lease/grant", { ID, TTL: "100000" });
  }

  async ask(path: string, request: Json): Promise<unknown> {
    return shiftRevisions(await this.#ask(path, shiftRevisions(request, this.#first)), -this.#first);
  }

  async #ask(path: string, request: unknown): Promise<unknown> {
    const response = await fetch(`${this.#url}${path}`, { method: "POST", body: JSON.stringify(request) });
    const answer = (await response.json()) as Json;
    return response.ok ? answer : { status: response.status, message: answer.message, code: answer.code };
  }
}

const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** Makes random requests. The same seed makes the same requests. */
class Requests {
  #state: number;
  /** A revision that both systems have reached, or nearly. */
  newest = 1;

  constructor(seed: number) {
    this.#state = seed;
  }

  #below(bound: number): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * bound);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#below(choices.length)] as T;
  }

  #some(percent: number, fields: () => Json): Json {
    return this.#below(100) < percent ? fields() : {};
  }

  next(): readonly [path: string, request: Json] {
    return this.#pick<() => readonly [string, Json]>([
      () => ["/v3/kv/put", this.#put()],
      () => ["/v3/kv/deleterange", this.#remove()],
      () => ["/v3/kv/range", this.#range()],
      () => ["/v3/kv/txn", this.#txn(false)],
    ])();
  }

  #keys(): Json {
    const [from, to] = [this.#pick(KEYS), this.#pick(KEYS)];
    return this.#pick([
      { key: base64(from) },
      { key: base64(from), range_end: base64(to) },
      { key: base64("same/"), range_end: base64("same0") },
    ]);
  }

  #put(): Json {
    const value = this.#pick([{ value: base64(String(this.#below(5))) }, { ignore_value: true }]);
    const lease = this.#some(40, () => this.#pick([{ ignore_lease: true }, ...LEASES.map((id) => ({ lease: id }))]));
    return { key: base64(this.#pick(KEYS)), ...value, ...lease, ...this.#some(30, () => ({ prev_kv: true })) };
  }

  #remove(): Json {
    return { ...this.#keys(), ...this.#some(50, () => ({ prev_kv: true })) };
  }

  #range(): Json {
    const revision = (): number => 1 + this.#below(this.newest + 1);
    return {
      ...this.#keys(),
      ...this.#some(30, () => ({ limit: this.#below(4) })),
      ...this.#some(40, () => ({
        sort_target: this.#pick(["KEY", "VERSION", "CREATE", "MOD"]),
        sort_order: this.#pick(["ASCEND", "DESCEND"]),
      })),
      ...this.#some(15, () => ({ keys_only: true })),
      ...this.#some(15, () => ({ count_only: true })),
      ...this.#some(15, () => ({ revision: revision() })),
      ...this.#some(10, () => ({ min_mod_revision: revision() })),
      ...this.#some(10, () => ({ max_create_revision: revision() })),
    };
  }

  #compare(): Json {
    const operand = this.#pick<Json>([
      { target: "VERSION", version: this.#below(5) - 1 },
      { target: "MOD", mod_revision: 1 + this.#below(this.newest) },
      { target: "CREATE" },
      { target: "VALUE", value: base64(String(this.#below(5))) },
      { target: "LEASE" },
      { target: "LEASE", lease: this.#pick(LEASES) },
    ]);
    return { ...this.#keys(), ...operand, result: this.#pick(["EQUAL", "NOT_EQUAL", "GREATER", "LESS"]) };
  }

  #txn(isInner: boolean): Json {
    const operation = (): Json =>
      this.#pick<() => Json>([
        () => ({ request_range: this.#range() }),
        () => ({ request_range: this.#range() }),
        () => ({ request_put: this.#put() }),
        () => ({ request_delete_range: this.#remove() }),
        () => (isInner ? { request_range: this.#range() } : { request_txn: this.#txn(true) }),
        () => (isInner ? { request_put: this.#put() } : { request_txn: this.#txn(true) }),
      ])();
    const list = (make: () => Json): Json[] => Array.from({ length: this.#below(4) }, make);
    return { compare: list(() => this.#compare()), success: list(operation), failure: list(operation) };
  }
}

test(
  "kv etcd returns the same responses as etcd for random requests",
  async ({ skip }) => {
    const programs = etcdHere();
    if (programs === null) return skip("etcd is not installed (Debian: etcd-server)");
    const etcd = await EtcdCluster.start(programs);
    onTestFinished(() => etcd.close());
    const apiServer = await startApiServer(await TestCluster.start(ANY_SIZE));
    const systems = [new System(etcd.urls[0] as string), new System(`http://${apiServer.address}`)] as const;
    await Promise.all(systems.map((system) => system.begin()));
    const requests = new Requests(1);
    let refused = 0;
    for (let count = 0; count < REQUESTS; count++) {
      const [path, request] = requests.next();
      const [wanted, given] = await Promise.all(systems.map((system) => system.ask(path, request)));
      // If a transaction has several faults, the two systems may name different ones.
      const areRefused = path.endsWith("/txn") && [wanted, given].every((answer) => "status" in (answer as Json));
      if (!areRefused) expect(given, `request ${count}: ${path} ${JSON.stringify(request)}`).toEqual(wanted);
      const { header } = wanted as { readonly header?: { readonly revision: string } };
      if (header) requests.newest = Math.max(requests.newest, Number(header.revision));
      else refused++;
    }
    // Most requests must be valid, so that the test means something.
    expect(refused).toBeLessThan(REQUESTS / 2);
  },
  TEST_MS_MAX,
);
