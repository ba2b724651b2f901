/**
 * Fetches the parts of a snapshot from replicas, signed and encrypted (client/admin/member-ports.ts). A response has a
 * bounded size and the expected type; the caller must verify its content.
 */
import { DENIED, NOT_FOUND } from "../../client/admin/admin-port.ts";
import { askMember, type MemberAddress } from "../../client/admin/member-ports.ts";
import type { Asker } from "../../client/admin/network.ts";
import { systemClock } from "../../client/base/clock.ts";
import { type Digest, hex } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { FRAME_BYTES_MAX } from "../../protocol/base/limits.ts";
import { decodeMessage, type MessageOf } from "../../protocol/ordering/messages.ts";
import { type SaveClock, waitFor } from "./waiting.ts";

const BUSY_MS = 250;
/** A busy member is asked again for this long, however long each of its refusals takes. */
const BUSY_MS_MAX = 10_000;
/** All members' chunks may share a slow line. The download compares them, and leaves a silent one much earlier. */
const CHUNK_TIMEOUT_TIMES_MIN = 6;

export type Fetched<T> =
  | { readonly value: T; readonly problem: null }
  /** `status` is the HTTP status, if there was a response. */
  | { readonly value: null; readonly problem: string; readonly status?: number | undefined };

export interface AdminClientOptions extends Asker {
  /** Addresses that replace those in the view. */
  readonly members?: readonly MemberAddress[];
  /** The timeout for each request. */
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
    return this.#ask(member, rootsFrom > 0 ? `/snapshot/offer?fresh=${rootsFrom}` : "/snapshot/offer", "OFFER");
  }

  manifest(member: MemberAddress, { instance, root }: Checkpoint): Promise<Fetched<MessageOf<"MANIFEST">>> {
    return this.#ask(member, `/snapshot/manifest?instance=${instance}&root=${hex(root)}`, "MANIFEST");
  }

  chunk(member: MemberAddress, { instance, root }: Checkpoint, index: number): Promise<Fetched<MessageOf<"CHUNK">>> {
    return this.#ask(member, `/snapshot/chunk?instance=${instance}&root=${hex(root)}&index=${index}`, "CHUNK");
  }

  history(member: MemberAddress, range: { from: number; to: number }): Promise<Fetched<MessageOf<"HISTORY">>> {
    return this.#ask(member, `/snapshot/log?from=${range.from}&to=${range.to}`, "HISTORY");
  }

  async #ask<T extends "OFFER" | "MANIFEST" | "CHUNK" | "HISTORY">(
    member: MemberAddress,
    path: string,
    type: T,
  ): Promise<Fetched<MessageOf<T>>> {
    const { members = [], ask = askMember, clock = systemClock() } = this.#options;
    const timeoutMs =
      this.#options.timeoutMs * (type === "CHUNK" ? Math.max(CHUNK_TIMEOUT_TIMES_MIN, members.length) : 1);
    const busyUntilMs = clock.monotonicMs() + BUSY_MS_MAX;
    const address = members.find(({ id }) => id === member.id) ?? member;
    for (;;) {
      const options = { asker: this.#options, secret: true, timeoutMs, bytesMax: FRAME_BYTES_MAX };
      const answer = await ask(address, path, options);
      if (answer.problem === null) {
        const message = decodeMessage(answer.bytes);
        if (isRejection(message) || message.type !== type)
          return { value: null, problem: "sent an unexpected response" };
        return { value: message as MessageOf<T>, problem: null };
      }
      if (answer.status !== 503 || clock.monotonicMs() >= busyUntilMs) {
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
