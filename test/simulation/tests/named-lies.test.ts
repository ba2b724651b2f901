// Tier: simulation
/** Derives the manual's table of lies from the simulator's tactics, and shows that a leader cannot frame a follower. */
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { SEARCH_MS_MAX } from "../../support/soak.ts";
import { attackerOf, TACTICS, type TacticName } from "../byzantine/attacker.ts";
import { Guild } from "../byzantine/guild.ts";
import { verdictsIn } from "../checkers/verdicts.ts";
import type { Attacker } from "../contract.ts";
import { lyingOnce } from "../liars.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import type { AttackerParts } from "../world.ts";

const MANUAL = readFileSync(new URL("../../../docs/concepts/threat-model.md", import.meta.url), "utf8");
/** Weakest first. */
const VERDICTS = ["none", "disputed", "one witness", "observed", "proven"];
const SEEDS_MAX = 16;

/**
 * The strongest verdict on a liar among four, while a client writes and reads. A correct first leader restarts, and
 * later a follower.
 */
async function verdictOn(liar: number, make: (parts: AttackerParts) => Attacker, seed = 1): Promise<string> {
  const world = new FaultFreeWorld({ checkpointPeriod: 16, seed });
  let begun = false;
  world.corrupt(liar, (parts) => lyingOnce(() => begun, make(parts)));
  const [leader, , , follower] = world.machines;
  return await world.play(200, async () => {
    const kv = await world.connect("writer", 1, undefined, { timeoutMs: 3_000 });
    begun = true;
    for (let round = 0; round < 16; round++) {
      const restarting = round < 8 ? (liar === 0 ? null : leader) : follower;
      if (round % 8 === 3) restarting?.crash({ keep: "all", linger: false });
      if (round % 8 === 5) restarting?.start();
      await Promise.all([kv.put("key", String(round)), kv.get("key")]).catch((error) => {
        if (!(error instanceof QuorateError)) throw error;
      });
      await world.scheduler.sleep(SECOND_US / 10);
    }
    await world.scheduler.sleep(SECOND_US);
    const seen = world.machines.flatMap(({ trusted, observations }) => (trusted ? observations.list(world.view) : []));
    const found = [
      ...verdictsIn(world, { slander: false }).map(({ verdict }) => verdict),
      seen.some(({ kind }) => kind !== "dispute") ? "one witness" : "none",
      kv.replicas().some(({ wrongAnswers }) => wrongAnswers) ? "observed" : "none",
    ];
    return VERDICTS.findLast((verdict) => found.includes(verdict)) as string;
  });
}

function using(tactic: TacticName) {
  return ({ self, cluster, identity, crypto, random }: AttackerParts) => {
    const character = { rates: new Map([[tactic, 1]]), consistency: 1 };
    const [sign, guild] = [crypto.signer(identity.signSeed), new Guild(cluster.view, crypto)];
    return attackerOf({ self, sign, guild, random, character });
  };
}

describe("the manual's table of lies", () => {
  const rows = [...MANUAL.matchAll(/^\| .+ \| \*\*(.+?):?\*\*.* \| (`.+`) \|$/gm)];
  const listed = rows.flatMap(([, verdict, names]) =>
    [...`${names}`.matchAll(/\w+/g)].map(([name]) => [name, verdict]),
  );

  it("lists every tactic of the simulator once", () => {
    expect(listed.map(([name]) => name).sort()).toEqual(Object.keys(TACTICS).sort());
  });

  it.each(Object.keys(TACTICS) as TacticName[])(
    "gives the verdict that %s gets, as first leader, next leader or follower",
    { timeout: SEARCH_MS_MAX },
    async (tactic) => {
      const found: string[] = [];
      const expected = Object.fromEntries(listed)[tactic];
      // In some schedules no replica sees a lie, and any change of timing gives a seed another schedule.
      for (let seed = 1; seed <= SEEDS_MAX && !found.includes(expected); seed++)
        for (const liar of [0, 1, 2]) {
          const verdict = await verdictOn(liar, using(tactic), seed);
          // That row is about a lie to one replica only, but a tactic chooses its receivers at random.
          if (expected !== "one witness" || verdict !== "observed") found.push(verdict);
        }
      expect(VERDICTS.findLast((verdict) => found.includes(verdict))).toBe(expected);
    },
  );
});

it("a leader that sends one follower another batch gets a dispute with it, and no accusation", async () => {
  const TIMESTAMP_AT = 12;
  const framing: Attacker = {
    observe() {},
    idle: () => [],
    rewrite({ to, message }) {
      if (message.type !== "PROPOSE" || to !== 2) return [{ to, message }];
      const batch = Buffer.from(message.batch);
      batch.writeBigUInt64BE(batch.readBigUInt64BE(TIMESTAMP_AT) + 1n, TIMESTAMP_AT);
      return [{ to, message: { ...message, batch } }];
    },
  };
  expect(await verdictOn(0, () => framing)).toBe("disputed");
});
