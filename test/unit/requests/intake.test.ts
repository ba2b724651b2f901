/** How the intake handles the outcomes of its stage (protocol sections 2, 3 and 8), with a stub stage. */

import { beforeEach, describe, expect, test } from "vitest";
import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { WAITING_PER_CLIENT_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeGatewayFrame } from "../../../protocol/gateway/client-frames.ts";
import type { Cluster } from "../../../protocol/membership/cluster.ts";
import { decodeEnvelope, decodeRequest, LOCAL_READ } from "../../../protocol/ordering/request.ts";
import type { ClientConnection } from "../../../server/network/base/contract.ts";
import { Authenticity } from "../../../server/requests/authenticity.ts";
import type { IntakeParts } from "../../../server/requests/intake-contract.ts";
import type { Proof, StageOptions } from "../../../server/requests/intake-stage/contract.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { type BuiltIntake, buildIntake, EMPTY_QUEUE, IDLE_EXECUTOR } from "../../support/intake.ts";
import { NewConnection } from "../../support/network-stubs.ts";
import { identityOf } from "../archive/fixture.ts";
import { cluster, EVERYBODY_KNOWN, SELF, type Sent, TestClient, TestConnection } from "./intake-requests.ts";

let stage: StageOptions;
let roomInStage: boolean;
let draining: boolean;
let behind: boolean;
let submitToStage: () => boolean;
let permitted: boolean;
/** Whether the request was executed before, and whether the application allows its reply to be sent. */
let executed: boolean;
let maySend: boolean;
let submitted: string[];
let misbehaved: string[];
let nowUs: number;
let overrides: Partial<IntakeParts["executor"]["screening"]>;

function intakeOf(of: Cluster = cluster, answersReads = true): { intake: BuiltIntake; authenticity: Authenticity } {
  const authenticity = new Authenticity({
    crypto: nodeCrypto,
    cluster: of,
    self: SELF,
    identity: identityOf(SELF),
    known: EVERYBODY_KNOWN,
  });
  const intake = buildIntake(
    {
      cluster: of,
      self: SELF,
      executor: {
        ...IDLE_EXECUTOR,
        applied: { instance: 1, digest: of.genesis, timestampMs: 0 },
        query: () => ({ result: EMPTY, revision: 1 }),
        screening: {
          ...IDLE_EXECUTOR.screening,
          lookup: (request) =>
            executed
              ? { request, status: "OK", instance: 1, resultDigest: nodeCrypto.sha256(EMPTY), result: EMPTY }
              : null,
          ...overrides,
        },
      },
      hooks: { judgesReplies: false, maySend: () => maySend, refusal: () => null },
      clock: { nowUs: () => nowUs, wallMs: () => 0 },
      openIntakeStage: (options) => {
        stage = options;
        return { waiting: 0, submit: () => submitToStage(), close: () => Promise.resolve() };
      },
      observer: { clientFault: (_client, code) => misbehaved.push(code) },
    },
    {
      authenticity,
      core: {
        get behind() {
          return behind;
        },
        leads: false,
        servesOthersThan: () => false,
        queue: EMPTY_QUEUE,
      },
      readiness: {
        get draining() {
          return draining;
        },
        answersReads,
        answersLocalReads: true,
        admits: () => permitted,
      },
      input: ({ request }) => submitted.push(`${request.session}.${request.sequence}`),
    },
  );
  return { intake, authenticity };
}

function judge(connection: TestConnection, { envelope, request }: Sent, proof: Proof): boolean {
  return stage.judged(connection, {
    request: decodeRequest(nodeCrypto, request),
    envelope: decodeEnvelope(envelope),
    envelopeBytes: envelope,
    proof,
  });
}

function answers(client: TestClient, connection: TestConnection): string[] {
  return connection.frames.map((frame) => {
    const reply = decodeGatewayFrame(frame);
    if (isRejection(reply) || reply.type !== "REPLY") throw new Error("no reply");
    expect(client.credentials.verify(SELF, reply)).toBe(true);
    return `${reply.sequence} ${reply.status}`;
  });
}

