/**
 * The driver: one event loop that feeds inputs into the core and performs its effects in order. It reaches links,
 * gateway, storage and clock only through ports, so that the simulator runs the same code.
 *
 * In each turn the core gets the time and may propose. Then messages are flushed, one decided batch is executed and
 * answered, and messages are flushed again. So the next proposal leaves before the last decided batch executes.
 *
 * Intake, execution, archive, view transition and shutdown call the driver directly, each through an interface of its own.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { assertNever, isRejection, QuorateError, type Rejection } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { CollectorHint } from "../../protocol/gateway/capabilities.ts";
import { isChartered } from "../../protocol/governance/charter.ts";
import { isFor } from "../../protocol/ordering/message-routes.ts";
import type { Message, MessageOf } from "../../protocol/ordering/messages.ts";
import { leaderOf, memberOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import type { StateSnapshot } from "../../storage/base/contract.ts";
import { Archive } from "../archive/archive.ts";
import { resultCosts } from "../consensus/queue/debts.ts";
import { RequestQueue } from "../consensus/queue/request-queue.ts";
import type { Authenticate, CoreRecord, Effect, Input, Ticket } from "../consensus/state/contract.ts";
import { Audience } from "../membership/audience.ts";
import { ViewTransition } from "../membership/view-transition.ts";
import type { ClientConnection, Gateway, Links } from "../network/base/contract.ts";
import { Notary } from "../proofs/notary.ts";
import type { Trees } from "../proofs/trees.ts";
import { Authenticity } from "../requests/authenticity.ts";
import { Intake } from "../requests/intake.ts";
import { Space } from "../requests/space.ts";
import type { SnapshotSource } from "../snapshot/access.ts";
import type { Ending, ReplicaParts } from "./contract.ts";
import { Core } from "./core.ts";
import { CrashProbe } from "./crash-probe.ts";
import { type Executed, Execution } from "./execution.ts";
import { followFounding } from "./founding.ts";
import { possibleOnFullDisk } from "./full-disk.ts";
import { StepRecorder } from "./instance-steps.ts";
import { RecentInputs } from "./recent-inputs.ts";
import { Shutdown } from "./shutdown.ts";
import { SpaceReporter } from "./space-reporter.ts";
import { advancesRound, isVote } from "./voting-round.ts";
import { WakeUp } from "./wake-up.ts";

/** Maximum age, in instances, of the state root that a joining replica reports (READY). If it is older, a new one is computed first. */
const PROVEN_STATE_AGE = 10_000;

export class Driver {
  readonly core: Core;
  readonly authenticity: Authenticity;
  readonly intake: Intake;
  readonly notary: Notary;
  readonly archive: Archive;
  readonly audience: Audience;
  readonly space: Space;
  readonly wakeUp: WakeUp;
  readonly steps: StepRecorder;
  readonly trees: Trees;
  readonly #parts: ReplicaParts;
  readonly #execution: Execution;
  readonly #viewTransition: ViewTransition;
  readonly #spaceReporter: SpaceReporter;
  /** No read is answered while there is one, so that no client sees a lower level. */
  readonly #foundingUpgrade: ReturnType<typeof followFounding>;
  readonly #shutdown: Shutdown;
  readonly #crashProbe: CrashProbe;
  /**
   * Reads wait until this instance is executed: the newest journaled at startup, or the one after which a fetched state is known
   * to be correct.
   */
  readonly #readsFrom: number;
  #links: Links | null = null;
  #gateway: Gateway | null = null;
  #turnDue = false;
  /** True if the core has the current time and a turn is already scheduled. */
  #timeKnown = false;
  #told = { regency: -1, collects: false, direct: false, full: false };
  /** The encryption requirements last applied to the links and the gateway. */
  #encrypts = { links: false, clients: false };
  readonly #recent = new RecentInputs();

