/** Both ends of a TCP connection on loopback, closed with the test. The accepted end is paused. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { onTestFinished } from "vitest";

export async function connected(
  listening = "127.0.0.1",
  host = listening,
): Promise<{ client: Socket; accepted: Socket }> {
  const server = createServer({ pauseOnConnect: true });
  await once(server.listen(0, listening), "listening");
  const client = connect((server.address() as AddressInfo).port, host);
  const [[accepted]] = await Promise.all([once(server, "connection"), once(client, "connect")]);
  onTestFinished(() => {
    for (const socket of [client, accepted]) socket.destroy();
    server.close();
  });
  return { client, accepted: accepted.on("error", () => undefined) };
}
