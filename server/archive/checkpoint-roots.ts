/**
 * The newest signed roots of the replica's own states, newest first. They are stored as the note "roots" (a small
 * record stored with the state), so that they can be offered after a restart (protocol section 6).
 *
 * Layout: u32 count, then for each root u8 kind, u53 instance, root (32), signature (64).
 */
import { type Digest, keepable } from "../../protocol/base/bytes.ts";
import { Malformed } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import { ROOTS_KEPT } from "../../protocol/base/limits.ts";
import type { SignedRoot } from "../../protocol/ordering/messages.ts";
import { SIGNATURE_BYTES } from "../../protocol/ordering/request.ts";

/**
 * Why a root was computed.
 * - "common": all replicas compute one at this instance, to compare their states.
 * - "checkpoint": it was scheduled, or the log was too large.
 * - "requested": a peer needed a checkpoint, or there was none. Truncates only an oversized log, so that a faulty
 *   replica cannot use requests to discard log that others need.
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

/** @throws Malformed */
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
    roots.push({ kind, instance, root, signature: keepable(reader.raw(SIGNATURE_BYTES)) });
  }
  reader.end();
  return roots;
}

/**
 * Adds a root, and keeps at most `ROOTS_KEPT`, newest first. The two newest checkpoint roots always stay, because they
 * limit log truncation. So does the root of the checkpoint on offer, which a backup needs however many common roots
 * have followed.
 */
export function withRoot(roots: readonly OwnRoot[], added: OwnRoot): OwnRoot[] {
  const kept = roots.filter((root) => root.instance !== added.instance);
  const same = roots.find((root) => root.instance === added.instance);
  kept.push(same && (same.kind === "checkpoint" || added.kind === "common") ? same : added);
  kept.sort((a, b) => b.instance - a.instance);
  const bounding = kept.filter((root) => root.kind === "checkpoint").slice(0, 2);
  const offered = kept.find((root) => root.kind !== "common");
  while (kept.length > ROOTS_KEPT) {
    kept.splice(
      kept.findLastIndex((root) => root !== offered && !bounding.includes(root)),
      1,
    );
  }
  return kept;
}

/**
 * The first instance that the log must keep: the one after the second-newest `counted` checkpoint. Null if there are
 * fewer than two.
 */
export function logNeededFrom(roots: readonly OwnRoot[], counted: (kind: RootKind) => boolean): number | null {
  const second = roots.filter((root) => counted(root.kind))[1];
  return second ? second.instance + 1 : null;
}
