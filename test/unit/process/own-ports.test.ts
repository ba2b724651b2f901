/** Where one of two members listens if it cannot open the port that view 1 gave it. */
import { expect, test } from "vitest";
import { QuorateError } from "../../../protocol/base/errors.ts";
import type { ViewChain } from "../../../protocol/membership/view-chain.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import type { ServerConfig } from "../../../server/config.ts";
import { PortAlarm } from "../../../server/health/port-alarm.ts";
import { OwnPorts } from "../../../server/process/own-ports.ts";

const [OLD_PORT, NEW_PORT] = [7001, 8001];
const SILENT = { info: () => undefined, warn: () => undefined, error: () => undefined };

/** Omits the other member, so that nobody is dialled for newer views. */
function makeView(id: number): View {
  const own = { id: 0, host: "127.0.0.1", clientPort: 7000, peerPort: id === 0 ? OLD_PORT : NEW_PORT, adminPort: 7002 };
  return { id, n: 2, members: [own] } as unknown as View;
}

function openPeerPort(viewId: number, alarm: PortAlarm, errno: string | null): Promise<number> {
  const chain = { newest: makeView(viewId), of: makeView } as unknown as ViewChain;
  const ports = new OwnPorts({ replica: 0 } as ServerConfig, SILENT, alarm, () => chain);
  return ports.open("peer", chain.newest, async ({ peerPort }) => {
    if (errno !== null && peerPort === NEW_PORT) throw new QuorateError("PORT_IN_USE", errno, { errno });
    return peerPort;
  });
}

test.each([1, 2, 9])("in view %i, a member keeps its old port with an alarm until the new one is free", async (id) => {
  const alarm = new PortAlarm();
  expect(await openPeerPort(id, alarm, "EADDRINUSE")).toBe(OLD_PORT);
  expect(alarm.list).toMatchObject([{ code: "PORT_UNAVAILABLE" }]);
  expect(await openPeerPort(id, alarm, null)).toBe(NEW_PORT);
  expect(alarm.list).toEqual([]);
});

test("one of several members does not return to its old address while its new host is missing", async () => {
  await expect(openPeerPort(1, new PortAlarm(), "EADDRNOTAVAIL")).rejects.toThrow("EADDRNOTAVAIL");
});
