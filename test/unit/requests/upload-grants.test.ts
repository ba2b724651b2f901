/** The wait for an upload grant has a bound that other accounts cannot prolong (protocol section 3, "Uploads"). */
import { describe, expect, test } from "vitest";
import { UploadGrants } from "../../../server/requests/upload-grants.ts";
import { TestConnection } from "./intake-requests.ts";

const STEP_US = 100_000;
const LARGE_BYTES = 2_000_000;

/** A gateway at which nothing is ever executed. */
function gateway(leads: boolean) {
  const clock = { nowUs: 0 };
  const grants = new UploadGrants({
    nowUs: () => clock.nowUs,
    leads: () => leads,
    wakeBy: () => undefined,
    capacity: () => 1e9,
    isPending: () => true,
  });
  const uploaders: TestConnection[] = [];
  const ask = (account: string, frameBytes: number): TestConnection => {
    const uploader = new TestConnection(account);
    uploaders.push(uploader);
    grants.ask(uploader, { type: "UPLOAD", sequence: 1, frameBytes });
    return uploader;
  };
  /** Every connection with a grant sends `bytes`. */
  const step = (bytes: number): void => {
    clock.nowUs += STEP_US;
    for (const [at, uploader] of uploaders.entries()) {
      if (uploader.frames.length === 0) continue;
      uploader.uploadedBytes += bytes;
      grants.arrived(uploader, `${at}`);
    }
    grants.runPass();
  };
  return { clock, uploaders, ask, step };
}

describe.each([
  ["a follower", false],
  ["the leader", true],
])("%s", (_, leads) => {
  test.each([
    ["trickle their uploads", 30_000],
    ["have requests that stay pending", LARGE_BYTES],
  ])("grants 300 kB within 9 s while nine accounts %s, and keep asking", (_, stepBytes) => {
    const { clock, ask, step } = gateway(leads);
    const crowd = (): void => {
      for (const account of "abcdefghi") ask(account, LARGE_BYTES);
    };
    crowd();
    const correct = ask("correct", 300_000);
    while (correct.frames.length === 0 && clock.nowUs < 10_000_000) {
      crowd();
      step(stepBytes);
    }
    expect(clock.nowUs).toBeLessThan(9_000_000);
  });

  test("lets grants without progress lapse long before the next upload is due", () => {
    const { clock, ask, step } = gateway(leads);
    for (const account of "abc") ask(account, LARGE_BYTES);
    const correct = ask("correct", LARGE_BYTES);
    while (correct.frames.length === 0 && clock.nowUs < 10_000_000) step(0);
    expect(clock.nowUs).toBeLessThanOrEqual(6_000_000);
  });

  test("exceeds its window by only one grant for each account", () => {
    const { clock, uploaders, ask, step } = gateway(leads);
    for (const account of "aaaaaaaabbbbbbbb") ask(account, LARGE_BYTES);
    while (clock.nowUs < 60_000_000) step(LARGE_BYTES);
    const granted = uploaders.filter(({ frames }) => frames.length > 0).map(({ account }) => account);
    expect(granted.join("")).toBe(leads ? "aab" : "ab");
  });

  test("lets a large crowd wait for longer than links of the minimum bandwidth need to order its requests", () => {
    const { clock, uploaders, ask, step } = gateway(leads);
    for (let account = 0; account < 100; account++) ask(`${account}`, 300_000);
    while (clock.nowUs < 180_000_000) step(300_000);
    expect(uploaders.filter(({ frames }) => frames.length > 0)).toHaveLength(leads ? 4 : 1);
  });
});
