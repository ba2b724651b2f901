// Tier: simulation
/** Each attack targets one protocol rule, and must fail. `npm run planted-bugs` shows which planted bugs they find. */
import { describe, expect, it } from "vitest";
import { SEARCH_MS_MAX, searched } from "../../support/soak.ts";
import { Violation } from "../contract.ts";
import { ATTACKS } from "../targeted/all.ts";
import { Stage } from "../targeted/stage.ts";

/** In the soak, enough seeds to cover every variant of every attack. */
const SEEDS = searched(42, 6);

const SITUATIONS: Readonly<Record<string, string>> = {
  "clocks jump both ways": "replicas' clocks jump forwards and backwards",
  "clocks set back": "all clocks run ahead and are then set back",
  "crash mode": "replicas in crash mode crash while a proposal is partly accepted",
  equivocation: "the leader proposes two different batches for one instance",
  "false history": "lying replicas serve a forged log to a lagging replica",
  "false synchronization": "a new leader lies during the leader change to overturn a decided batch",
  forgetting: "a restarted replica is urged to vote differently than before its restart",
  "late verification": "an older quorum certificate is verified after a newer one",
  "leader pushes time": "the leader advances the timestamp in every batch",
  "lost regencies": "one leader after another is deposed before anybody receives its batch",
  "lying proposer": "the leader proposes an invalid batch that all lying replicas vote for",
  "old regencies": "votes and certificates of an earlier leader term appear in a later one",
  reads: "lying replicas answer reads while a write reaches the others one by one",
  "regency claims": "lying replicas demand leader changes and claim to be in later leader terms",
  repairs: "messages are lost with a link, or a replica restarts in an idle cluster",
  "replayed requests": "leaders order requests again that were already executed",
  rights: "a malicious client tries every key while its rights change",
  "slow network": "the leader is dead and every message takes almost a full timeout",
  "unservable record": "lying replicas report a certified batch in a leader change but never serve it",
  "votes before the journal": "a replica crashes before its slow disk has stored a decision",
};

describe("scripted attacks on the protocol", () => {
  for (const [name, attack] of Object.entries(ATTACKS)) {
    it(`violate no invariant when ${SITUATIONS[name] ?? name}`, { timeout: SEARCH_MS_MAX }, () => {
      for (let seed = 1; seed <= SEEDS; seed++) attack(seed);
    });
  }

  it("are reported as an agreement violation when more than f replicas lie", () => {
    // There are more liars than the view tolerates, so two different batches are decided.
    const stage = new Stage({ seed: 1, n: 4, liars: [0, 3] });
    const decide = (timestampMs: number, at: number): void => {
      const batch = stage.batch(1, timestampMs);
      const place = { view: 0, regency: 0, instance: 1, batch: batch.bytes };
      stage.lie(0, [at], { type: "PROPOSE", ...place, envelopes: [] });
      stage.support(0, batch, [at]);
      stage.support(0, batch, [at]);
    };
    decide(stage.wallMs, 1);
    expect(stage.decided(1)).toBe(1);
    expect(() => decide(stage.wallMs + 1, 2)).toThrow(Violation);
  });
});
