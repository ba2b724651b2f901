/** Proposals for one administrator, or for a client that may read everything (protocol section 11). */

import { withAnySignal } from "../client/base/cancelling.ts";
import type { ClientList } from "../client/base/client-rights.ts";
import type { CallOptions } from "../client/base/kv-types.ts";
import { CALL, checkOptions } from "../client/base/options.ts";
import { ownCopy } from "../client/base/own-copy.ts";
import { timeText } from "../client/base/text.ts";
import type { Session, WaitOptions } from "../client/session/session.ts";
import { hex, utf8 } from "../protocol/base/bytes.ts";
import { QuorateError } from "../protocol/base/errors.ts";
import { withOptionalJson } from "../protocol/base/json-form.ts";
import { SINCE } from "../protocol/base/levels.ts";
import type { Identity } from "../protocol/crypto/identity.ts";
import { type Ballot, type Caster, castApproval, castRejection } from "../protocol/governance/ballot.ts";
import { isChartered } from "../protocol/governance/charter.ts";
import {
  excessOf,
  PROPOSAL_STEPS_MAX,
  PROPOSAL_VALID_MS,
  PROPOSAL_VALID_MS_MAX,
  type Proposal,
  type Step,
} from "../protocol/governance/proposal.ts";
import { type KnownAddresses, reachedView } from "../protocol/membership/address-list.ts";
import type { View } from "../protocol/ordering/view.ts";
import { BallotBox } from "./ballots/ballot-box.ts";
import { closed, Finisher, type FinishParts } from "./ballots/finish.ts";
import { isOpen } from "./ballots/progress.ts";
import {
  approvalBy,
  castIn,
  proposalFileOf,
  proposalFileText,
  readProposalFile,
  requireSeat,
} from "./ballots/proposal-file.ts";
import type {
  ApproveOptions,
  FinishOptions,
  ImportOptions,
  PostOptions,
  ProposalInfo,
  ProposeOptions,
} from "./ballots/proposal-info.ts";
import { Survey, type SurveyedContext } from "./ballots/survey.ts";
import { idPrefix, Tallies, type Tally } from "./ballots/tally.ts";
import { APPROVE, checkChange, FINISH, IMPORT, LOG, PROPOSE } from "./governance-options.ts";
import { type ChangeLog, loggedChange } from "./logged-change.ts";
import { type AdminSession, type AdminSessionOptions, openAdminSession } from "./members/admin-session.ts";
import { type MemberProblem, MemberRequests } from "./members/member-requests.ts";
import { nextNumber, submitStatement } from "./members/statements.ts";
import { readUsageWarnings } from "./reads/read-present.ts";
import { GovernanceReads, type LogEntry, type LogOptions } from "./reads/reads.ts";
import type { Finding } from "./review/finding.ts";
import { type Review, requireApprovable, reviewOf } from "./review/review.ts";
import type { AdministratorKey } from "./signers/signer.ts";
import { type ProposedChange, stepsOf } from "./steps.ts";

const NOT_ASKED: MemberProblem = { problem: "was not asked", cause: "timeout" };
const TOO_MANY_CLIENTS =
  "; below level 7 each of the party's clients needs a separate step, so run kv view upgrade --propose first, or revoke some clients";
const OF_PARTIES = ["addParty", "replaceParty", "removeParty"];
const NO_CLIENTS: ClientList = { open: false, clients: [] };

interface Inspected {
  /** The steps that are not done. */
  readonly steps: readonly Step[];
  readonly names: ReadonlyMap<string, string>;
}

export interface GovernanceOptions extends AdminSessionOptions {
  readonly identity: Identity;
  /** The keys that vote; `identity` by default. */
  readonly voters?: readonly AdministratorKey[] | undefined;
  /** Extends the wait for each member in the check for absent ones. */
  readonly statusTimeoutMs?: number | undefined;
}

/**
 * A connection that uses one key, for changes that several administrators approve on their own machines.
 * `connectGovernance` opens it.
 *
 * `propose`, `approve` and `reject` need an administrator's key or a `signer`. For the other methods, the key of a
 * client that may read every key is enough. An `id` may be shortened to 4 digits, as long as only one proposal begins
 * with them. Every method can throw NOT_PERMITTED, QUORUM_UNAVAILABLE, ABORTED and CLOSED, and those with an `id`
 * INVALID_ARGUMENT.
 */
