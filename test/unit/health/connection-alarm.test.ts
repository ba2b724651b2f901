/** A replica that refuses connections reports it, with the cause (docs/operating/sizing.md). */
import { expect, test } from "vitest";
import { ConnectionAlarm } from "../../../server/health/connection-alarm.ts";

test("the CONNECTIONS_FULL alarm is logged once while connections are refused, and clears a minute after the last refusal", () => {
  const lines: string[] = [];
  const quiet = () => undefined;
  const logger = { info: quiet, warn: (_: object, message: string) => lines.push(message), error: quiet };
  let nowMs = 1_000;
  const connections = new ConnectionAlarm(logger, { descriptors: 1_024, clients: 448, admin: 64 }, () => nowMs);
  expect(connections.alarm).toBeNull();
  connections.turnedAway("clients");
  nowMs = 50_000;
  connections.turnedAway("clients");
  nowMs = 100_000;
  expect(connections.alarm).toMatchObject({ code: "CONNECTIONS_FULL", sinceMs: 1_000 });
  expect(lines).toEqual([expect.stringMatching(/448 connections .* open file limit is 1024; raise it/)]);
  nowMs = 120_000;
  expect(connections.alarm).toBeNull();
  connections.turnedAway("admin");
  expect(lines[1]).toMatch(/^the admin port has 64 connections/);
});
