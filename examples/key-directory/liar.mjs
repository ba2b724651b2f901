/**
 * Three mirrors that lie, to see the page refuse them. Each takes the true answers of the honest mirror, and misuses
 * them.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { connectMirror } from "quorate/verify";
import { newPublicKey, PREFIX } from "./parties.mjs";

/** An Ed25519 public key, as the parties publish it. */
const PUBLIC_KEY = /MCowBQYDK2VwAyEA[\w+/]{43}=/g;

/**
 * @param {{ port: number, mirror: string, cluster: string, names: string[] }} options
 * @returns what each mirror does, and its address
 */
export async function startLiar({ port, mirror, cluster, names }) {
  const ownKey = newPublicKey();
  const reader = await connectMirror({
    cluster: JSON.parse(readFileSync(cluster, "utf8")),
    urls: [mirror],
    timeoutMs: 60_000,
  });
  const oldList = (await reader.page({ prefix: PREFIX })).receipt;
  const oldAnswers = new Map();
  for (const name of names) oldAnswers.set(PREFIX + name, (await reader.page({ key: PREFIX + name })).receipt);

  /** @type {(path: string, query: URLSearchParams) => Promise<string>} */
  const truth = async (path, query) => (await fetch(`${mirror}${path}?${query}`)).text();

  /** @type {Record<string, { label: string, answer: typeof truth }>} */
  const lies = {
    swap: {
      label: "puts in its own key",
      answer: async (path, query) =>
        (await truth(path, query)).replace(
          /^proof (.*)$/m,
          (_, proof) => `proof ${btoa(atob(proof).replace(PUBLIC_KEY, ownKey))}`,
        ),
    },
    hide: {
      label: "hides keys",
      // It answers another question: for a name that is absent, or for a list without alice's keys.
      answer: (path, query) => {
        if (path === "get") query.set("key", `${query.get("key")}-`);
        else query.set("from", `${PREFIX}bob/`);
        return truth(path, query);
      },
    },
    old: {
      label: "shows a replaced key",
      answer: async (_, query) => oldAnswers.get(query.get("key")) ?? oldList,
    },
  };

  const server = createServer(async (request, response) => {
    const [, lie = "", path = "", query] = /^\/(swap|hide|old)\/(get|range)\?(.*)$/.exec(request.url ?? "") ?? [];
    const answer = await lies[lie]?.answer(path, new URLSearchParams(query)).catch(() => undefined);
    response.writeHead(answer === undefined ? 404 : 200, { "Access-Control-Allow-Origin": "*" }).end(answer);
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  return Object.entries(lies).map(([lie, { label }]) => ({ label, url: `http://127.0.0.1:${port}/${lie}/` }));
}
