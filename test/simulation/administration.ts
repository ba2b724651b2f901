/**
 * What administrators order in a simulated world: changes of the view, signed and handed to every replica that runs.
 */

import { type Digest, EMPTY, sameBytes } from "../../protocol/base/bytes.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import { changedView } from "../../protocol/membership/next-view.ts";
import { datedRoot } from "../../protocol/membership/ready-age.ts";
import {
  type Address,
  type Change,
  encodeReconfiguration,
  type Ready,
  readyOf,
  readyStatement,
  withReady,
} from "../../protocol/membership/reconfiguration.ts";
import {
  encodeSignedStatement,
  encodeUpgrade,
  type Statement,
  signStatement,
} from "../../protocol/ordering/administration.ts";
import { decodeRequest, encodeRequest } from "../../protocol/ordering/request.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { LEVEL_6 } from "../support/levels.ts";
import { ENVELOPE } from "./core-replica.ts";
import { identityOf, identityOfMember } from "./crypto.ts";
import { WALL_START_MS } from "./machine.ts";
import type { World } from "./world.ts";

const UPGRADE_VALID_MS = 30_000;
const YEAR_MS = 365 * 24 * 3_600_000;

export function addressAt(host: string): Address {
  return { host, clientPort: 1, peerPort: 2, adminPort: 3 };
}

/** The member that the machine with this id would be. */
export function joiner(id: ReplicaId): Member {
  const { signKey, boxKey } = identityOf(`replica ${id}`);
  return { id, signKey, boxKey, ...addressAt(`r${id}`) };
}

/** The administrator from this view on, if the key changed with it. */
export function administratorIn(viewId: number): Identity {
  return identityOf(viewId === 0 ? "administrator" : `administrator ${viewId}`);
}

export class Administrator {
  readonly #world: World;
  #sequence = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** The newest view that a replica knows of. */
  get view(): View {
    return this.#world.view;
  }

  adding(id: ReplicaId): Change {
    const member = joiner(id);
    return { type: "add", member, ready: this.#ready(member) };
  }

  /** Each `generation` gives other keys. */
  rotating(id: ReplicaId, generation: number): Change {
    const member = memberOf(this.view, id);
    if (!member) throw new Error(`${id} is no member`);
    const { signKey, boxKey } = identityOf(`replica ${id} key ${generation}`);
    return { type: "rotateKey", id, signKey, boxKey, ready: this.#ready({ ...member, signKey, boxKey }) };
  }

  replacing(id: ReplicaId, by: ReplicaId): Change {
    const member = joiner(by);
    return { type: "replace", id, member, ready: this.#ready(member) };
  }

  /** Replaces the administrator's key. */
  replacingAdministrator(): Change {
    const { signKey } = administratorIn(this.view.id + 1);
    return { type: "administrators", keys: [signKey], threshold: 1 };
  }

  /** Sends it to every running replica, as its client would. */
  order(change: Change, signer = this.#identity): void {
    this.sign(change, signer)();
  }

  /** Signs it for the present view. The result sends it, however much later. */
  sign(change: Change, signer = this.#identity): () => void {
    const { crypto, decided } = this.#world;
    const { view } = this;
    const made = changedView(crypto, view, { change, instance: decided + 1 });
    if ("refused" in made) throw new Error(`refused: ${made.refused}`);
    // From level 6 on, every second join is made as by a proposal.
    const attached = this.#world.level >= LEVEL_6 && view.id % 2 === 0 ? readyOf(change) : null;
    const signedChange = attached && "ready" in change ? { ...change, ready: null } : change;
    const body = encodeReconfiguration({ expected: view.digest, resulting: made.view.digest, change: signedChange });
    return () =>
      this.#hand({ type: "reconfigure", number: 1, notAfterMs: WALL_START_MS + YEAR_MS, body }, signer, {
        ready: attached,
      });
  }

  invitationFor(member: Member): Uint8Array {
    const { crypto, cluster } = this.#world;
    const { signKey, signSeed } = this.#identity;
    const statement = { ...encodeStep("invite", member), number: this.#wallMs, notAfterMs: this.#wallMs + 600_000 };
    return encodeSignedStatement(signStatement(cluster.id, statement, [{ signKey, sign: crypto.signer(signSeed) }]));
  }

  /** The time by a clock that is right. */
  get #wallMs(): number {
    return WALL_START_MS + Math.floor(this.#world.nowUs / 1_000);
  }

  /** An UPGRADE to this level. */
  raise(level: number, validMs = UPGRADE_VALID_MS, nowMs = this.#wallMs): void {
    const statement = { number: nowMs * 1_000, notAfterMs: nowMs + validMs, body: encodeUpgrade(level) };
    this.#hand({ type: "upgrade", ...statement }, this.#identity);
  }

  /** Sends it to every running replica, in the name of this client. */
  send(statement: Statement, client: Digest): void {
    this.#hand(statement, this.#identity, { client });
  }

  #hand(
    statement: Statement,
    { signKey, signSeed }: Identity,
    more: { ready?: Ready | null; client?: Digest } = {},
  ): void {
    const { crypto, cluster, machines } = this.#world;
    const signed = signStatement(cluster.id, statement, [{ signKey, sign: crypto.signer(signSeed) }]);
    const { ready, client = crypto.sha256(signKey) } = more;
    const numbers = { session: 1, sequence: ++this.#sequence, ackedBelow: 0, deadlineMs: 0 };
    const fields = { cluster: cluster.id, client, ...numbers, kind: "administer" } as const;
    const request = decodeRequest(
      crypto,
      encodeRequest({ ...fields, commands: [encodeSignedStatement(ready ? withReady(signed, ready) : signed)] }),
    );
    this.#world.issue(request);
    for (const { replica, paused } of machines)
      if (!paused) replica?.input({ type: "request", request, envelope: ENVELOPE, replier: 0 });
  }

  /** The administrator of the newest view. */
  get #identity(): Identity {
    for (let viewId = this.view.id; viewId >= 0; viewId--) {
      const identity = administratorIn(viewId);
      if (this.view.administrators.some((key) => sameBytes(key, identity.signKey))) return identity;
    }
    throw new Error("a stranger is the administrator");
  }

  #ready(member: Member) {
    const { crypto, cluster, decided } = this.#world;
    const instance = Math.max(0, decided - 1);
    const root = datedRoot(crypto.sha256(EMPTY), this.#wallMs);
    const statement = readyStatement(cluster.id, { view: this.view.digest, member, instance, root });
    return { instance, root, signature: crypto.signer(identityOfMember(member).signSeed)(statement) };
  }
}
