/**
 * The oracles for locks (docs/internals/store.md, "Locks and elections"). They compare what programs were told with the
 * ledger. A run continues after a fault, so that a frequent kind cannot hide a rare one.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import type { Grant, Ledger, Life } from "./ledger.ts";

/** How long a waiter may sleep although nothing blocks it. */
const PATIENCE_US = 12 * SECOND_US;
/** Every lease id that the replicas choose begins with these digits. */
const GRANTED_PREFIX = "71756";

export type Fault =
  | "two true guards"
  | "two believe that they hold"
  | "a holder's key is deleted"
  | "an ordinary key holds"
  | "a fencing token goes back"
  | "the APIs name different leaders"
  | "the named leader is wrong"
  | "a waiter sleeps"
  | "a release leaves its key"
  | "a release leaves its signal";

/** A call that waits for a lock inside the product. */
export interface Waiter {
  readonly who: string;
  readonly name: string;
  /** Until then its connection is cut. */
  readonly line: { readonly cutUntilUs: number };
  readonly owns: (life: Life) => boolean;
}

export interface Holding {
  readonly who: string;
  readonly name: string;
  readonly key: string;
  /** What its guard compares with the key's createRevision. */
  readonly token: number;
  readonly lease: Grant | undefined;
}

export class Judge {
  /** The first of each kind. */
  readonly faults = new Map<Fault, string>();
  readonly #ledger: Ledger;
  readonly #operator: Digest;
  readonly #note: (text: string) => void;
  readonly #holdings: Holding[] = [];
  readonly #unreleased = new Set<Holding>();
  readonly #revoked = new Set<Grant>();
  readonly #tokens = new Map<string, number>();
  /** Since when nothing has blocked each. */
  readonly #waiters = new Map<Waiter, number | null>();

  /** `operator` is the only client that deletes other programs' keys on purpose. */
  constructor(ledger: Ledger, operator: Digest, note: (text: string) => void) {
    this.#ledger = ledger;
    this.#operator = operator;
    this.#note = note;
  }

  get waiters(): number {
    return this.#waiters.size;
  }

  report(fault: Fault, text: string): void {
    this.#note(`FAULT ${fault}: ${text}`);
    if (!this.faults.has(fault)) this.faults.set(fault, text);
  }

