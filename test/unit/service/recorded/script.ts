/**
 * The recordings of level 1 and later levels (`level-N.txt`). They contain no batches: a seed makes the same batches
 * again, and a line for each batch says what came out. Each run begins at level 0 and is raised to the level of the
 * recording.
 *
 * A line has the number of the batch, four digests, the revision of the store, the number of stored entries, and the
 * time until the service wants the next batch. The digests belong to the batch, the replies, the changed entries, and
 * all entries. Then come the kinds of results.
 */

import { type Digest, hex, latin1 } from "../../../../protocol/base/bytes.ts";
import { encodeBatch } from "../../../../protocol/ordering/batch.ts";
import type { Request } from "../../../../protocol/ordering/request.ts";
import { decodeResults } from "../../../../protocol/store/commands.ts";
import { decodeStoreResult, encodeStoreCommand, type StoreResult } from "../../../../protocol/store/store-commands.ts";
import type { OrderedReply } from "../../../../server/service/screening.ts";
import { type Random, seeded } from "../../../simulation/random.ts";
import { LEVEL_2, LEVEL_7, LEVEL_10 } from "../../../support/levels.ts";
import { ALICE, BOB, CAROL, get, request, resolve } from "../fixtures.ts";
import { Commands, type Known } from "./commands.ts";
import { crowd } from "./crowds.ts";
import { type ChangedEntry, firstView, Machine, shortDigest, textsOf } from "./execution.ts";
import { ADMINISTRATOR, identityOf } from "./identities.ts";
import { beyondLimits } from "./limits.ts";
import { FOUNDING, PARTY_ADMINISTRATORS, PARTY_CLIENTS, Parties, type Unsigned } from "./parties.ts";
import { GRANTED, idOf, Statements } from "./statements.ts";

const START_MS = 1_700_000_000_000;
const DAY_MS = 86_400_000;
/** Typical intervals between batches. */
const PASSED_MS = [0, 1, 250, 999, 1_000, 1_000, 1_001, 2_500, 12_000];
const JUMPS_MS = [31_000, 3_600_000, 2 * DAY_MS, 31 * DAY_MS];
/** How many batches are executed below the level of the recording, at each level. */
const BATCHES_BELOW = 4;
const BATCHES_PER_CROWD = 18;
/** After a crowd, this many batches follow at one-second intervals, so that its leases expire. */
const TICKS = 10;

/** The limits of the client table are low, so that a short run reaches them. */
const LIMITS = { sessionsMax: 4, cachedReplyBytesMax: 2_000, cachedRepliesBytesMax: 9_000 };

interface Sender {
  readonly client: Digest;
  session: number;
  sequence: number;
}

export class Run implements Known {
  readonly machine: Machine;
  readonly leases: Uint8Array[] = [];
  /** What the last batch contained and did. */
  last: {
    readonly requests: readonly Request[];
    readonly replies: readonly OrderedReply[];
    readonly changes: readonly ChangedEntry[];
  };
  readonly #level: number;
  readonly #random: Random;
  readonly #commands: Commands;
  readonly #statements: Statements;
  readonly #parties: Parties;
  readonly #senders: readonly Sender[];
  readonly #sent: Request[] = [];
  #nowMs = START_MS;
  #statementSequence = 0;
  #ticks = 0;
  #partyBatches = 0;
  /** The number of crowds so far, which selects the next one. */
  #crowds: number;
  /** The number of over-limit requests so far, which selects the next one. */
  #beyond: number;
  /** The sum of the digests of all entries. */
  #sum = 0n;

  constructor(level: number, seed: number) {
    const members = [0, 1, 2, 3].map((id) => identityOf(`member ${id}`));
    const view = firstView({
      administrator: hex(ADMINISTRATOR.signKey),
      members: members.map(({ signKey, boxKey }) => hex(signKey) + hex(boxKey)),
    });
    this.machine = new Machine(view, { clients: new Set([ALICE, BOB, CAROL]), limits: LIMITS });
    this.last = { requests: [], replies: [], changes: [] };
    this.#level = level;
    this.#crowds = 3 * seed;
    this.#beyond = 3 * seed;
    this.#random = seeded(seed);
    this.#commands = new Commands(this.#random, this);
    this.#statements = new Statements(this.#random, seed);
    this.#parties = new Parties(this.#random);
    // The founding clients send most requests.
    const clients = [ALICE, ALICE, ALICE, BOB, BOB, CAROL, ...GRANTED.map(idOf)];
    const senders = new Map(
      clients.map((client, at) => [client, { client, session: START_MS * 1_000 + at, sequence: 0 }]),
    );
    this.#senders = clients.map((client) => senders.get(client) as Sender);
  }

