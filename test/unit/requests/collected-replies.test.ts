/**
 * Which replies a replica sends itself, and for which the leader gets its MAC (protocol section 3, "Collected
 * replies"). The replies of four replicas meet at one client.
 */
import { beforeEach, describe, expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { CACHED_REPLY_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import {
  type CollectedReply,
  decodeGatewayFrame,
  isExpiryReport,
  type Reply,
} from "../../../protocol/gateway/client-frames.ts";
import { COLLECTOR, decodeRequest, EVERYBODY, type Request } from "../../../protocol/ordering/request.ts";
import { RequestQueue } from "../../../server/consensus/queue/request-queue.ts";
import { Authenticity } from "../../../server/requests/authenticity.ts";
import { Replies } from "../../../server/requests/replies.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { identityOf } from "../archive/fixture.ts";
import { cluster, EVERYBODY_KNOWN, type Sent, TestClient, TestConnection } from "./intake-requests.ts";

const LEADER = 0;
const RESULT = utf8("a result");

/** One replica, with a connection of the client. */
class Replying {
  readonly replies: Replies;
  readonly connection: TestConnection;
  readonly authenticity: Authenticity;
  readonly queue = new RequestQueue();
  withholds: (reply: OrderedReply) => boolean = () => false;

  constructor(id: number, client: TestClient) {
    this.connection = new TestConnection(client.id);
    const identity = identityOf(id);
    this.authenticity = new Authenticity({ crypto: nodeCrypto, cluster, self: id, identity, known: EVERYBODY_KNOWN });
    this.authenticity.keysOf(client.id, client.keys);
    const applied = { instance: 0, digest: cluster.genesis, timestampMs: 0 };
    const hooks = { maySend: (reply: OrderedReply) => !this.withholds(reply) };
    this.replies = new Replies(
      { crypto: nodeCrypto, cluster, self: id, hooks, executor: { applied, history: null } },
      { authenticity: this.authenticity, core: { queue: this.queue } },
    );
  }

  execute(batch: readonly { sent: Sent; status?: OrderedReply["status"]; result?: Uint8Array | null }[]) {
    const replies = batch.map(({ sent, status = "OK", result = RESULT }): OrderedReply => {
      const resultDigest = nodeCrypto.sha256(result ?? EMPTY);
      return { request: decodeRequest(nodeCrypto, sent.request), status, instance: 1, resultDigest, result };
    });
    const envelopes = batch.map(({ sent }) => sent.envelope);
    const gateway = { connectionOf: () => this.connection };
    this.replies.note(replies, gateway);
    return this.replies.executed({ instance: 1, replies, envelopes, leader: LEADER }, gateway);
  }

  get frames(): (Reply | CollectedReply)[] {
    return this.connection.frames.map((bytes) => {
      const frame = decodeGatewayFrame(bytes);
      if (isRejection(frame) || (frame.type !== "REPLY" && frame.type !== "COLLECTED_REPLY"))
        throw new Error("no reply");
      return frame;
    });
  }

  /** The sequences of the replies that it sent itself. */
  get sent(): number[] {
    return this.frames.map((frame) => (frame.type === "REPLY" ? frame : frame.own).sequence);
  }
}

/** The batch positions that have a MAC. */
const placesIn = (macs: Uint8Array | null): number[] =>
  macs === null
    ? []
    : Array.from({ length: macs.length / 16 }, (_, place) => place).filter((place) =>
        macs.subarray(16 * place, 16 * place + 16).some((byte) => byte !== 0),
      );

let client: TestClient;
let replicas: Replying[];
const at = (id: number): Replying => replicas[id] as Replying;

beforeEach(() => {
  client = new TestClient("a client");
  replicas = [0, 1, 2, 3].map((id) => new Replying(id, client));
});

describe("a follower's reply to a client that asked for replies through the leader", () => {
  test("goes to the leader as a MAC, while the batch's other requests are answered directly", () => {
    const batch = [COLLECTOR, EVERYBODY, 3, COLLECTOR].map((replier) => ({ sent: client.send({ replier }) }));
    expect(placesIn(at(1).execute(batch))).toEqual([0, 3]);
    expect(at(1).sent).toEqual([2, 3]);
  });

  test("is the only kind that involves the leader: a batch without such requests sends it no MACs", () => {
    expect(at(1).execute([{ sent: client.send() }])).toBeNull();
    expect(at(1).sent).toEqual([1]);
  });

  const EARLY = 0;
  test.each<[string, (queue: RequestQueue, request: Request, envelope: Uint8Array) => void, boolean]>([
    [
      "goes to the leader as a MAC if the follower only has a forwarded copy of the request",
      (queue, request, envelope) => queue.add(request, envelope, COLLECTOR, EARLY, "replica"),
      true,
    ],
    [
      "is sent directly if the client also sent the request to this follower",
      (queue, request, envelope) => queue.add(request, envelope, EVERYBODY, EARLY),
      false,
    ],
    [
      "is sent directly if the client's own request arrives after a forwarded copy",
      (queue, request, envelope) => {
        queue.add(request, envelope, COLLECTOR, EARLY, "replica");
        queue.askedAgain(request);
        queue.decided([request], EARLY);
      },
      false,
    ],
    [
      "is sent directly if the client's own request arrives between decision and execution",
      (queue, request) => {
        queue.decided([request], EARLY);
        queue.askedAgain(request);
      },
      false,
    ],
  ])("%s", (_, happens, gives) => {
    const sent = client.send({ replier: COLLECTOR });
    happens(at(1).queue, decodeRequest(nodeCrypto, sent.request), sent.envelope);
    expect(placesIn(at(1).execute([{ sent }]))).toEqual(gives ? [0] : []);
    expect(at(1).sent).toEqual(gives ? [] : [1]);
  });

  test.each(["DEADLINE", "CANCELLED", "SESSION_EXPIRED", "WINDOW_FULL", "ACKED", "SEQUENCE_CONFLICT"] as const)(
    "is sent directly anyway if its status is %s",
    (status) => {
      const alone = { sent: client.send({ replier: COLLECTOR }) };
      expect(placesIn(at(1).execute([{ ...alone, status }, alone]))).toEqual([1]);
      expect(at(1).frames.at(-1)).toMatchObject({ type: "REPLY", status, sequence: 1 });
    },
  );

  test("is sent directly anyway if the result is too large for the reply cache", () => {
    const result = new Uint8Array(CACHED_REPLY_BYTES_MAX + 1);
    expect(at(1).execute([COLLECTOR, 0].map((replier) => ({ sent: client.send({ replier }), result })))).toBeNull();
    expect(at(1).frames).toMatchObject([{ body: "full" }, { body: "full" }]);
  });

  const EXPIRIES = [
    { executed: 0, status: "SESSION_EXPIRED" },
    { executed: 2, status: "ACKED" },
  ];
  for (const expected of EXPIRIES) {
    test(`first tells a client whose session expired how many of its requests were executed (${expected.executed})`, () => {
      const batch = Array.from({ length: expected.executed }, () => ({ sent: client.send({ replier: COLLECTOR }) }));
      at(1).execute(batch);
      at(1).execute([{ sent: client.send(), status: "SESSION_EXPIRED" }]);
      const [report, answer] = at(1).frames as [Reply, Reply];
      expect(report).toMatchObject({ status: expected.status, position: expected.executed });
      expect([isExpiryReport(report), isExpiryReport(answer), answer.status]).toEqual([true, false, "SESSION_EXPIRED"]);
      expect(client.credentials.verify(1, report)).toBe(true);
    });
  }

  test("gives the leader no MAC if the application withholds it, and other MACs keep their positions", () => {
    at(1).withholds = ({ request }) => request.sequence === 1;
    const batch = [1, 2].map(() => ({ sent: client.send({ replier: COLLECTOR }) }));
    expect(placesIn(at(1).execute(batch))).toEqual([1]);
    expect(at(1).sent).toEqual([]);
  });

  test("gives the leader no MAC if the follower lacks the client's keys", () => {
    const stranger = new TestClient("a stranger");
    const batch = [stranger, client].map((each) => ({ sent: each.send({ replier: COLLECTOR }) }));
    expect(placesIn(at(1).execute(batch))).toEqual([1]);
  });

  test("is sent directly if the follower got the batch without the requests' MACs and reply options", () => {
    const sent = { ...client.send({ replier: COLLECTOR }), envelope: undefined as never };
    expect(at(1).execute([{ sent }])).toBeNull();
    expect(at(1).sent).toEqual([1]);
  });
});

describe("the leader replying to clients", () => {
  test("sends one frame with a quorum's MACs for each request that asked for replies through the leader", () => {
    const large = new Uint8Array(10_000).fill(1);
    const batch = [
      { sent: client.send({ replier: COLLECTOR }) },
      { sent: client.send() },
      { sent: client.send({ replier: COLLECTOR }), result: large },
      { sent: client.send({ replier: COLLECTOR }), result: null },
    ];
    expect(at(LEADER).execute(batch)).toBeNull();
    expect(at(LEADER).sent).toEqual([2]);
    for (const id of [3, 1]) at(LEADER).replies.collector.add(id, 1, at(id).execute(batch) as Uint8Array);
    expect(at(LEADER).sent).toEqual([2, 1, 3, 4]);
    const collected = at(LEADER).frames.slice(1) as CollectedReply[];
    expect(collected.map(({ own }) => [own.body, own.result.length])).toEqual([
      ["full", RESULT.length],
      ["full", large.length],
      ["gone", 0],
    ]);
    for (const { own, others } of collected) {
      expect(others.map(({ replica, body }) => [replica, body])).toEqual([
        [3, "digest"],
        [1, "digest"],
      ]);
      for (const reply of [own, ...others]) expect(client.credentials.verify(reply.replica, reply)).toBe(true);
    }
  });

  test("answers at once, without waiting for the followers' MACs, if the client resent the request", () => {
    const sent = client.send({ replier: COLLECTOR });
    const request = decodeRequest(nodeCrypto, sent.request);
    at(LEADER).queue.add(request, sent.envelope, COLLECTOR, 0);
    at(LEADER).queue.askedAgain(request);
    at(LEADER).execute([{ sent }]);
    expect(at(LEADER).frames).toMatchObject([{ type: "REPLY", status: "OK" }]);
  });

  test("sends no reply that the application withholds", () => {
    const batch = [{ sent: client.send({ replier: COLLECTOR }) }];
    at(LEADER).withholds = () => true;
    at(LEADER).execute(batch);
    for (const id of [1, 2, 3]) at(LEADER).replies.collector.add(id, 1, at(id).execute(batch) as Uint8Array);
    expect(at(LEADER).frames).toEqual([]);
  });
});
