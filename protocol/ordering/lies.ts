/**
 * The kinds of lie, and which rejections of a member's messages show one (protocol section 12, "Verdicts"). A code
 * accuses its sender only if no correct replica of any release can earn it, whatever f others and the clients do.
 */
import type { ReplicaId } from "./view.ts";

export const LIES = {
  contradiction: "signed two different votes in one round",
  vote: "accepted a batch that contradicts the one that a quorum signed",
  signature: "sent an invalid signature",
  certificate: "sent an invalid certificate",
  proposal: "sent a proposal that no correct leader sends",
  history: "reports a history that differs from the others'",
  answer: "gave a wrong answer to a client",
} as const;

/** An accusation lasts this long after the last lie: enough for a daily check that misses one day. */
export const OBSERVATION_MS = 48 * 3_600_000;

export type LieKind = keyof typeof LIES;

/** What one replica saw of the member with this key. */
export type Observation = { readonly replica: ReplicaId; readonly signKey: Uint8Array } & (
  | { readonly kind: LieKind }
  /** Its WRITE was for another batch than the one that a quorum signed. It may have got that batch from `leader`. */
  | { readonly kind: "dispute"; readonly leader: ReplicaId }
);

/** A code that is null here, or missing, accuses nobody. */
export const REJECTIONS: Readonly<Record<string, LieKind | null>> = {
  ACCEPT_CONFLICT: "vote",
  WRITE_SIGNATURE: "signature",
  ACCEPT_SIGNATURE: "signature",
  STATUS_SIGNATURE: "signature",
  ROOT_SIGNATURE: "signature",
  // A correct replica verifies a certificate before it passes it on, also one from its own journal.
  STOPDATA_SIGNATURE: "certificate",
  STOPDATA_INVALID: "certificate",
  SYNC_INVALID: "certificate",
  HISTORY_CERTIFICATE: "certificate",
  PROPOSE_NOT_LEADER: "proposal",
  SYNC_NOT_SYNCHRONIZER: "proposal",
  PROPOSE_ENVELOPES: "proposal",
  PROPOSE_CLUSTER: "proposal",
  // A STATUS of a later regency counts as an ACCEPT, and a replica with a restored disk may repeat a WRITE.
  VOTE_CONFLICT: null,
  // An early proposal can follow a batch that was not decided, and so have too old a timestamp or the wrong level.
  PROPOSE_INVALID: null,
  PROPOSE_TIMESTAMP: null,
  PROPOSE_LEVEL: null,
  // Earlier releases judge weak signatures of administrators differently on some versions of Node.js.
  PROPOSE_UPGRADE: null,
  LINK_INVALID: null,
  // A faulty leader can hand a correct one the unsigned copy of a request.
  PROPOSE_UNSIGNED: null,
  // These compare with the receiver's own view, history or votes, which may be older or restored.
  OFFER_CERTIFICATE: null,
  OFFER_WRITE: null,
  HISTORY_DIVERGES: null,
  SYNC_CONTRADICTS: null,
  // The votes are counted in the receiver's view of that instance, which differs if either side has another history.
  HISTORY_PROOF: null,
};
