/** Each attack targets one protocol rule, and must fail. `npm run planted-bugs` shows which planted bugs they find. */
import { describe, expect, it } from "vitest";
import { SEARCH_MS_MAX, searched } from "../../support/soak.ts";
import { Violation } from "../contract.ts";
import { ATTACKS } from "../targeted/all.ts";
import { Stage } from "../targeted/stage.ts";

/** In the soak, enough seeds to cover every variant of every attack. */
const SEEDS = searched(42, 6);

describe("targeted attacks on the protocol", () => {
  for (const [name, attack] of Object.entries(ATTACKS)) {
    it(`violate no invariant: ${name}`, { timeout: SEARCH_MS_MAX }, () => {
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