describe("a replica's request intake", () => {
  let client: TestClient;
  let connection: TestConnection;
  beforeEach(() => {
    roomInStage = true;
    draining = false;
    behind = false;
    submitToStage = () => roomInStage;
    permitted = true;
    executed = false;
    maySend = true;
    submitted = [];
    misbehaved = [];
    nowUs = 0;
    overrides = {};
    client = new TestClient("a client");
    connection = new TestConnection(client.id);
  });

  test("answers a retry by digest (REPEAT) with whether it needs the request's body, and never orders the retry", () => {
    const { intake, authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    const sent = client.send({ fields: { commands: [new Uint8Array(2_000)] } });
    const { sequence, ackedBelow, digest } = decodeRequest(nodeCrypto, sent.request);
    const repeat = (probe = false): unknown[] => {
      const purpose = probe ? "probe" : "repeat";
      intake.repeat(connection, { type: "REPEAT", sequence, ackedBelow, digest, requestBytes: 2_000, purpose });
      const frames = connection.frames.splice(0).map(decodeGatewayFrame);
      return frames.map((frame) => ("status" in frame ? frame.status : "body" in frame && frame.body));
    };
    expect([repeat(true), repeat()]).toEqual([["missing"], ["missing"]]);
    intake.receive(connection, sent.envelope, sent.request);
    expect(repeat()).toEqual(["unwanted"]);
    draining = true;
    judge(connection, sent, "authentic");
    expect(repeat()).toEqual(["BUSY", "BUSY", "unwanted"]);
    executed = true;
    expect(repeat()).toEqual(["OK", "unwanted"]);
    permitted = false;
    expect(repeat()).toEqual(["missing"]);
    expect(submitted).toEqual([]);
  });

  const administer = () => client.send({ fields: { kind: "administer" } });
  const statuses = () => answers(client, connection).map((answer) => answer.split(" ")[1]);

  test("accepts a signed administrative command only from a client with rights or from an administrator", () => {
    intakeOf().authenticity.keysOf(client.id, client.keys);
    permitted = false;
    judge(connection, administer(), "authentic");
    judge(Object.assign(connection, { administers: true }), administer(), "authentic");
    expect([statuses(), submitted]).toEqual([["REFUSED"], ["1.2"]]);
  });

  test.each([
    ["rate-limits an administrator's repeated commands with BUSY", { isRepetition: () => true }, 12],
    ["rate-limits an administrator's forged commands with BUSY", { takes: () => false }, 12],
    ["does not rate-limit an administrator's new, valid commands", {}, 0],
  ])("%s", (_, executor, busy) => {
    overrides = executor;
    intakeOf().authenticity.keysOf(client.id, client.keys);
    for (let count = 0; count < 20; count++) judge(connection, administer(), "authentic");
    nowUs += 250_000;
    judge(connection, administer(), "authentic");
    expect(statuses().filter((status) => status === "BUSY")).toHaveLength(busy);
  });

  test.each([
    ["already executed administrative commands", "old statements"],
    ["writes without permission", "forbidden writes"],
  ])("throttles its answers to %s, even if no other client is active", (_, what) => {
    executed = what === "old statements";
    overrides = { refusal: () => "NOT_PERMITTED" };
    const { intake, authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    for (let count = 0; count < 5; count++) judge(connection, executed ? administer() : client.send(), "authentic");
    const answered = [0, 20_000, 10_000].map((us) => {
      nowUs += us;
      intake.runAllPasses();
      return statuses().length;
    });
    expect([answered, submitted]).toEqual([[1, 1, 2], []]);
  });

  test("throttles a client whose retries fetch large cached results, as it does for large reads", () => {
    const result = new Uint8Array(60_000);
    overrides = { lookup: (request) => ({ request, status: "OK", instance: 1, resultDigest: cluster.id, result }) };
    const { intake, authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    intake.reads.executed([{ client: cluster.id, commands: [EMPTY] }], (id) => id);
    for (let count = 0; count < 3; count++) judge(connection, client.send(), "authentic");
    intake.runAllPasses();
    expect(statuses()).toHaveLength(1);
    nowUs += 1_000_000;
    intake.runAllPasses();
    expect(statuses()).toEqual(["OK", "OK", "OK"]);
  });

  test.each([
    ["disconnects a revoked client after a grace period", false],
    ["keeps a revoked client connected if it regains its rights within the grace period", true],
  ])("%s", (_, granted) => {
    const { intake, authenticity } = intakeOf();
    const closed: string[] = [];
    authenticity.keyring.connected(
      { administers: false, id: 1, client: client.id, close: (_, reason) => closed.push(reason) },
      client.keys,
    );
    permitted = granted;
    intake.revocations.executed([client.id]);
    intake.runAllPasses();
    expect(closed).toEqual([]);
    nowUs += 1_000_000;
    intake.runAllPasses();
    expect(closed).toEqual(granted ? [] : ["REVOKED"]);
  });

  test("submits authentic requests, and closes the connection on a bad MAC, signature, session or cluster", () => {
    const { authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    expect(judge(connection, client.send(), "authentic")).toBe(true);
    expect(submitted).toEqual(["1.1"]);
    for (const [proof, code] of [
      ["unproven", "REQUEST_MAC"],
      ["forged", "REQUEST_SIGNATURE"],
    ] as const) {
      const liar = new TestConnection(client.id);
      expect(judge(liar, client.send({ signed: true }), proof)).toBe(false);
      expect(liar.closed).toBe(code);
    }
    const strange = new TestConnection(client.id);
    expect(judge(strange, client.send({ fields: { session: 2 } }), "authentic")).toBe(false);
    const foreign = new TestConnection(client.id);
    expect(judge(foreign, client.send({ fields: { cluster: client.id } }), "authentic")).toBe(false);
    expect(misbehaved).toEqual(["REQUEST_MAC", "REQUEST_SIGNATURE", "REQUEST_OWNER", "REQUEST_CLUSTER"]);
    expect(submitted).toEqual(["1.1"]);
  });

  test("answers NEWER_VIEW, MUST_SIGN or BUSY, where they apply, instead of disconnecting on an unverifiable MAC", () => {
    const { authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    expect(judge(connection, client.send({ view: 7 }), "unproven")).toBe(true);
    authenticity.demandSignatures(client.id);
    expect(judge(connection, client.send(), "unproven")).toBe(true);
    expect(judge(connection, client.send({ signed: true }), "authentic")).toBe(true);
    draining = true;
    expect(judge(connection, client.send(), "unproven")).toBe(true);
    expect(answers(client, connection)).toEqual(["1 NEWER_VIEW", "2 MUST_SIGN", "4 BUSY"]);
    expect(submitted).toEqual(["1.3"]);
    expect(connection.closed).toBeNull();
  });

  test("drops requests that need consensus while the replica is far behind, but accepts reads", () => {
    const { intake } = intakeOf();
    let submittedToStage = 0;
    submitToStage = () => ++submittedToStage > 0;
    behind = true;
    const { envelope, request } = client.send();
    intake.receive(connection, envelope, request);
    expect([submittedToStage, intake.counts.shed]).toEqual([0, 1]);
    const read = client.send({ fields: { kind: "unordered" } });
    intake.receive(connection, read.envelope, read.request);
    behind = false;
    intake.receive(connection, envelope, request);
    expect([submittedToStage, intake.counts.shed]).toEqual([2, 1]);
    expect(connection.frames).toEqual([]);
  });

  test("refuses a revoked client's new requests, but repeats earlier results unless the application withholds them", () => {
    const { authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    permitted = false;
    judge(connection, client.send(), "authentic");
    executed = true;
    judge(connection, client.send(), "authentic");
    maySend = false;
    judge(connection, client.send(), "authentic");
    expect(answers(client, connection)).toEqual(["1 REFUSED", "2 OK"]);
    expect(submitted).toEqual([]);
  });

  test("answers BUSY to authenticated reads beyond the per-client limit on waiting reads", () => {
    const { intake, authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    for (let count = 0; count < 5_000 && intake.counts.busy < 3; count++) {
      judge(connection, client.send({ fields: { kind: "unordered" } }), "authentic");
    }
    expect([intake.counts.busy, intake.reads.size]).toEqual([3, WAITING_PER_CLIENT_MAX]);
  });

  test("answers only local reads, and others with NOT_READY, until the replica has heard from its peers", () => {
    intakeOf(cluster, false).authenticity.keysOf(client.id, client.keys);
    for (const ackedBelow of [0, LOCAL_READ]) {
      judge(connection, client.send({ fields: { kind: "unordered", ackedBelow } }), "authentic");
    }
    expect(answers(client, connection)).toEqual(["1 NOT_READY", "2 OK"]);
  });

  test("repeats the reply to an executed request although it demands signatures from its client", () => {
    executed = true;
    const { authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    authenticity.demandSignatures(client.id);
    judge(connection, client.send(), "authentic");
    expect(answers(client, connection)).toEqual(["1 OK"]);
  });

  test("answers MUST_SIGN to a request with valid MACs if the cluster requires signatures", () => {
    const { authenticity } = intakeOf({ ...cluster, signedRequests: true });
    authenticity.keysOf(client.id, client.keys);
    judge(connection, client.send(), "authentic");
    expect(answers(client, connection)).toEqual(["1 MUST_SIGN"]);
    expect(submitted).toEqual([]);
  });

  test("answers BUSY if its authentication queue is full, but still disconnects on a wrong session or malformed request", () => {
    const { intake, authenticity } = intakeOf();
    authenticity.keysOf(client.id, client.keys);
    roomInStage = false;
    const { envelope, request } = client.send();
    intake.receive(connection, envelope, request);
    expect(answers(client, connection)).toEqual(["1 BUSY"]);
    expect(intake.counts.busy).toBe(1);
    expect(connection.away, "the gateway hears of it").toBe(request.length);
    const other = client.send({ fields: { session: 9 } });
    intake.receive(connection, other.envelope, other.request);
    expect(connection.closed).toBe("REQUEST_OWNER");
    const broken = new TestConnection(client.id);
    intake.receive(broken, envelope, request.subarray(1));
    expect(broken.closed).toBe("REQUEST_MAGIC");
    expect(misbehaved).toEqual(["REQUEST_OWNER", "REQUEST_MAGIC"]);
    expect(submitted).toEqual([]);
  });

  test("sends a batch's replies in order, in one write per connection where the transport allows it", () => {
    const { intake, authenticity } = intakeOf();
    const other = new TestClient("another client");
    for (const each of [client, other]) authenticity.keysOf(each.id, each.keys);
    const apart = new TestConnection(other.id);
    const groups: string[][] = [];
    const corked: ClientConnection = {
      ...new NewConnection(),
      id: 0,
      client: client.id,
      account: client.id,
      session: 1,
      queuedBytes: 0,
      together(send) {
        const before = connection.frames.length;
        send();
        groups.push(answers(client, connection).slice(before));
      },
      send: (frame) => connection.send(frame),
      turnedAway: () => undefined,
      close: () => undefined,
    };
    const replyTo = ({ request }: Sent): OrderedReply => ({
      request: decodeRequest(nodeCrypto, request),
      status: "OK",
      instance: 1,
      resultDigest: nodeCrypto.sha256(EMPTY),
      result: EMPTY,
    });
    const gateway = {
      connectionOf: (id: Digest, session: number) => (session !== 1 ? undefined : id === client.id ? corked : apart),
    };
    const gone = client.send({ fields: { session: 2, sequence: 9 } });
    const batch = { instance: 1, envelopes: [], leader: 0 };
    const sent = [client.send(), other.send(), gone, client.send(), other.send(), client.send()];
    intake.replies.executed({ ...batch, replies: sent.map(replyTo) }, gateway);
    expect(groups).toEqual([["2 OK", "3 OK", "4 OK"]]);
    expect(answers(other, apart)).toEqual(["1 OK", "2 OK"]);
    intake.replies.executed({ ...batch, replies: [replyTo(client.send())] }, gateway);
    expect(answers(client, connection).at(-1), "one alone needs no cork").toBe("5 OK");
    expect(groups.length).toBe(1);
  });
});
