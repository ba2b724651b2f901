/**
 * Lies in what replicas pass on for clients, and what no digest of a batch covers: envelopes, and the MACs of replies.
 */
import { latin1 } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import {
  AUTHENTICATOR_BYTES,
  COLLECTOR,
  decodeEnvelope,
  type Envelope,
  EVERYBODY,
  encodeEnvelope,
} from "../../../protocol/ordering/request.ts";
import type { Random } from "../random.ts";
import { flipped } from "./mutate.ts";
import type { Liar, Tactic } from "./tactic.ts";

type Forgery = (envelope: Envelope) => Envelope;

/** Changes who answers, which no MAC covers. */
export function falseRepliers({ self, others, random }: Liar): Tactic {
  const repliers = random.pick([[COLLECTOR], [COLLECTOR], [self], [COLLECTOR, EVERYBODY, self, ...others, 0xffff]]);
  return forging((envelope) => ({ ...envelope, replier: random.pick(repliers) }));
}

/** Makes requests of correct clients look unproven, to all or to some. */
export function falseEnvelopes({ random }: Liar): Tactic {
  let last: Envelope | null = null;
  const forgeries: readonly Forgery[] = [
    (envelope) => ({ ...envelope, keys: null }),
    (envelope) => ({ ...envelope, keys: envelope.keys ? flipped(envelope.keys, random) : (last?.keys ?? null) }),
    (envelope) => ({ ...envelope, view: Math.max(0, envelope.view + random.pick([-1, 1])) }),
    (envelope) => withFalseProof(envelope, random),
    (envelope) => last ?? envelope,
  ];
  const known = random.chance(0.5) ? forgeries : [random.pick(forgeries)];
  return forging((envelope) => {
    const forged = random.pick(known)(envelope);
    last = envelope;
    return forged;
  });
}

function withFalseProof(envelope: Envelope, random: Random): Envelope {
  const { authenticator } = envelope;
  if (authenticator.type === "signature") {
    return { ...envelope, authenticator: { ...authenticator, signature: flipped(authenticator.signature, random) } };
  }
  let macs = "";
  for (let at = 0; at < authenticator.macs.length; at += AUTHENTICATOR_BYTES) {
    const mac = authenticator.macs.slice(at, at + AUTHENTICATOR_BYTES);
    macs += random.chance(0.5) ? mac : latin1(flipped(Buffer.from(mac, "latin1"), random));
  }
  return { ...envelope, authenticator: { type: "vector", macs } };
}

function forging(forgery: Forgery): Tactic {
  const forged = (bytes: Uint8Array): Uint8Array => {
    const envelope = bytes.length > 0 ? decoded(() => decodeEnvelope(bytes)) : null;
    return envelope === null || isRejection(envelope) ? bytes : encodeEnvelope(forgery(envelope));
  };
  return {
    personal: true,
    rewrite(outgoing) {
      const { message } = outgoing;
      if ("envelope" in message) return [{ ...outgoing, message: { ...message, envelope: forged(message.envelope) } }];
      if (!("envelopes" in message)) return null;
      return [{ ...outgoing, message: { ...message, envelopes: message.envelopes.map(forged) } }];
    },
  };
}

/** Gives the leader no MACs or wrong ones, also before the correct replicas have any. */
export function falseReplyMacs({ random }: Liar): Tactic {
  return {
    personal: true,
    rewrite(outgoing) {
      const { message } = outgoing;
      if (message.type !== "REPLY_MACS") return null;
      const { instance, macs } = message;
      const lies = random.pick([
        [],
        [{ macs: flipped(macs, random) }],
        [{ macs: macs.map(() => 0) }],
        [{ macs: macs.subarray(AUTHENTICATOR_BYTES) }],
        [{}, { instance: instance + 1 }, { instance: instance + 2 }],
      ]);
      return lies.map((lie) => ({ ...outgoing, message: { ...message, ...lie } }));
    },
  };
}
