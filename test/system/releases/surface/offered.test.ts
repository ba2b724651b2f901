// Tier: external
/**
 * Today's package offers everything that the released ones did. `offered.txt` is the union of what they offered; with
 * `QUORATE_RECORD=1` and a released package at hand, this file adds to it.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { compiled } from "../../../support/programs.ts";
import { releasedPrograms } from "../../../support/released.ts";
import { RELEASE, RELEASES } from "../../../support/released-package.ts";
import { surfaceOf } from "./surface.ts";

const TIMEOUT_MS = 600_000;
/** Lines that are there only if something happens by chance, such as an alarm on a busy machine. */
const BY_CHANCE =
  /alarms\[\]|settings\.warnings\[\]|recovery\.|\.changes\[\]|\.requests\.|rejected_total \{|fetches_total \{|checkpoints\.newest\./;
/** Lines that appear only after a replica has run for a while. */
const BY_TIME = /(lastCompletedMs|[rR]oundTripMs): |leaderAdvice|roundTrips\[\]|round_trip_seconds \{/;
/**
 * A call of etcd that is not served answers 501 to any method, which counts as a route. Once served, it takes only
 * POST.
 */
const ONLY_REFUSED = new Set(
  ["maintenance/transfer-leadership", "auth/role/list", "auth/user/list"].map((path) => `route etcd GET /v3/${path}`),
);

const RECORD = new URL("offered.txt", import.meta.url);
const readOffered = (): string[] => readFileSync(RECORD, "utf8").trimEnd().split("\n");

if (process.env.QUORATE_RECORD === "1") {
  test.each(RELEASES)("records the public surface of release %s", { timeout: TIMEOUT_MS }, async (release) => {
    // In the level-5 release, kv bench --limit always fails.
    const lines = await surfaceOf(releasedPrograms(release), release === RELEASE.v0_1_0_level5 ? ["--limit"] : []);
    const steady = lines.filter((line) => !BY_CHANCE.test(line) && !BY_TIME.test(line));
    const isContinued = (line: string): boolean =>
      steady.some((other) => [".", ":", "[]"].some((next) => other.startsWith(line + next)));
    const union = new Set([...readOffered(), ...steady.filter((line) => !isContinued(line))]);
    writeFileSync(RECORD, `${[...union].sort().join("\n")}\n`);
  });
}

test("the exports, flags, JSON fields, routes and metrics of all earlier releases still exist", {
  timeout: TIMEOUT_MS,
}, async () => {
  const programs = { kv: compiled("cli/main"), server: compiled("server/main"), sdk: compiled("client/index") };
  const today = new Set(await surfaceOf(programs));
  const offered = readOffered();
  const kinds = new Set(offered.map((line) => line.split(" ")[0]));
  expect([...kinds]).toEqual(["documented", "export", "field", "flag", "metric", "route", "variable", "verb"]);
  expect(offered.filter((line) => !today.has(line) && !ONLY_REFUSED.has(line))).toEqual([]);
});