  async waiting<T>(waiter: Waiter, call: Promise<T>): Promise<T> {
    this.#waiters.set(waiter, null);
    return await call.finally(() => this.#waiters.delete(waiter));
  }

  /** A false guard never becomes true, so this is the only moment at which a second one can. */
  acquired(holding: Holding): void {
    const { who, name, key, token } = holding;
    const both = (other: Holding): string => `${wordsOf(other)} and ${wordsOf(holding)}`;
    if (this.#guardIsTrue(holding)) {
      const rival = this.#trueGuards(name).find((other) => other.key !== key);
      if (rival) this.report("two true guards", `${both(rival)} at revision ${this.#ledger.revision}`);
      this.#sawToken(name, token, who);
      const life = this.#lifeOf(holding);
      if (life && !this.#claimOf(life)) this.report("an ordinary key holds", wordsOf(holding));
    }
    const believer = [...this.#unreleased].find((other) => other.name === name && !this.#isExcused(other));
    if (believer && !this.#isExcused(holding)) this.report("two believe that they hold", both(believer));
    this.#holdings.push(holding);
    this.#unreleased.add(holding);
  }

  /** Call it before the first attempt to release. Returns the revision. */
  releasing(holding: Holding): number {
    if (!this.#guardIsTrue(holding) && !this.#isExcused(holding))
      this.report(
        "a holder's key is deleted",
        `${wordsOf(holding)}, at revision ${this.#lifeOf(holding)?.end?.revision}`,
      );
    this.#unreleased.delete(holding);
    return this.#ledger.revision;
  }

  /** Call it before the first attempt of an etcd program to revoke its lease. */
  revoking(grant: Grant | undefined): void {
    if (grant) this.#revoked.add(grant);
  }

  /** A release that should delete the key has succeeded. */
  released(holding: Holding): void {
    if (this.#guardIsTrue(holding)) this.report("a release leaves its key", wordsOf(holding));
  }

  /** Asks both APIs for the leader's key. `revision` reads the store's revision. */
  async compareLeaders(
    name: string,
    ask: Record<"sdk" | "etcd", () => Promise<string | null>> & { readonly revision: () => Promise<number> },
  ): Promise<void> {
    const holders = this.#trueGuards(name);
    const since = await ask.revision();
    const [sdk, etcd] = await Promise.all([ask.sdk(), ask.etcd()]);
    const hasChanged = ({ key, modRevision, end }: Life): boolean =>
      key.startsWith(`${name}/`) && (end?.revision ?? modRevision) > since;
    if (this.#ledger.lives.some(hasChanged)) return;
    if (sdk !== etcd) this.report("the APIs name different leaders", `the SDK ${sdk}, etcd's ${etcd}`);
    const holder = holders.find((each) => this.#guardIsTrue(each));
    for (const key of [sdk, etcd]) {
      const life = key === null ? undefined : this.#ledger.present(key);
      if (holder && key !== holder.key)
        this.report("the named leader is wrong", `${key}, but ${wordsOf(holder)} holds`);
      else if (life && !this.#claimOf(life)) this.report("the named leader is wrong", `the ordinary key ${key}`);
      else if (life) this.#sawToken(name, life.createRevision, `the named leader ${key}`);
    }
  }

  checkWaiters(nowUs: number): void {
    for (const [waiter, sinceUs] of this.#waiters) {
      if (nowUs < waiter.line.cutUntilUs || this.#isBlocked(waiter)) this.#waiters.set(waiter, null);
      else if (sinceUs === null) this.#waiters.set(waiter, nowUs);
      else if (nowUs - sinceUs > PATIENCE_US) {
        const keys = this.#ledger.under(`${waiter.name}/`).map(({ key }) => key);
        this.report("a waiter sleeps", `${waiter.who}, with the keys ${keys.join(", ")}`);
        this.#waiters.delete(waiter);
      }
    }
  }

  #isBlocked({ name, owns }: Waiter): boolean {
    const own = this.#ledger.lives.findLast(owns)?.createRevision ?? Number.POSITIVE_INFINITY;
    return this.#ledger.under(`${name}/`).some((life) => {
      const claim = life.createRevision < own && this.#claimOf(life);
      return claim && (life.lease !== null || !claim.ended);
    });
  }

  /** The lease in whose name a key may hold a lock. An ordinary key has none. */
  #claimOf({ key, leases }: Life): Grant | undefined {
    return leasesInNameOf(key, this.#ledger).find((grant) => !isChosen(grant) || leases.has(grant.id));
  }

  #sawToken(name: string, token: number, who: string): void {
    const highest = this.#tokens.get(name) ?? 0;
    if (token < highest) this.report("a fencing token goes back", `${who} has ${token} after ${highest}`);
    else this.#tokens.set(name, token);
  }

  #trueGuards(name: string): Holding[] {
    return this.#holdings.filter((holding) => holding.name === name && this.#guardIsTrue(holding));
  }

  #guardIsTrue({ key, token }: Holding): boolean {
    return this.#ledger.present(key)?.createRevision === token;
  }

  #lifeOf({ key, token }: Holding): Life | undefined {
    return this.#ledger.lives.findLast((life) => life.key === key && life.createRevision === token);
  }

  /** It has lost the lock in a way that programs must expect. */
  #isExcused(holding: Holding): boolean {
    const { by, revoker } = this.#lifeOf(holding)?.end ?? {};
    // The revocation was meant for an earlier lease with this id.
    const { lease } = holding;
    if (lease && isChosen(lease) && revoker && revoker !== this.#operator && !this.#revoked.has(lease)) return false;
    return holding.lease?.ended === true || by === "its lease" || by === this.#operator;
  }
}

export function isChosen({ id }: Grant): boolean {
  return !id.startsWith(GRANTED_PREFIX);
}

/** The leases after which one of the clients would name this key. */
export function leasesInNameOf(key: string, ledger: Ledger): Grant[] {
  const name = key.slice(key.lastIndexOf("/") + 1);
  return ledger.grants.filter(({ id }) => {
    const number = BigInt.asIntN(64, BigInt(`0x${id}`));
    return name === number.toString(16) || name === number.toString(10) || name.startsWith(`${id}-`);
  });
}

function wordsOf({ who, key, token }: Holding): string {
  return `${who} (${key}, token ${token})`;
}
