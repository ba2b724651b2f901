/** The key-value service: wires up the parts in store/, and dispatches each command to its row in store/commands.ts. */

import { bytesOf, type Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, Malformed } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { LastEntry } from "../../protocol/base/memo.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { OFFER_PREFIX } from "../../protocol/governance/rules.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";
import { NO_COMMAND } from "../../protocol/store/commands.ts";
import { isOneKey, type KeyRange, rangeOfKey, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import {
  CLIENT_LIST_ADVICE,
  changeText,
  forbiddenText,
  missingRightText,
  OBJECTIONS,
} from "../../protocol/store/refusal-messages.ts";
import { STORE_WRITER } from "../../protocol/store/stamp.ts";
import {
  decodeStoreCommand,
  encodeStoreResult,
  levelOfCommand,
  type StoreCommand,
} from "../../protocol/store/store-commands.ts";
import type {
  AccessRules,
  CommandCounter,
  ExecutionContext,
  OrderedBatch,
  Resource,
  Service,
  ServiceFactory,
  ServiceState,
} from "./contract.ts";
import type { PartyClients, SharedStore } from "./rights/party-contract.ts";
import { handedOut, isLatin1 } from "./service-space.ts";
import { type Rehearsal, StoreCounter } from "./store/command-counter.ts";
import { accessOf, type Outcome, type Parts, rowOf } from "./store/commands.ts";
import type { ChangeListener, ServiceIndex, StoreHistory, Version } from "./store/contract.ts";
import { Guard } from "./store/guard.ts";
import { KeyCommands } from "./store/key-commands.ts";
import { KvStore } from "./store/kv-store.ts";
import { LeasedStore } from "./store/leased-store.ts";
import { Leases } from "./store/leases.ts";
import { PartyCommands } from "./store/party-commands.ts";
import { isPlain, PlainCommands } from "./store/plain-commands.ts";
import { answered, REQUEST_FULL, Refusal, refused } from "./store/refusal.ts";
import { countDecodable } from "./store/request-size.ts";
import { WorkMeter } from "./store/work.ts";
import type { ChangedBy, RequestBounds, ServiceSpaceUse } from "./store-extension.ts";
import { ValueCache } from "./value-cache.ts";

/** Default size of the cache of encoded answers to `get`. */
const ANSWERS_BYTES_MAX = 32 * 1024 * 1024;

const SHORT_MESSAGE_LENGTH = 160;

const MALFORMED = new Uint8Array(encodeStoreResult(NO_COMMAND));
const NOT_PERMITTED = new Uint8Array(
  encodeStoreResult(refused("NOT_PERMITTED", `this client has no right to these keys; ${CLIENT_LIST_ADVICE}`)),
);

/** Null unless the bytes are a command of any level. */
function commandIn(bytes: Uint8Array): StoreCommand | null {
  const command = decoded(() => decodeStoreCommand(bytes));
  return isRejection(command) ? null : command;
}

/**
 * Maps the key of an ownership transfer offer to the offered key, because writing the offer requires write access to
 * that key.
 */
function offeredIn(range: KeyRange): KeyRange {
  const isOffer = range.from.startsWith(OFFER_PREFIX) && isOneKey(range);
  return isOffer ? rangeOfKey(range.from.slice(OFFER_PREFIX.length)) : range;
}

/** Truncates a long refusal message, so that it fits into a reply that is already full. */
function shortened(outcome: Outcome): Outcome {
  if (ArrayBuffer.isView(outcome) || outcome.type !== "refused" || outcome.message.length <= SHORT_MESSAGE_LENGTH)
    return outcome;
  return { ...outcome, message: outcome.message.replace(/[^ -~]/g, "?").slice(0, SHORT_MESSAGE_LENGTH) };
}

function isBusy(outcome: Outcome): boolean {
  return !ArrayBuffer.isView(outcome) && outcome.type === "refused" && outcome.code === "BUSY";
}

function encoded(outcome: Outcome): Uint8Array {
  return ArrayBuffer.isView(outcome) ? outcome : encodeStoreResult(outcome);
}

/**
 * The key-value service, which `kvService` creates. A service that wraps it must forward every call, including
 * `beginBatch` and `endBatch`.
 */
export class KvService implements Service {
  /** Null means level 0. */
  #levelSource: (() => number) | null;
  readonly #level = (): number => this.#levelSource?.() ?? 0;
  readonly #state: ServiceState;
  readonly #store: KvStore;
  readonly #leases: Leases;
  readonly #meter: WorkMeter;
  readonly #counter: StoreCounter;
  readonly #guard: Guard;
  readonly #parts: Parts;
  #leasesIndexed = false;
  #queryChangedBy: ChangedBy | undefined;
  #batch: Pick<OrderedBatch, "instance" | "timestampMs"> = { instance: 0, timestampMs: 0 };
  /** The last command whose rights were checked, cached because it is usually executed next. */
  readonly #checked = new LastEntry<Uint8Array, StoreCommand | null>();

  /**
   * Without `level`, the service follows the cluster's level if a replica runs it directly. Inside another service, or
   * on your own state, it has neither history nor leases, and needs only `load`, `execute` and `query`.
   */
  constructor(state: ServiceState, level?: () => number) {
    this.#state = state;
    this.#levelSource = level ?? null;
    const answers = new ValueCache({ read: () => state.cacheBytesMax ?? ANSWERS_BYTES_MAX, newest: () => 0 });
    this.#store = new KvStore({
      state,
      level: this.#level,
      written: (key) => answers.delete(key),
      protectsHistory: () => this.#guard.protectsHistory,
      shortensHistory: () => this.#guard.shortensHistory,
    });
    const { usage } = this.#store;
    this.#meter = new WorkMeter(this.#level, (client) => this.#guard.directory.accountOf(client));
    const leaseOwnerOf = (id: string): Digest | null => this.#leases.ownerOf(id);
    this.#guard = new Guard({ store: this.#store, level: this.#level, meter: this.#meter, leaseOwnerOf });
    usage.successors = () => this.#guard.policy.successors;
    usage.countsInherited = () => this.#guard.chargesLeftovers;
    const leased = new LeasedStore(
      this.#store,
      (writes) => {
        this.#leases.checkQueues(writes);
        this.#guard.check(writes);
      },
      (key, commit) => {
        this.#store.stampWith(this.#batch.timestampMs, this.#store.authorOf(key)?.writer ?? STORE_WRITER);
        commit();
        this.#store.stampWith(this.#batch.timestampMs, STORE_WRITER);
      },
    );
    const count = usage.countLease.bind(usage);
    this.#leases = new Leases(this.#store.named, leased, this.#level, { access: this.#guard, count });
    this.#parts = {
      store: this.#store,
      plain: new PlainCommands(leased, answers, this.#level),
      keys: new KeyCommands({
        store: leased,
        history: this.#store,
        leases: this.#leases,
        level: this.#level,
        hides: (key) => this.#guard.hides(key),
      }),
      leases: this.#leases,
      guard: this.#guard,
      parties: new PartyCommands(this.#guard, usage),
      meter: this.#meter,
      level: this.#level,
    };
    this.#counter = new StoreCounter({
      meter: this.#meter,
      level: this.#level,
      execute: KvService.prototype.execute,
      rehearse: (bytes, context) => this.#rehearse(bytes, context),
    });
    state.adopt?.(this.#counter, new.target === KvService ? this : undefined);
  }

  followLevel(level: () => number): void {
    // Stay at level 0 if a subclass overrides `beginBatch` or `endBatch`, because later levels depend on them.
    const { beginBatch, endBatch } = KvService.prototype;
    if (this.beginBatch === beginBatch && this.endBatch === endBatch) this.#levelSource ??= level;
  }

  /** @internal */
  joinParties(clients: PartyClients): SharedStore {
    const { guard, parties, store, level } = this.#parts;
    guard.directory = clients;
    store.usage.directory = clients;
    parties.clients = clients;
    return {
      get sharedPrefixes() {
        return guard.policy.sharedPrefixes;
      },
      get takesJointWrites() {
        return level() >= SINCE.rules;
      },
      renamed: (client) => store.usage.regroup(client),
      report: () => parties.report(),
      succession: () => parties.succession(),
      quotaOf: (party) => guard.quotaOf(party),
    };
  }

  readonly accessRules: AccessRules = {
    access: (bytes) => {
      this.#checked.clear();
      const command = this.#atLevel(this.#checked.recall(bytes, commandIn));
      const access = command && accessOf(command, this.#level());
      if (!access || !this.#guard.policy.isActive) return access;
      return { reads: access.reads, writes: access.writes.map(offeredIn) };
    },
    notPermitted: NOT_PERMITTED,
    explain: (client, missing) => {
      if (this.#level() < SINCE.namedRefusals) return NOT_PERMITTED;
      const shown = shownName(this.#guard.directory.nameOf(client), bytesOf(client));
      // No grant would help there.
      const isJudged = missing.right === "write" && this.#level() >= SINCE.jointRefusals;
      const rule = isJudged ? this.#guard.policy.finder.of(missing.from) : null;
      const text =
        rule?.kind === "joint"
          ? forbiddenText(shown, `${changeText("write", missing.from, rule)}: ${OBJECTIONS.joint}`)
          : missingRightText(shown, missing);
      return encodeStoreResult(refused("NOT_PERMITTED", text));
    },
  };

  /** @internal */
  readonly requestBounds: RequestBounds = {
    countDecodable,
    deferred: new Uint8Array(encodeStoreResult(REQUEST_FULL)),
    begin: () => this.#meter.beginRequest(),
    end: () => this.#meter.endRequest(),
    defers: (bytes) => !this.#meter.takesCommand(bytes, isPlain),
    work: () => (this.#level() >= SINCE.requestBounds ? this.#meter.work : null),
  };

  /** @internal */
  get commandCounter(): CommandCounter {
    return this.#counter;
  }

  get revision(): number {
    return this.#store.revision;
  }

  /** The number of keys in the store. */
  get size(): number {
    return this.#store.size;
  }

  /** The number of keys that have a lease. */
  get leasedKeys(): number {
    return this.#store.leasedKeys;
  }

  /** Every key with this prefix (latin1) and its newest version, in key order. */
  newestVersions(prefix = ""): Iterable<readonly [key: string, version: Version]> {
    return this.#store.scan({ ...rangeOfPrefix(prefix), reverse: false });
  }

  /** Loads one stored entry. @throws Malformed if the stored bytes are not an entry of this service */
  load(key: string, value: Uint8Array): void {
    if (!isLatin1(key)) throw new Malformed("STORED_KEY");
    this.#guard.entryLoaded();
    this.#store.load(key, value);
  }

  /** Loads an entry of the name spaces in `ServiceState.named`. @throws Malformed */
  loadNamed(name: string, value: Uint8Array): void {
    this.#guard.entryLoaded();
    this.#store.loadNamed(name, value);
    if (Leases.owns(name)) this.#leases.load(name, value);
  }

  /** @internal */
  buildKeyTrees(): void {
    this.#store.finishLoad();
  }

  listen(listener: ChangeListener): void {
    this.#store.listener = listener;
  }

  /** Undefined at a level that saves no index, and if a subclass or a listener expects to see every stored entry. */
  get savedIndex(): ServiceIndex | undefined {
    const { load, loadNamed, listen } = KvService.prototype;
    if (this.load !== load || this.loadNamed !== loadNamed || this.listen !== listen) return undefined;
    const { listener } = this.#store;
    if (listener && !listener.missed) return undefined;
    return this.#level() < SINCE.savedIndex ? undefined : this.#store.saved;
  }

  retain(retention: Retention): void {
    this.#store.retain(retention);
  }

  /** The changes that clients can watch; undefined at a level without history. */
  get history(): StoreHistory | undefined {
    return this.#level() < SINCE.store ? undefined : this.#store;
  }

  get wakeMs(): number | null {
    if (this.#level() < SINCE.store) return null;
    this.#indexLeases();
    const leasesMs = this.#leases.wakeMs;
    const storeMs = this.#store.wakeMs;
    return leasesMs === null || storeMs === null ? (leasesMs ?? storeMs) : Math.min(leasesMs, storeMs);
  }

  beginBatch(batch: OrderedBatch): void {
    const { instance, timestampMs } = batch;
    this.#store.requireWhole();
    this.#batch = { instance, timestampMs };
    // At any level, a service around this one may report `executionCost` for a command that it has kept to itself.
    this.#meter.beginCommand();
    if (this.#level() < SINCE.store) return;
    this.#indexLeases();
    this.#store.beginBatch(timestampMs);
    this.#meter.beginBatch();
    this.#leases.beginBatch(batch);
  }

  endBatch(): void {
    this.#store.stampWith(this.#batch.timestampMs, STORE_WRITER);
    // Expire leases before ending the store's batch, because expiry deletes keys.
    if (this.#level() >= SINCE.store) this.#leases.endBatch();
    this.#store.endBatch(this.#batch);
  }

  execute(bytes: Uint8Array, context: ExecutionContext): Uint8Array {
    const command = this.#decode(bytes);
    this.#meter.beginCommand(this.#counter.useOf(bytes, command));
    if (command === null) return MALFORMED;
    const outcome = this.#run(command, context);
    return this.#resultOf(context.replyFull && this.#level() >= SINCE.rules ? shortened(outcome) : outcome);
  }

  #resultOf(outcome: Outcome): Uint8Array {
    return handedOut(this.#state, encoded(outcome));
  }

  #rehearse(bytes: Uint8Array, context: ExecutionContext): Rehearsal {
    // `#run` does this too, but a service around the store may call that on some replicas only.
    this.#leases.beginCommand(context.client);
    this.#meter.beginCommand("rehearsal");
    const command = this.#decode(bytes);
    const outcome = command && rowOf(command).countsWork ? this.#run(command, context) : null;
    return { type: command?.type ?? null, busy: outcome && isBusy(outcome) ? encoded(outcome) : null };
  }

  #run(command: StoreCommand, context: ExecutionContext): Outcome {
    this.#store.stampWith(context.timestampMs, context.client);
    this.#guard.beginCommand(context);
    this.#leases.beginCommand(context.client);
    return answered(() => rowOf(command).execute(this.#parts, command, context));
  }

  /** Ends these clients' leases that have no keys attached. */
  onClientsRevoked(clients: ReadonlySet<Digest>): void {
    if (this.#level() >= SINCE.revocationEndsLeases) this.#leases.endEmpty(clients);
  }

  query(bytes: Uint8Array): Uint8Array | null {
    const command = this.#decode(bytes);
    this.#meter.beginCommand();
    this.#queryChangedBy = undefined;
    if (command === null) return MALFORMED;
    const row = rowOf(command);
    this.#queryChangedBy = row.changedBy?.(this.#parts, command);
    // Not `answered`, which would allocate a closure for each get.
    try {
      const outcome = row.query?.(this.#parts, command);
      return outcome ? this.#resultOf(outcome) : null;
    } catch (error) {
      if (error instanceof Refusal) return this.#resultOf(error.result);
      throw error;
    }
  }

  /**
   * Whether the command could use more of the resource. A new value for an existing key needs disk space, but no
   * memory.
   */
  grows(bytes: Uint8Array, resource: Resource = "disk"): boolean {
    const command = this.#decode(bytes);
    if (command === null) return false;
    return rowOf(command).grows(this.#parts, command, resource);
  }

  get queryCost(): number {
    return this.#meter.cost;
  }

  /** @internal */
  get queryChangedBy(): ChangedBy | undefined {
    return this.#queryChangedBy;
  }

  get executionCost(): number {
    return this.#meter.cost;
  }

  get space(): ServiceSpaceUse {
    return this.#store.space;
  }

  get heldBytes(): number {
    return this.#store.heldBytes + this.#leases.heldBytes;
  }

  #decode(bytes: Uint8Array): StoreCommand | null {
    if (this.#checked.isEmpty) return this.#atLevel(commandIn(bytes));
    const command = this.#checked.recall(bytes, commandIn);
    // The caller may reuse its buffer from now on.
    this.#checked.clear();
    return this.#atLevel(command);
  }

  #atLevel(command: StoreCommand | null): StoreCommand | null {
    return command === null || levelOfCommand(command) > this.#level() ? null : command;
  }

  /** Runs once, after all entries are loaded. */
  #indexLeases(): void {
    if (this.#leasesIndexed) return;
    this.#leasesIndexed = true;
    if (this.#store.leasedKeys > 0) this.#leases.loaded();
  }
}

/** Creates the key-value service, which `kv-server` runs. */
export const kvService: ServiceFactory = (state, level) => new KvService(state, level);
