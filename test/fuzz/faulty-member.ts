/** A member whose messages to replicas and clients have fields at their boundaries, and are authentic. */
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { decodeBatch, encodeBatch } from "../../protocol/ordering/batch.ts";
import { MESSAGE_NUMBERS, type Message, type MessageType } from "../../protocol/ordering/messages.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { encodable as asReceived } from "../simulation/byzantine/mutate.ts";
import type { Answer, Attacker, Outgoing } from "../simulation/contract.ts";
import type { Machine } from "../simulation/machine.ts";
import type { Random } from "../simulation/random.ts";
import type { AttackerParts, World } from "../simulation/world.ts";
import { LEVEL_5, LEVEL_6 } from "../support/levels.ts";
import { atBoundaries, encodable } from "./boundaries.ts";
import type { ForgedImage } from "./forged-image.ts";
import { changedFrame } from "./gateway-frames.ts";
import { messageBodies, signedAgain } from "./peer-messages.ts";
import type { RawClients } from "./raw-clients.ts";

export const MESSAGE_TYPES = Object.keys(MESSAGE_NUMBERS) as readonly MessageType[];
const TRIES = 6;
const INVENTED_AT_ONCE = 3;

export interface FaultyParts extends AttackerParts {
  readonly world: World;
  readonly clients: RawClients;
  request(): Request | null;
}

export class FaultyMember implements Attacker {
  active = false;
  image: ForgedImage | null = null;
  readonly #parts: FaultyParts;
  readonly #random: Random;
  /** How often each type is changed. Many types stay correct, so that the others get deep into the protocol. */
  readonly #rates: ReadonlyMap<MessageType, number>;
  readonly #seen = new Map<MessageType, Message>();
  /** All followers get the same proposal, so that they can decide it. */
  #proposal: { readonly name: string; readonly message: Message } | null = null;

  constructor(parts: FaultyParts) {
    this.#parts = parts;
    this.#random = parts.random;
    this.#rates = new Map(MESSAGE_TYPES.map((type) => [type, parts.random.pick([0, 0, 0.1, 0.5, 1])]));
  }

  observe(_from: ReplicaId, message: Message): void {
    this.#seen.set(message.type, message);
  }

  rewrite({ to, message }: Outgoing): readonly Outgoing[] {
    if (!this.active) return [{ to, message }];
    this.#seen.set(message.type, message);
    const forged = this.image?.(message);
    if (forged) return [{ to, message: this.#authentic(forged) ?? message }];
    const changes = this.#random.chance(this.#rates.get(message.type) ?? 0);
    if (message.type !== "PROPOSE" && message.type !== "SYNC")
      return [{ to, message: changes ? this.#changed(message) : message }];
    const name = this.#parts.crypto.sha256(message.batch) + message.type + message.regency;
    if (this.#proposal?.name !== name) this.#proposal = { name, message: changes ? this.#changed(message) : message };
    return [{ to, message: this.#proposal.message }];
  }

  idle(): readonly Outgoing[] {
    const others = this.#parts.world.machines.filter(({ trusted }) => trusted);
    return Array.from({ length: this.active ? INVENTED_AT_ONCE : 0 }).flatMap(() => {
      const type = this.#random.pick(MESSAGE_TYPES);
      // A donor that is caught lying is not asked for its checkpoint.
      if (this.image && this.#rates.get(type) !== 1) return [];
      const usual =
        (this.#random.chance(0.5) && this.#seen.get(type)) || this.#invented(type, this.#random.pick(others));
      const message = usual && this.#changed(usual);
      return message ? others.map(({ self: to }) => ({ to, message })) : [];
    });
  }

  answer(answer: Answer): readonly Answer[] {
    const frame = this.active && this.#random.chance(0.3) && encodable(() => changedFrame(this.#parts, answer));
    if (!frame) return [answer];
    this.#parts.world.trace.count("fuzz: frames to clients");
    return this.#random.chance(0.5) ? [{ ...answer, frame }, answer] : [{ ...answer, frame }];
  }

  toldTimeMs(timeMs: number): number {
    return this.active ? atBoundaries(this.#random, timeMs, 0.5) : timeMs;
  }

  #invented(type: MessageType, { replica, wallMs, self }: Machine): Message | null {
    const request = this.#parts.request();
    if (!replica || !request) return null;
    const {
      world: { level },
      clients,
    } = this.#parts;
    const {
      view,
      regency,
      lastDecided: { instance: decided, digest },
    } = replica.core.state;
    const format = { outlined: level >= LEVEL_5, elapsedMs: level >= LEVEL_6 ? 0 : undefined };
    const batch = encodeBatch({ instance: decided + 1, timestampMs: wallMs, requests: [request.bytes], ...format });
    const envelope = clients.envelope(request, self);
    const bodies = messageBodies(view, { regency, decided, digest, wallMs, batch, request: request.bytes, envelope });
    return this.#authentic({ type, view, regency, ...bodies[type] } as Message);
  }

  #changed(message: Message): Message {
    const random = this.#random;
    for (let left = TRIES; left > 0; left--) {
      const { view, regency } = message;
      // Most messages for another view or regency are dropped unread.
      const place = random.chance(0.7) ? { view, regency } : {};
      const made = (random.chance(0.7) && this.#withChangedBatch(message)) || {
        ...atBoundaries(random, message, random.pick([0.1, 0.3, 0.6])),
        ...place,
      };
      const authentic = this.#authentic(made);
      if (!authentic) continue;
      this.#parts.world.trace.count(`fuzz: ${message.type}`);
      return authentic;
    }
    return message;
  }

  /** Changes the header, and adds a request that no gateway has checked. */
  #withChangedBatch(message: Message): Message | null {
    if (!("envelopes" in message)) return null;
    const { crypto, clients, self } = this.#parts;
    const batch = decoded(() => decodeBatch(crypto, message.batch));
    const added = this.#parts.request();
    if (isRejection(batch) || !added) return null;
    const { requests, ...header } = batch;
    const fields = {
      ...atBoundaries(this.#random, header, 0.1),
      requests: [...requests, added].map(({ bytes }) => bytes),
    };
    const envelopes = [...message.envelopes, clients.envelope(added, self)];
    return encodable(() => ({ ...message, batch: encodeBatch(fields), envelopes }));
  }

  #authentic(message: Message): Message | null {
    const { cluster, crypto, identity, self } = this.#parts;
    const received = asReceived(message);
    return received && signedAgain(received, { cluster: cluster.id, self, sign: crypto.signer(identity.signSeed) });
  }
}
