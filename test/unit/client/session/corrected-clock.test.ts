/** A client whose clock is set back while it is connected (protocol section 3, "Sessions"). */
import { expect, it, vi } from "vitest";
import { SESSION_AHEAD_MS_MAX } from "../../../../protocol/base/limits.ts";
import { awaitResult, connected, errorOf } from "../fixture.ts";

const MINUTE_MS = 60_000;

it("a client refused for a clock that was ahead (SESSION_AHEAD) succeeds in a new session once its clock is set back", async () => {
  const { clock, cluster, kv } = await connected({
    prepare: (fake) => {
      fake.aheadMs = -SESSION_AHEAD_MS_MAX - 10 * MINUTE_MS;
    },
  });
  // Session numbers normally keep increasing after a step of less than 20 minutes. The cluster's time does not change.
  const wallMs = clock.wallMs.bind(clock);
  vi.spyOn(clock, "wallMs").mockImplementation(() => wallMs() - 15 * MINUTE_MS);
  cluster.aheadMs += 15 * MINUTE_MS;

  const refusal = await errorOf(clock, kv.put("a", "1"));
  expect(refusal).toMatchObject({ code: "REFUSED", detail: { reason: "SESSION_AHEAD" } });
  await awaitResult(clock, kv.put("a", "2"), 500);
  const { sessions } = cluster.replica(0);
  expect(sessions.at(-1)).toBeLessThan(sessions[0] ?? 0);
});
