/** The frame in which the leader replies on behalf of a quorum (protocol section 3). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { EMPTY, latin1 } from "../../../../protocol/base/bytes.ts";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import {
  type CollectedReply,
  decodeGatewayFrame,
  encodeCollectedReply,
  encodeReply,
  macOfReply,
  REPLY_BODIES,
  REPLY_STATUSES,
  verifyReply,
} from "../../../../protocol/gateway/client-frames.ts";
import { REQUEST_KINDS } from "../../../../protocol/ordering/request.ts";

const digest = fc.uint8Array({ minLength: 32, maxLength: 32 }).map(latin1);
const mac = fc.uint8Array({ minLength: 16, maxLength: 16 });
const small = fc.nat({ max: 0xffff_ffff });
const fields = fc.record({
  replica: small,
  view: small,
  session: fc.maxSafeNat(),
  sequence: fc.maxSafeNat(),
  kind: fc.constantFrom(...REQUEST_KINDS),
  requestDigest: digest,
  status: fc.constantFrom(...REPLY_STATUSES),
  position: fc.maxSafeNat(),
  resultDigest: digest,
});
const sent = fc.record({
  fields,
  body: fc.constantFrom(...REPLY_BODIES),
  result: fc.uint8Array({ maxLength: 50 }),
  mac,
  others: fc.array(fc.record({ replica: small, mac }), { maxLength: 5 }),
});

function collectedIn(bytes: Uint8Array): CollectedReply {
  const frame = decodeGatewayFrame(bytes);
  if (isRejection(frame) || frame.type !== "COLLECTED_REPLY") throw new Error("no collected reply");
  return frame;
}

describe("a frame in which the leader aggregates a quorum's replies to a client", () => {
  test("decodes to one reply per replica, of which only the leader's has a body", async () => {
    await fc.assert(
      fc.property(sent, ({ fields, body, result, mac, others }) => {
        const { own, others: theirs } = collectedIn(
          encodeCollectedReply({ ...fields, body, result }, latin1(mac), others),
        );
        expect(own).toMatchObject({ ...fields, body, mac: latin1(mac) });
        expect(latin1(own.result)).toBe(body === "full" ? latin1(result) : "");
        expect(theirs).toHaveLength(others.length);
        for (const [at, other] of others.entries()) {
          const expected = { ...fields, replica: other.replica, mac: latin1(other.mac), body: "digest", result: EMPTY };
          expect(theirs[at]).toMatchObject(expected);
        }
      }),
    );
  });

  test("verifies against each replica's own MAC, whether read from a Buffer or a Uint8Array", async () => {
    const key = nodeCrypto.macKey(new Uint8Array(32).fill(1));
    await fc.assert(
      fc.property(fields, small, digest, digest, (fields, replica, cluster, client) => {
        const ids = { cluster, client };
        const macs = [fields, { ...fields, replica }].map((reply) => macOfReply(nodeCrypto, key, ids, reply));
        const [own = "", other = ""] = macs;
        const reply = { ...fields, body: "full", result: EMPTY } as const;
        const frame = encodeCollectedReply(reply, own, [{ replica, mac: Buffer.from(other, "latin1") }]);
        for (const bytes of [Buffer.from(frame), Uint8Array.from(frame)]) {
          const decoded = collectedIn(bytes);
          for (const each of [decoded.own, ...decoded.others]) {
            expect(verifyReply(nodeCrypto, key, ids, each)).toBe(true);
          }
          expect(latin1(bytes), "reading changes nothing").toBe(latin1(frame));
        }
        const direct = decodeGatewayFrame(encodeReply(nodeCrypto, key, ids, reply));
        expect(direct).toMatchObject({ mac: own });
      }),
    );
  });

  test("is rejected when truncated, unless only the result bytes at its end are cut", async () => {
    await fc.assert(
      fc.property(sent, fc.nat(), ({ fields, body, result, mac, others }, length) => {
        const frame = encodeCollectedReply({ ...fields, body, result }, latin1(mac), others);
        const cut = decodeGatewayFrame(frame.subarray(0, length % frame.length));
        const least = frame.length - (body === "full" ? result.length : 0);
        expect(isRejection(cut)).toBe(length % frame.length < least);
      }),
      { numRuns: 500 },
    );
  });
});
