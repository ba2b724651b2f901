/** Draws well-formed, correctly signed messages with extreme fields, as a faulty member can send them. */
import { isRejection } from "../../../protocol/base/errors.ts";
import {
  acceptStatement,
  decodeMessage,
  encodeMessage,
  type Message,
  statusStatement,
  stopDataStatement,
  writeStatement,
} from "../../../protocol/ordering/messages.ts";
import type { Core } from "../../../server/replica/core.ts";
import { CLIENT, CLUSTER, ENVELOPE, GENESIS, signerOf } from "../core-replica.ts";
import type { Random } from "../random.ts";
import type { Recording } from "./recording.ts";

const [U32_MAX, U53_MAX] = [2 ** 32 - 1, Number.MAX_SAFE_INTEGER];

/** The values are near the state of `victim`, or at the limits of their types. */
export function drawLie(recording: Recording, liar: number, victim: Core, random: Random): Message {
  const { cluster, late, sent, batches } = recording;
  const { pick } = random;
  const { regency: now, lastDecided } = victim.state;
  const at = lastDecided.instance;
  const records = [...(cluster.replicas[liar]?.disk.instances.values() ?? [])];
  const sign = signerOf(liar);

  const regencies = [now, now, now, now + 1, now - 1, 0, late, liar, liar + cluster.view.n, U32_MAX];
  const regency = () => Math.max(0, pick([...regencies, U32_MAX - random.below(8)]));
  const instances = [at + 1, at + 1, at + 1, at, at, at + 2, at - 1, 0, 1, U53_MAX, U53_MAX - 1, U32_MAX + 1];
  const instance = () => Math.max(0, pick(instances));
  const digest = () => pick([...batches.keys(), GENESIS, lastDecided.digest]);
  const batch = () => pick([...batches.values(), new Uint8Array(0), new Uint8Array(24)]);
  const record = pick([null, ...records.map(({ certificate }) => certificate)]);
  const place = { view: 0, regency: regency() };
  const vote = { ...place, instance: instance(), digest: digest() };
  const status = { ...place, decided: instance(), digest: digest(), abstainingUntil: instance() };

  const sync = (): Message => {
    const message = sent.find((each) => each.message.type === "SYNC" && random.chance(0.5))?.message;
    if (message?.type !== "SYNC") return pick(sent).message;
    return {
      ...message,
      batch: pick([message.batch, batch()]),
      regency: pick([message.regency, message.regency, regency()]),
      stopData: message.stopData.filter(() => random.chance(0.9)),
    };
  };
  const history = (): Message => {
    const proof = record && {
      links: pick([[], [pick(records).batchDigest]]),
      certificate: { ...record, instance: pick([record.instance, instance()]) },
    };
    const some = pick([[], [batch()], [batch(), batch()]]);
    return { type: "HISTORY", ...place, from: instance(), previous: digest(), batches: some, proof };
  };
  const offer = (): Message => {
    const yourWrite = pick([null, { ...vote, signature: new Uint8Array(pick([0, 64])) }]);
    const log = { logFirst: instance(), logBytes: U53_MAX, checkpoints: [], roots: [] };
    return { type: "OFFER", ...place, wanted: regency(), decided: instance(), newest: record, yourWrite, ...log };
  };
  const envelopes = () => pick([[], [ENVELOPE], [ENVELOPE], [ENVELOPE, new Uint8Array(0)]]);
  const requests = { ...place, decided: instance(), echo: random.chance(0.5), digests: [digest(), digest()] };
  const stopDataSignature = () => sign(stopDataStatement(CLUSTER, { ...place, replica: liar }, record));

  const lies: (() => Message)[] = [
    () => ({ type: "WRITE", ...vote, signature: sign(writeStatement(CLUSTER, vote)) }),
    () => ({ type: "ACCEPT", ...vote }),
    () => ({ type: "SIGNED_ACCEPT", ...vote, signature: sign(acceptStatement(CLUSTER, vote)) }),
    () => ({ type: "STATUS", ...status, signature: sign(statusStatement(CLUSTER, status)) }),
    () => ({ type: "STOP", ...place, named: pick([[], [CLIENT]]) }),
    () => ({ type: "STOPDATA", ...place, record, signature: stopDataSignature() }),
    () => ({ type: "PROPOSE", ...vote, batch: batch(), envelopes: envelopes() }),
    () => ({ type: "BATCH", ...vote, batch: batch() }),
    () => ({ type: "FETCH_BATCH", ...vote }),
    () => ({ type: "FETCH_HISTORY", ...place, from: instance(), to: instance() }),
    () => ({ type: "FETCH_OFFER", ...place, rootsFrom: instance() }),
    () => ({ type: "CLOCK", ...place, wallMs: instance() }),
    () => ({ type: pick(["ASK", "SUSPECT"] as const), ...place }),
    () => ({ type: pick(["HAVE", "FETCH_REQUESTS", "ANNOUNCE"] as const), ...requests }),
    () => pick(sent).message,
    sync,
    history,
    offer,
  ];
  const lie = decodeMessage(encodeMessage(pick(lies)()));
  return isRejection(lie) ? pick(sent).message : lie;
}