  constructor(parts: ReplicaParts) {
    this.#parts = parts;
    this.#shutdown = new Shutdown(parts, this);
    const { crypto, cluster, self, identity, views, start, executor, hooks } = parts;
    this.#readsFrom = Math.max(start.newest?.instance ?? 0, parts.settledFrom);
    this.#foundingUpgrade = followFounding(parts.foundingUpgrades, executor);
    this.space = new Space(parts);
    this.wakeUp = new WakeUp(parts.clock, () => this.schedule());
    this.authenticity = new Authenticity({ crypto, cluster, self, identity, known: executor.grants });
    // A statement also needs valid signatures of the administrators. Otherwise a client could fill batches with invalid signatures that
    // every replica has to verify.
    const authenticate: Authenticate = hooks.authenticating((request, envelope) =>
      request.kind === "administer" && !executor.proven(request)
        ? "unproven"
        : this.authenticity.authenticate(request, envelope),
    );
    const signer = crypto.signer(identity.signSeed);
    this.audience = new Audience({ ...parts, signer }, () => this.#links);
    const refused = (peer: ReplicaId): void => this.input({ type: "refused", peer });
    this.#crashProbe = new CrashProbe({ view: cluster.view, clock: parts.clock, links: () => this.#links, refused });
    this.core = new Core(
      {
        view: cluster.view,
        self,
        crypto,
        signer,
        authenticate,
        settled: (request) => executor.settled(request),
        options: parts.options,
        firstInstance: views.chain.firstInstanceOf(cluster.view.id),
        viewAt: (instance) => views.chain.at(instance),
        cautiousUntilUs: parts.cautiousUntilUs,
        levelNewest: executor.levelNewest,
        level: () => executor.level,
        wakeMs: () => executor.wakeMs,
        wantsFirstBatch: isChartered(cluster),
        executedMs: () => executor.applied.timestampMs,
        foundingUpgrade: this.#foundingUpgrade,
        links: () => this.#links,
      },
      start,
      new RequestQueue({ of: (client) => executor.accountOf(client), version: () => executor.grants.changes }),
    );
    this.steps = new StepRecorder({
      self,
      nowUs: () => parts.clock.nowUs(),
      regency: () => this.core.regency,
      leader: (regency, instance) => leaderOf(cluster.view, regency, instance),
      lastDecided: start.lastDecided.instance,
    });
    this.trees = parts.trees;
    this.trees.start({ guard: (work) => this.guard(work), ...parts });
    this.#execution = new Execution(parts, this);
    this.archive = new Archive({ ...parts, signer }, this);
    this.#viewTransition = new ViewTransition(parts, this);
    this.notary = new Notary({ ...parts, signer, heads: parts.trees }, this);
    this.#spaceReporter = new SpaceReporter({ ...parts, signer }, this);
    this.intake = new Intake(parts, this);
  }

  /** Connects the replica to the network, and resends earlier messages. */
  run(links: Links, gateway: Gateway): void {
    // Messages that arrived while the gateway opened may already have ended the replica.
    if (this.halted) return;
    this.#links = links;
    this.#gateway = gateway;
    this.#requireEncryption();
    for (const peer of links.connected()) this.onConnected(peer);
    this.archive.start();
    this.#viewTransition.follow();
    this.schedule();
  }

  // ---- replica status

  get executedInstance(): number {
    return this.#parts.executor.applied.instance;
  }

  /** The newest instance that the journal or the state contained at startup. */
  get newestAtStart(): number {
    const { newest, lastDecided } = this.#parts.start;
    return Math.max(newest?.instance ?? 0, lastDecided.instance);
  }

  get snapshotSource(): SnapshotSource {
    return this.archive.source(() => this.core.offerFacts);
  }

  /** Returns the newest state root. If it is too old or missing, starts a checkpoint for a later call to return. */
  requestProvenState(): { readonly instance: number; readonly root: Digest } | null {
    return this.archive.requestRoot(Math.max(1, this.executedInstance - PROVEN_STATE_AGE));
  }

  get heldBytes(): number {
    return this.#parts.executor.heldBytes + this.trees.heldBytes;
  }

  get executionBacklog(): number {
    return this.#execution.backlog;
  }

  get member(): boolean {
    return memberOf(this.#parts.cluster.view, this.#parts.self) !== undefined;
  }

  get halted(): boolean {
    return this.#shutdown.halted;
  }

  get draining(): boolean {
    return this.#shutdown.draining;
  }

  /** True once the journal found at startup is executed, and any fetched state is known to be correct (settled.ts). */
  get recovered(): boolean {
    return this.executedInstance >= this.#readsFrom;
  }

  /**
   * No unordered read is answered while the state may be older than one that clients have seen (protocol section 3).
   */
  get answersReads(): boolean {
    // On a full disk the replica does not catch up, so its state may be hours old.
    if (this.space.diskFull && this.core.behind) return false;
    if (this.#foundingUpgrade()) return false;
    return this.recovered && this.core.current && !this.core.ending;
  }

  /** Local reads need no peers, so a lone survivor can answer them. A replica that has executed nothing refuses them. */
  get answersLocalReads(): boolean {
    const least = Math.max(1, this.#parts.settledFrom);
    return this.executedInstance >= least && !this.#foundingUpgrade() && !this.core.ending && !this.core.behind;
  }

  /** Grants expire by agreed time, which does not advance while nothing is ordered. So this check uses the local clock, too. */
  admits(client: Digest): boolean {
    return this.#parts.executor.permits(client, this.core.time.nowMs);
  }

  /** The hint that tells clients whether to send requests only to the leader. */
  get collector(): CollectorHint {
    const { id: view, faultModel, rotation } = this.#parts.cluster.view;
    const { regency, leads, behind, queue } = this.core;
    const able = this.recovered && !behind && !this.draining && !this.space.diskFull && rotation === 0;
    // If the leader is in cautious mode or its queue is nearly full, clients must send their requests to the other replicas as well.
    const collects = leads && able && !queue.cautious && !this.intake.floods.crowded && faultModel !== "malicious";
    return { view, regency, collects, direct: collects && this.core.wantsDirect, full: this.space.refusesSome };
  }

  place(): { readonly view: number; readonly regency: number } {
    return { view: this.#parts.cluster.view.id, regency: this.core.regency };
  }

  get clientsMustEncrypt(): boolean {
    return this.#parts.executor.clientsMustEncrypt;
  }

  /** Closes unencrypted connections as soon as the executed state forbids them (section 2, "Encryption"). */
  #requireEncryption(): void {
    if (this.#links === null) return;
    const links = this.#parts.executor.level >= SINCE.encryption;
    const clients = this.clientsMustEncrypt;
    if (links && !this.#encrypts.links) this.#links.requireEncryption();
    if (clients && !this.#encrypts.clients) this.#gateway?.requireEncryption();
    this.#encrypts = { links, clients };
  }

  // ---- inputs

  /** `from` is authenticated. */
  onMessage(from: ReplicaId, decoded: Message | Rejection): void {
    if (isRejection(decoded)) {
      this.#parts.observer.fault("message", from, decoded.code);
      this.#links?.punish(from, decoded.code);
      return;
    }
    this.#viewTransition.receive(from, decoded);
    const message = this.audience.permitted(from, decoded);
    if (!message) return;
    if (isFor("core", message)) {
      this.steps.received(from, message);
      this.#crashProbe.received(from, message);
      this.input({ type: "message", from, message });
    } else if (isFor("replies", message)) this.#collect(from, message);
  }

  /** Collects another replica's MACs for the replies that the leader sends on behalf of all. */
  #collect(from: ReplicaId, { view, instance, macs }: MessageOf<"REPLY_MACS">): void {
    const { cluster } = this.#parts;
    if (view !== cluster.view.id || !memberOf(cluster.view, from)) return;
    this.guard(() => this.intake.replies.collector.add(from, instance, macs));
  }

  /** Both byte arrays are copied, so the caller may reuse them. */
  onRequest(connection: ClientConnection, envelope: Uint8Array, request: Uint8Array): void {
    this.guard(() => this.intake.receive(connection, envelope, request));
  }

  onClosed(connection: ClientConnection): void {
    this.authenticity.keyring.closed(connection);
    this.guard(() => this.intake.closed(connection));
  }

  onConnected(peer: ReplicaId): void {
    if (this.halted) return;
    this.audience.connected(peer);
    this.#crashProbe.connected(peer);
    this.input({ type: "connected", peer });
    this.archive.connected(peer);
  }

  /**
   * Feeds an input to the core, deferring execution to the next turn. During a voting round, only flushes messages instead of
   * scheduling a turn.
   */
  input(input: Input): void {
    if (this.#shutdown.closing) return;
    this.guard(() => {
      // Refresh the core's time, which is stale after an idle period.
      const timed = !this.#timeKnown && this.#giveTime("time");
      if (this.#step(input) || timed || !(isVote(input) || input.type === "progress")) {
        if (advancesRound(input) && this.core.voting && !this.#execution.due) this.#links?.flush();
        else this.schedule();
      }
      this.#timeKnown = this.#turnDue;
    });
  }

  /** Runs `work` unless halted. An exception, from a bug or from damaged data, halts the replica. */
  guard(work: () => void): void {
    if (this.halted) return;
    try {
      work();
    } catch (error) {
      this.#parts.logger.error({ inputs: this.#recent.list() }, "last inputs before the failure");
      this.halt(error);
    }
  }

  /** Requests a turn, after the inputs that are already waiting. */
  schedule(): void {
    if (this.#turnDue || this.halted) return;
    this.#turnDue = true;
    this.#parts.clock.defer(this.#turn);
  }

  readonly #turn = (): void => {
    this.#turnDue = false;
    this.#timeKnown = false;
    this.guard(() => {
      this.#giveTime("tick");
      this.#links?.flush();
      this.#execute();
      this.#links?.flush();
      this.#spaceReporter.turn();
      this.intake.turn();
      this.#tellClients();
      this.#execution.write();
    });
    if (this.#execution.due) this.schedule();
  };

  /** Notifies clients when the leader hint (`collector`) has changed. */
  #tellClients(): void {
    const { regency, collects, direct, full } = this.collector;
    const told = this.#told;
    if (regency === told.regency && collects === told.collects && direct === told.direct && full === told.full) return;
    this.#told = { regency, collects, direct, full };
    this.#gateway?.collectorChanged?.();
  }

  #giveTime(type: "tick" | "time"): boolean {
    const { clock } = this.#parts;
    return this.#step({ type, nowUs: clock.nowUs(), wallMs: clock.wallMs() });
  }

  #step(input: Input): boolean {
    this.#recent.add(input);
    const effects = this.core.step(input);
    if (effects.length === 0) return false;
    for (const effect of effects) this.#perform(effect);
    return true;
  }

  // ---- effects

  #perform(effect: Effect): void {
    if (this.space.diskFull && !possibleOnFullDisk(effect)) return;
    switch (effect.type) {
      case "send":
        if (effect.message.type === "FETCH_BATCH") this.#parts.observer.fetched("batch");
        if (effect.message.type === "FETCH_HISTORY") this.#parts.observer.fetched("history");
        this.audience.send(effect.to, effect.message);
        return;
      case "broadcast":
        this.steps.sent(effect.message);
        this.audience.broadcast(effect.message);
        return;
      case "throttle":
        this.#links?.throttle?.(effect.peer, effect.bytes);
        return;
      case "journal":
        this.#journal(effect.ticket, effect.records);
        return;
      case "verify": {
        const since = this.#parts.clock.nowUs();
        this.#parts.verifier(effect.checks, (valid) => {
          this.#observe("verify", since);
          this.input({ type: "verified", ticket: effect.ticket, valid });
        });
        return;
      }
      case "decide":
        this.steps.decided(effect.decision);
        this.#execution.decided(effect.decision);
        return;
      case "durable":
        this.#execution.durable(effect.instance);
        return;
      case "serveHistory":
        this.archive.log.history(effect.to, effect.from, effect.upTo);
        return;
      case "serveBatch":
        this.archive.log.batch(effect.to, effect.instance, effect.digest);
        return;
      case "offer":
        this.archive.stillFetches(effect.to);
        this.audience.send(effect.to, this.archive.offer(effect.facts, effect.rootsFrom));
        return;
      case "serveImage":
        this.archive.serve(effect.to, effect.message);
        return;
      case "root":
        this.archive.root(effect.from, effect.message);
        return;
      case "transfer":
        this.leave({ type: "transfer", reason: effect.reason });
        return;
      case "compareHistory": {
        const { member, instance, digest: theirs } = effect;
        this.archive.log.digestAt(instance, (ours) => this.input({ type: "compared", member, instance, theirs, ours }));
        return;
      }
      case "otherHistory": {
        const { instance, replicas } = effect;
        this.leave({ type: "otherHistory", found: { instance, replicas } });
        return;
      }
      case "forgotten":
        this.#parts.rolledBack();
        return;
      case "remembered":
        this.#parts.remembered();
        return;
      case "levelUnknown":
        this.halt(effect.error);
        return;
      case "viewLink":
        this.#viewTransition.adopt(effect.link);
        return;
      case "probe":
        this.#crashProbe.check(effect.peer);
        return;
      case "suspect":
        this.#parts.observer.suspected(effect.leader, effect.reason);
        return;
      case "regency":
        this.#parts.observer.regencyInstalled(effect.regency, effect.leader);
        return;
      case "move":
        this.#parts.observer.moveOrdered(effect.leader, effect.hindrance);
        return;
      case "mustSign":
        this.authenticity.demandSignatures(effect.client);
        return;
      case "misbehaved":
        this.#parts.observer.fault("message", effect.replica, effect.code);
        return;
      case "equivocated":
        this.#parts.observer.equivocated(effect.equivocation);
        return;
      case "wake":
        this.wakeUp.by(effect.atUs);
        return;
      case "stopping":
        this.#links?.flush();
        this.#shutdown.coreStopped(effect.messages);
        return;
      default:
        assertNever(effect);
    }
  }

  #observe(phase: "journal" | "verify", sinceUs: number): void {
    this.#parts.observer.phase(phase, (this.#parts.clock.nowUs() - sinceUs) / 1_000_000);
  }

  #journal(ticket: Ticket, records: readonly CoreRecord[]): void {
    const since = this.#parts.clock.nowUs();
    this.#parts.storage.journal.append(records).then(
      () => {
        this.#observe("journal", since);
        this.input({ type: "journaled", ticket });
      },
      (error: unknown) => this.failed(error),
    );
  }