  get revision(): number {
    return this.machine.executor.revision;
  }

  modRevision(key: Uint8Array): number {
    const read = this.machine.executor.query(request({ kind: "unordered", commands: [get(latin1(key))] }));
    const [result] = read ? resultsIn(read.result) : [];
    return result?.type === "found" ? result.modRevision : 0;
  }

  /** Executes the next batch, and returns its line. */
  next(): string {
    const { level } = this.machine.executor;
    const upgrades = level < this.#level && this.machine.instance === (level + 1) * BATCHES_BELOW;
    this.#nowMs += this.#passedMs();
    const requests = upgrades
      ? [this.#administer(this.#statements.upgrade(level + 1, this.#nowMs))]
      : this.#requests(level);
    const [instance, timestampMs] = [this.machine.instance + 1, this.#nowMs];
    const bytes = encodeBatch({ instance, timestampMs, requests: requests.map((each) => each.bytes), upgrades });
    const { replies, changes } = this.machine.execute(bytes);
    this.last = { requests, replies, changes };
    for (const { name, value, before } of changes) this.#sum += digestOf(name, value) - digestOf(name, before);
    this.#learn(replies);
    return this.#line(bytes);
  }

  #passedMs(): number {
    const random = this.#random;
    if (this.#ticks > 0) return 1_000;
    const { wakeMs } = this.machine.executor;
    if (wakeMs !== null && random.chance(0.3)) return Math.max(0, wakeMs - this.#nowMs);
    return random.chance(0.06) ? random.pick(JUMPS_MS) : random.pick(PASSED_MS);
  }

  #requests(level: number): readonly Request[] {
    const random = this.#random;
    if (level >= LEVEL_7 && (this.#partyBatches < 2 || random.chance(0.6))) return this.#ofParties(level);
    if (this.#ticks > 0) {
      this.#ticks -= 1;
      if (this.#crowds % 2 === 1 && random.chance(0.5)) return this.#from(ALICE, beyondLimits(this.#beyond++, level));
      return random.chance(0.2) ? [this.#ordered(level)] : [];
    }
    const { machine } = this;
    const at = { instance: machine.instance + 1, nowMs: this.#nowMs };
    if (random.chance(0.15)) return [this.#administer(this.#statements.reconfigure(machine.view, at))];
    if (level >= LEVEL_2 && machine.instance % BATCHES_PER_CROWD === 0) {
      this.#ticks = TICKS;
      this.#crowds += 1;
      return this.#from(ALICE, crowd(this.#crowds));
    }
    const requests = Array.from({ length: 1 + random.below(8) }, () =>
      random.chance(0.15)
        ? this.#administer(this.#statements.next({ level, nowMs: this.#nowMs }))
        : this.#ordered(level),
    );
    // A batch has no two requests of the same number.
    return [...new Map(requests.map((each) => [each.key, each])).values()];
  }

  /** The first two batches create the parties. */
  #ofParties(level: number): readonly Request[] {
    const [random, parties, { machine }] = [this.#random, this.#parties, this];
    const at = { instance: machine.instance + 1, nowMs: this.#nowMs };
    const signed = (statement: Unsigned, ageMs = 0) =>
      this.#administer(this.#statements.valid(statement, at.nowMs, ageMs));
    const step = this.#partyBatches++;
    if (step === 0)
      return [this.#administer(this.#statements.setAdministrators(machine.view, PARTY_ADMINISTRATORS, at))];
    if (step === 1) return FOUNDING.map((statement) => signed(statement));
    if (level >= LEVEL_10 && random.chance(0.25))
      return parties.statementsOfLevel10(this).map((statement) => signed(...statement));
    const requests = Array.from({ length: 2 + random.below(8) }, (_, index) => {
      if (random.chance(0.15)) return signed(parties.statement(level));
      const client = random.pick(PARTY_CLIENTS);
      const commands = Array.from({ length: 1 + random.below(3) }, () =>
        encodeStoreCommand(parties.command(client, level, this)),
      );
      return request({ client, session: at.nowMs * 1_000 + at.instance, sequence: index + 1, commands });
    });
    const reports = step % 12 < 10 ? [] : parties.spaceReports(step % 12 === 10 ? 1 + random.below(3) : 0);
    return [...reports, ...requests];
  }

  #administer(statement: Uint8Array): Request {
    this.#statementSequence += 1;
    const commands = [statement];
    return request({ client: BOB, session: 5, sequence: this.#statementSequence, kind: "administer", commands });
  }

  /** Mostly new commands in the newest session of the client. */
  #ordered(level: number): Request {
    const random = this.#random;
    const picked = random.pick(this.#senders);
    const stranger = !this.machine.executor.screening.permits(picked.client);
    const sender = stranger && random.chance(0.9) ? (this.#senders[0] as Sender) : picked;
    if (random.chance(0.05)) Object.assign(sender, { session: this.#nowMs * 1_000 + random.below(1_000), sequence: 0 });
    const { client, session } = sender;
    const old = this.#sent.slice(-8);
    if (old.length > 0 && random.chance(0.05)) return random.pick(old);
    if (random.chance(0.05)) {
      const target = { session, sequence: Math.max(1, sender.sequence + random.below(4) - 2) };
      return resolve(target, { client, session, sequence: 900_000 + random.below(1_000) });
    }
    const sequence = random.chance(0.96) ? ++sender.sequence : 1 + random.below(2_000);
    const ackedBelow = random.chance(0.5) ? 0 : Math.max(0, sequence - random.below(5));
    const deadlineMs = random.chance(0.9) ? 0 : this.#nowMs + random.below(3) - 1;
    const commands = Array.from({ length: 1 + random.below(5) }, () => this.#commands.next(level));
    const made = request({ client, session, sequence, ackedBelow, deadlineMs, commands });
    this.#sent.push(made);
    return made;
  }

  /** New requests of a founding client in a new session, with these commands. */
  #from(client: Digest, requests: readonly (readonly Uint8Array[])[]): readonly Request[] {
    const sender = this.#senders.find((each) => each.client === client) as Sender;
    const session = this.#nowMs * 1_000 + this.machine.instance;
    Object.assign(sender, { session, sequence: 0 });
    return requests.map((commands) => request({ client, session, sequence: ++sender.sequence, commands }));
  }

  #learn(replies: readonly OrderedReply[]): void {
    for (const { request: sent, status, result } of replies) {
      if (sent.kind !== "ordered") continue;
      for (const each of result && status === "OK" ? resultsIn(result) : []) {
        if (each.type === "leaseGranted" || each.type === "leaseShared") this.leases.push(each.id);
      }
      // A client whose session has ended usually begins a new one.
      const sender = this.#senders.find(({ client }) => client === sent.client);
      if (sender && status !== "OK" && this.#random.chance(0.5)) {
        Object.assign(sender, { session: this.#nowMs * 1_000 + this.#random.below(1_000), sequence: 0 });
      }
    }
  }

  #line(bytes: Uint8Array): string {
    const { replies, changes } = this.last;
    const { executor, entries, instance } = this.machine;
    const wake = executor.wakeMs === null ? "-" : `${executor.wakeMs - this.#nowMs}`;
    const changed = changes.map(({ name, value }) => `${name}=${value && latin1(value)}`).sort();
    const digests = [[latin1(bytes)], textsOf(replies), changed, [`${this.#sum}`]].map((parts) =>
      shortDigest(parts, 6),
    );
    return [instance, ...digests, this.revision, entries.size, wake, kindsOf(replies)].join(" ").trimEnd();
  }
}

function digestOf(name: string, value: Uint8Array | null): bigint {
  return value === null ? 0n : BigInt(`0x${shortDigest([name, latin1(value)])}`);
}

export const resultsIn = (results: Uint8Array): readonly StoreResult[] => decodeResults(results).map(decodeStoreResult);

/** How often each kind of result and refusal occurs. */
function kindsOf(replies: readonly OrderedReply[]): string {
  const counts = new Map<string, number>();
  const count = (kind: string) => counts.set(kind, (counts.get(kind) ?? 0) + 1);
  for (const { request: sent, status, result } of replies) {
    if (status !== "OK" || !result || sent.kind !== "ordered") count(status === "OK" ? sent.kind : status);
    else for (const each of resultsIn(result)) count(each.type === "refused" ? each.code : each.type);
  }
  return [...counts].map(([kind, times]) => (times === 1 ? kind : `${kind}*${times}`)).join(",");
}
