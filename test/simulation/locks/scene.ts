/** What the programs of one run share: the cluster, its ledger and judge, and the ways to pause, call and connect. */
import { EtcdError } from "../../../apps/etcd/errors.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import type { Digest } from "../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { clientIdOf } from "../../../protocol/crypto/identity.ts";
import { AgreementChecker } from "../checkers/agreement.ts";
import { identityOf } from "../crypto.ts";
import { fastCrypto } from "../fast-crypto.ts";
import { type Random, seeded } from "../random.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { type Holding, Judge } from "./judge.ts";
import { Ledger } from "./ledger.ts";
import { drawPlan, type Plan } from "./plan.ts";

const LINES_MAX = 24;
const REQUEST_TIMEOUT_MS = 3_000;
export const OPERATOR = "operator";
export const SECOND_ADMINISTRATOR = identityOf("second administrator");

/** One process's way to the replicas. */
export interface Line {
  readonly number: number;
  cutUntilUs: number;
}

export const clientId = (name: string): Digest => clientIdOf(fastCrypto, identityOf(`client ${name}`));

export class Scene {
  readonly world: FaultFreeWorld;
  readonly plan: Plan;
  readonly random: Random;
  readonly ledger: Ledger;
  readonly judge: Judge;
  readonly lines: Line[] = [];
  /** The situations that the run has reached. */
  readonly reached = new Set<string>();
  /** No new rounds begin, and no more trouble. */
  isEnding = false;
  /** A program is about to write. Returns whether the leader may keep that request. */
  onWrite: (kind: "release" | "other") => boolean = () => false;
  onAcquired: () => void = () => undefined;
  readonly #listener: ((line: string) => void) | undefined;

  constructor(seed: number, listener?: (line: string) => void) {
    this.#listener = listener;
    this.random = seeded(~seed);
    this.plan = drawPlan(this.random);
    const ledgers: Ledger[] = [];
    this.world = new FaultFreeWorld({
      seed,
      n: this.plan.replicas,
      f: (this.plan.replicas - 1) / 3,
      extraEndpoints: LINES_MAX,
      administrators: [SECOND_ADMINISTRATOR],
      observers: ({ crypto, cluster }) => {
        const ledger = new Ledger({ crypto, cluster });
        ledgers.push(ledger);
        return [new AgreementChecker({ crypto, cluster: cluster.id, genesis: cluster.genesis }), ledger.observer];
      },
    });
    this.ledger = ledgers[0] as Ledger;
    this.judge = new Judge(this.ledger, clientId(OPERATOR), (text) => this.note(text));
    this.ledger.onChanged = ({ key, createRevision, lease, end }) => {
      const state = end ? "is deleted" : `has createRevision ${createRevision}, lease ${lease?.id ?? "none"}`;
      this.note(`  revision ${this.ledger.revision}: ${key} ${state}`);
    };
  }

  note(text: string): void {
    this.#listener?.(`${(this.world.nowUs / SECOND_US).toFixed(4).padStart(9)}  ${text}`);
  }

  reach(situation: string, detail = ""): void {
    this.reached.add(situation);
    this.note(`${situation} ${detail}`);
  }

  acquired(holding: Holding, how: string): void {
    this.reach(`held by ${how}`, `${holding.who} ${holding.key} ${holding.token}`);
    this.judge.acquired(holding);
    this.onAcquired();
  }

  get hasFreeLine(): boolean {
    return this.lines.length < LINES_MAX;
  }

  newLine(): Line {
    const line = { number: this.lines.length, cutUntilUs: 0 };
    this.lines.push(line);
    return line;
  }

  connect(client: string, { number }: Line): Promise<Kv<string>> {
    return this.world.connect(client, number, this.world.transport(number), { timeoutMs: REQUEST_TIMEOUT_MS });
  }

  /** What is sent meanwhile arrives afterwards, as with TCP. */
  cut(line: Line, durationUs: number): void {
    const { network, machines, scheduler, nowUs } = this.world;
    const endpoint = this.world.endpointOf(line.number);
    const paths = machines.flatMap(({ number }) => [[endpoint, number] as const, [number, endpoint] as const]);
    line.cutUntilUs = Math.max(line.cutUntilUs, nowUs + durationUs);
    scheduler.after(durationUs, network.block(paths, 2 * durationUs));
  }

  /** Sleeps for a random time with this mean. */
  pause(meanS: number): Promise<void> {
    const { scheduler } = this.world;
    return scheduler.sleep(scheduler.exponential(meanS * SECOND_US));
  }

  /** A time after which a caller gives up: within a round trip, before a request is sent again, or much later. */
  impatienceMs(): number {
    return Math.ceil(this.random.next() * this.random.pick([8, 100, 100, 5_000]));
  }

  abortAfter(delayMs: number): AbortSignal {
    const controller = new AbortController();
    this.world.scheduler.after(delayMs * 1_000, () => controller.abort());
    return controller.signal;
  }

  /** Returns null if the call fails in a way that the product documents. */
  async attempt<T>(what: string, call: () => Promise<T>): Promise<{ readonly value: T } | null> {
    this.note(what);
    try {
      const value = await call();
      this.note(`${what}: done`);
      return { value };
    } catch (error) {
      const isAbort = error instanceof Error && error.name === "AbortError";
      if (!(isAbort || error instanceof QuorateError || error instanceof EtcdError)) throw error;
      this.note(`${what}: failed, ${error.message}`);
      return null;
    }
  }

  /** Runs a program in the background. If it throws, the run fails. */
  spawn(program: Promise<unknown>): void {
    program.catch((error: unknown) => this.world.scheduler.fail(error));
  }
}
