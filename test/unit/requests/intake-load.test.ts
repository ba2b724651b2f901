/** The intake under overload, and how it shares its time between clients (protocol section 8). */

import { describe, expect, it } from "vitest";
import { Credentials } from "../../../client/connections/credentials.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import {
  BUSY_PER_CLIENT_MAX,
  BUSY_WINDOW_US,
  VERIFYING_MAX,
  WAITING_PER_CLIENT_MAX,
} from "../../../protocol/base/limits.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeGatewayFrame, type Reply } from "../../../protocol/gateway/client-frames.ts";
import type { Cluster } from "../../../protocol/membership/cluster.ts";
import {
  decodeRequest,
  EVERYBODY,
  encodeEnvelope,
  encodeRequest,
  macAt,
  type Request,
  type RequestKind,
} from "../../../protocol/ordering/request.ts";
import type { PendingRequest } from "../../../server/consensus/queue/client-queue.ts";
import type { Source } from "../../../server/consensus/queue/quotas.ts";
import type { ClientConnection } from "../../../server/network/base/contract.ts";
import { Authenticity } from "../../../server/requests/authenticity.ts";
import { type BuiltIntake, buildIntake, EMPTY_QUEUE, IDLE_EXECUTOR } from "../../support/intake.ts";
import { NewConnection } from "../../support/network-stubs.ts";
import { CLUSTER, GENESIS, identityOf, viewOfSize } from "../archive/fixture.ts";
import { EVERYBODY_KNOWN, TestConnection } from "./intake-requests.ts";

const cluster: Cluster = {
  id: CLUSTER,
  view: viewOfSize(4),
  genesis: GENESIS,
  clients: "open",
  signedRequests: false,
  maxClients: 100,
  origin: null,
};

/** Counts hashes and MACs. */
class CountingCrypto {
  hashes = 0;
  macs = 0;
  readonly crypto: Crypto = {
    ...nodeCrypto,
    sha256: (bytes) => {
      this.hashes++;
      return nodeCrypto.sha256(bytes);
    },
    mac: (key, bytes) => {
      this.macs++;
      return nodeCrypto.mac(key, bytes);
    },
  };
}

class Client extends NewConnection implements ClientConnection {
  readonly credentials = new Credentials(nodeCrypto, cluster, newIdentity(nodeCrypto));
  readonly client = this.credentials.client;
  account = this.client;
  readonly session = 1;
  readonly queuedBytes = 0;
  readonly together = null;
  readonly replies: Reply[] = [];
  closed: string | null = null;
  shed = 0;
  readonly id: number;

  constructor(id: number) {
    super();
    this.id = id;
  }

  send(frame: Uint8Array): boolean {
    const reply = decodeGatewayFrame(Uint8Array.from(frame));
    if (isRejection(reply) || reply.type !== "REPLY") throw new Error("no REPLY");
    expect(this.credentials.verify(0, reply), "every answer is MACed").toBe(true);
    this.replies.push(reply);
    return true;
  }

  turnedAway(): void {
    this.shed++;
  }

  close(_code: number, reason: string): void {
    this.closed = reason;
  }

  request(sequence: number, kind: RequestKind = "ordered", count = 1): Request {
    const ids = { cluster: CLUSTER, client: this.client, session: 1, sequence };
    const commands = new Array<Uint8Array>(count).fill(utf8("a command"));
    return decodeRequest(nodeCrypto, encodeRequest({ ...ids, ackedBelow: 1, kind, deadlineMs: 0, commands }));
  }

  envelope(request: Request, signed = false): Uint8Array {
    const { macs, signature } = this.credentials.prove(request.digest, signed);
    const authenticator = signature
      ? ({ type: "signature", signature, mac: macAt(macs, 0) } as const)
      : ({ type: "vector", macs } as const);
    return encodeEnvelope({ view: 0, replier: EVERYBODY, keys: this.credentials.publicKeys, authenticator });
  }
}

class Bench {
  readonly counting = new CountingCrypto();
  readonly submitted: Request[] = [];
  readonly pending = new Set<string>();
  readonly barred = new Set<string>();
  readonly asked: Source[] = [];
  readonly read: string[] = [];
  /** The accounts that have a waiting request. */
  readonly waiting = new Set<string>();
  readonly verifying: (() => void)[] = [];
  room = true;
  costMax = Number.POSITIVE_INFINITY;
  screened = 0;
  nowUs = 0;
  passes = 0;
  resultBytes = 10;
  readonly intake: BuiltIntake;
  readonly authenticity: Authenticity;

