/** The Byzantine replicas of one world: a character for each, drawn from the seed, and one guild for all. */
import { againstClients, attackerOf, type Character, drawCharacter } from "./byzantine/attacker.ts";
import { Guild } from "./byzantine/guild.ts";
import type { Attacker } from "./contract.ts";
import type { AttackerParts } from "./world.ts";

/** All attackers that it makes share one guild. `drawn` is told each character. */
export function liars(
  options: { aboutClients?: boolean; drawn?: (character: Character) => void } = {},
): (parts: AttackerParts) => Attacker {
  let guild: Guild | null = null;
  return ({ self, cluster, identity, crypto, random }) => {
    guild ??= new Guild(cluster.view, crypto);
    const sign = crypto.signer(identity.signSeed);
    const usual = drawCharacter(random, cluster.view.faultModel);
    const character = options.aboutClients ? againstClients(usual, random) : usual;
    options.drawn?.(character);
    return attackerOf({ self, sign, guild, random, character });
  };
}

/** Behaves until `begun` says so. */
export function lyingOnce(begun: () => boolean, attacker: Attacker): Attacker {
  return {
    ...attacker,
    rewrite: (outgoing, nowUs) => (begun() ? attacker.rewrite(outgoing, nowUs) : [outgoing]),
    observe: (from, message) => attacker.observe(from, message),
    answer: (answer) => (begun() && attacker.answer?.(answer)) || [answer],
    idle: (nowUs) => (begun() ? attacker.idle(nowUs) : []),
  };
}
