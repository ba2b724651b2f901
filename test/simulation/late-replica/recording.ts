/**
 * Runs a cluster without one member through several leader changes, and records what the others broadcast. Each regency
 * has its own quorum and losses, so that batches compete for an instance. The member is absent from the start, or is
 * the first leader and stops with an open proposal.
 */
import { type Digest, utf8 } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { changedView } from "../../../protocol/membership/next-view.ts";
import { encodeReconfiguration } from "../../../protocol/membership/reconfiguration.ts";
import type { Link } from "../../../protocol/membership/view-chain.ts";
import { encodeSignedStatement, signStatement } from "../../../protocol/ordering/administration.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { decodeRequest, encodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import type { Mode, View } from "../../../protocol/ordering/view.ts";
import type { Effect } from "../../../server/consensus/state/contract.ts";
import { CoreCluster } from "../core-cluster.ts";
import { CLIENT, CLUSTER, ENVELOPE, type SimulatedReplica } from "../core-replica.ts";
import { fastCrypto } from "../fast-crypto.ts";
import { type Random, seeded } from "../random.ts";
import { ADMINISTRATOR, upgradeTo } from "../upgrades.ts";

export interface Sent {
  readonly from: number;
  readonly message: Message;
}

/** No leader is replaced unless the recording asks for it. */
export const REQUEST_TIMEOUT_MS = 100_000;
const RECORDED = new Set(["PROPOSE", "WRITE", "ACCEPT", "SIGNED_ACCEPT", "STOP", "SYNC", "STATUS"]);

type IsLost = (from: number, to: number, type: string) => boolean;
const NO_LOSS: IsLost = () => false;

export class Recording {
  readonly cluster: CoreCluster;
  /** The id of the absent member. */
  readonly late: number;
  readonly otherIds: readonly number[];
  readonly sent: Sent[] = [];
  /** Every batch that was journaled, decided or not. */
  readonly batches = new Map<Digest, Uint8Array>();
  /** Set if the view has ended. */
  link: Link | null = null;
  readonly #random: Random;
  readonly #others: readonly SimulatedReplica[];
  readonly #seen = new Set<Message>();
  /** The level of the last UPGRADE, in recordings that have any. */
  #level: number;
  /** No proposal arrives, and each synchronizer misses the last leader, so an older batch can return. */
  readonly #isDuel: boolean;

  constructor(seed: number, mode: Mode) {
    this.#random = seeded(seed * 104_729 + 7);
    const n = this.#random.pick(mode === "cft" ? [5, 5, 7, 3] : [4, 7, 7]);
    const options = { n, mode, seed, administrators: [ADMINISTRATOR], requestTimeoutMs: REQUEST_TIMEOUT_MS };
    this.cluster = new CoreCluster({ ...options, tap: (from, effect) => this.#record(from, effect) });
    this.late = seed % 4 === 0 ? 0 : n - 1;
    this.#others = this.cluster.replicas.filter(({ id }) => id !== this.late);
    this.otherIds = this.#others.map(({ id }) => id);
    this.#level = this.#random.chance(0.5) ? 0 : LEVEL_NEWEST;
    this.#isDuel = this.#random.chance(0.25);
    if (this.late === 0) this.#leadAndStop();
    else this.cluster.crash(this.late);
    this.#playRegencies();
    this.#heal();
  }

  #record(from: number, effect: Effect): void {
    if (effect.type === "viewLink") this.link ??= effect.link;
    for (const record of effect.type === "journal" ? effect.records : [])
      if (record.type === "instance") this.batches.set(record.digest, record.batch);
    if (effect.type !== "broadcast" || this.#seen.has(effect.message)) return;
    this.#seen.add(effect.message);
    if (from !== this.late && RECORDED.has(effect.message.type)) this.sent.push({ from, message: effect.message });
  }

  #leadAndStop(): void {
    this.#request(1);
    this.#run(NO_LOSS, 2);
    this.#request();
    this.#run((_, to) => to === this.late, 2);
    this.cluster.stopCleanly(this.late);
    this.#changeLeader();
  }

  #request(upgradeChance = 0.5): void {
    if (this.#level < LEVEL_NEWEST && this.#random.chance(upgradeChance)) this.#give(upgradeTo(++this.#level));
    else this.cluster.request();
  }

  #playRegencies(): void {
    const { cluster } = this;
    const random = this.#random;
    const regencies = 3 + random.below(3);
    const endsViewIn = random.chance(0.25) ? 1 + random.below(regencies) : -1;
    for (let regency = 0; regency < regencies; regency++) {
      const atFirst = Number(regency === 0);
      this.#decide(this.#isDuel ? atFirst : random.pick([0, 0, 0, 1, atFirst, 2]));
      if (regency === endsViewIn) this.#give(reconfigurationOf(cluster.view));
      else this.#request();
      this.#interruptRound();
      this.#changeLeader();
    }
  }