export class Governance implements AsyncDisposable {
  readonly #voters: readonly AdministratorKey[];
  readonly #timeoutMs: number;
  readonly #session: Session;
  readonly #members: MemberRequests;
  readonly #box: BallotBox;
  readonly #reads: GovernanceReads;
  readonly #parts: FinishParts;
  readonly #closing = new AbortController();

  private constructor(options: GovernanceOptions, { session, clock, timeoutMs }: AdminSession) {
    const { crypto, identity } = options;
    const { cluster } = session.chain.genesis;
    const requests = new MemberRequests({ ...options, cluster, clock });
    // Calls that finish after `close` must not reconnect.
    const members: FinishParts["members"] = {
      ask: async (member, request) => (this.#closing.signal.aborted ? NOT_ASKED : await requests.ask(member, request)),
    };
    const known = (): KnownAddresses => session.known;
    this.#voters = [...new Map((options.voters ?? [identity]).map((key) => [hex(key.signKey), key])).values()];
    this.#timeoutMs = timeoutMs;
    this.#session = session;
    this.#members = requests;
    this.#box = new BallotBox({ crypto, clock, members, view: () => reachedView(known()), nowMs: () => this.nowMs });
    this.#reads = new GovernanceReads({ crypto, clock, members, session, timeoutMs });
    this.#parts = {
      crypto,
      clock,
      session,
      members,
      known,
      statusTimeoutMs: options.statusTimeoutMs,
      box: this.#box,
      reads: this.#reads,
      tallies: new Tallies(crypto, cluster),
      chartered: isChartered(options.cluster),
      submit: (signed, wait) => submitStatement(session, signed, wait),
    };
  }

  /** @internal @throws QuorateError CONFIG_INVALID, and the errors of `connect` */
  static async open(options: GovernanceOptions): Promise<Governance> {
    return new Governance(options, await openAdminSession(options, options.identity));
  }

  /** The newest view that this client has verified, with the members, the administrators and the threshold. */
  get view(): View {
    return this.#session.chain.newest;
  }

  /** @internal */
  get known(): KnownAddresses {
    return this.#session.known;
  }

  /** The cluster's time, in milliseconds since 1970. */
  get nowMs(): number {
    return this.#session.clusterMs;
  }

