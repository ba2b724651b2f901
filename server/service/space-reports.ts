/**
 * Which members are low on disk or memory, as part of the replicated state (protocol section 8, "Space").
 *
 * Invariants
 * 1. Only a member changes its own entry, and only with its next sequence number, so no report takes effect twice.
 * 2. A request is refused only if more than f members of the current view are low on a resource that it needs.
 */
import { Reader, Writer } from "../../protocol/base/layout.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf } from "../../protocol/crypto/identity.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { LOW_DISK, LOW_MEMORY, type Shortage, spaceReportIn } from "../../protocol/ordering/space-report.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Resource } from "./contract.ts";
import { META_SPACE, type ReplicatedState } from "./state.ts";

export const SPACE_KEY = `${META_SPACE}space`;

export type SpaceRefusal = "STORAGE_FULL" | "MEMORY_FULL";

interface Reported {
  readonly sequence: number;
  readonly shortage: Shortage;
}

const UNREPORTED: Reported = { sequence: 0, shortage: 0 };

interface Options {
  readonly crypto: Crypto;
  readonly view: () => View;
  readonly level: () => number;
}

export class SpaceReports {
  readonly #options: Options;
  readonly #reported = new Map<ReplicaId, Reported>();
  #dirty = false;

  constructor(options: Options) {
    this.#options = options;
  }

  of(member: ReplicaId): Reported {
    return this.#reported.get(member) ?? UNREPORTED;
  }

  /** Null unless the request is a member's report. */
  senderOf(request: Request): ReplicaId | null {
    const { crypto, view, level } = this.#options;
    if (spaceReportIn(request) === null || level() < SINCE.spaceReports) return null;
    return view().members.find((member) => clientIdOf(crypto, member) === request.client)?.id ?? null;
  }

  /** Whether the request is a report that would take effect now. */
  isNext(request: Request): boolean {
    const sender = this.senderOf(request);
    return sender !== null && request.sequence === this.of(sender).sequence + 1;
  }

  /** Applies a member's report. `isNext` must be true for the request. */
  execute(request: Request): void {
    const view = this.#options.view();
    for (const id of this.#reported.keys()) if (!memberOf(view, id)) this.#reported.delete(id);
    const reported = { sequence: request.sequence, shortage: spaceReportIn(request) as Shortage };
    this.#reported.set(this.senderOf(request) as ReplicaId, reported);
    this.#dirty = true;
  }

  /** Whether more than f members are low on at least one of these resources. */
  isShort(resources: Shortage = LOW_DISK | LOW_MEMORY): boolean {
    if (this.#reported.size === 0) return false;
    const { members, f } = this.#options.view();
    let low = 0;
    for (const { id } of members) if (this.of(id).shortage & resources) low++;
    return low > f;
  }

  /** `grows` says whether the request could need more of a resource. */
  refusal(grows: (resource: Resource) => boolean): SpaceRefusal | null {
    if (!this.isShort()) return null;
    // Each question decodes the request, so none is asked that cannot change the answer.
    if (this.isShort(LOW_DISK) && grows("disk")) return "STORAGE_FULL";
    const isShort = this.isShort(LOW_MEMORY) || (!this.isShort(LOW_DISK) && grows("disk"));
    return isShort && grows("memory") ? "MEMORY_FULL" : null;
  }

  /** @throws Malformed */
  load(value: Uint8Array): void {
    const reader = new Reader(value);
    while (reader.left > 0) this.#reported.set(reader.u32(), { sequence: reader.u53(), shortage: reader.u8() });
  }

  writeChanges(state: ReplicatedState): void {
    if (!this.#dirty) return;
    const writer = new Writer(256);
    for (const [id, { sequence, shortage }] of [...this.#reported].sort(([a], [b]) => a - b)) {
      writer.u32(id).u53(sequence).u8(shortage);
    }
    state.set(SPACE_KEY, writer.view());
    this.#dirty = false;
  }
}
