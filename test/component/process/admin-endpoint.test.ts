// Tier: component
/** The admin port of a replica that moves (docs/operating/members.md, `kv view set-address`). */
import { type AddressInfo, createServer, type Server } from "node:net";
import { beforeEach, expect, test, vi } from "vitest";
import { PortAlarm } from "../../../server/health/port-alarm.ts";
import type { AdminOptions } from "../../../server/network/admin/admin.ts";
import { AdminEndpoint } from "../../../server/process/admin-endpoint.ts";
import { fakeTimers } from "../../support/virtual-time.ts";
import { until } from "../network/links/tcp-harness.ts";

const host = "127.0.0.1";
const routes = { livez: () => ({ ok: true, checks: [] }) } as unknown as AdminOptions["routes"];

const answers = (port: number): Promise<boolean> =>
  fetch(`http://${host}:${port}/livez`).then(
    ({ ok }) => ok,
    () => false,
  );

const quiet = () => undefined;
const SILENT = { info: quiet, warn: quiet, error: quiet };

/** A port held by another server, which drops every connection. */
async function takenPort(): Promise<{ taken: Server; port: number }> {
  const taken = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => taken.listen(0, host, resolve));
  return { taken, port: (taken.address() as AddressInfo).port };
}

let portAlarm: PortAlarm;
beforeEach(() => {
  portAlarm = new PortAlarm();
});
beforeEach(() => fakeTimers("Timeout"));

test("when its new port is busy, the admin HTTP endpoint retries, logs that once, and serves on the old port meanwhile", async () => {
  const { taken, port } = await takenPort();
  const lines: string[] = [];
  const say = (_detail: object, message: string) => lines.push(message);
  const logger = { info: say, warn: say, error: say };
  const endpoint = await AdminEndpoint.open({ access: null, routes, portAlarm, logger }, { host, port: 0 });
  try {
    const before = Number(new URL(endpoint.url).port);
    await endpoint.move({ host, port });
    expect([await answers(before), lines]).toEqual([
      true,
      [`failed to move the admin port; it stays at ${endpoint.url} for now`],
    ]);
    await vi.advanceTimersByTimeAsync(5_000);
    expect([await answers(before), lines.length]).toEqual([true, 1]);
    expect(portAlarm.list).toMatchObject([{ detail: expect.stringContaining(`port ${port} is in use`) }]);
    await new Promise((resolve) => taken.close(resolve));
    await vi.advanceTimersByTimeAsync(5_000);
    await until(() => lines.at(-1) === "admin port moved", "the move");
    expect(portAlarm.list).toEqual([]);
    expect([await answers(port), await answers(before)]).toEqual([true, false]);
  } finally {
    taken.close();
    await endpoint.close();
  }
});

test("the admin endpoint stops retrying a busy port when it is given another port", async () => {
  const { taken, port } = await takenPort();
  const endpoint = await AdminEndpoint.open({ access: null, routes, portAlarm, logger: SILENT }, { host, port: 0 });
  try {
    const { url } = endpoint;
    await Promise.all([endpoint.move({ host, port }), endpoint.move({ host, port: 0 })]);
    await new Promise((resolve) => taken.close(resolve));
    await vi.advanceTimersByTimeAsync(5_000);
    expect([endpoint.url, await answers(port)]).toEqual([url, false]);
  } finally {
    taken.close();
    await endpoint.close();
  }
});

test("the admin endpoint stops retrying a busy port when it is closed", async () => {
  const { taken, port } = await takenPort();
  const endpoint = await AdminEndpoint.open({ access: null, routes, portAlarm, logger: SILENT }, { host, port: 0 });
  await endpoint.move({ host, port });
  await endpoint.close();
  await new Promise((resolve) => taken.close(resolve));
  await vi.advanceTimersByTimeAsync(5_000);
  expect(await answers(port)).toBe(false);
});

test("the admin endpoint does not block startup on an address that is not available yet", async () => {
  const lines: string[] = [];
  const say = (_detail: object, message: string) => lines.push(message);
  const logger = { info: say, warn: say, error: say };
  // Reserved for documentation: no machine has it.
  const endpoint = await AdminEndpoint.open(
    { access: null, routes, portAlarm, logger },
    { host: "192.0.2.9", port: 7002 },
  );
  try {
    expect([endpoint.url, lines]).toEqual([
      "http://192.0.2.9:7002/",
      [expect.stringContaining("waiting for the admin port's address to become available")],
    ]);
    await endpoint.move({ host, port: 0 });
    expect([await answers(Number(new URL(endpoint.url).port)), lines.at(-1)]).toEqual([true, "admin port opened"]);
  } finally {
    await endpoint.close();
  }
});
