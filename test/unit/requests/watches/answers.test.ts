/**
 * Watches behind the whole intake: what a client sends, and the frames that it gets (docs/internals/store.md, "At the
 * replicas").
 */

import { describe, expect, test } from "vitest";
import { bytesOf } from "../../../../protocol/base/bytes.ts";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { decodeGatewayFrame, type Reply } from "../../../../protocol/gateway/client-frames.ts";
import { NO_COMMAND } from "../../../../protocol/store/commands.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { Authenticity } from "../../../../server/requests/authenticity.ts";
import type { Service } from "../../../../server/service/contract.ts";
import { Executor } from "../../../../server/service/executor.ts";
import { foundingOf } from "../../../../server/service/executor-options.ts";
import { KvService } from "../../../../server/service/kv-service.ts";
import { type BuiltIntake, buildIntake } from "../../../support/intake.ts";
import { identityOf } from "../../archive/fixture.ts";
import { ModelStore } from "../../service/store/model-store.ts";
import { cluster, EVERYBODY_KNOWN, SELF, TestClient, TestConnection } from "../intake-requests.ts";
import { resultIn, watchOf } from "./watching.ts";

/** A replica that executes nothing. Its service has the history of `store`. */
class Replica {
  readonly store = new ModelStore();
  readonly client = new TestClient("a client");
  readonly connection = new TestConnection(this.client.id);
  readonly intake: BuiltIntake;
  #nowUs = 0;

  constructor(options: { readonly hasHistory: boolean }) {
    const authenticity = new Authenticity({
      crypto: nodeCrypto,
      cluster,
      self: SELF,
      identity: identityOf(SELF),
      known: EVERYBODY_KNOWN,
    });
    authenticity.keysOf(this.client.id, this.client.keys);
    const executor = new Executor({
      ...foundingOf(cluster),
      crypto: nodeCrypto,
      stored: { get: () => undefined },
      applied: { instance: 0, digest: cluster.genesis, timestampMs: 0 },
      service: (state, level): Service => {
        const service: Service = new KvService(state, level);
        return options.hasHistory ? Object.defineProperty(service, "history", { value: this.store }) : service;
      },
    });
    this.intake = buildIntake(
      { cluster, self: SELF, executor, clock: { nowUs: () => this.#nowUs, wallMs: () => 0 } },
      { authenticity },
    );
  }

  send(command: StoreCommand, replier?: number): void {
    const fields = { kind: "unordered", commands: [encodeStoreCommand(command)] } as const;
    const { envelope, request } = this.client.send({ fields, ...(replier === undefined ? {} : { replier }) });
    this.intake.receive(this.connection, envelope, request);
  }

  put(key: string, value: string): void {
    this.store.commit([{ key, value: bytesOf(value), lease: "" }]);
  }

  /** The verified replies of the next pass. */
  runPass(): Reply[] {
    this.#nowUs += 30_000;
    this.intake.runAllPasses();
    return this.connection.frames.splice(0).map((frame) => {
      const reply = decodeGatewayFrame(frame);
      if (isRejection(reply) || reply.type !== "REPLY") throw new Error("no reply");
      expect(this.client.credentials.verify(SELF, reply)).toBe(true);
      return reply;
    });
  }
}

describe("a client's watch request to a replica", () => {
  test("gets a new reply to the same request for each change, until unwatch", () => {
    const replica = new Replica({ hasHistory: true });
    replica.send(watchOf());
    const [first] = replica.runPass();
    for (const value of ["1", "2"]) {
      replica.put("a", value);
      const replies = replica.runPass();
      expect(replies).toMatchObject([{ status: "OK", kind: "unordered", sequence: 1, position: Number(value) }]);
      expect(replies[0]?.requestDigest).toBe(first?.requestDigest);
      expect(resultIn(replies[0]?.result as Uint8Array)).toMatchObject({
        after: Number(value) - 1,
        upTo: Number(value),
      });
    }
    expect(replica.runPass()).toEqual([]);
    replica.send({ type: "unwatch", sequence: 1 });
    expect(replica.runPass()).toMatchObject([{ status: "OK", sequence: 2 }]);
    replica.put("a", "3");
    expect(replica.runPass()).toEqual([]);
  });

  test("gets large changes in full only from the designated replica, and a digest from the others", () => {
    const replica = new Replica({ hasHistory: true });
    replica.put("a", "v".repeat(5_000));
    replica.send(watchOf(), SELF);
    replica.send(watchOf(), SELF + 1);
    const [full, digest] = replica.runPass();
    expect([full?.body, digest?.body]).toEqual(["full", "digest"]);
    expect(digest?.resultDigest).toBe(full?.resultDigest);
  });

  test("gets a single unknown-command reply if the replicated service keeps no history", () => {
    const replica = new Replica({ hasHistory: false });
    replica.send(watchOf());
    const [reply] = replica.runPass();
    expect(reply?.status).toBe("OK");
    expect(resultIn(reply?.result as Uint8Array)).toEqual(NO_COMMAND);
    replica.put("a", "1");
    expect(replica.runPass()).toEqual([]);
  });
});