  constructor() {
    const { crypto } = this.counting;
    const authenticity = new Authenticity({
      crypto,
      cluster,
      self: 0,
      identity: identityOf(0),
      known: EVERYBODY_KNOWN,
    });
    this.authenticity = authenticity;
    this.intake = buildIntake(
      {
        crypto,
        cluster,
        self: 0,
        executor: {
          ...IDLE_EXECUTOR,
          screening: {
            ...IDLE_EXECUTOR.screening,
            refusal: () => {
              this.screened++;
              return null;
            },
          },
          query: (request) => {
            this.read.push(request.client);
            return { result: new Uint8Array(this.resultBytes), revision: 1 };
          },
        },
        clock: { nowUs: () => this.nowUs, wallMs: () => 0 },
        verifier: (checks, then) => this.verifying.push(() => then(checks.map(() => true))),
      },
      {
        authenticity,
        core: {
          behind: false,
          leads: false,
          servesOthersThan: () => false,
          queue: {
            ...EMPTY_QUEUE,
            room: ({ cost }, source) => {
              this.asked.push(source);
              return this.room && cost <= this.costMax;
            },
            askedAgain: ({ key }) => this.pending.has(key),
            find: (key) => {
              if (this.barred.has(key)) return { state: "barred" } as PendingRequest;
              return this.waiting.size > 0 ? ({ state: "waiting" } as PendingRequest) : undefined;
            },
            eligibleOf: (account) => Number(this.waiting.has(account)),
          },
        },
        input: ({ request }) => this.submitted.push(request),
        schedule: () => {
          this.passes++;
        },
      },
    );
  }

  receive(client: Client, request: Request, signed = false): void {
    // The client's AUTH would have given the replica these keys.
    this.authenticity.keysOf(client.client, client.credentials.publicKeys);
    this.intake.receive(client, client.envelope(request, signed), request.bytes);
    expect(client.closed).toBeNull();
  }
}

describe("a replica's request intake with a full request queue", () => {
  it("answers with an authenticated BUSY up to a rate limit, and beyond it drops requests without hashing them", () => {
    const bench = new Bench();
    const client = new Client(1);
    bench.room = false;
    for (let sequence = 1; sequence <= BUSY_PER_CLIENT_MAX; sequence++) bench.receive(client, client.request(sequence));
    expect(client.replies.map(({ status }) => status)).toEqual(new Array(BUSY_PER_CLIENT_MAX).fill("BUSY"));
    expect(client.replies[0]?.requestDigest).toBe(client.request(1).digest);
    const { hashes, macs } = bench.counting;
    for (let sequence = 100; sequence < 200; sequence++) bench.receive(client, client.request(sequence));
    expect(bench.counting).toMatchObject({ hashes, macs });
    expect(client.replies).toHaveLength(BUSY_PER_CLIENT_MAX);
    expect(bench.intake.counts).toMatchObject({ busy: BUSY_PER_CLIENT_MAX, shed: 100, admitted: 0 });
    bench.nowUs += BUSY_WINDOW_US;
    bench.receive(client, client.request(200));
    expect(client.replies).toHaveLength(BUSY_PER_CLIENT_MAX + 1);
    expect(bench.submitted).toEqual([]);
  });

  it("answers BUSY to a request of many commands without screening them, but takes a signed copy of a pending one", () => {
    const bench = new Bench();
    const client = new Client(1);
    bench.costMax = 100_000;
    const pending = client.request(2, "ordered", 1_000);
    bench.pending.add(pending.key);
    bench.receive(client, client.request(1, "ordered", 1_000));
    expect([client.replies.map(({ status }) => status), bench.screened]).toEqual([["BUSY"], 0]);
    bench.receive(client, pending, true);
    for (const verified of bench.verifying.splice(0)) verified();
    bench.receive(client, client.request(3, "ordered", 100));
    expect(bench.submitted.map(({ sequence }) => sequence)).toEqual([2, 3]);
  });

  it("takes the signed copy of a barred request without room, but counts it towards a flood", () => {
    const bench = new Bench();
    const client = new Client(1);
    const request = client.request(1);
    bench.room = false;
    for (const keys of [bench.pending, bench.barred]) keys.add(request.key);
    bench.receive(client, request, true);
    for (const verified of bench.verifying.splice(0)) verified();
    expect([bench.submitted.length, client.shed]).toEqual([1, 1]);
  });

  it("neither rejects nor resubmits a request that is already pending", () => {
    const bench = new Bench();
    const client = new Client(1);
    const request = client.request(1);
    bench.pending.add(request.key);
    bench.receive(client, request);
    bench.room = false;
    bench.receive(client, request);
    expect(client.replies).toEqual([]);
    expect(bench.submitted).toEqual([]);
  });

  it("admits an outcome query (RESOLVE) against reserved capacity that ordinary requests cannot use", () => {
    const bench = new Bench();
    const client = new Client(1);
    bench.receive(client, client.request(1));
    expect(new Set(bench.asked)).toEqual(new Set(["client"]));
    bench.asked.length = 0;
    bench.receive(client, client.request(2, "resolve"));
    expect(new Set(bench.asked)).toEqual(new Set(["reserved"]));
    expect(bench.submitted).toHaveLength(2);
  });
});

