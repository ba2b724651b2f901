/** Assembles the parts of the replicated state. Only executor.ts and state-loader.ts change them. */

import type { Digest } from "../../protocol/base/bytes.ts";
import { FOUNDING_LEVEL, LEVEL_ENTRY, LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { RECORD_LIMITS } from "../../protocol/governance/record.ts";
import { administratorsOf } from "../../protocol/ordering/administration.ts";
import type { Batch } from "../../protocol/ordering/batch.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { DEFAULT_RETENTION } from "../../protocol/ordering/settings.ts";
import { ADMINISTRATION_KEY, Administration, statementOf } from "./administration/administration.ts";
import { executeJointWrite, NO_JOINT_WRITES } from "./administration/joint-writes.ts";
import { Level } from "./administration/level.ts";
import { Membership, VIEW_KEY } from "./administration/membership.ts";
import { StatementRecord } from "./administration/record.ts";
import { SETTINGS, Setting } from "./administration/settings.ts";
import { type Administered, carryOut } from "./administration/statement-effects.ts";
import { Charges } from "./charges.ts";
import { CLIENT_TABLE_LIMITS, ClientTable } from "./clients/client-table.ts";
import { CommandRunner } from "./command-runner.ts";
import type { Service } from "./contract.ts";
import type { ExecutorOptions } from "./executor-options.ts";
import { completeRemovals } from "./rights/client-access.ts";
import { Grants } from "./rights/grants.ts";
import { Names } from "./rights/names.ts";
import { Parties } from "./rights/parties.ts";
import type { SharedStore } from "./rights/party-contract.ts";
import { ServiceSpace } from "./service-space.ts";
import { SPACE_KEY, SpaceReports } from "./space-reports.ts";
import { ReplicatedState } from "./state.ts";

const NO_PREFIXES: readonly string[] = [];

/** A part of the state that is stored in a single entry, which can exist from `level` on. */
interface Single {
  readonly level: number;
  readonly part: { load(value: Uint8Array): void; writeChanges(state: ReplicatedState): void };
}

export class StateParts {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly state: ReplicatedState;
  readonly level: Level;
  readonly clients: ClientTable;
  readonly administration: Administration;
  readonly grants: Grants;
  readonly names: Names;
  readonly parties: Parties;
  readonly shared: SharedStore | null;
  readonly record: StatementRecord;
  readonly membership: Membership;
  readonly space: SpaceReports;
  readonly service: Service;
  readonly commands: CommandRunner;
  readonly charges = new Charges();
  readonly settings: Administered["settings"];
  readonly singles: ReadonlyMap<string, Single>;
  readonly #administered: Administered;

  /** @throws QuorateError LEVEL_UNKNOWN if the state has a level of a later release */
  constructor(options: ExecutorOptions, { revoked, moveLeader }: Pick<Administered, "revoked" | "moveLeader">) {
    this.crypto = options.crypto;
    this.cluster = options.cluster;
    this.state = new ReplicatedState(options.stored, options);
    this.level = new Level(options.stored, options.levelNewest ?? LEVEL_NEWEST);
    const { crypto, cluster } = options;
    this.settings = {
      limit: new Setting(SETTINGS.limit, options.maxClients),
      history: new Setting(SETTINGS.history, DEFAULT_RETENTION, (retention) => this.service.retain?.(retention)),
      encryption: new Setting<boolean>(SETTINGS.encryption, false),
    };
    const maxClients = () => this.settings.limit.value;
    const level = () => this.level.inForce;
    const limits = { ...CLIENT_TABLE_LIMITS, ...options.limits };
    this.clients = new ClientTable({ crypto, limits, maxClients, level });
    this.membership = new Membership(crypto, options.view);
    this.names = new Names(this.state, (key) => this.shared?.renamed(key));
    this.record = new StatementRecord({ crypto, cluster, state: this.state, limits: limits.record ?? RECORD_LIMITS });
    this.administration = new Administration({
      crypto,
      cluster,
      administrators: () => administratorsOf(this.membership.view),
      carryOut: (statement, place) => carryOut(this.#administered, statement, place),
      level,
      record: this.record,
    });
    const rightsInForce = (client: Digest) => this.parties.rightsOf(client, 0);
    this.grants = new Grants({ crypto, clients: options.clients, maxClients, rightsInForce });
    this.parties = new Parties({
      crypto,
      grants: this.grants,
      names: this.names,
      view: () => this.membership.view,
      level,
      maxClients,
      sharedPrefixes: () => this.shared?.sharedPrefixes ?? NO_PREFIXES,
      revoked,
    });
    const space = new ServiceSpace(this.state, level);
    this.service = options.service(space, level);
    space.serve(this.service);
    this.service.followLevel?.(level);
    this.shared = this.service.joinParties?.(this.parties) ?? null;
    this.commands = new CommandRunner({
      service: this.service,
      // Read only now: a store that the service creates later may exist on some replicas only.
      counter: this.service.commandCounter ?? space.adopted,
      state: this.state,
      charges: this.charges,
      level,
      record: this.record,
      grants: this.grants,
    });
    this.space = new SpaceReports({ crypto, level, view: () => this.membership.view });
    this.#administered = this.#administer(revoked, moveLeader);
    this.singles = this.#listSingles();
  }

  /** The parts on which a statement takes effect. */
  #administer(revoked: Administered["revoked"], moveLeader: Administered["moveLeader"]): Administered {
    return {
      view: () => this.membership.view,
      administration: this.administration,
      record: this.record,
      grants: this.grants,
      names: this.names,
      level: this.level,
      membership: this.membership,
      settings: this.settings,
      keepsHistory: this.service.retain !== undefined,
      revoked,
      apply: (statement, place) =>
        this.shared?.takesJointWrites
          ? executeJointWrite(this.commands.jointService, statement, place, this.level.inForce)
          : NO_JOINT_WRITES,
      moveLeader,
    };
  }

  #listSingles(): Map<string, Single> {
    return new Map<string, Single>([
      [ADMINISTRATION_KEY, { level: FOUNDING_LEVEL, part: this.administration }],
      ...Object.values(this.settings).map(
        (part) => [part.definition.entry, { level: part.definition.level, part }] as const,
      ),
      [VIEW_KEY, { level: FOUNDING_LEVEL, part: this.membership }],
      [SPACE_KEY, { level: SINCE.spaceReports, part: this.space }],
      [LEVEL_ENTRY, { level: FOUNDING_LEVEL, part: this.level }],
    ]);
  }

  /** Executes a RECONFIGURE, and returns its result. */
  reconfigure(batch: Batch, request: Request): Uint8Array {
    const before = this.membership.view;
    const result = this.membership.execute(batch, request);
    const statement = this.membership.view !== before && statementOf(request);
    if (statement) completeRemovals(this.#administered, before, statement.number);
    return result;
  }
}
