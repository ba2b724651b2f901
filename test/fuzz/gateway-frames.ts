/**
 * What a faulty member sends to a client: frames with fields at their boundaries, and with a valid MAC and result
 * digest.
 */
import { isRejection } from "../../protocol/base/errors.ts";
import { Writer } from "../../protocol/base/layout.ts";
import { encodeAddresses, encodeLeader, encodeLinks, encodeNotice } from "../../protocol/gateway/capabilities.ts";
import {
  decodeGatewayFrame,
  encodeSealedAnswer,
  REPLY_BODIES,
  REPLY_STATUSES,
} from "../../protocol/gateway/client-frames.ts";
import { encodePartAck, encodeRequestState } from "../../protocol/gateway/large-requests.ts";
import { decodeResults, encodeResults } from "../../protocol/store/commands.ts";
import { decodeStoreResult, encodeStoreResult } from "../../protocol/store/store-commands.ts";
import type { Answer } from "../simulation/contract.ts";
import type { Random } from "../simulation/random.ts";
import type { AttackerParts } from "../simulation/world.ts";
import { atBoundaries, boundaryNumber, encodable, withBoundaryInside } from "./boundaries.ts";

/** @throws if the changed fields have no encoding */
export function changedFrame({ random, crypto }: AttackerParts, { frame, authentic }: Answer): Uint8Array {
  const sent = decodeGatewayFrame(frame);
  if (isRejection(sent) || random.chance(0.1)) return unsolicited(random, frame);
  const reply = sent.type === "COLLECTED_REPLY" && random.chance(0.5) ? sent.own : sent;
  if (reply.type !== "REPLY") return withBoundaryInside(random, frame);
  const { replica, view, session, sequence, position } = reply;
  const status = random.chance(0.6) ? reply.status : random.pick(REPLY_STATUSES);
  const result =
    status === "OK"
      ? changedResults(random, reply.result)
      : atBoundaries(random, new Writer().u53(boundaryNumber(random)).finish(), 0.3);
  return authentic({
    ...reply,
    ...atBoundaries(random, { replica, session, sequence }, 0.05),
    ...atBoundaries(random, { view, position }, 0.3),
    status,
    body: random.chance(0.8) ? "full" : random.pick(REPLY_BODIES),
    result,
    resultDigest: random.chance(0.9) ? crypto.sha256(result) : reply.resultDigest,
  });
}

function changedResults(random: Random, bytes: Uint8Array): Uint8Array {
  const changed = (result: Uint8Array): Uint8Array =>
    new Uint8Array(encodeStoreResult(atBoundaries(random, decodeStoreResult(result), 0.2)));
  return (
    encodable(() => encodeResults(atBoundaries(random, decodeResults(bytes).map(changed), 0.1))) ??
    withBoundaryInside(random, bytes)
  );
}

function unsolicited(random: Random, bytes: Uint8Array): Uint8Array {
  const odd = <T>(value: T): T => atBoundaries(random, value, 0.5);
  return random.pick([
    () => encodeLeader(odd({ view: 0, regency: 0, collects: true, direct: false, full: false })),
    () => encodeLinks(odd(0), odd([bytes])),
    () => encodeAddresses(odd(bytes)),
    () => encodeNotice(odd(0)),
    encodePartAck,
    () => encodeRequestState(odd(1), random.pick(["missing", "unwanted"] as const)),
    () => encodeSealedAnswer({ outcome: "answered", ...odd({ id: 1, message: bytes }) }),
  ])();
}
