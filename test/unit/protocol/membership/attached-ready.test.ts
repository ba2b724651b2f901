/** A join whose READY is attached after the administrators have signed (protocol section 11, "Joining by proposal"). */
import { describe, expect, it } from "vitest";
import { concat } from "../../../../protocol/base/bytes.ts";
import { READY_AGE_INSTANCES_MAX } from "../../../../protocol/base/limits.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { changedView, nextView } from "../../../../protocol/membership/next-view.ts";
import {
  type Change,
  decodeReconfiguration,
  encodeReconfiguration,
  type Ready,
  readyOf,
  withReady,
} from "../../../../protocol/membership/reconfiguration.ts";
import { encodeLink, followLinks, ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { decodeSignedStatement, encodeSignedStatement } from "../../../../protocol/ordering/administration.ts";
import { decodeBatch, encodeBatch } from "../../../../protocol/ordering/batch.ts";
import { Membership } from "../../../../server/service/administration/membership.ts";
import { crypto, Reconfigured } from "../view-fixture.ts";

const INSTANCE = 100;
const withoutReady = (change: Change): Change => ("ready" in change ? { ...change, ready: null } : change);

function commandOf(world: Reconfigured, change: Change, ready: Ready | null): Uint8Array {
  const command = world.command(world.genesis, change);
  return ready ? encodeSignedStatement(withReady(decodeSignedStatement(command), ready)) : command;
}

function batchOf(world: Reconfigured, command: Uint8Array, { attaches = true, instance = INSTANCE } = {}): Uint8Array {
  return encodeBatch({ instance, timestampMs: 1_000, requests: [world.request(command)], attaches });
}

function outcome(world: Reconfigured, batch: Uint8Array): string {
  const next = nextView(crypto, world.genesis, decodeBatch(crypto, batch));
  return "refused" in next ? next.refused : "made";
}

describe("a membership change whose readiness proof (READY) is attached after approval", () => {
  it.each([
    ["adding a replica", (world: Reconfigured) => world.adding(world.genesis, 4)],
    ["replacing a replica", (world: Reconfigured) => world.replacing(world.genesis, 1, 4)],
    ["rotating a replica's keys", (world: Reconfigured) => world.rotating(world.genesis, 1)],
  ])("yields the approved view, verifiable by clients, when %s", (_, changeOf) => {
    const world = new Reconfigured({ administrators: 4, threshold: 3 });
    const identities = new Map(world.identities);
    const change = changeOf(world);
    const approved = changedView(crypto, world.genesis, { change: withoutReady(change), instance: 0 });
    const link = world.link(world.genesis, batchOf(world, commandOf(world, withoutReady(change), readyOf(change))), {
      identities,
    });
    const chain = followLinks(crypto, ViewChain.of(world.genesis), [encodeLink(link)]);
    expect(chain instanceof ViewChain && chain.newest.digest).toBe("view" in approved ? approved.view.digest : null);
  });

  it("is refused unless the READY is recent and signed by the joining replica for its own address", () => {
    const world = new Reconfigured();
    const member = world.newMember(4);
    const change: Change = { type: "add", member, ready: null };
    const withOne = (ready: Ready, instance = INSTANCE): string =>
      outcome(world, batchOf(world, commandOf(world, change, ready), { instance }));
    const ready = world.ready(world.genesis, member);
    expect(withOne(ready)).toBe("made");
    expect(withOne(world.ready(world.genesis, member, { identity: newIdentity(crypto) }))).toBe("READY_SIGNATURE");
    expect(withOne(world.ready(world.genesis, { ...member, host: "elsewhere" }))).toBe("READY_SIGNATURE");
    expect(withOne(world.ready(world.genesis, member, { instance: INSTANCE + 1 }))).toBe("READY_AGE");
    expect(withOne(ready, ready.instance + READY_AGE_INSTANCES_MAX + 1)).toBe("READY_AGE");
    expect(outcome(world, batchOf(world, commandOf(world, change, null), { attaches: false }))).toBe("FORM");
  });

  it("is refused in a batch that is not marked as having attachments", () => {
    const world = new Reconfigured();
    const change = world.adding(world.genesis, 4);
    const command = commandOf(world, withoutReady(change), readyOf(change));
    expect(outcome(world, batchOf(world, command, { attaches: false }))).toBe("FORM");
  });

  it("is refused if the change already contains a READY, even after that change was applied", () => {
    const world = new Reconfigured();
    const change = world.adding(world.genesis, 4);
    const twice = commandOf(world, change, readyOf(change));
    expect(outcome(world, batchOf(world, twice))).toBe("FORM");
    const membership = new Membership(crypto, world.genesis);
    const [plain, longer] = [commandOf(world, change, null), twice].map((command) => {
      const batch = decodeBatch(crypto, batchOf(world, command, { attaches: false }));
      return Buffer.from(membership.execute(batch, batch.requests[0] as never)).toString("latin1");
    });
    expect(membership.view.id).toBe(1);
    expect(plain).not.toContain("FORM");
    expect(longer).toContain("FORM");
  });

  it("fails to decode if the change is a removal, or if the attachment is truncated", () => {
    const world = new Reconfigured();
    const { digest } = world.genesis;
    const removal = encodeReconfiguration({ expected: digest, resulting: digest, change: { type: "remove", id: 1 } });
    const marked = Uint8Array.from(removal, (byte, at) => (at === 64 ? byte + 128 : byte));
    expect(() => decodeReconfiguration(marked)).toThrow("CHANGE_TYPE");
    const command = commandOf(world, { type: "remove", id: 1 }, null);
    expect(() => decodeSignedStatement(concat([command, new Uint8Array(103)]))).toThrow();
    expect(() => decodeBatch(crypto, batchOf(world, command))).toThrow("BATCH_RECONFIGURE");
  });
});
