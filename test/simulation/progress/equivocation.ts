/** A faulty client that sends different requests under one session and sequence number to different replicas. */
import { Credentials } from "../../../client/connections/credentials.ts";
import { bytesOf, copyOf, EMPTY } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { decodeClientFrame, encodeRequestFrame } from "../../../protocol/gateway/client-frames.ts";
import {
  type Authenticator,
  decodeRequest,
  EVERYBODY,
  encodeEnvelope,
  encodeRequest,
  macAt,
  type RequestFields,
} from "../../../protocol/ordering/request.ts";
import { encodeCommand } from "../../../protocol/store/commands.ts";
import { altered } from "../altered-transport.ts";
import { identityOf } from "../crypto.ts";
import type { Random } from "../random.ts";
import type { FaultFreeWorld } from "../service/fault-free-world.ts";
import { type Connector, CROWD } from "./connector.ts";
import { drawPeers, includes, type Peers, type Setting } from "./peers.ts";

/** Each round has a request that causes a debt, and then one with two versions. */
export interface Equivocation {
  /** From a large write without the right to it, or from large results. */
  readonly debt: "none" | "forbidden" | "results";
  /** Who gets the other version. */
  readonly peers: Peers | "leader" | "followers";
  /** The other version has another value, and a deadline that is long past, near or absent. */
  readonly deadline: "past" | "near" | "none";
  /** Between the two requests of a round, and after it. */
  readonly gapMs: number;
  readonly pauseMs: number;
}

type Change = (to: number) => Partial<RequestFields>;

const NAME = "equivocator";
const ROUNDS = 5;
const NEAR_MS = 300;
/** The SDK gives up before it resends. */
const CALL_MS = 80;

export function drawEquivocation(random: Random, setting: Setting): Equivocation {
  return {
    debt: random.pick(["none", "forbidden", "forbidden", "results"]),
    peers: random.pick(["leader", "leader", "followers", drawPeers(random, setting)]),
    deadline: random.pick(["past", "past", "near", "none"]),
    gapMs: random.pick([150, 150, 900]),
    pauseMs: random.pick([500, 4_000, 4_000]),
  };
}

function encodePut(key: string, bytes: number): Uint8Array {
  return copyOf(encodeCommand({ type: "put", key: bytesOf(key), value: new Uint8Array(bytes), ifRevision: null }));
}

function encodeDebt(debt: Equivocation["debt"]): Uint8Array[] {
  if (debt === "forbidden") return [encodePut("own/a", 1), encodePut("other/a", 40_000)];
  if (debt === "results") return [copyOf(encodeCommand({ type: "noop", payload: EMPTY, replyBytes: 1_000_000 }))];
  return [encodePut("own/a", 1)];
}

export class Equivocator {
  /** How many copies of the other version it has sent. */
  equivocations = 0;
  readonly #world: FaultFreeWorld;
  readonly #equivocation: Equivocation;
  readonly #credentials: Credentials;
  readonly #sent = new Set<string>();
  #change: Change | null = null;

  constructor(world: FaultFreeWorld, equivocation: Equivocation) {
    this.#world = world;
    this.#equivocation = equivocation;
    this.#credentials = new Credentials(world.crypto, world.cluster, identityOf(NAME));
  }

  /** Gets its rights and a session. Returns the function that plays the rounds. */
  async prepare(connector: Connector): Promise<() => Promise<void>> {
    const world = this.#world;
    const { debt, gapMs, pauseMs } = this.#equivocation;
    await connector.grant({ keys: publicKeysBytes(identityOf(NAME)), read: ["own/"], write: ["own/"] });
    // The SDK only provides the connections and the numbers.
    const transport = altered(world.transport(CROWD), (frame, { id }) => this.#replace(frame, id));
    const kv = await connector.connect(NAME, CROWD, { transport });
    await kv.put("own/first", "v");
    const send = async (change: Change, thenMs: number): Promise<void> => {
      this.#change = change;
      // A caller that wants each reply makes the SDK send to all replicas.
      const options = { onReply: () => undefined, timeoutMs: CALL_MS };
      kv.service.invokeOrdered(encodePut("own/b", 1), options).catch(() => undefined);
      await world.scheduler.sleep(thenMs * 1_000);
    };
    return async () => {
      for (let round = 0; round < ROUNDS; round++) {
        await send(() => ({ commands: encodeDebt(debt) }), gapMs);
        await send(this.#split(), pauseMs);
      }
      void kv.close();
    };
  }

  #split(): Change {
    const { peers, deadline } = this.#equivocation;
    const leader = this.#world.machines[0]?.replica?.core.leader;
    const deadlineMs = { past: 1, near: Math.floor(this.#world.clock.wallMs()) + NEAR_MS, none: 0 }[deadline];
    return (to) => {
      const differs = typeof peers === "number" ? includes(peers, to) : (to === leader) === (peers === "leader");
      if (!differs) return {};
      this.equivocations++;
      return { deadlineMs, commands: [encodePut("own/b", 2)] };
    };
  }

  /** Each replica gets each request once. */
  #replace(frame: Uint8Array, to: number): Uint8Array[] {
    const { crypto, view } = this.#world;
    const decoded = decodeClientFrame(frame);
    if (!this.#change || isRejection(decoded) || decoded.type !== "REQUEST") return [frame];
    const original = decodeRequest(crypto, copyOf(decoded.request));
    const copy = `${original.sequence} ${to}`;
    if (original.kind !== "ordered" || this.#sent.has(copy)) return [];
    this.#sent.add(copy);
    const bytes = copyOf(encodeRequest({ ...original, ...this.#change(to) }));
    const { macs, signature } = this.#credentials.prove(crypto.sha256(bytes), view.rotation > 0);
    const authenticator: Authenticator = signature
      ? { type: "signature", signature, mac: macAt(macs, to) }
      : { type: "vector", macs };
    const envelope = { view: view.id, replier: EVERYBODY, keys: this.#credentials.publicKeys, authenticator };
    return [copyOf(encodeRequestFrame(copyOf(encodeEnvelope(envelope)), bytes))];
  }
}
