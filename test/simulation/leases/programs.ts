/**
 * Programs that are careless with the ids of leases, as programs for etcd may be. Each remembers the ids that it was
 * granted, and uses them also after their end. Each also asks for ids that it has seen at the others, or guesses the
 * next ones. Where clients are listed, the first has all rights and the second only few. checkers/lease-owners.ts
 * judges what they achieve.
 */
import type { Kv } from "../../../client/kv/kv.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { fromHex, hex, utf8 } from "../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import {
  decodeStoreResult,
  encodeStoreCommand,
  type StoreCommand,
  type StoreResult,
} from "../../../protocol/store/store-commands.ts";
import { identityOf } from "../crypto.ts";
import { grantIn } from "../registrar.ts";
import type { World } from "../world.ts";

const PREFIXES = ["", "l/1/"];
/** Endpoints that a world must have to spare for them. */
export const LEASE_ENDPOINTS = PREFIXES.length;
const THINK_US = 400_000;
const RECENT = 3;
const POPULAR = ["0000000000000001", "fedcba9876543210"];

const identityAt = (program: number) => identityOf(`client with leases ${program}`);

export class LeaseProgram {
  readonly #kv: Kv<string>;

  constructor(kv: Kv<string>) {
    this.#kv = kv;
  }

  /** `endpoint` is counted like those of clients. */
  static async open(world: World, endpoint: number, program: number): Promise<LeaseProgram> {
    const { file, crypto, clock, options } = world;
    const ends = { cluster: file, identity: identityAt(program), crypto, transport: world.transport(endpoint), clock };
    return new LeaseProgram(
      await world.open({ ...ends, sessionNumbers: new SessionNumbers(), signed: options.signedRequests }),
    );
  }

  async order(command: StoreCommand): Promise<StoreResult> {
    return decodeStoreResult(await this.#kv.service.invokeOrderedHashed(encodeStoreCommand(command)));
  }

  /** Returns the id, or null if the lease is refused. */
  async grant(id: string | null, seconds: number): Promise<string | null> {
    const result = await this.order({ type: "grantLease", id: id === null ? null : fromHex(id), seconds });
    return result.type === "leaseGranted" ? hex(result.id) : null;
  }

  close(): Promise<void> {
    return this.#kv.close();
  }
}

export class LeasePrograms {
  /** The ids that the replicas chose for them. */
  readonly given: string[] = [];
  readonly #world: World;
  readonly #endpoint: number;
  readonly #seen: string[] = [];
  #stopped = false;

  constructor(world: World, endpoint: number) {
    this.#world = world;
    this.#endpoint = endpoint;
  }

  start(): void {
    for (const at of PREFIXES.keys()) this.#act(at).catch((error: unknown) => this.#world.scheduler.fail(error));
  }

  stop(): void {
    this.#stopped = true;
  }

  async #act(at: number): Promise<void> {
    const { scheduler, trace, options } = this.#world;
    const own: string[] = [];
    let permitted = options.rights !== true;
    let program: LeaseProgram | null = null;
    while (!this.#stopped) {
      try {
        if (!permitted) await grantIn(this.#world, this.#endpoint + at, identityAt(at), PREFIXES.slice(at, at + 1));
        permitted = true;
        program ??= await LeaseProgram.open(this.#world, this.#endpoint + at, at);
        trace.count(`leases: ${await this.#call(program, at, own)}`);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        trace.count(`leases: ${error.code}`);
      }
      await scheduler.sleep(scheduler.exponential(THINK_US));
    }
    await program?.close();
  }

  /** Returns what happened, for the counts. */
  async #call(program: LeaseProgram, at: number, own: string[]): Promise<string> {
    const { random } = this.#world.scheduler;
    if (own.length === 0 || random.chance(0.45)) {
      const wanted = random.chance(0.35) ? null : this.#wanted();
      const id = await program.grant(wanted, random.pick([5, 5, 14]));
      if (id === null) return "id refused";
      for (const ids of [own, this.#seen, ...(wanted === null ? [this.given] : [])]) ids.push(id);
      return wanted === null ? "id of the replicas" : "id chosen";
    }
    const id = fromHex(random.pick(own.slice(-RECENT)));
    const key = utf8(`l/${at}/${random.below(3)}`);
    const result = await program.order(
      random.pick<StoreCommand>([
        { type: "set", key, value: utf8("v"), lease: id, ifRevision: null },
        { type: "keepLeases", ids: [id] },
        { type: "lease", id, keys: true, after: null },
        { type: "revokeLease", id },
        { type: "revokeLease", id },
      ]),
    );
    return result.type === "refused" ? result.code : result.type;
  }

  #wanted(): string {
    const { random } = this.#world.scheduler;
    if (this.#seen.length === 0 || random.chance(0.3)) return random.pick(POPULAR);
    const seen = BigInt(`0x${random.pick(this.#seen.slice(-2 * RECENT))}`);
    return (seen + BigInt(random.pick([0, 0, 0, 1]))).toString(16).padStart(16, "0");
  }
}
