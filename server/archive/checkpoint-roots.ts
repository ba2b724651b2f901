/**
 * The newest roots that this replica has computed from its own states. They are signed and sorted, newest first. They are stored in the
 * state store as the note "roots", so that the replica can also offer them after a restart (protocol section 6).
 *
 * Layout of the note: u32 count, then for each root u8 kind, u53 instance, root (32), signature (64).
 */
import { copyOf, type Digest } from "../../protocol/base/bytes.ts";
import { Malformed } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import { ROOTS_KEPT } from "../../protocol/base/limits.ts";
import type { SignedRoot } from "../../protocol/ordering/messages.ts";
import { SIGNATURE_BYTES } from "../../protocol/ordering/request.ts";

/**
 * The reason why a root was computed. "common": all replicas compute a root at this instance, to compare their states. "checkpoint": it was
 * time for a regular checkpoint, or the log was too large. "requested": another replica needed a checkpoint, or there was no checkpoint
 * yet. A requested checkpoint does not cause any part of the log to be removed, unless the log is too large. If it did, a faulty replica
 * could request many checkpoints, until the log no longer contains what other replicas need.
 */
export type RootKind = "common" | "checkpoint" | "requested";
const KINDS: readonly RootKind[] = ["common", "checkpoint", "requested"];

export interface OwnRoot extends SignedRoot {
  readonly kind: RootKind;
}

export function encodeRoots(roots: readonly OwnRoot[]): Uint8Array {
  const writer = new Writer(4 + roots.length * 128).u32(roots.length);
  for (const { kind, instance, root, signature } of roots) {
    writer.u8(KINDS.indexOf(kind)).u53(instance).rawLatin1(root).raw(signature);
  }
  return writer.finish();
}

/** Decodes the stored note with the roots. @throws Malformed if the bytes are not such a note */
export function decodeRoots(bytes: Uint8Array): OwnRoot[] {
  const reader = new Reader(bytes);
  const count = reader.u32();
  if (count > ROOTS_KEPT) throw new Malformed("ROOTS_COUNT");
  const roots: OwnRoot[] = [];
  for (let index = 0; index < count; index++) {
    const kind = KINDS[reader.u8()];
    if (!kind) throw new Malformed("ROOTS_KIND");
    const instance = reader.u53();
    const root: Digest = reader.rawLatin1(32);
    roots.push({ kind, instance, root, signature: copyOf(reader.raw(SIGNATURE_BYTES)) });
  }
  reader.end();
  return roots;
}

/**
 * Adds a root and returns the new list, newest first. The list has at most `ROOTS_KEPT` roots. It always contains the two newest
 * checkpoints, which determine how much of the log is needed.
 */
export function withRoot(roots: readonly OwnRoot[], added: OwnRoot): OwnRoot[] {
  const kept = roots.filter((root) => root.instance !== added.instance);
  const same = roots.find((root) => root.instance === added.instance);
  kept.push(same?.kind === "checkpoint" ? same : added);
  kept.sort((a, b) => b.instance - a.instance);
  const bounding = kept.filter((root) => root.kind === "checkpoint").slice(0, 2);
  while (kept.length > ROOTS_KEPT) {
    kept.splice(
      kept.findLastIndex((root) => !bounding.includes(root)),
      1,
    );
  }
  return kept;
}

/**
 * Returns the oldest instance that must stay in the log because of this replica's own checkpoints. It is the instance after the
 * second-newest completed checkpoint. Returns null if there are fewer than two checkpoints. `counted` says which kinds of roots count as
 * checkpoints.
 */
export function logNeededFrom(roots: readonly OwnRoot[], counted: (kind: RootKind) => boolean): number | null {
  const second = roots.filter((root) => counted(root.kind))[1];
  return second ? second.instance + 1 : null;
}
