/**
 * Readers that ask an HTTP server again and again, each on its own connection. They only count answers, so they need
 * little CPU time.
 */
import { connect } from "node:net";

/** Resolves with the number of answers. @throws Error for any status but 200, and for a lost connection */
export async function httpLoad(
  url: string,
  load: { readers: number; seconds: number; target(): string },
): Promise<number> {
  const { hostname, port, pathname } = new URL(url);
  const end = performance.now() + load.seconds * 1_000;
  let answers = 0;
  const reader = () =>
    new Promise<void>((resolve, reject) => {
      const socket = connect({ host: hostname, port: Number(port), noDelay: true }).setEncoding("latin1");
      const ask = (): void => void socket.write(`GET ${pathname}${load.target()} HTTP/1.1\r\nHost: mirror\r\n\r\n`);
      let received = "";
      socket.on("data", (text: string) => {
        received += text;
        const bodyAt = received.indexOf("\r\n\r\n") + 4;
        if (bodyAt < 4 || received.length < bodyAt + Number(/content-length: (\d+)/i.exec(received)?.[1])) return;
        if (!received.startsWith("HTTP/1.1 200")) return void socket.destroy(new Error(received));
        received = "";
        answers++;
        if (performance.now() < end) return ask();
        resolve();
        socket.destroy();
      });
      socket.on("error", reject).on("close", () => reject(new Error(`${url} has closed a connection`)));
      ask();
    });
  await Promise.all(Array.from({ length: load.readers }, reader));
  return answers;
}
