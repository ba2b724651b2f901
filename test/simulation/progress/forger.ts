/**
 * Makes the requests of forgeries (forgery.ts). It uses only the keys of the liar's own accounts, keys that it makes
 * up, and what has reached the liar. The exceptions stand for entries of the log: a founding UPGRADE, and a statement
 * that expired long ago.
 */
import { Credentials } from "../../../client/connections/credentials.ts";
import { bytesOf, copyOf, type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { assertNever } from "../../../protocol/base/errors.ts";
import { REQUEST_COMMANDS_MAX, SESSION_WINDOW, STATEMENT_BODY_BYTES_MAX } from "../../../protocol/base/limits.ts";
import {
  encodeSignedStatement,
  type Statement,
  signStatement,
  upgradeIn,
} from "../../../protocol/ordering/administration.ts";
import {
  AUTHENTICATOR_BYTES,
  type Authenticator,
  COLLECTOR,
  decodeEnvelope,
  decodeRequest,
  type Envelope,
  EVERYBODY,
  encodeEnvelope,
  encodeRequest,
  encodeResolve,
  macAt,
  type Request,
  type RequestFields,
} from "../../../protocol/ordering/request.ts";
import { encodeCommand } from "../../../protocol/store/commands.ts";
import { identityOf } from "../crypto.ts";
import { type FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { crowdName, OWN_ACCOUNTS, VICTIMS } from "./accounts.ts";
import { type Forgery, isBuilt } from "./forgery.ts";
import { includes, type Peers } from "./peers.ts";

export interface Enveloped {
  readonly request: Request;
  readonly envelope: Uint8Array;
}

/** A token bucket of bytes for each forgery and receiver, which bounds the real time of a run. */
const BURST_BYTES = 3_000_000;
const BYTES_PER_S = 80_000;
const REQUEST_BYTES_MIN = 5_000;
/** A flood has no such minimum, so it ends, but only after the bound for a small call with one faulty member. */
const FLOOD_UNTIL_US = 50 * SECOND_US;
/** Likewise, the total of requests for the largest reply: in its own batches, enough to fill 20. */
const RESULTS_REQUESTS_MAX = { batch: 160, spread: 8 };
/** And of commands in "commands" that may be executed. */
const EXECUTED_COMMANDS_MAX = 40_000;
const CHEAP_COMMAND = copyOf(encodeCommand({ type: "level" }));
/** Added to the number of its usual session. */
const PUTS_SESSION = 100;
const SEEN_MAX = 256;
const RESULT_BYTES = 1024 * 1024;
const RESULTS_PER_REQUEST = 4;
const WRONG_MAC = "x".repeat(AUTHENTICATOR_BYTES);

function commandsIn(bytes: number): number {
  return Math.min(REQUEST_COMMANDS_MAX, Math.ceil(bytes / 4));
}

/** Keeps only the MACs for these members. A signature stays valid for all. */
export function restrictedTo(authenticator: Authenticator, peers: Peers): Authenticator {
  if (authenticator.type === "signature") return authenticator;
  const length = authenticator.macs.length / AUTHENTICATOR_BYTES;
  const macs = Array.from({ length }, (_, at) => (includes(peers, at) ? macAt(authenticator.macs, at) : WRONG_MAC));
  return { type: "vector", macs: macs.join("") };
}

export class Forger {
  forgedRequests = 0;
  twinRequests = 0;
  readonly #world: FaultFreeWorld;
  readonly #self: number;
  readonly #seen = new Map<Digest, Enveloped>();
  readonly #own = new Map<number, Credentials>();
  readonly #buckets = new Map<Forgery, Map<Peers, { bytes: number; atUs: number }>>();
  readonly #session: number;
  #seenStatement: Uint8Array | null = null;
  #seenCall: Request | null = null;
  #resultsRequests = 0;
  #commands = 0;
  #built = 0;
  #puts = 0;

  constructor(world: FaultFreeWorld, self: number) {
    this.#world = world;
    this.#self = self;
    this.#session = Math.floor(world.clock.wallMs()) * 1_000 + self;
  }

  remember(request: Request, envelope: Uint8Array): void {
    if (this.#seen.has(request.digest) || envelope.length === 0) return;
    if (VICTIMS.has(request.client)) this.#seenCall = request;
    if (request.kind === "administer") this.#seenStatement = request.commands[0] ?? null;
    if (this.#seen.size >= SEEN_MAX) this.#seen.delete([...this.#seen.keys()][SEEN_MAX / 2] as Digest);
    this.#seen.set(request.digest, { request, envelope: copyOf(envelope) });
  }

  /** Up to `count` requests, as far as the forgery's budget allows. */
  *make(forgery: Forgery, validFor: Peers): Generator<Enveloped> {
    const { nowUs, scheduler } = this.#world;
    const buckets = this.#buckets.get(forgery) ?? new Map();
    const bucket = buckets.get(validFor) ?? { bytes: BURST_BYTES, atUs: nowUs };
    this.#buckets.set(forgery, buckets.set(validFor, bucket));
    bucket.bytes = Math.min(BURST_BYTES, bucket.bytes + ((nowUs - bucket.atUs) * BYTES_PER_S) / SECOND_US);
    bucket.atUs = nowUs;
    const seen = isBuilt(forgery) ? [] : [...this.#seen.values()];
    for (let made = 0; made < forgery.count && bucket.bytes > 0; made++) {
      if (isBuilt(forgery) && !this.#affordsExecution(forgery)) break;
      const at = forgery.source === "old" ? scheduler.random.below(seen.length) : seen.length - 1;
      const next = isBuilt(forgery) ? this.#build(forgery) : seen.splice(at, 1)[0];
      if (!next) break;
      bucket.bytes -= Math.max(
        forgery.floods && nowUs < FLOOD_UNTIL_US ? 0 : REQUEST_BYTES_MIN,
        next.request.bytes.length,
      );
      const envelope = this.#alter(decodeEnvelope(next.envelope), forgery, validFor);
      const bare = forgery.route === "batch" && upgradeIn(next.request) !== null;
      this.forgedRequests++;
      yield { request: next.request, envelope: bare ? EMPTY : copyOf(encodeEnvelope(envelope)) };
    }
  }

  #affordsExecution({ content, route, validFor, signed, bytes }: Forgery): boolean {
    if (content === "results")
      return ++this.#resultsRequests <= RESULTS_REQUESTS_MAX[route === "batch" ? "batch" : "spread"];
    if (content !== "commands" || route === "promise" || (validFor === "receiver" && !signed && route !== "batch"))
      return true;
    this.#commands += commandsIn(bytes);
    return this.#commands <= EXECUTED_COMMANDS_MAX;
  }

  #alter(envelope: Envelope, forgery: Forgery, validFor: Peers): Envelope {
    const changes = {
      intact: {},
      collector: { replier: COLLECTOR },
      replier: { replier: this.#self },
      keyless: { keys: null },
    };
    return { ...envelope, ...changes[forgery.envelope], authenticator: restrictedTo(envelope.authenticator, validFor) };
  }

  #build(forgery: Forgery): Enveloped | null {
    const number = ++this.#built;
    const fields = { ...this.#numbersOf(forgery, number), ...this.#contentOf(forgery, number) };
    if (forgery.source !== "twin") return this.#seal(this.#credentialsOf(forgery, number), fields, forgery.signed);
    if (!this.#seenCall) return null;
    const { client, session, sequence } = this.#seenCall;
    this.twinRequests++;
    return this.#sealFalsely({ ...fields, client, session, sequence, ackedBelow: 0 });
  }

  /** A valid put of one of its accounts, in a session in which no request acknowledges another. */
  buildPut({ account, bytes }: { readonly account: number; readonly bytes: number }): Enveloped {
    const sequence = ++this.#puts;
    const numbers = { session: this.#session + PUTS_SESSION, sequence, ackedBelow: 1, deadlineMs: 0 };
    const fields = { ...numbers, ...this.#contentOf({ content: "put", bytes }, sequence) };
    this.forgedRequests++;
    return this.#seal(this.#credentialsOf({ source: "own" }, account), fields, this.#world.view.rotation > 0);
  }

  /** A put of one of its accounts that only these members can authenticate, unless it must be signed. */
  buildPutFor(peers: Peers, bytes: number): Enveloped {
    const { request, envelope } = this.buildPut({ account: 0, bytes });
    const decoded = decodeEnvelope(envelope);
    const authenticator = restrictedTo(decoded.authenticator, peers);
    return { request, envelope: copyOf(encodeEnvelope({ ...decoded, authenticator })) };
  }

  /** A valid request of its first account that can be ordered any number of times. */
  buildTraceless(request: "outsideWindow" | "resolve"): Enveloped {
    const number = ++this.#built;
    const numbers = this.#numbersOf({ numbering: request === "resolve" ? "next" : "gap" }, number);
    const content = this.#contentOf({ content: request === "resolve" ? "resolve" : "put", bytes: 1 }, number);
    return this.#seal(
      this.#credentialsOf({ source: "own" }, 0),
      { ...numbers, ...content },
      this.#world.view.rotation > 0,
    );
  }

  /** A request under another client's id, which no member can authenticate. */
  impersonate(client: Digest): Enveloped {
    const numbers = { session: 1, sequence: ++this.#built, ackedBelow: 0, deadlineMs: 0 };
    return this.#sealFalsely({ client, ...numbers, kind: "ordered", commands: [CHEAP_COMMAND] });
  }

  #sealFalsely(fields: Omit<RequestFields, "cluster">): Enveloped {
    const { crypto, cluster } = this.#world;
    const request = decodeRequest(crypto, copyOf(encodeRequest({ cluster: cluster.id, ...fields })));
    const authenticator = { type: "vector", macs: WRONG_MAC.repeat(cluster.view.n) } as const;
    const envelope = encodeEnvelope({ view: cluster.view.id, replier: EVERYBODY, keys: null, authenticator });
    return { request, envelope: copyOf(envelope) };
  }

  #seal(credentials: Credentials, fields: Omit<RequestFields, "cluster" | "client">, signed: boolean): Enveloped {
    const { crypto, cluster } = this.#world;
    const bytes = copyOf(encodeRequest({ cluster: cluster.id, client: credentials.client, ...fields }));
    const request = decodeRequest(crypto, bytes);
    const { macs, signature } = credentials.prove(request.digest, signed);
    const authenticator: Authenticator = signature
      ? { type: "signature", signature, mac: WRONG_MAC }
      : { type: "vector", macs };
    const keys = credentials.publicKeys;
    return {
      request,
      envelope: copyOf(encodeEnvelope({ view: cluster.view.id, replier: EVERYBODY, keys, authenticator })),
    };
  }

  #credentialsOf({ source }: Pick<Forgery, "source">, number: number): Credentials {
    const { crypto, cluster } = this.#world;
    if (source === "madeUp") return new Credentials(crypto, cluster, identityOf(`made up ${this.#self} ${number}`));
    const account = number % OWN_ACCOUNTS;
    const credentials = this.#own.get(account) ?? new Credentials(crypto, cluster, identityOf(crowdName(account)));
    this.#own.set(account, credentials);
    return credentials;
  }

  #numbersOf(
    { numbering }: Pick<Forgery, "numbering">,
    number: number,
  ): Omit<RequestFields, "cluster" | "client" | "kind" | "commands"> {
    const nowMs = Math.floor(this.#world.clock.wallMs());
    const next = { session: this.#session, sequence: number, ackedBelow: number, deadlineMs: 0 };
    switch (numbering) {
      case "next":
        return next;
      case "newSession":
        return { ...next, session: nowMs * 1_000 + (number % 1_000) };
      case "gap":
        return { ...next, sequence: number + SESSION_WINDOW, ackedBelow: 0 };
      case "reused":
        return { ...next, sequence: 1, ackedBelow: 1 };
      case "expiring":
        return { ...next, deadlineMs: nowMs + 1_000 };
      default:
        return assertNever(numbering);
    }
  }

  #contentOf(
    { content, bytes }: Pick<Forgery, "content" | "bytes">,
    number: number,
  ): Pick<RequestFields, "kind" | "commands"> {
    const expired = { type: "revoke", number: 1, notAfterMs: 1, body: new Uint8Array(32) } as const;
    switch (content) {
      case "put": {
        const value = new Uint8Array(bytes).fill(number);
        return {
          kind: "ordered",
          commands: [encodeCommand({ type: "put", key: bytesOf("own"), value, ifRevision: null })],
        };
      }
      case "commands":
        return { kind: "ordered", commands: Array(commandsIn(bytes)).fill(CHEAP_COMMAND) };
      case "results": {
        const command = encodeCommand({ type: "noop", payload: EMPTY, replyBytes: RESULT_BYTES });
        return { kind: "ordered", commands: Array(RESULTS_PER_REQUEST).fill(command) };
      }
      case "resolve":
        return { kind: "resolve", commands: [encodeResolve({ session: this.#session, sequence: number })] };
      case "expiredStatement":
        return { kind: "administer", commands: [this.#sign(expired, "administrator")] };
      case "seenStatement":
        return { kind: "administer", commands: [this.#seenStatement ?? this.#sign(expired, "administrator")] };
      case "foundingUpgrade": {
        const upgrade = this.#world.machines[this.#self]?.foundingUpgrades[0];
        return { kind: "administer", commands: upgrade?.commands ?? [this.#sign(expired, "administrator")] };
      }
      case "unsignedStatement": {
        const nowMs = Math.floor(this.#world.clock.wallMs());
        const body = new Uint8Array(Math.min(bytes, STATEMENT_BODY_BYTES_MAX));
        const statement = { type: "grant", number: nowMs * 1_000, notAfterMs: nowMs + 600_000, body } as const;
        return { kind: "administer", commands: [this.#sign(statement, crowdName(0))] };
      }
      default:
        return assertNever(content);
    }
  }

  #sign(statement: Statement, name: string): Uint8Array {
    const { crypto, cluster } = this.#world;
    const { signKey, signSeed } = identityOf(name);
    return encodeSignedStatement(signStatement(cluster.id, statement, [{ signKey, sign: crypto.signer(signSeed) }]));
  }
}
