/** Explains the codes with which a member is dropped or reported as a source of a state. */
const REASONS: Readonly<Record<string, string>> = {
  STALLED: "it stopped sending",
  SLOW: "another replica was far faster, or the log after its checkpoint arrived too slowly",
  LOG_MISSING: "no replica serves the log after its checkpoint",
  ROOTS_MISSING: "no other replica has a state root to verify its checkpoint against",
  CHECKPOINT_GONE: "it no longer offers that checkpoint",
  CHECKPOINT_HISTORY: "its checkpoint does not belong to the proven history",
  CHECKPOINT_TIME: "its checkpoint has a later timestamp than the batches after it",
  CHECKPOINT_ROOT: "enough other replicas reported a different state",
  LEVEL_UNKNOWN: "its state is at a level that this release does not know; asking other replicas to confirm",
  MEMORY_FULL: "its state does not fit in the heap; asking other replicas to confirm",
  CHECKPOINT_UNUSABLE: "its checkpoint contains invalid data",
  CHUNK_DIGEST: "a chunk does not match its manifest",
  CHUNK_MALFORMED: "a chunk cannot be read",
  MANIFEST_DIGEST: "its manifest does not match its checkpoint",
  MANIFEST_MALFORMED: "its manifest cannot be read",
  MANIFEST_SIZE: "its manifest contradicts the sizes it offered",
  MANIFEST_TWICE: "its manifest names a chunk twice",
  OFFER_CERTIFICATE: "it offered an invalid certificate",
  ROOT_SIGNATURE: "it offered a state root with an invalid signature",
  ROOT_TWICE: "it signed two state roots for one instance",
  ROOTS_CONTRADICT: "its state roots contradict each other",
  HISTORY_CHAIN: "its log segment contradicts the attached certificate",
  HISTORY_CERTIFICATE: "its log segment has an invalid certificate",
};

export function reasonOf(code: string): string {
  return REASONS[code] ?? code;
}