  /**
   * Creates a proposal and approves it. If the threshold is 1, this also finishes it.
   * @throws QuorateError INVALID_ARGUMENT, and the errors of `approve`
   * @example
   * ```ts
   * const { id } = await governance.propose({ type: "grant", keys, write: ["shared/"] }, { note: "for the billing service" });
   * ```
   */
  async propose(change: ProposedChange, options: ProposeOptions = {}): Promise<ProposalInfo> {
    checkOptions("propose", options, PROPOSE);
    const own = ownCopy(change);
    return this.#call(options, async (wait) => {
      const { survey, proposal } = await this.#draft(own, options, wait);
      return await this.#approve(survey, proposal, { ...options, ...wait });
    });
  }

  /** @internal Like `propose`, but signs only when `approve` is called, and does not finish. */
  draft(
    change: ProposedChange,
    options: ProposeOptions,
  ): Promise<Inspected & { review: Review; approve(): Promise<ProposalInfo> }> {
    return this.#call(options, async (wait) => {
      const { survey, proposal } = await this.#draft(change, options, wait);
      const review = reviewOf(proposal, survey.reviewContext());
      requireApprovable(review, options);
      const approve = (): Promise<ProposalInfo> =>
        this.#call(options, (later) => this.#approve(survey, proposal, { ...options, ...later, finish: false }));
      return { review, steps: proposal.steps, names: survey.names, approve };
    });
  }

  /**
   * Lists all proposals that the replicas keep, oldest first. Unlike `get`, it does not check them against each other
   * or the present keys.
   */
  async list(options: CallOptions = {}): Promise<ProposalInfo[]> {
    checkOptions("list", options, CALL);
    return this.#call(options, async (wait) => {
      const survey = await Survey.take(this.#parts, wait);
      return survey.tallies.map((tally) => survey.infoOf(tally, { rivals: false }));
    });
  }

  /** Returns one proposal, with every signed field in `review`. */
  async get(id: string, options: CallOptions = {}): Promise<ProposalInfo> {
    checkOptions("get", options, CALL);
    return this.inspect(id, options).then(({ info }) => info);
  }

  /** @internal */
  inspect(id: string, options: CallOptions = {}): Promise<Inspected & { info: ProposalInfo }> {
    return this.#with(id, options, async (survey, tally, wait) => {
      const steps = survey.remainingSteps(tally);
      if (isOpen(survey.stateOf(tally))) await survey.look(steps, wait);
      return { info: survey.infoOf(tally), steps, names: survey.names };
    });
  }

  /**
   * Signs all steps of a proposal. An approval cannot be withdrawn, so pass the full id of a proposal that you have
   * read. The approval that reaches the threshold also finishes the proposal. If that fails, the approval stays, and
   * the error has the id in `detail.proposal`.
   * @throws QuorateError NOT_ADMINISTRATOR; REFUSED if the review refuses it, or it is void or expired; the errors of
   *   `finish`
   */
  async approve(id: string, options: ApproveOptions = {}): Promise<ProposalInfo> {
    checkOptions("approve", options, APPROVE);
    return this.#with(id, options, async (survey, tally, wait) => {
      for (const key of this.#voters) requireSeat(this.view, key);
      if (survey.stateOf(tally).state === "done") return survey.infoOf(tally);
      requireOpen(survey, tally);
      const own = this.#voters.flatMap((key) => approvalBy(tally.approvals, key) ?? []);
      if (own.length === this.#voters.length) return await this.#post(hex(tally.id), own, { ...options, ...wait });
      await survey.look(survey.remainingSteps(tally), wait);
      return await this.#approve(survey, tally.proposal, { ...options, ...wait }, own);
    });
  }

  /**
   * Records your objection to a proposal. The others can still approve it, and so can you.
   * @throws QuorateError NOT_ADMINISTRATOR; REFUSED if you have approved it, or it is done, void or expired
   */
  async reject(id: string, options: CallOptions = {}): Promise<ProposalInfo> {
    checkOptions("reject", options, CALL);
    return this.#with(id, options, async (survey, tally, wait) => {
      for (const key of this.#voters) requireSeat(this.view, key);
      requireOpen(survey, tally);
      if (this.#voters.some((key) => approvalBy(tally.approvals, key))) {
        const message =
          "you have approved this proposal, and an approval cannot be withdrawn; ask the others to reject it";
        throw new QuorateError("REFUSED", message, { reason: "APPROVED" });
      }
      const subject = { id: tally.id, notAfterMs: tally.proposal.notAfterMs };
      const ballots = await this.#cast(wait, (by) => castRejection(this.#parts.crypto, subject, by));
      return await this.#post(hex(tally.id), ballots, { ...wait, finish: false });
    });
  }

  /**
   * Executes the steps that are not done yet. Before adding a replica, it waits until that replica has the state. It is
   * safe to call this again after any error, and from several machines at once.
   * @throws QuorateError REFUSED (`detail.reason` is PENDING, VOID, EXPIRED or SUPERSEDED), TIMEOUT (the joining
   *   replica is not ready),
   * LEVEL_UNKNOWN (too few replicas run the new release), UNKNOWN_OUTCOME
   */
  async finish(id: string, options: FinishOptions = {}): Promise<ProposalInfo> {
    checkOptions("finish", options, FINISH);
    return this.#with(id, options, (survey, tally, wait) => this.#finish(survey, tally, { ...options, ...wait }));
  }

  /**
   * Returns the text of a file with the proposal, its ballots and the chain of views, which `kv sign` signs without a
   * connection.
   */
  async export(id: string, options: CallOptions = {}): Promise<string> {
    checkOptions("export", options, CALL);
    return this.#with(id, options, async ({ names }, tally) =>
      proposalFileText(proposalFileOf(this.#parts.crypto, tally, { chain: this.#session.chain, names })),
    );
  }

  /**
   * Posts the ballots from an exported file, and finishes the proposal if it then has enough approvals.
   * @throws QuorateError CONFIG_INVALID, CLUSTER_MISMATCH, REFUSED if the proposal has expired; the errors of `finish`
   */
  async import(file: string | Uint8Array, options: ImportOptions = {}): Promise<ProposalInfo> {
    checkOptions("import", options, IMPORT);
    return this.#call(options, async (wait) => {
      const { name = "the file" } = options;
      await this.#reads.standing([], wait);
      const bytes = typeof file === "string" ? utf8(file) : file;
      const { id, ballots, proposal } = readProposalFile(this.#parts.crypto, bytes, {
        name,
        chain: this.#session.chain,
      });
      if (proposal.notAfterMs < this.nowMs)
        throw closed({ state: "expired", reason: `it expired at ${timeText(proposal.notAfterMs)}` });
      return await this.#post(id, ballots, { ...options, ...wait }, { carried: true });
    });
  }

  /** Returns the audit log: what administrators changed, when, and who signed. */
  async log(options: LogOptions = {}): Promise<ChangeLog> {
    checkOptions("log", options, LOG);
    return this.#call(options, async (wait) => {
      const [page, names] = await Promise.all([this.#reads.log({ ...options, ...wait }), this.#reads.names(wait)]);
      const context = { crypto: this.#parts.crypto, chain: this.known.chain, names };
      return { ...page, entries: page.entries.map((entry) => loggedChange(context, entry)) };
    });
  }

  /** @internal The whole log as it was signed, newest first. */
  record(): Promise<readonly LogEntry[]> {
    return this.#call({}, async (wait) => (await this.#reads.log({ ...wait, limit: Number.MAX_SAFE_INTEGER })).entries);
  }

  /**
   * The names of members, administrators and clients, by signing key or client id in hexadecimal digits. Any client may
   * read them.
   */
  async names(options: CallOptions = {}): Promise<ReadonlyMap<string, string>> {
    checkOptions("names", options, CALL);
    return this.#call(options, async (wait) => {
      const names = new Map(await this.#reads.names(wait));
      return withOptionalJson(names, () => Object.fromEntries(names));
    });
  }

  /** Lists the founding clients and all clients with a grant, sorted by id. */
  async clients(options: CallOptions = {}): Promise<ClientList> {
    checkOptions("clients", options, CALL);
    return this.#call(options, (wait) => this.#reads.clients(wait));
  }

  /**
   * @internal For the review of a change that is signed without a proposal. With `steps`, it has the state that they
   *   replace.
   */
  reviewContext(options: CallOptions & { readonly steps?: readonly Step[] } = {}): Promise<SurveyedContext> {
    return this.#call(options, async (wait) => {
      const survey = await Survey.take(this.#parts, wait);
      if (options.steps) await survey.look(options.steps, wait);
      return survey.reviewContext();
    });
  }

  /** @internal For steps that are signed without a review. */
  usageWarnings(steps: readonly Step[]): Promise<Finding[]> {
    return this.#call({}, (wait) => readUsageWarnings(this.#parts, steps, wait));
  }

  /** @internal The steps of a change that is signed without a proposal, and the context of their review. */
  plan(change: ProposedChange): Promise<{ steps: Step[]; context: SurveyedContext }> {
    return this.#call({}, async (wait) => {
      const survey = await Survey.take(this.#parts, wait);
      return { steps: await this.#stepsOf(survey, change, wait), context: survey.reviewContext() };
    });
  }

  /** Closes the connection. Calls that are still running reject with CLOSED. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#members.close();
    await this.#session.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #draft(change: ProposedChange, options: ProposeOptions, wait: WaitOptions) {
    const { note = "", validMs = PROPOSAL_VALID_MS, dropOldClients: dropsOldClients = false } = options;
    if (!(validMs >= 1 && validMs <= PROPOSAL_VALID_MS_MAX)) {
      throw new QuorateError(
        "INVALID_ARGUMENT",
        "a proposal must be valid for at least a millisecond and at most 30 days",
      );
    }
    const survey = await Survey.take(this.#parts, wait);
    // A dry run needs only the proposer's seat. The others are checked when they sign.
    for (const key of this.#voters.slice(0, 1)) requireSeat(this.view, key);
    const { level, highest } = survey;
    const steps = await this.#stepsOf(survey, change, wait);
    const nowMs = Math.floor(this.nowMs);
    const number = nextNumber(nowMs, highest);
    const proposal: Proposal = { number, notAfterMs: nowMs + Math.floor(validMs), note, dropsOldClients, steps };
    const excess = excessOf(proposal);
    const advice =
      OF_PARTIES.includes(change.type) && level < SINCE.partyAccess && steps.length > PROPOSAL_STEPS_MAX
        ? TOO_MANY_CLIENTS
        : "";
    if (excess !== null) throw new QuorateError("INVALID_ARGUMENT", excess + advice);
    return { survey, proposal };
  }

  /** Builds the steps twice: the first pass shows which keys a joint write must compare. */
  async #stepsOf(survey: Survey, change: ProposedChange, wait: WaitOptions): Promise<Step[]> {
    checkChange(change);
    const { crypto } = this.#parts;
    const clients = OF_PARTIES.includes(change.type) ? await this.#reads.clients(wait) : NO_CLIENTS;
    const context = { view: this.view, level: survey.level, names: survey.names, clients };
    const steps = stepsOf(crypto, change, context);
    const required = steps[0]?.type === "apply" && !("compare" in change && change.compare === false);
    await survey.look(steps, wait, { required });
    return required ? stepsOf(crypto, change, { ...context, present: survey.present }) : steps;
  }

  /** Returns the ballots of all voters or of none, because a signer can be declined. */
  async #cast({ signal }: WaitOptions, cast: (by: Caster) => Ballot, given: Ballot[] = []): Promise<Ballot[]> {
    const ballots = [...given];
    for (const administrator of this.#voters)
      if (!approvalBy(given, administrator))
        ballots.push(await castIn(this.#parts.crypto, this.view, { administrator, nowMs: this.nowMs, signal }, cast));
    return ballots;
  }

  async #approve(survey: Survey, proposal: Proposal, options: ApproveOptions & WaitOptions, given?: Ballot[]) {
    const review = reviewOf(proposal, survey.reviewContext());
    requireApprovable(review, options);
    if ((await options.confirm?.(review)) === false)
      throw new QuorateError("ABORTED", "confirm() returned false, so nothing was approved");
    const ballots = await this.#cast(options, (by) => castApproval(this.#parts.crypto, proposal, by), given);
    return await this.#post(review.id, ballots, options, { seen: survey });
  }

  /** Posts ballots and then rereads them, so that of two concurrent approvers at least one sees both approvals. */
  async #post(
    id: string,
    ballots: readonly Ballot[],
    options: PostOptions & WaitOptions,
    { carried = false, seen }: { carried?: boolean; seen?: Survey } = {},
  ): Promise<ProposalInfo> {
    const { timeoutMs, signal, finish = true } = options;
    try {
      await this.#box.post(ballots, { timeoutMs, signal }, { carried });
      const survey = await Survey.take(this.#parts, { timeoutMs, signal });
      const tally = survey.find(id);
      survey.present = seen?.present;
      survey.absence = seen?.absence ?? [];
      const info = survey.infoOf(tally);
      const due = finish && isOpen(info) && info.approvals.length >= info.needed;
      return due ? await this.#finish(survey, tally, options) : info;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      // The ballots may have been stored despite the error, so the proposer needs the id.
      throw new QuorateError(error.code, error.message, { ...error.detail, proposal: id }, error);
    }
  }

  async #finish(survey: Survey, tally: Tally, options: FinishOptions & WaitOptions): Promise<ProposalInfo> {
    if (survey.stateOf(tally).state === "done") return survey.infoOf(tally);
    requireOpen(survey, tally);
    const steps = await new Finisher(this.#parts, tally, survey.stepsOf(tally), options).run();
    const changesView = tally.proposal.steps.some(({ type }) => type === "reconfigure");
    // Reread the proposals to learn the new view and copy the ballots to new members. This fails if our key was
    // removed.
    const after = changesView ? await Survey.take(this.#parts, options).catch(() => survey) : survey;
    return after.infoOf(tally, { steps });
  }

  #with<T>(id: string, options: CallOptions, use: (survey: Survey, tally: Tally, wait: WaitOptions) => Promise<T>) {
    return this.#call(options, async (wait) => {
      const prefix = idPrefix(id);
      const survey = await Survey.take(this.#parts, wait);
      return await use(survey, survey.find(prefix), wait);
    });
  }

  /** Runs `run` with a signal that `close` also aborts. */
  async #call<T>(
    { timeoutMs = this.#timeoutMs, signal }: CallOptions,
    run: (wait: WaitOptions) => Promise<T>,
  ): Promise<T> {
    try {
      return await withAnySignal([signal, this.#closing.signal], (stop) => run({ timeoutMs, signal: stop }));
    } catch (error) {
      throw this.#closing.signal.aborted ? new QuorateError("CLOSED", "the connection was closed", {}, error) : error;
    }
  }
}

/** @throws QuorateError REFUSED */
function requireOpen(survey: Survey, tally: Tally): void {
  const state = survey.stateOf(tally);
  if (!isOpen(state)) throw closed(state);
}
