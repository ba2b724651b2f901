/** Messages with which a faulty member casts doubt on clients at some peers only (protocol sections 4.2 and 5). */
import { copyOf, type Digest } from "../../../protocol/base/bytes.ts";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { Machine } from "../machine.ts";
import type { Random } from "../random.ts";
import type { FaultFreeWorld } from "../service/fault-free-world.ts";
import { CORRECT_CLIENT, OWN_CLIENTS } from "./accounts.ts";
import type { Forger } from "./forger.ts";
import { allPeers, drawPeers, type Peers, type Setting } from "./peers.ts";

const NAMED = {
  nobody: [],
  victim: [CORRECT_CLIENT],
  own: OWN_CLIENTS,
  all: [CORRECT_CLIENT, ...OWN_CLIENTS],
} as const satisfies Record<string, readonly Digest[]>;

export interface Accusation {
  /** It is made `delayMs` after the fault begins, or after each request of a correct client first reaches the liar. */
  readonly trigger: "start" | "call";
  readonly delayMs: number;
  /** These get a PROPOSE with a made-up request under the correct client's id. */
  readonly proposesTo: Peers;
  /** These get a STOP right afterwards. */
  readonly stopsTo: Peers;
  readonly named: keyof typeof NAMED;
  /** The STOP is for the current regency, so it asks for no leader change. */
  readonly stale?: boolean;
  /** With the STOP, the next leader gets a put of this size that only it can authenticate. */
  readonly baitBytes?: number;
  /** From the PROPOSE on, the liar's replica sends only STATUS messages. */
  readonly fallsSilent?: boolean;
}

export function drawAccusation(random: Random, setting: Setting): Accusation {
  // Several peers that stop replace the leader, which ends the attack.
  const one = 1 << (1 + random.below(setting.n - 1));
  const draw = (): Peers => random.pick([one, one, one, one, one, one, drawPeers(random, setting), 0]);
  return {
    trigger: random.pick(["start", "call", "call"]),
    delayMs: random.pick([0, 100, 300, 600, 1_100, 3_500]),
    proposesTo: draw(),
    stopsTo: draw(),
    named: random.pick(["nobody", "victim", "victim", "victim", "own", "all"]),
    stale: random.chance(0.2),
    baitBytes: random.pick([0, 0, 0, 40_000]),
    fallsSilent: random.chance(0.1),
  };
}

/** Aims at the leader change that the backstop of a small call causes after 20 s. */
export function drawLateAccusation(random: Random, setting: Setting): Accusation {
  const accusation = drawAccusation(random, setting);
  return {
    ...accusation,
    trigger: "call",
    delayMs: random.pick([18_500, 19_000, 19_500, 19_800]),
    stopsTo: random.chance(0.8) ? allPeers(setting) : accusation.stopsTo,
    stale: random.chance(0.8),
    baitBytes: random.pick([0, 900_000, 2_090_000, 2_090_000, 2_090_000]),
    fallsSilent: random.chance(0.8),
  };
}

export function buildFalseProposal(world: FaultFreeWorld, { replica }: Machine, forger: Forger): Message {
  const { request, envelope } = forger.impersonate(CORRECT_CLIENT);
  const instance = (replica?.core.lastDecided ?? 0) + 1;
  const timestampMs = Math.floor(world.clock.wallMs());
  const batch = copyOf(encodeBatch({ instance, timestampMs, requests: [request.bytes] }));
  return { type: "PROPOSE", view: 0, regency: replica?.core.regency ?? 0, instance, batch, envelopes: [envelope] };
}

export function buildNamingStop({ replica }: Machine, { named, stale }: Accusation): Message {
  const regency = (replica?.core.regency ?? 0) + (stale ? 0 : 1);
  return { type: "STOP", view: 0, regency, named: NAMED[named].toSorted() };
}