it("keeps the upload grant of a party's client while its request waits in the party's queue", () => {
  const { intake, waiting } = new Bench();
  const [first, second] = [new TestConnection("first"), new TestConnection("second")];
  for (const connection of [first, second]) Object.assign(connection, { account: "party" });
  const upload = { type: "UPLOAD", sequence: 1, frameBytes: 2_000_000 } as const;
  intake.grants.ask(first, upload);
  first.uploadedBytes = upload.frameBytes;
  intake.grants.arrived(first, "key");
  intake.grants.ask(second, upload);
  const grantsAfterBatch = (): number => {
    intake.executed([], (client) => client);
    intake.grants.runPass();
    return second.frames.length;
  };
  waiting.add("party");
  expect(grantsAfterBatch()).toBe(0);
  waiting.clear();
  expect(grantsAfterBatch()).toBe(1);
});

describe("fair scheduling in a replica's request intake", () => {
  it("queues reads that exceed one event loop iteration's budget, up to a per-client limit, and serves them round-robin", () => {
    const bench = new Bench();
    bench.resultBytes = 256 * 1024;
    const [flooder, polite] = [new Client(1), new Client(2)];
    for (let sequence = 1; sequence <= 1_000; sequence++)
      bench.receive(flooder, flooder.request(sequence, "unordered"));
    const atOnce = bench.read.length;
    expect(atOnce).toBeLessThan(20);
    expect(bench.intake.reads.size).toBe(WAITING_PER_CLIENT_MAX);
    expect(bench.intake.counts).toMatchObject({ busy: BUSY_PER_CLIENT_MAX });
    bench.receive(polite, polite.request(1, "unordered"));
    expect(bench.passes).toBeGreaterThan(0);
    bench.intake.runAllPasses();
    const inPass = bench.read.slice(atOnce);
    expect(inPass.length).toBeLessThan(20);
    expect(inPass).toContain(polite.client);
    while (bench.intake.reads.size > 0) bench.intake.runAllPasses();
    expect(polite.replies.map(({ status }) => status)).toEqual(["OK"]);
  });

  it("makes all the clients that a party's main client has added share a single client's limits", () => {
    const bench = new Bench();
    bench.resultBytes = 256 * 1024;
    const [parent, polite] = [new Client(1), new Client(2)];
    for (let id = 3; id < 23; id++) {
      const added = Object.assign(new Client(id), { account: parent.client });
      for (let sequence = 1; sequence <= 20; sequence++) bench.receive(added, added.request(sequence, "unordered"));
    }
    expect([bench.intake.reads.size, bench.intake.counts.busy]).toEqual([WAITING_PER_CLIENT_MAX, BUSY_PER_CLIENT_MAX]);
    bench.receive(polite, polite.request(1, "unordered"));
    bench.intake.runAllPasses();
    expect(bench.read).toContain(polite.client);
  });

  it("limits concurrent signature checks, and queues the rest fairly with a limit per client", () => {
    const bench = new Bench();
    const [flooder, polite] = [new Client(1), new Client(2)];
    for (let sequence = 1; sequence <= 1_000; sequence++) bench.receive(flooder, flooder.request(sequence), true);
    expect(bench.verifying).toHaveLength(VERIFYING_MAX);
    expect(bench.intake.waiting).toBe(VERIFYING_MAX + WAITING_PER_CLIENT_MAX);
    bench.receive(polite, polite.request(1), true);
    for (let done = 0; done < 8; done++) bench.verifying.shift()?.();
    for (const done of bench.verifying.splice(0)) done();
    const order = bench.submitted.map(({ client }) => client);
    expect(order.indexOf(polite.client)).toBeGreaterThanOrEqual(0);
    while (bench.verifying.length > 0) bench.verifying.shift()?.();
    expect(bench.submitted).toHaveLength(VERIFYING_MAX + WAITING_PER_CLIENT_MAX + 1);
  });
});
