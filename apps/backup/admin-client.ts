/**
 * Fetches the parts of a snapshot from replicas, signed and encrypted (admin/members/member-ports.ts). A response has a
 * bounded size and the expected type; the caller must verify its content.
 */
import { DENIED, type Flow, NOT_FOUND } from "../../admin/members/admin-port.ts";
import { askMember, type MemberAddress } from "../../admin/members/member-ports.ts";
import type { Asker } from "../../admin/members/network.ts";
import { systemClock } from "../../client/base/clock.ts";
import { type Digest, hex } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { FRAME_BYTES_MAX } from "../../protocol/base/limits.ts";
import { decodeMessage, type MessageOf } from "../../protocol/ordering/messages.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import type { Range } from "../../server/recovery/segments.ts";
import { type SaveClock, waitFor } from "./waiting.ts";

const BUSY_MS = 250;
/** A busy member is asked again for this long, however long each of its refusals takes. */
const BUSY_MS_MAX = 10_000;

export type Fetched<T> =
  | { readonly value: T; readonly problem: null }
  /** `status` is the HTTP status, if there was a response. */
  | { readonly value: null; readonly problem: string; readonly status?: number | undefined };

export interface AdminClientOptions extends Asker {
  /** Addresses that replace those in the view. */
  readonly members?: () => readonly Member[];
  /** The timeout for each request without a `Flow`. */
  readonly timeoutMs: number;
  /** The simulator replaces these. */
  readonly ask?: typeof askMember;
  readonly clock?: SaveClock;
}

export interface Checkpoint {
  readonly instance: number;
  readonly root: Digest;
}

export class AdminClient {
  readonly #options: AdminClientOptions;

  constructor(options: AdminClientOptions) {
    this.#options = options;
  }

  /** If `rootsFrom` is above 0, the member is asked for a signed state root at that instance or later. */
  offer(member: MemberAddress, rootsFrom: number): Promise<Fetched<MessageOf<"OFFER">>> {
    const path = rootsFrom > 0 ? `/snapshot/offer?fresh=${rootsFrom}` : "/snapshot/offer";
    return this.#ask(member, { type: "OFFER", path });
  }

  manifest(
    member: MemberAddress,
    { instance, root }: Checkpoint,
    flow?: Flow,
  ): Promise<Fetched<MessageOf<"MANIFEST">>> {
    const path = `/snapshot/manifest?instance=${instance}&root=${hex(root)}`;
    return this.#ask(member, { type: "MANIFEST", path, flow });
  }

  chunk(
    member: MemberAddress,
    { instance, root, index }: Checkpoint & { readonly index: number },
    flow: Flow,
  ): Promise<Fetched<MessageOf<"CHUNK">>> {
    const path = `/snapshot/chunk?instance=${instance}&root=${hex(root)}&index=${index}`;
    return this.#ask(member, { type: "CHUNK", path, flow });
  }

  history(member: MemberAddress, { from, to }: Range, flow?: Flow): Promise<Fetched<MessageOf<"HISTORY">>> {
    return this.#ask(member, { type: "HISTORY", path: `/snapshot/log?from=${from}&to=${to}`, flow });
  }

  async #ask<T extends "OFFER" | "MANIFEST" | "CHUNK" | "HISTORY">(
    member: MemberAddress,
    { type, path, flow }: { readonly type: T; readonly path: string; readonly flow?: Flow | undefined },
  ): Promise<Fetched<MessageOf<T>>> {
    const { members, timeoutMs, ask = askMember, clock = systemClock() } = this.#options;
    const busyUntilMs = clock.monotonicMs() + BUSY_MS_MAX;
    const moved = members?.().find(({ id }) => id === member.id);
    // Only the address may change, because a newer view can have other keys for this id.
    const address = moved
      ? { ...member, host: moved.host, clientPort: moved.clientPort, adminPort: moved.adminPort }
      : member;
    for (;;) {
      const options = { asker: this.#options, secret: true, timeoutMs, bytesMax: FRAME_BYTES_MAX, flow };
      const answer = await ask(address, path, options);
      if (answer.problem === null) {
        const message = decodeMessage(answer.bytes);
        if (isRejection(message) || message.type !== type)
          return { value: null, problem: "sent an unexpected response" };
        return { value: message as MessageOf<T>, problem: null };
      }
      if (answer.status !== 503 || flow?.signal.aborted || clock.monotonicMs() >= busyUntilMs) {
        return { value: null, problem: problemOf(answer), status: answer.status };
      }
      await waitFor(clock, BUSY_MS);
    }
  }
}

function problemOf({ status, problem, tried }: { status?: number; problem: string; tried: string }): string {
  if (status === DENIED) return "rejected this client's key or clock (HTTP 401)";
  if (status === NOT_FOUND) return "does not have the requested data (HTTP 404)";
  return status === undefined ? `is not responding (${tried})` : problem;
}
