/**
 * Administrators grant, narrow and revoke what a lying client may do, grants expire, statements come late, twice or
 * unsigned, and the client tries every key and range, in the log and beside it. Each command must be executed exactly
 * if a naive model says so (protocol section 2, "Rights").
 */

import { EMPTY, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { FOUNDING_LEVEL, LEVEL_ENTRY } from "../../../protocol/base/levels.ts";
import { clientIdOf, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import {
  decodeAdministrationResult,
  encodeSignedStatement,
  type Statement,
  signStatement,
} from "../../../protocol/ordering/administration.ts";
import { encodeGrant, encodeRevocation } from "../../../protocol/ordering/grants.ts";
import { decodeRequest, encodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import { decodeResults } from "../../../protocol/store/commands.ts";
import { canonicalPrefixes } from "../../../protocol/store/key-ranges.ts";
import {
  decodeStoreCommand,
  decodeStoreResult,
  encodeStoreCommand,
  type StoreCommand,
} from "../../../protocol/store/store-commands.ts";
import { Executor } from "../../../server/service/executor.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import { LEVEL_2 } from "../../support/levels.ts";
import { Violation } from "../contract.ts";
import { CLIENT, CLUSTER, coreView, GENESIS } from "../core-replica.ts";
import { identityOf } from "../crypto.ts";
import { fastCrypto } from "../fast-crypto.ts";
import { type Random, seeded } from "../random.ts";

const STEPS = 60;
const BYTES = ["a", "b", "c"];
const LIAR = identityOf("a lying client");
const LIAR_ID = clientIdOf(fastCrypto, LIAR);
const ADMINISTRATOR = identityOf("administrator");

function words(lengthMax: number): string[] {
  const all = [""];
  for (let at = 0; at < all.length; at++) {
    const base = all[at] as string;
    if (base.length < lengthMax) all.push(...BYTES.map((byte) => base + byte));
  }
  return all;
}
const KEYS = words(3).slice(1);
/** One byte longer than any prefix that is granted, so that between two of them every gap holds one. */
const UNIVERSE = words(4).flatMap((key) => [key, `${key}\0`, `${key}z`]);

interface Model {
  /** Null: no client. */
  rights: { read: string[]; write: string[]; expiresMs: number } | null;
  number: number;
}

function request(kind: Request["kind"], sequence: number, commands: readonly Uint8Array[]): Request {
  const fields = { cluster: CLUSTER, client: LIAR_ID, session: 1, sequence, ackedBelow: 0, deadlineMs: 0 };
  return decodeRequest(fastCrypto, encodeRequest({ ...fields, kind, commands }));
}

/** A range that begins and ends anywhere. */
function drawRange(random: Random): { from: Uint8Array; to: Uint8Array | null } {
  const to = random.chance(0.2) ? null : utf8(random.pick(KEYS));
  return { from: utf8(random.pick(UNIVERSE)), to };
}

/** Reads that replicas also answer beside the log. */
const READS: ReadonlySet<StoreCommand["type"]> = new Set(["get", "range", "getAt", "rangeAt", "count", "versions"]);

/** A command that level 2 brings. */
function drawStoreCommand(random: Random): StoreCommand {
  const key = utf8(random.pick(KEYS));
  const page = { revision: 0, limit: 1, reverse: random.chance(0.5), keysOnly: true };
  switch (random.below(8)) {
    case 0:
      return { type: "getAt", key, revision: 0 };
    case 1:
      return { type: "versions", key, below: 0, limit: 1, keysOnly: true };
    case 2:
      return { type: "rangeAt", ...drawRange(random), ...page };
    case 3:
      return { type: "count", ...drawRange(random), revision: 0 };
    case 4:
      return { type: "set", key, value: utf8("v"), lease: EMPTY, ifRevision: null };
    case 5:
      return { type: "deleteRange", ...drawRange(random) };
    case 6:
      return { type: "compact", revision: 0 };
    default:
      return drawTransaction(random);
  }
}

/** One write at most, so that no key is written twice: such a transaction is refused for another reason than rights. */
function drawTransaction(random: Random): StoreCommand {
  const key = utf8(random.pick(KEYS));
  const condition = { ...drawRange(random), target: 3, relation: 0, number: 0, bytes: EMPTY };
  const write: StoreCommand = random.chance(0.5)
    ? { type: "put", key, value: utf8("v"), ifRevision: null }
    : { type: "deleteRange", ...drawRange(random) };
  const read: StoreCommand = random.chance(0.5)
    ? { type: "getAt", key: utf8(random.pick(KEYS)), revision: 0 }
    : { type: "count", ...drawRange(random), revision: 0 };
  const inner: StoreCommand = { type: "txn", conditions: [], success: [], failure: [encodeStoreCommand(write)] };
  return {
    type: "txn",
    conditions: random.chance(0.3) ? [condition] : [],
    success: random.chance(0.5) ? [encodeStoreCommand(read)] : [],
    failure: random.chance(0.7) ? [encodeStoreCommand(random.chance(0.5) ? write : inner)] : [],
  };
}

function drawCommand(random: Random, level: number): StoreCommand {
  if (level === LEVEL_2 && random.chance(0.7)) return drawStoreCommand(random);
  const key = utf8(random.pick(KEYS));
  switch (random.below(5)) {
    case 0:
      return { type: "put", key, value: utf8("v"), ifRevision: null };
    case 1:
      return { type: "delete", key, ifRevision: null };
    case 2:
      return { type: "cas", key, expect: 0, value: utf8("v") };
    case 3:
      return { type: "get", key };
    default: {
      const to = random.chance(0.2) ? null : utf8(random.pick(KEYS));
      return {
        type: "range",
        from: utf8(random.pick(UNIVERSE)),
        to,
        limit: 1,
        reverse: random.chance(0.5),
        keysOnly: true,
      };
    }
  }
}

function isAllowed(command: StoreCommand, { rights }: Model, nowMs: number): boolean {
  if (!rights || (rights.expiresMs !== 0 && nowMs >= rights.expiresMs)) return false;
  return isCovered(command, rights);
}

function isCovered(command: StoreCommand, rights: NonNullable<Model["rights"]>): boolean {
  const prefixes = READS.has(command.type) ? rights.read : rights.write;
  // No grant drawn here covers every key.
  if (command.type === "compact") return false;
  if (command.type === "txn") {
    const operations = [...command.success, ...command.failure].map(decodeStoreCommand);
    return (
      command.conditions.every((condition) => isRangeCovered(condition, rights.read)) &&
      operations.every((operation) => isCovered(operation, rights))
    );
  }
  if ("key" in command) return isKeyCovered(latin1(command.key), prefixes);
  return !("from" in command) || isRangeCovered(command, prefixes);
}

function isKeyCovered(key: string, prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

function isRangeCovered(range: { from: Uint8Array; to: Uint8Array | null }, prefixes: readonly string[]): boolean {
  const from = latin1(range.from);
  const to = range.to === null ? null : latin1(range.to);
  const inside = UNIVERSE.filter((key) => key >= from && (to === null || key < to));
  // Beyond every key of the universe there are others.
  return inside.every((key) => isKeyCovered(key, prefixes)) && (to !== null || isKeyCovered("\xff", prefixes));
}

export function rights(seed: number): void {
  const random = seeded(seed);
  const level = seed % 2 === 0 ? LEVEL_2 : FOUNDING_LEVEL;
  const levelBytes = level === FOUNDING_LEVEL ? undefined : new Writer(4).u32(level).finish();
  const executor = new Executor({
    crypto: fastCrypto,
    cluster: CLUSTER,
    clients: new Set([CLIENT]),
    view: coreView(4, 1, "bft", 0, [ADMINISTRATOR.signKey]),
    maxClients: 10,
    stored: { get: (name) => (name === LEVEL_ENTRY ? levelBytes : undefined) },
    levelNewest: LEVEL_2,
    applied: { instance: 0, digest: GENESIS, timestampMs: 1_000 },
    service: (state, level) => new KvService(state, level),
  });
  const model: Model = { rights: null, number: 0 };
  const issued: { statement: Statement; command: Uint8Array; genuine: boolean }[] = [];
  const execute = (value: Request, timestampMs: number) => {
    const instance = executor.applied.instance + 1;
    const [reply] = executor.execute(
      { instance, timestampMs, requests: [value] },
      fastCrypto.sha256(utf8(`${instance}`)),
    ).replies;
    if (!reply) throw new Violation("rights", "no reply");
    return reply;
  };
  let sequence = 0;
  for (let step = 0; step < STEPS; step++) {
    const nowMs = executor.applied.timestampMs + random.below(4);
    if (random.chance(0.4)) order(random, { execute, model, issued }, nowMs);
    const command = drawCommand(random, level);
    const bytes = encodeStoreCommand(command);
    const reads = READS.has(command.type);
    const ordered = !reads || random.chance(0.5);
    const atMs = ordered ? nowMs : executor.applied.timestampMs;
    const may = isAllowed(command, model, atMs);
    // The session changes with every revocation: a client's sessions go with it.
    const value = { ...request(ordered ? "ordered" : "unordered", ++sequence, [bytes]), session: 1 + model.number };
    const result = ordered ? execute(value, nowMs) : { status: "OK", result: executor.query(value)?.result ?? null };
    const [first] = result.status === "OK" && result.result ? decodeResults(result.result) : [];
    const answer = first && decodeStoreResult(first);
    const did = answer !== undefined && !(answer.type === "refused" && answer.code === "NOT_PERMITTED");
    if (did === may) continue;
    throw new Violation(
      "rights",
      `a ${command.type} was ${did ? "executed without" : "refused in spite of"} the right to it`,
    );
  }
}

function order(
  random: Random,
  parts: {
    execute: (value: Request, timestampMs: number) => { result: Uint8Array | null };
    model: Model;
    issued: { statement: Statement; command: Uint8Array; genuine: boolean }[];
  },
  nowMs: number,
): void {
  const { execute, model, issued } = parts;
  const old = issued.length > 0 && random.chance(0.4);
  const chosen = old ? random.pick(issued) : sign(random, model, nowMs);
  if (!old) issued.push(chosen);
  // Some are not sent at once: they come when others have been executed.
  if (!old && random.chance(0.3)) return;
  const { statement, command, genuine } = chosen;
  const { result } = execute(request("administer", 1, [command]), nowMs);
  const done = decodeAdministrationResult(result ?? EMPTY).type === "executed";
  const fresh = genuine && statement.number > model.number && statement.notAfterMs >= nowMs;
  const again = genuine && statement.number === model.number;
  if (done && !fresh && !again)
    throw new Violation("rights", "a statement was executed that is late, forged or overtaken");
  if (!fresh) return;
  model.number = statement.number;
  if (!done) return;
  model.rights = statement.type === "revoke" ? null : grantOf(statement);
}

const drawn = new WeakMap<Uint8Array, NonNullable<Model["rights"]>>();

function grantOf({ body }: Statement): NonNullable<Model["rights"]> {
  const rights = drawn.get(body);
  if (!rights) throw new Error("a grant that nobody drew");
  return rights;
}

function sign(
  random: Random,
  model: Model,
  nowMs: number,
): { statement: Statement; command: Uint8Array; genuine: boolean } {
  const prefixes = (): string[] =>
    canonicalPrefixes(Array.from({ length: random.below(4) }, () => random.pick(words(2).slice(1))));
  const rights = {
    read: prefixes(),
    write: ["b", ...prefixes()],
    expiresMs: random.chance(0.4) ? nowMs + 1 + random.below(20) : 0,
  };
  rights.write = canonicalPrefixes(rights.write);
  const type = random.chance(0.7) ? "grant" : "revoke";
  const body = type === "grant" ? encodeGrant({ keys: publicKeysBytes(LIAR), ...rights }) : encodeRevocation(LIAR_ID);
  drawn.set(body, rights);
  const statement: Statement = {
    type,
    number: model.number + 1 + random.below(3),
    notAfterMs: nowMs + random.below(30),
    body,
  };
  const genuine = random.chance(0.85);
  const { signKey, signSeed } = genuine ? ADMINISTRATOR : LIAR;
  const signed = signStatement(CLUSTER, statement, [{ signKey, sign: fastCrypto.signer(signSeed) }]);
  // A forger names the administrator's key and signs with his own.
  const named = genuine
    ? signed
    : { ...signed, signatures: signed.signatures.map((one) => ({ ...one, key: ADMINISTRATOR.signKey })) };
  return { statement, command: encodeSignedStatement(named), genuine };
}