  #decide(batches: number): void {
    for (let left = batches; left > 0; left--) {
      this.cluster.request();
      this.#run(NO_LOSS, 2);
    }
  }

  #give(request: Request): void {
    for (const each of this.cluster.replicas)
      this.cluster.input(each, { type: "request", request, envelope: ENVELOPE, replier: 0 });
  }

  /** One kind of message reaches at most one member. */
  #interruptRound(): void {
    const random = this.#random;
    const isCrashMode = this.cluster.view.mode === "cft";
    const kinds = isCrashMode ? ["PROPOSE", "PROPOSE", "ACCEPT"] : ["PROPOSE", "WRITE", "WRITE", "ACCEPT"];
    const kind = this.#isDuel ? "PROPOSE" : random.pick(kinds);
    const hearer = this.#isDuel ? -1 : random.pick([-1, random.pick(this.otherIds)]);
    this.#run((_, to, type) => type === "STATUS" || (type.endsWith(kind) && to !== hearer), 2);
  }

  /** The synchronizer misses one member's STOPDATA, if it can do without. */
  #changeLeader(): void {
    const { cluster, late } = this;
    const [random, others] = [this.#random, this.#others];
    const leaderNow = (): number => (others[0] as SimulatedReplica).core.leader;
    const missed = this.#isDuel ? leaderNow() : random.pick([leaderNow(), random.pick(this.otherIds)]);
    const unheard = others.length > cluster.view.reachable ? missed : -1;
    const lostKind = this.#isDuel ? "PROPOSE" : random.chance(0.3) && "ACCEPT";
    const isLost: IsLost = (from, _, type) =>
      type === "STATUS" || (type === "STOPDATA" && from === unheard) || (lostKind && type.endsWith(lostKind));
    do {
      for (const each of others) {
        const { leader, regency } = each.core;
        if (regency > Math.min(...others.map(({ core }) => core.regency))) continue;
        cluster.receive(each, leader, { type: "STOP", view: 0, regency: regency + 1, named: [] });
      }
      this.#run(isLost, 0);
    } while (leaderNow() === late);
  }

  #heal(): void {
    for (const a of this.otherIds) {
      for (const b of this.otherIds.filter((id) => id < a)) {
        this.cluster.cut(a, b);
        this.cluster.reconnect(a, b);
      }
    }
    this.#decide(2);
    this.cluster.tick(400_000);
    this.#run(NO_LOSS, 1);
  }

  #run(isLost: IsLost, ticks: number): void {
    for (let left = ticks; left >= 0; left--) {
      while (this.#deliver(isLost) + this.#work() > 0);
      if (left > 0) this.cluster.tick(3_000);
    }
  }

  #deliver(isLost: IsLost): number {
    let count = 0;
    for (const [name, queue] of this.cluster.links) {
      const [from, to] = name.split(">").map(Number) as [number, number];
      for (let next = queue[0]; next; next = queue[0], count++) {
        if (isLost(from, to, next.type)) queue.shift();
        else this.cluster.deliverOne(name);
      }
    }
    return count;
  }

  #work(): number {
    let count = 0;
    for (const each of this.cluster.replicas.filter(({ up }) => up)) {
      for (; each.verifying.length > 0; count++) this.cluster.verifyOne(each);
      for (; each.journaling.length > 0; count++) this.cluster.journalOne(each);
      for (let left = each.toExecute.length; left > 0; left--) this.cluster.executeOne(each);
    }
    return count;
  }
}

function reconfigurationOf(view: View): Request {
  const address = { host: "other", clientPort: 1, peerPort: 2, adminPort: 3 };
  const change = { type: "setAddress", id: 0, address } as const;
  const made = changedView(fastCrypto, view, { change, instance: 1 });
  if ("refused" in made) throw new Error(made.refused);
  const body = encodeReconfiguration({ expected: view.digest, resulting: made.view.digest, change });
  const signers = [{ signKey: ADMINISTRATOR, sign: fastCrypto.signer(utf8("the administrator of the cores")) }];
  const signed = signStatement(CLUSTER, { type: "reconfigure", number: 1, notAfterMs: 2 ** 52, body }, signers);
  const sender = { cluster: CLUSTER, client: CLIENT, session: 98, sequence: 1, ackedBelow: 0, deadlineMs: 0 };
  const commands = [encodeSignedStatement(signed)];
  return decodeRequest(fastCrypto, encodeRequest({ ...sender, kind: "administer", commands }));
}
