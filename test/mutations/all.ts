/** All planted bugs, by the part of the protocol that they break. */
import { ADDRESS_BUGS } from "./addresses.ts";
import { ADMINISTRATOR_BUGS } from "./administrators.ts";
import { ATTACHED_READY_BUGS } from "./attached-ready.ts";
import { AUDIT_BUGS } from "./audit.ts";
import { AVAILABILITY_BUGS } from "./availability.ts";
import { BALLOT_BUGS } from "./ballots.ts";
import { CONSOLE_BUGS } from "./console.ts";
import { CRASH_MODE_BUGS } from "./crash-mode.ts";
import { DEPLOYMENT_BUGS } from "./deployment.ts";
import { DISTANCE_BUGS } from "./distance.ts";
import { ENCRYPTION_BUGS } from "./encryption.ts";
import { EVIDENCE_BUGS } from "./evidence.ts";
import { FOLLOWER_BUGS } from "./followers.ts";
import { FOUNDING_BUGS } from "./founding.ts";
import { GATEWAY_THREAD_BUGS } from "./gateway-thread.ts";
import { HASH_TREE_BUGS } from "./hash-trees.ts";
import { ISOLATION_BUGS } from "./isolation.ts";
import { LEADER_MOVE_BUGS } from "./leader-moves.ts";
import { LEASE_BUGS } from "./leases.ts";
import { LESS_WORK_BUGS } from "./less-work.ts";
import { LEVEL_BUGS } from "./levels.ts";
import { LIVENESS_BUGS } from "./liveness.ts";
import { LOAD_BUGS } from "./load.ts";
import { MIRROR_BUGS } from "./mirrors.ts";
import type { Mutation } from "./mutation.ts";
import { ONE_ANSWER_BUGS } from "./one-answer.ts";
import { RECORD_BUGS } from "./record.ts";
import { RECOVERY_BUGS } from "./recovery.ts";
import { REMOVED_MEMBER_BUGS } from "./removed-members.ts";
import { RESTART_BUGS } from "./restart.ts";
import { REVIEW_BUGS } from "./review.ts";
import { RIGHTS_BUGS } from "./rights.ts";
import { ROOM_BUGS } from "./room.ts";
import { SAVED_INDEX_BUGS } from "./saved-index.ts";
import { SEALED_REQUEST_BUGS } from "./sealed-requests.ts";
import { SERVICE_BUGS } from "./service.ts";
import { SHARE_BUGS } from "./shares.ts";
import { SIGNING_BUGS } from "./signing.ts";
import { SIMULATED_CLIENT_BUGS } from "./simulated-clients.ts";
import { SIMULATED_PROOF_BUGS } from "./simulated-proofs.ts";
import { SIMULATED_STORE_BUGS } from "./simulated-store.ts";
import { SNAPSHOT_BUGS } from "./snapshots.ts";
import { STAMP_BUGS } from "./stamps.ts";
import { STORAGE_BUGS } from "./storage.ts";
import { STORE_BUGS } from "./store.ts";
import { STORE_CLIENT_BUGS } from "./store-clients.ts";
import { SYNCHRONIZATION_BUGS } from "./synchronization.ts";
import { TIME_BUGS } from "./time.ts";
import { TRANSACTION_BUGS } from "./transactions.ts";
import { TURN_BUGS } from "./turns.ts";
import { VERIFIER_BUGS } from "./verifier.ts";
import { VIEW_BUGS } from "./views.ts";
import { VOTES_WITHOUT_TURN_BUGS } from "./votes-without-turn.ts";
import { VOTING_BUGS } from "./voting.ts";
import { VOUCHING_BUGS } from "./vouching.ts";
import { WATCH_BUGS } from "./watches.ts";
import { CLIENT_WATCH_BUGS } from "./watches-at-clients.ts";

export const PLANTED_BUGS: readonly Mutation[] = [
  ...VOTING_BUGS,
  ...STORE_CLIENT_BUGS,
  ...SYNCHRONIZATION_BUGS,
  ...RESTART_BUGS,
  ...RECOVERY_BUGS,
  ...LIVENESS_BUGS,
  ...RIGHTS_BUGS,
  ...REVIEW_BUGS,
  ...TURN_BUGS,
  ...SERVICE_BUGS,
  ...SHARE_BUGS,
  ...STORE_BUGS,
  ...SIMULATED_CLIENT_BUGS,
  ...SIMULATED_PROOF_BUGS,
  ...SIMULATED_STORE_BUGS,
  ...CRASH_MODE_BUGS,
  ...CONSOLE_BUGS,
  ...MIRROR_BUGS,
  ...LOAD_BUGS,
  ...ROOM_BUGS,
  ...ISOLATION_BUGS,
  ...RECORD_BUGS,
  ...VERIFIER_BUGS,
  ...VIEW_BUGS,
  ...REMOVED_MEMBER_BUGS,
  ...TIME_BUGS,
  ...DISTANCE_BUGS,
  ...LEADER_MOVE_BUGS,
  ...LESS_WORK_BUGS,
  ...LEASE_BUGS,
  ...ADMINISTRATOR_BUGS,
  ...ADDRESS_BUGS,
  ...ATTACHED_READY_BUGS,
  ...BALLOT_BUGS,
  ...HASH_TREE_BUGS,
  ...DEPLOYMENT_BUGS,
  ...VOUCHING_BUGS,
  ...VOTES_WITHOUT_TURN_BUGS,
  ...ONE_ANSWER_BUGS,
  ...STORAGE_BUGS,
  ...SNAPSHOT_BUGS,
  ...STAMP_BUGS,
  ...SAVED_INDEX_BUGS,
  ...AUDIT_BUGS,
  ...AVAILABILITY_BUGS,
  ...FOUNDING_BUGS,
  ...LEVEL_BUGS,
  ...TRANSACTION_BUGS,
  ...WATCH_BUGS,
  ...CLIENT_WATCH_BUGS,
  ...ENCRYPTION_BUGS,
  ...SEALED_REQUEST_BUGS,
  ...SIGNING_BUGS,
  ...EVIDENCE_BUGS,
  ...FOLLOWER_BUGS,
  ...GATEWAY_THREAD_BUGS,
];
