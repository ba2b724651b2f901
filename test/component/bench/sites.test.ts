// Tier: component
/** Round-trip time tables, and the proxy that applies their delays. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { buffer } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { BACK_HOST, DelayProxy, FRONT_HOST } from "../../bench/harness/delay-proxy.ts";
import { Sites, sitesIn } from "../../bench/harness/sites.ts";

test("the benchmarks parse and validate --rtt, --sites, --mbit and --loss, and pass on the other arguments", () => {
  const even = sitesIn(["--rounds", "1", "--rtt=50", "--json"]);
  expect(even.rest).toEqual(["--rounds", "1", "--json"]);
  expect([even.sites?.between(1, 3), even.sites?.toClients(0), even.sites?.usualMs]).toEqual([50, 50, 50]);
  const { sites } = sitesIn(["--sites", fileURLToPath(new URL("../../bench/sites.txt", import.meta.url))]);
  expect([sites?.between(1, 3), sites?.between(4, 2), sites?.toClients(3)]).toEqual([150, 20, 160]);
  expect(sitesIn(["--mbit=20", "--rtt", "5"])).toMatchObject({ sites: { links: { mbit: 20 }, usualMs: 5 }, rest: [] });
  expect(sitesIn(["--loss", "0.5", "--rtt", "5"]).sites?.links).toEqual({ mbit: null, lossRate: 0.005 });
  expect(() => sitesIn(["--loss", "1"])).toThrow("--loss needs --rtt or --sites");
  expect(() => sitesIn(["--loss", "1%", "--rtt", "5"])).toThrow("--loss must be 0 to 20 percent");
  expect(() => sitesIn(["--mbit", "0"])).toThrow("above 0");
  expect(sitesIn(["--json"]).sites).toBeNull();
  expect(() => sitesIn(["--rtt", "50ms"])).toThrow("--rtt must be 0 to 10000 milliseconds");
  expect(() => sitesIn(["--rtt", "5", "--sites", "x"])).toThrow("either");
});

test("the benchmarks accept a table of round-trip times with commas and CRLF, and reject an invalid one with the reason", () => {
  expect(Sites.parse("a,1,30\r\nb,30,1\r\n").usualMs).toBe(30);
  expect(() => Sites.parse("# nothing")).toThrow("no site");
  expect(() => Sites.parse("a 1 30\nb 30")).toThrow("the site b has 1 times, but there are 2 sites");
  expect(() => Sites.parse("a 1 30\nb 31 1")).toThrow("the times between a and b differ");
});

test.skipIf(process.platform !== "linux")(
  "the benchmarks' latency proxy forwards all bytes in order, followed by the end of the stream",
  async () => {
    const sent = Buffer.from(Array.from({ length: 500_000 }, (_, at) => at).join());
    const back = createServer((socket) => socket.once("data", () => socket.end(sent)));
    const servers = [createServer(), createServer()];
    await Promise.all(servers.map((server) => once(server.listen(0, FRONT_HOST), "listening")));
    const [clientPort = 0, peerPort = 0] = servers.map((server) => (server.address() as AddressInfo).port);
    await Promise.all(servers.map((server) => once(server.close(), "close")));
    const proxy = new DelayProxy("quorate", Sites.even(20).withLinks({ mbit: 200, lossRate: 0.0001 }));
    onTestFinished(async () => {
      back.close();
      await proxy.close();
    });
    await once(back.listen(clientPort, BACK_HOST), "listening");
    await proxy.add([{ id: 0, clientPort, peerPort }]);
    const socket = connect(clientPort, FRONT_HOST);
    socket.write("hello");
    expect((await buffer(socket)).equals(sent)).toBe(true);
    expect(await proxy.sentBytes()).toBe(sent.length);
  },
  60_000,
);