  /** Handles a failed write by halting, unless the disk is full. Then the replica keeps serving reads, so that they still get a quorum. */
  failed(error: unknown): void {
    if (this.space.diskFull) return;
    const full = error instanceof QuorateError && error.code === "STORAGE_FULL";
    if (!full || this.halted || this.draining) {
      this.halt(error);
      return;
    }
    this.space.diskFull = true;
    this.archive.close();
    this.#parts.diskFull(error);
  }

  /** The disk has space again. The host restarts the replica as after a crash. */
  leaveFullDisk(): void {
    if (this.space.diskFull) this.#shutdown.finish({ type: "space" });
  }

  // ---- execution

  /** Executes the next durable batch, and replies. */
  #execute(): void {
    const executed = this.#execution.next();
    if (!executed) return;
    const { batch, replies, tookUs, raised } = executed;
    const { instance, timestampMs, requests } = batch;
    this.steps.executed(instance);
    this.intake.replies.note(replies, this.#gateway);
    if (instance > this.#parts.settledFrom) this.#reply(executed);
    this.#requireEncryption();
    if (!this.#execution.aheadOfLinks && !this.space.diskFull)
      this.archive.executed(instance, { requests: requests.length, raised });
    this.intake.executed(requests, this.core.queue.accounts.of);
    const { work, pausesMs, revoked, move } = this.#parts.executor;
    this.intake.revocations.executed(revoked);
    this.#parts.heap?.executed(this, this.heldBytes);
    const costs = resultCosts(replies, instance, work);
    this.#step({ type: "executed", instance, tookUs, timestampMs, costs, pausesMs: pausesMs ?? undefined });
    if (move !== null) this.#step({ type: "move", instance, leader: move });
    this.#viewTransition.leaveIfOver();
  }

  /** If the leader replies on behalf of all replicas, this replica sends only its MACs, to the leader. */
  #reply({ batch: { instance }, replies, envelopes }: Executed): void {
    const { leader, regency } = this.core;
    const macs = this.intake.replies.executed({ instance, replies, envelopes, leader }, this.#gateway);
    const { id: view } = this.#parts.cluster.view;
    if (macs) this.audience.send(leader, { type: "REPLY_MACS", view, regency, instance, macs });
  }

  cut(then: (snapshot: StateSnapshot) => void): boolean {
    return this.#execution.cut(then);
  }

  // ---- messages that do not come from the core; they are sent in the next turn

  send(to: ReplicaId, message: Message): void {
    this.audience.send(to, message);
    this.schedule();
  }

  broadcast(message: Message): void {
    this.audience.broadcast(message);
    this.schedule();
  }

  queuedBytes(to: ReplicaId): number {
    return this.#links?.queuedBytes(to) ?? 0;
  }

  // ---- shutdown (shutdown.ts)

  get ended(): Promise<Ending> {
    return this.#shutdown.ended;
  }

  stop(drainMs: number): Promise<void> {
    return this.#shutdown.stop(drainMs);
  }

  leave(ending: Ending): void {
    this.#shutdown.leave(ending);
  }

  halt(error: unknown): void {
    this.#shutdown.halt(error);
  }

  /**
   * Executes the durable batches. Writes the view links before the state, so that the next start can prove its view.
   */
  async save(): Promise<void> {
    while (this.#execution.due) this.#execute();
    this.archive.close();
    await this.#parts.views.store(this.#parts.storage.state);
    await this.#execution.finish();
  }

  close(): void {
    this.archive.close();
    this.wakeUp.cancel();
    this.#crashProbe.close();
    this.trees.stop();
    this.#viewTransition.close();
  }
}
