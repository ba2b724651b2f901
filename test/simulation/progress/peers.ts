/** Sets of members, as plans store them. */
import type { Mode } from "../../../protocol/ordering/view.ts";
import type { Random } from "../random.ts";

/** A bit for each member. */
export type Peers = number;

export interface Setting {
  readonly n: number;
  readonly mode: Mode;
  /** Above 0 in the malicious fault model. */
  readonly rotation: number;
}

export function includes(peers: Peers, member: number): boolean {
  return ((peers >> member) & 1) === 1;
}

export function allPeers({ n }: Setting): Peers {
  return 2 ** n - 1;
}

export function drawPeers(random: Random, setting: Setting): Peers {
  const [all, { n }] = [allPeers(setting), setting];
  return random.pick([all, 1 << random.below(n), 1 << random.below(n), 1 + random.below(all)]);
}
