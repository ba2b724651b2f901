/** Client rights during execution (protocol section 2, "Rights"). */
import { describe, expect, test } from "vitest";
import { type Digest, EMPTY, hex, latin1, textOf, utf8 } from "../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import {
  type AdministrationResult,
  decodeAdministrationResult,
  encodeSignedStatement,
  type StatementType,
  signStatement,
} from "../../../protocol/ordering/administration.ts";
import {
  decodeListingPage,
  encodeGrant,
  encodeListing,
  encodeRevocation,
  type Listing,
} from "../../../protocol/ordering/grants.ts";
import { encodeClientLimit } from "../../../protocol/ordering/settings.ts";
import { decodeResults } from "../../../protocol/store/commands.ts";
import { canonicalPrefixes, rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import type { AccessRules } from "../../../server/service/contract.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { type SnapshottedService, snapshotted } from "../../../server/service/snapshotted.ts";
import { CounterService } from "./counter-service.ts";
import {
  ALICE,
  Bench,
  type BenchOptions,
  BOB,
  CLUSTER,
  command,
  dump,
  get,
  put,
  request,
  resolve,
  resultsOf,
  viewWith,
} from "./fixtures.ts";

const NOW = 1_700_000_000_000;
const admin = newIdentity(nodeCrypto);
const sign = nodeCrypto.signer(admin.signSeed);

function newClient() {
  const keys = publicKeysBytes(newIdentity(nodeCrypto));
  const id: Digest = clientIdOf(nodeCrypto, { signKey: keys.subarray(0, 32), boxKey: keys.subarray(32) });
  return { keys, id };
}
const [CAROL, DAVE, EVE] = [newClient(), newClient(), newClient()] as const;

/** ALICE and BOB are founding clients. */
class Replica extends Bench {
  #number = 0;

  constructor(options: BenchOptions = {}) {
    super({
      clients: new Set([ALICE, BOB]),
      view: viewWith([admin.signKey]),
      ...options,
    });
    this.batch([], NOW);
  }

  statement(type: StatementType, body: Uint8Array) {
    const value = { type, number: type === "list" ? 0 : ++this.#number, notAfterMs: NOW * 2, body };
    const commands = [encodeSignedStatement(signStatement(CLUSTER, value, [{ signKey: admin.signKey, sign }]))];
    return request({ kind: "administer", client: EVE.id, session: 9, commands });
  }

  order(type: StatementType, body: Uint8Array): AdministrationResult {
    return decodeAdministrationResult(this.one(this.statement(type, body)).result ?? EMPTY);
  }

  grant(to: { keys: Uint8Array }, rights: { read?: string[]; write?: string[]; expiresMs?: number }): string {
    const { read = [], write = [], expiresMs = 0 } = rights;
    const body = { keys: to.keys, expiresMs, read: canonicalPrefixes(read), write: canonicalPrefixes(write) };
    return typeOf(this.order("grant", encodeGrant(body)));
  }

  revoke(id: Digest): string {
    return typeOf(this.order("revoke", encodeRevocation(id)));
  }

  list(after: Digest | null = null): Listing {
    const result = this.order("list", encodeListing(after));
    if (result.type !== "listed") throw new Error(result.type);
    return decodeListingPage(result.page);
  }
}

const typeOf = (result: AdministrationResult) => (result.type === "refused" ? result.code : result.type);

/** The outcome of each command, or the status and reason if the whole request failed. */
function outcomes(reply: OrderedReply): string[] {
  if (reply.status !== "OK") return [reply.status, textOf(reply.result ?? EMPTY) ?? ""];
  return resultsOf(reply).map((result) => (result.type === "refused" ? result.code : result.type));
}

const range = (from: string, to: string | null) =>
  command({
    type: "range",
    from: utf8(from),
    to: to === null ? null : utf8(to),
    limit: 0,
    reverse: false,
    keysOnly: true,
  });
const remove = (key: string) => command({ type: "delete", key: utf8(key), ifRevision: null });
const swap = (key: string) => command({ type: "cas", key: utf8(key), expect: 0, value: utf8("v") });

describe("client authorization", () => {
  test("an open cluster (no client list) serves every client and rejects GRANT and REVOKE", () => {
    const replica = new Replica({ clients: "open" });
    expect(outcomes(replica.one(request({ client: CAROL.id })))).toEqual(["written"]);
    expect(replica.grant(CAROL, { read: [""] })).toBe("INVALID_ARGUMENT");
    expect(replica.revoke(CAROL.id)).toBe("INVALID_ARGUMENT");
  });

  test("a cluster with a client list serves initial and granted clients, and opens no session for others", () => {
    const replica = new Replica();
    expect(outcomes(replica.one(request({ client: CAROL.id })))).toEqual(["REFUSED", "NOT_PERMITTED"]);
    expect(outcomes(replica.one(resolve({ sequence: 1 }, { client: CAROL.id })))).toEqual(["REFUSED", "NOT_PERMITTED"]);
    expect(replica.executor.governed.clients).toBe(0);
    expect(outcomes(replica.one(request()))).toEqual(["written"]);
    expect(replica.grant(CAROL, { write: ["key"] })).toBe("executed");
    expect(outcomes(replica.one(request({ client: CAROL.id })))).toEqual(["written"]);
  });

  test("a revoked client loses its access, its sessions and its client table entry", () => {
    const replica = new Replica({ maxClients: 3 });
    replica.grant(CAROL, { write: [""] });
    replica.one(request({ client: CAROL.id, session: 2000 }));
    expect(replica.executor.governed.clients).toBe(1);
    expect(replica.revoke(CAROL.id)).toBe("executed");
    expect(replica.executor.governed.clients).toBe(0);
    expect(outcomes(replica.one(request({ client: CAROL.id, session: 2000 })))[0]).toBe("SESSION_EXPIRED");
    expect(outcomes(replica.one(request({ client: CAROL.id, session: 2001 })))).toEqual(["REFUSED", "NOT_PERMITTED"]);
    expect(replica.revoke(CAROL.id)).toBe("INVALID_ARGUMENT");
    replica.grant(CAROL, { write: [""] });
    expect(outcomes(replica.one(request({ client: CAROL.id, session: 2000 })))[0]).toBe("SESSION_EXPIRED");
    expect(outcomes(replica.one(request({ client: CAROL.id, session: 2001 })))).toEqual(["written"]);
  });

  test("a REVOKE stops the client's later requests in the same batch", () => {
    const replica = new Replica();
    replica.grant(CAROL, { write: [""] });
    const at = (sequence: number) => request({ client: CAROL.id, session: 2000, sequence });
    const replies = replica.batch([at(1), replica.statement("revoke", encodeRevocation(CAROL.id)), at(2)]);
    expect([outcomes(replies[0] as OrderedReply), outcomes(replies[2] as OrderedReply)[0]]).toEqual([
      ["written"],
      "SESSION_EXPIRED",
    ]);
  });

  test("a client listed in the cluster file can be revoked permanently or given fewer rights", () => {
    const replica = new Replica();
    expect(replica.revoke(ALICE)).toBe("executed");
    replica.restart();
    expect(outcomes(replica.one(request()))).toEqual(["REFUSED", "NOT_PERMITTED"]);
    expect(replica.revoke(ALICE)).toBe("INVALID_ARGUMENT");
    expect(outcomes(replica.one(request({ client: BOB })))).toEqual(["written"]);
    const founder = newClient();
    const smaller = new Replica({ clients: new Set([founder.id]) });
    smaller.grant(founder, { write: ["a"] });
    expect(outcomes(smaller.one(request({ client: founder.id, commands: [put("a"), put("b"), get("a")] })))).toEqual([
      "written",
      "NOT_PERMITTED",
      "NOT_PERMITTED",
    ]);
  });

  test("a client's rights expire exactly at their expiry time, measured by batch timestamps", () => {
    const replica = new Replica();
    replica.grant(CAROL, { write: [""], expiresMs: NOW + 10 });
    expect(outcomes(replica.one(request({ client: CAROL.id, sequence: 1 }), NOW + 9))).toEqual(["written"]);
    expect(replica.executor.screening.permits(CAROL.id)).toBe(true);
    expect(replica.executor.screening.permits(CAROL.id, NOW + 10)).toBe(false);
    const late = request({ client: CAROL.id, sequence: 2 });
    expect(outcomes(replica.one(late, NOW + 10))).toEqual(["REFUSED", "NOT_PERMITTED"]);
    // A request executed before the expiry still gets its cached reply.
    expect(outcomes(replica.one(request({ client: CAROL.id, sequence: 1 })))).toEqual(["written"]);
    expect(replica.grant(DAVE, { write: [""], expiresMs: NOW + 10 })).toBe("INVALID_ARGUMENT");
  });
});

describe("access control by key prefix", () => {
  const replica = new Replica();
  replica.one(request({ commands: [put("a/1"), put("b/1"), put("c/1")] }));
  replica.grant(CAROL, { read: ["a/", "b/"], write: ["b/"] });
  let sequence = 0;
  const ordered = (...commands: Uint8Array[]) =>
    outcomes(replica.one(request({ client: CAROL.id, session: 3000, sequence: ++sequence, commands })));

  test("checks each command of a request separately", () => {
    expect(
      ordered(get("a/1"), get("c/1"), put("b/2"), put("a/2"), remove("b/2"), remove("c/1"), swap("b/3"), swap("a/3")),
    ).toEqual([
      "found",
      "NOT_PERMITTED",
      "written",
      "NOT_PERMITTED",
      "deleted",
      "NOT_PERMITTED",
      "written",
      "NOT_PERMITTED",
    ]);
    // Write access does not imply read access.
    replica.grant(DAVE, { write: ["x"] });
    const replies = replica.one(request({ client: DAVE.id, commands: [put("x"), get("x"), put("w")] }));
    expect(outcomes(replies)).toEqual(["written", "NOT_PERMITTED", "NOT_PERMITTED"]);
  });

  test("a forbidden command changes nothing and does not reveal whether the key exists", () => {
    const before = replica.executor.revision;
    const absent = replica.one(
      request({ client: CAROL.id, session: 3000, sequence: ++sequence, commands: [get("c/none")] }),
    );
    const present = replica.one(
      request({ client: CAROL.id, session: 3000, sequence: ++sequence, commands: [get("c/1")] }),
    );
    expect(hex(absent.result ?? EMPTY)).toBe(hex(present.result ?? utf8("-")));
    ordered(put("c/9"), remove("a/1"));
    expect(replica.executor.revision).toBe(before);
  });

  test("a range read needs access to every key in the range", () => {
    expect(ordered(range("a/", "a0"), range("b/", "b0"))).toEqual(["page", "page"]);
    expect(ordered(range("a/", "b0"), range("a/", null), range("", "a0"), range("b/", "b1"))).toEqual(
      new Array(4).fill("NOT_PERMITTED"),
    );
    expect(ordered(range("b", "a"))).toEqual(["page"]);
    replica.grant(DAVE, { read: ["m", "n"] });
    const commands = [range("m", "o"), range("m", "o\0")];
    expect(outcomes(replica.one(request({ client: DAVE.id, session: 4000, commands })))).toEqual([
      "page",
      "NOT_PERMITTED",
    ]);
  });

  test("applies the same checks to reads that bypass consensus", () => {
    const query = (client: Digest, ...commands: Uint8Array[]) =>
      replica.executor.query(request({ client, kind: "unordered", commands }));
    const answer = query(CAROL.id, get("a/1"), get("c/1"), range("a/", null));
    expect(outcomes({ status: "OK", result: answer?.result ?? EMPTY } as OrderedReply)).toEqual([
      "found",
      "NOT_PERMITTED",
      "NOT_PERMITTED",
    ]);
    expect(query(EVE.id, get("a/1"))).toBeNull();
    expect(query(BOB, get("c/1"))).not.toBeNull();
  });

  test("passes malformed commands on to the service and always permits a no-op", () => {
    expect(ordered(utf8("garbage"), command({ type: "noop", payload: EMPTY, replyBytes: 1 }))).toEqual([
      "INVALID_ARGUMENT",
      "noop",
    ]);
  });

  test("requires all rights for a service that does not declare which keys it accesses", () => {
    const counter = new Replica({ service: (state) => new CounterService(state) });
    counter.grant(CAROL, { read: ["a"], write: ["a"] });
    counter.grant(DAVE, { read: [""], write: [""] });
    const add = (client: Digest) => counter.one(request({ client, commands: [utf8("add")] }));
    expect(outcomes(add(CAROL.id))).toEqual(["REFUSED", "NOT_PERMITTED"]);
    for (const client of [DAVE.id, ALICE]) {
      const reply = add(client);
      expect([reply.status, decodeResults(reply.result ?? EMPTY).length]).toEqual(["OK", 1]);
    }
  });
});

describe("a custom in-memory service wrapped by snapshotted()", () => {
  /** Echoes; every command touches the key "text". */
  class RuledEcho implements SnapshottedService {
    readonly accessRules: AccessRules = {
      access: (bytes) => {
        const text = [rangeOfKey("text")];
        return textOf(bytes) === "?" ? { reads: text, writes: [] } : { reads: [], writes: text };
      },
      notPermitted: utf8("not permitted"),
    };
    snapshot(): Uint8Array {
      return EMPTY;
    }
    install(): void {}
    execute(bytes: Uint8Array): Uint8Array {
      return bytes;
    }
    query(bytes: Uint8Array): Uint8Array {
      return bytes;
    }
  }

  test("has its access rules enforced for requests with and without consensus", () => {
    const replica = new Replica({ service: snapshotted(() => new RuledEcho()) });
    replica.grant(CAROL, { read: ["te"] });
    const commands = [utf8("?"), utf8("=")];
    const ordered = replica.one(request({ client: CAROL.id, commands }));
    const unordered = replica.executor.query(request({ client: CAROL.id, kind: "unordered", commands }));
    for (const answer of [ordered, unordered]) {
      expect(decodeResults(answer?.result ?? EMPTY).map(textOf)).toEqual(["?", "not permitted"]);
    }
  });
});

describe("the maxClients setting", () => {
  test("limits the granted plus initial clients, not counting revoked and expired ones", () => {
    const replica = new Replica({ maxClients: 3 });
    expect(replica.grant(CAROL, { read: ["a"], expiresMs: NOW + 10 })).toBe("executed");
    const one = encodeGrant({ keys: DAVE.keys, expiresMs: 0, read: canonicalPrefixes(["a"]), write: [] });
    expect(replica.order("grant", one)).toMatchObject({
      code: "REFUSED",
      message: expect.stringMatching(/^3 clients have rights, those that cluster\.json lists included: /),
    });
    // An existing client can still get different rights.
    expect(replica.grant(CAROL, { read: ["b"], expiresMs: NOW + 10 })).toBe("executed");
    expect(replica.revoke(ALICE)).toBe("executed");
    expect(replica.grant(DAVE, { read: ["a"] })).toBe("executed");
    expect(replica.grant(EVE, { read: ["a"] })).toBe("REFUSED");
    replica.restart();
    expect(replica.grant(EVE, { read: ["a"] })).toBe("REFUSED");
    replica.batch([], NOW + 10);
    expect(replica.grant(EVE, { read: ["a"] })).toBe("executed");
    expect(replica.list().clients.filter((client) => client.type !== "revoked").length).toBe(3);
  });

  test("makes a cluster without a client list refuse additional clients with CLIENTS_FULL", () => {
    const replica = new Replica({ clients: "open", maxClients: 1 });
    replica.one(request());
    expect(outcomes(replica.one(request({ client: BOB })))).toEqual(["REFUSED", "CLIENTS_FULL"]);
  });
});

describe("the administrator command LIMIT (sets maxClients)", () => {
  const level1 = () => new Map([["mlevel", Uint8Array.of(0, 0, 0, 1)]]);
  const limit = (replica: Replica, maxClients: number) => typeOf(replica.order("limit", encodeClientLimit(maxClients)));

  test("changes how many clients can be granted rights, also after a restart", () => {
    const replica = new Replica({ maxClients: 2, store: level1() });
    expect(replica.grant(CAROL, { read: ["a"] })).toBe("REFUSED");
    expect(limit(replica, 3)).toBe("executed");
    replica.restart();
    expect([replica.grant(CAROL, { read: ["a"] }), replica.grant(DAVE, { read: ["a"] })]).toEqual([
      "executed",
      "REFUSED",
    ]);
  });

  test("evicts the least recently used clients down to a lowered limit, and they can continue their sessions", () => {
    const replica = new Replica({ clients: "open", maxClients: 9, store: level1() });
    const session = NOW * 1000;
    for (const [index, { id }] of [CAROL, DAVE, EVE].entries()) {
      replica.batch([request({ client: id, session })], NOW + index);
    }
    replica.batch([request({ client: DAVE.id, session, sequence: 2 })], NOW + 3);
    expect(limit(replica, 1)).toBe("executed");
    replica.batch([], NOW + 9);
    expect([replica.executor.governed.clients, replica.executor.governed.maxClients]).toEqual([1, 1]);
    const cached = [CAROL, DAVE, EVE].map(({ id }) =>
      replica.executor.screening.lookup(request({ client: id, session })),
    );
    expect(cached.map((reply) => reply?.status === "OK" && reply.result !== null)).toEqual([false, true, false]);
    expect(replica.one(request({ client: CAROL.id, session, sequence: 2 })).status).toBe("OK");
  });

  test("evicts at most 1,000 clients per batch after a large reduction", () => {
    const replica = new Replica({ clients: "open", maxClients: 2_000, store: level1() });
    const requests = Array.from({ length: 1_500 }, (_, index) =>
      request({ client: nodeCrypto.sha256(utf8(`client ${index}`)), session: NOW * 1000 }),
    );
    replica.batch(requests, NOW);
    expect(limit(replica, 1)).toBe("executed");
    replica.batch([], NOW + 1);
    expect(replica.executor.governed.clients).toBe(500);
    replica.batch([], NOW + 2);
    expect(replica.executor.governed.clients).toBe(1);
  });

  test("is rejected for a limit of 0 or above one million", () => {
    const replica = new Replica({ store: level1() });
    expect([limit(replica, 0), limit(replica, 1_000_001)]).toEqual(["INVALID_ARGUMENT", "INVALID_ARGUMENT"]);
    expect(replica.executor.governed.maxClients).toBe(100);
  });

  test("is rejected as unknown at protocol level 0, as in release 0.1.0, and is not queued for ordering", () => {
    const replica = new Replica();
    const statement = replica.statement("limit", encodeClientLimit(5));
    expect(replica.executor.screening.proven(statement)).toBe(false);
    const refused = { type: "refused", code: "INVALID_ARGUMENT", message: "the bytes are no statement" };
    expect(decodeAdministrationResult(replica.one(statement).result ?? EMPTY)).toEqual(refused);
    expect(replica.grant(CAROL, { read: ["a"] })).toBe("executed");
    expect(replica.executor.screening.lookup(statement)).toBeNull();
  });
});

test("at protocol level 1, revoking a client permanently expires its sessions, but not other clients' new sessions", () => {
  const replica = new Replica({ store: new Map([["mlevel", Uint8Array.of(0, 0, 0, 1)]]) });
  const ahead = (NOW + 1_000) * 1000;
  replica.grant(CAROL, { write: [""], read: [""] });
  replica.one(request({ client: CAROL.id, session: ahead }));
  replica.revoke(CAROL.id);
  replica.restart();
  expect(replica.one(request({ session: NOW * 1000 })).status).toBe("OK");
  replica.grant(CAROL, { write: [""], read: [""] });
  expect(replica.one(request({ client: CAROL.id, session: ahead, sequence: 2 })).status).toBe("SESSION_EXPIRED");
  expect(replica.one(request({ client: CAROL.id, session: ahead + 1 })).status).toBe("OK");
});

describe("the administrator command LIST", () => {
  test("returns every client with its rights and does not change the state", () => {
    const replica = new Replica({ maxClients: 2_000 });
    replica.grant(CAROL, { read: ["a", "b"], write: ["\xff"], expiresMs: NOW + 5 });
    replica.revoke(BOB);
    replica.write();
    const before = dump(replica.store);
    const { clients, open, nowMs, number, next } = replica.list();
    expect({ open, nowMs, number, next }).toEqual({ open: false, nowMs: NOW, number: 2, next: null });
    const byId = new Map(clients.map((client) => [latin1(client.id), client]));
    expect(byId.get(ALICE)?.type).toBe("founding");
    expect(byId.get(BOB)?.type).toBe("revoked");
    const carol = byId.get(CAROL.id);
    if (carol?.type !== "granted") throw new Error("CAROL is granted");
    expect([carol.read.map(latin1), carol.write.map(latin1), carol.expiresMs]).toEqual([["a", "b"], ["\xff"], NOW + 5]);
    expect(hex(carol.keys)).toBe(hex(CAROL.keys));
    replica.write();
    expect(dump(replica.store)).toEqual(before);
  });

  test("pages through all clients in id order", () => {
    const replica = new Replica({
      maxClients: 1_000,
      clients: new Set(Array.from({ length: 700 }, () => newClient().id)),
    });
    const seen: string[] = [];
    for (let after: Digest | null = null; ;) {
      const page = replica.list(after);
      seen.push(...page.clients.map((client) => latin1(client.id)));
      if (page.next === null) break;
      after = latin1(page.next);
    }
    expect(seen.length).toBe(700);
    expect(seen).toEqual([...new Set(seen)].sort());
  });
});

test("granting and revoking client rights produces the same stored state with and without restarts", () => {
  const run = (restarts: boolean): string[] => {
    const replica = new Replica();
    const step = (work: () => void): void => {
      work();
      if (restarts) replica.restart();
    };
    step(() => replica.grant(CAROL, { read: ["a"], write: ["b"] }));
    step(() => replica.revoke(BOB));
    step(() => replica.grant(DAVE, { read: [""], expiresMs: NOW + 50 }));
    step(() => replica.revoke(CAROL.id));
    step(() => replica.grant(CAROL, { read: ["z"] }));
    replica.write();
    return dump(replica.store);
  };
  expect(run(true)).toEqual(run(false));
});

test("a granted client's public keys survive a restart and are still known right after its revocation", () => {
  const replica = new Replica();
  replica.grant(CAROL, { read: ["a"] });
  replica.restart();
  const { grants } = replica.executor.governed;
  expect(hex(grants.keysOf(CAROL.id) ?? EMPTY)).toBe(hex(CAROL.keys));
  expect([grants.knows(CAROL.id), grants.knows(ALICE), grants.knows(EVE.id)]).toEqual([true, true, false]);
  replica.revoke(CAROL.id);
  expect(hex(grants.keysOf(CAROL.id) ?? EMPTY)).toBe(hex(CAROL.keys));
});
