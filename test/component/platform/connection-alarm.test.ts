// Tier: component
/** A replica that refuses connections reports it, with the cause (docs/operating/sizing.md). */
import { createServer } from "node:net";
import { expect, test } from "vitest";
import { ConnectionAlarm, limitConnections } from "../../../platform/connection-alarm.ts";
import { socketBudget } from "../../../platform/socket-budget.ts";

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

test("a server that has reached its own maximum does not advise raising the open file limit", () => {
  const lines: string[] = [];
  const server = createServer();
  limitConnections(server, (line) => lines.push(line), 3);
  server.emit("drop");
  expect(server.maxConnections).toBe(3);
  expect(lines).toEqual([expect.stringMatching(/has 3 connections .*: that is this server's maximum/)]);
});

test("the server of an app gets the socket budget of a replica's client port", () => {
  const server = createServer();
  limitConnections(server, () => undefined);
  expect(server.maxConnections).toBe(socketBudget().clients);
});
