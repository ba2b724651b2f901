/** Serves the static files of the page. Readers trust all of them, so they must not come from a mirror. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";

/**
 * @param {{ port: number, cluster: string, settings: object }} options
 * @returns the address of the page
 */
export async function startSite({ port, cluster, settings }) {
  /** @param {string} path */
  const own = (path) => readFileSync(new URL(path, import.meta.url));
  const files = new Map([
    ["/", { type: "text/html", body: own("page/index.html") }],
    ["/style.css", { type: "text/css", body: own("page/style.css") }],
    ["/page.mjs", { type: "text/javascript", body: own("page/page.mjs") }],
    ["/verify.js", { type: "text/javascript", body: own(import.meta.resolve("quorate/verify")) }],
    ["/cluster.json", { type: "application/json", body: readFileSync(cluster) }],
    ["/settings.json", { type: "application/json", body: Buffer.from(JSON.stringify(settings)) }],
  ]);
  const server = createServer((request, response) => {
    const file = files.get(request.url ?? "");
    if (file) response.writeHead(200, { "Content-Type": `${file.type}; charset=utf-8` }).end(file.body);
    else response.writeHead(404).end();
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${port}/`;
}
