/** The gateway on a stand-in for uWebSockets.js v20.66 and later, which have no binary on npm. */
import { expect, test } from "vitest";
import type { Carrier, GatewayServerOptions } from "../../../../server/network/gateway/carrier.ts";
import { openUwsGateway } from "../../../../server/network/gateway/gateway-uws.ts";
import type { Uws, UwsBehavior, UwsResponse, UwsSocket } from "../../../../server/network/gateway/uws.ts";

test("the uWebSockets.js gateway knows each client's address, which the library forgets at the upgrade", async () => {
  const behaviors: UwsBehavior<unknown>[] = [];
  const app = {
    any: () => app,
    filter: () => app,
    ws: (_: string, behavior: UwsBehavior<unknown>) => behaviors.push(behavior),
    listen: (_host: string, _port: number, _options: number, listening: (socket: object) => void) => listening({}),
  };
  const remotes: string[] = [];
  const sessions = { limits: { idleMs: 30_000 }, open: ({ remote }: Carrier) => remotes.push(remote) };
  await openUwsGateway(
    { App: () => app, us_socket_local_port: () => 1 } as unknown as Uws,
    { sessions, listen: { host: "127.0.0.1", port: 0 }, socketsMax: 8 } as unknown as GatewayServerOptions,
  );
  for (const address of ["127.0.0.2", "127.0.0.3"]) {
    const response = {
      getRemoteAddressAsText: () => new TextEncoder().encode(address).buffer,
      upgrade(data: unknown) {
        const socket = { getUserData: () => data, getRemoteAddressAsText: () => new ArrayBuffer(0) };
        behaviors[0]?.open(socket as unknown as UwsSocket<unknown>);
      },
    };
    behaviors[0]?.upgrade(response as unknown as UwsResponse, { getHeader: () => "" }, null);
  }
  expect(remotes).toEqual(["127.0.0.2", "127.0.0.3"]);
});
