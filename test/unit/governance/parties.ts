/**
 * A cluster of several administrators in one process. Ballot stores, routes, executor and client components are real.
 * The network is a function call, all replicas share one executor, and delays are shortened.
 */

import { BallotBox } from "../../../admin/ballots/ballot-box.ts";
import type { FinishOptions, ProposalInfo } from "../../../admin/ballots/proposal-info.ts";
import { Survey } from "../../../admin/ballots/survey.ts";
import { Tallies } from "../../../admin/ballots/tally.ts";
import type { MemberAnswer, MemberRequest } from "../../../admin/members/member-requests.ts";
import { submitStatement } from "../../../admin/members/statements.ts";
import { GovernanceReads } from "../../../admin/reads/reads.ts";
import { Finisher, type FinishParts } from "../../../admin/route/finish.ts";
import { type ProposedChange, stepsOf } from "../../../admin/route/steps.ts";
import { systemClock } from "../../../client/base/clock.ts";
import type { Clock } from "../../../client/base/ports.ts";
import type { Session } from "../../../client/session/session.ts";
import { EMPTY, hex, utf8 } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { readyText } from "../../../protocol/config/member-file.ts";
import { type Identity, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { type Ballot, type Caster, castApproval, castRejection } from "../../../protocol/governance/ballot.ts";
import { PROPOSAL_VALID_MS, type Proposal, proposalId, type Step } from "../../../protocol/governance/proposal.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import {
  attachesReady,
  decodeAdministrationResult,
  decodeSignedStatement,
  encodeSignedStatement,
  encodeUpgrade,
  type SignedStatement,
  type Statement,
  signStatement,
  upgradeIn,
} from "../../../protocol/ordering/administration.ts";
import { decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import { decodeRequest } from "../../../protocol/ordering/request.ts";
import type { Member, View } from "../../../protocol/ordering/view.ts";
import type { BallotFiles } from "../../../server/governance/ballot-files.ts";
import { BallotStore } from "../../../server/governance/ballot-store.ts";
import { proposersIn } from "../../../server/governance/reads.ts";
import { governanceRoutes } from "../../../server/governance/routes.ts";
import { Invitations } from "../../../server/membership/invitations.ts";
import { crypto, memberFrom, Reconfigured } from "../protocol/view-fixture.ts";
import { Bench, only } from "../service/fixtures.ts";

export const DAY_MS = 24 * 60 * 60_000;
/** Never reached, also on a loaded machine. */
export const WAIT = { timeoutMs: 600_000 };

export class MemoryFiles implements BallotFiles {
  readonly content = new Map<string, Uint8Array>();
  /** Runs before each write, and may throw or wait. */
  beforeWrite: (name: string) => void | Promise<void> = () => undefined;

  names = async (): Promise<string[]> => [...this.content.keys()];
  read = async (name: string): Promise<Uint8Array | null> => this.content.get(name) ?? null;
  remove = async (name: string): Promise<void> => void this.content.delete(name);
  write = async (name: string, bytes: Uint8Array): Promise<void> => {
    await this.beforeWrite(name);
    this.content.set(name, bytes);
  };
}

/** Answers instead of a replica. `truth` returns the correct answer to a request. */
export type Liar = (
  request: MemberRequest,
  truth: (request: MemberRequest) => Promise<MemberAnswer>,
) => Promise<MemberAnswer>;

export const answering = (body: Uint8Array): MemberAnswer => ({ problem: null, status: 200, body });
export const DOWN: Liar = async () => ({ problem: "no answer in time", cause: "timeout" });
export const SILENT: Liar = () => new Promise(() => undefined);

export class Parties {
  readonly keys: Reconfigured;
  readonly bench: Bench;
  readonly liars = new Map<number, Liar>();
  readonly warnings: string[] = [];
  /** Joining replicas. Each is ready once a member has its invitation. */
  readonly joining = new Set<number>();
  /** The statements that reached the executor. */
  readonly ordered: SignedStatement[] = [];
  readonly #files = new Map<number, MemoryFiles>();
  readonly #stores = new Map<number, BallotStore>();
  readonly #invitations: Invitations;
  chain: ViewChain;
  nowMs = 1_800_000_000_000;
  /** Requests that replicas received and bytes that they sent, by path. */
  readonly traffic = new Map<string, { requests: number; bytes: number }>();

  constructor({ level = LEVEL_NEWEST, administrators = 4, threshold = 3 } = {}) {
    this.keys = new Reconfigured({ administrators, threshold });
    const { cluster, genesis } = this.keys;
    this.chain = ViewChain.of(genesis);
    this.#invitations = new Invitations(crypto, cluster);
    this.bench = new Bench({ cluster, view: genesis, clients: new Set() });
    for (let next = 1; next <= level; next++) this.atOnce({ type: "upgrade", body: encodeUpgrade(next) });
    this.ordered.length = 0;
  }

  get view(): View {
    return this.chain.newest;
  }

  files(replica: number): MemoryFiles {
    const files = this.#files.get(replica) ?? new MemoryFiles();
    this.#files.set(replica, files);
    return files;
  }

  store(replica: number): BallotStore {
    const store = this.#stores.get(replica) ?? this.storeOver(this.files(replica));
    this.#stores.set(replica, store);
    return store;
  }

  storeOver(files: BallotFiles): BallotStore {
    const warn = (_: unknown, message: string): void => void this.warnings.push(message);
    const logger = { info: warn, warn, error: warn };
    const { cluster } = this.keys;
    const proposers = () => proposersIn(this.bench.executor, this.nowMs);
    return new BallotStore({
      crypto,
      cluster,
      files,
      proposers,
      chain: () => this.chain,
      nowMs: () => this.nowMs,
      logger,
    });
  }

  /** Restarts all replicas from their persisted data. */
  restart(): void {
    this.#stores.clear();
    this.bench.restart();
  }

  administrator(index: number): Identity {
    return this.keys.administrators[index] as Identity;
  }

  /** Each call advances the time by 1 ms. */
  caster(by: number | Identity): Caster {
    const { signKey, signSeed } = typeof by === "number" ? this.administrator(by) : by;
    const administrator = { signKey, sign: crypto.signer(signSeed) };
    return { cluster: this.keys.cluster, administrator, nowMs: ++this.nowMs };
  }

  steps(change: ProposedChange, view = this.view): Step[] {
    const { level } = this.bench.executor;
    return stepsOf(crypto, change, { view, level, names: new Map(), isOpen: false });
  }

  proposal(change: ProposedChange | readonly Step[] = someGrant(), fields: Partial<Proposal> = {}): Proposal {
    const steps = "type" in change ? this.steps(change) : change;
    const times = { number: ++this.nowMs * 1_000, notAfterMs: this.nowMs + PROPOSAL_VALID_MS };
    return { ...times, note: "", dropsOldClients: true, steps, ...fields };
  }

  idOf(proposal: Proposal): string {
    return hex(proposalId(crypto, this.keys.cluster, proposal));
  }

  approval(by: number | Identity, proposal: Proposal): Ballot {
    return castApproval(crypto, proposal, this.caster(by));
  }

  rejection(by: number, proposal: Proposal): Ballot {
    const of = { id: proposalId(crypto, this.keys.cluster, proposal), notAfterMs: proposal.notAfterMs };
    return castRejection(crypto, of, this.caster(by));
  }

  /** Posts the approvals of these administrators. */
  async approved(proposal: Proposal, by: readonly number[]): Promise<Proposal> {
    await this.client().box.post(
      by.map((index) => this.approval(index, proposal)),
      WAIT,
    );
    return proposal;
  }

  async info(proposal: Proposal): Promise<ProposalInfo> {
    const survey = await Survey.take(this.client(), WAIT);
    return survey.infoOf(survey.find(this.idOf(proposal)));
  }

  async list(parts = this.client()): Promise<ProposalInfo[]> {
    const survey = await Survey.take(parts, WAIT);
    return survey.tallies.map((tally) => survey.infoOf(tally, { rivals: false }));
  }

  /** Finishes the proposal, by default with a fresh client. */
  async finish(proposal: Proposal, options: FinishOptions = {}, parts: FinishParts = this.client()): Promise<void> {
    const survey = await Survey.take(parts, WAIT);
    const tally = survey.find(this.idOf(proposal));
    await new Finisher(parts, parts.tallies.approved(tally), survey.stepsOf(tally), { ...options, ...WAIT }).run();
  }

  status(replica: number, levelNewest = LEVEL_NEWEST): MemberAnswer {
    const position = { view: this.view.id, regency: 0, leader: 0, decided: 0, executed: 0, revision: "0" };
    const clients = { most: this.bench.executor.governed.maxClients };
    const status = {
      replica,
      cluster: hex(this.view.cluster),
      historyDigest: "",
      level: 0,
      levelNewest,
      clients,
      ...position,
    };
    return answering(utf8(JSON.stringify(status)));
  }

  /** The components of a fresh client. */
  client(identity = this.administrator(0), verifying = crypto): FinishParts & { box: BallotBox } {
    const parties = this;
    const session = {
      get chain() {
        return parties.chain;
      },
      get known() {
        return { chain: parties.chain, list: null };
      },
      get clusterMs() {
        return parties.nowMs;
      },
      submit: async () => EMPTY,
      administer: async (command: Uint8Array) => this.#order(command),
    };
    const members = { ask: (member: Member, request: MemberRequest) => this.#ask(identity, member, request) };
    const clock = fastClock();
    const reads = new GovernanceReads({ crypto, clock, members, session, ...WAIT });
    return {
      crypto,
      clock,
      session,
      members,
      known: () => session.known,
      box: new BallotBox({
        crypto: verifying,
        clock,
        members,
        view: () => this.view,
        nowMs: () => this.nowMs,
        proposers: (wait) => reads.proposers(wait),
      }),
      reads,
      tallies: new Tallies(verifying, this.keys.cluster),
      submit: (signed, wait) => submitStatement(session as unknown as Session, signed, wait),
    };
  }

  /** Executes a statement that these administrators sign, and gives the type of its result. */
  send(statement: Statement, by: readonly number[]): string {
    const signers = by.map((index) => this.caster(index).administrator);
    const signed = signStatement(this.keys.cluster, statement, signers);
    return decodeAdministrationResult(this.#order(encodeSignedStatement(signed))).type;
  }

  /** Signs and executes a step directly, without a proposal. */
  atOnce(step: Step, by = [...Array(this.view.administratorThreshold).keys()]): void {
    const result = this.send({ ...step, number: ++this.nowMs * 1_000, notAfterMs: this.nowMs + DAY_MS }, by);
    if (result !== "executed") throw new Error(`the ${step.type} is ${result}`);
  }

  #order(command: Uint8Array): Uint8Array {
    const { executor } = this.bench;
    const bytes = this.keys.request(command);
    const request = decodeRequest(crypto, bytes);
    const instance = executor.applied.instance + 1;
    const marks = { upgrades: upgradeIn(request) !== null, attaches: attachesReady(request) };
    const batch = encodeBatch({ instance, timestampMs: this.nowMs, requests: [bytes], ...marks });
    this.ordered.push(decodeSignedStatement(command));
    const { result } = only(executor.execute(decodeBatch(crypto, batch), crypto.sha256(batch)).replies);
    if (executor.view.id > this.view.id) {
      const link = this.keys.link(this.view, batch, { instance, identities: this.keys.identitiesOf(this.view) });
      this.chain = this.chain.extended(crypto, link) as ViewChain;
    }
    return result as Uint8Array;
  }

  async #ask(identity: Identity, member: Member, request: MemberRequest): Promise<MemberAnswer> {
    const truth = (asked: MemberRequest): Promise<MemberAnswer> => this.#answer(identity, member, asked);
    const answer = await (this.liars.get(member.id)?.(request, truth) ?? truth(request));
    const { requests, bytes } = this.traffic.get(request.path) ?? { requests: 0, bytes: 0 };
    const sent = answer.problem === null ? answer.body.length : 0;
    this.traffic.set(request.path, { requests: requests + 1, bytes: bytes + sent });
    return sent > request.bytesMax ? { problem: "sent an oversized response", cause: "invalid" } : answer;
  }

  async #answer(keys: Identity, member: Member, { path, body = EMPTY }: MemberRequest): Promise<MemberAnswer> {
    if (path === "/status") return this.status(member.id);
    if (path === "/ready") return this.#ready(member);
    if (path === "/invitation") {
      return { problem: null, status: this.#invitations.take(body, this.view, this.nowMs) ? 204 : 400, body: EMPTY };
    }
    const routes = governanceRoutes({
      crypto,
      readable: () => this.bench.executor,
      nowMs: () => this.nowMs,
      ballots: this.store(member.id),
      oversees: ({ signKey }) => this.view.administrators.map(hex).includes(hex(signKey)),
    });
    const [route = ""] = path.split("?");
    return { problem: null, ...(await routes({ path: route, body, keys })) };
  }

  #ready(member: Member): MemberAnswer {
    const { view } = this;
    const invited = this.#invitations.at(this.nowMs, view).some(({ id }) => id === member.id);
    const isMember = view.members.some(({ id }) => id === member.id);
    if (!this.joining.has(member.id) || !(invited || isMember)) return { problem: null, status: 404, body: EMPTY };
    const next = memberFrom(member.id, this.keys.identities.get(member.id) as Identity);
    const ready = this.keys.ready(view, next, { instance: this.bench.executor.applied.instance });
    return answering(utf8(readyText({ view: view.digest, replica: member.id, ready })));
  }
}

export function someGrant(name?: string): ProposedChange {
  return { type: "grant", keys: publicKeysBytes(newIdentity(crypto)), write: ["shared/"], name };
}

/** Timers run 100 times faster, and only they advance the clock. */
function fastClock(): Clock {
  const real = systemClock();
  let nowMs = 0;
  return {
    ...real,
    monotonicMs: () => nowMs,
    after(delayMs, run) {
      const dueMs = nowMs + delayMs;
      return real.after(delayMs >= WAIT.timeoutMs ? delayMs : delayMs / 100, () => {
        nowMs = Math.max(nowMs, dueMs);
        run();
      });
    },
  };
}
