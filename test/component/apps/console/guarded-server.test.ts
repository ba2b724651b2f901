// Tier: component
/** Access control of the local `kv ui` and `kv dev` servers: a token is required; other sites and hosts are refused. */
import { request } from "node:http";
import { afterEach, beforeEach, expect, test } from "vitest";
import { type GuardedServer, json, openGuarded, text } from "../../../../apps/console/guarded-server.ts";

let server: GuardedServer;
let asked: string[];

beforeEach(async () => {
  asked = [];
  server = await openGuarded({
    warn: () => {},
    port: 0,
    api: async ({ method, path, body }) => {
      asked.push(`${method} ${path} ${Buffer.from(body).toString()}`);
      return json({ secret: true });
    },
    open: (path) => {
      if (path === "/missing") throw new Error("no such file");
      return path === "/" ? text(200, "the page") : null;
    },
  });
});
afterEach(() => server.close());

interface Answered {
  readonly status: number;
  readonly headers: Record<string, unknown>;
  readonly body: string;
}

/** A request with exactly these headers, which `fetch` would not allow. */
function ask(path: string, headers: Record<string, string> = {}, method = "GET", body = ""): Promise<Answered> {
  return new Promise((resolve, reject) => {
    const { port } = server;
    const call = request({ host: "127.0.0.1", port, path, method, headers }, async (response) => {
      const chunks = await response.toArray();
      resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks).toString() });
    });
    call.on("error", reject).end(body);
  });
}

const token = () => ({ Authorization: `Bearer ${server.token}` });

test("the console server passes an API request that has the bearer token, with its body, to the API handler", async () => {
  expect(await ask("/api/keys?x=1", token(), "POST", "hello")).toMatchObject({ status: 200, body: '{"secret":true}' });
  expect(asked).toEqual(["POST /api/keys hello"]);
});

test("the console server rejects an API request without the correct bearer token", async () => {
  const almost = `${server.token.slice(0, -1)}${server.token.endsWith("A") ? "B" : "A"}`;
  for (const authorization of ["", "Bearer ", `Bearer ${almost}`, server.token, `Bearer ${server.token}x`]) {
    expect(await ask("/api/keys", { Authorization: authorization })).toMatchObject({ status: 401 });
  }
  expect(await ask("/api/keys", { Cookie: `token=${server.token}` })).toMatchObject({ status: 401 });
  expect(await ask(`/api/keys?token=${server.token}`)).toMatchObject({ status: 401 });
  expect(asked).toEqual([]);
});

test("the console server rejects a Host header other than its own address (DNS rebinding)", async () => {
  const { port } = server;
  for (const host of [
    `evil.example:${port}`,
    "evil.example",
    `localhost:${port}`,
    "127.0.0.1",
    `127.0.0.1:${port + 1}`,
  ]) {
    expect(await ask("/api/keys", { ...token(), Host: host })).toMatchObject({ status: 403 });
    expect(await ask("/", { Host: host })).toMatchObject({ status: 403 });
  }
  expect(asked).toEqual([]);
});

test("the console server rejects cross-origin requests even with the token", async () => {
  const foreign = [
    { Origin: "https://evil.example" },
    { Origin: "null" },
    // Another server on this machine.
    { Origin: `http://127.0.0.1:${server.port + 1}` },
    { "Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors" },
    { "Sec-Fetch-Site": "same-site", "Sec-Fetch-Mode": "cors" },
  ];
  for (const headers of foreign) {
    expect(await ask("/api/keys", { ...token(), ...headers } as Record<string, string>)).toMatchObject({ status: 403 });
  }
  expect(asked).toEqual([]);
  const own = { ...token(), Origin: `http://127.0.0.1:${server.port}`, "Sec-Fetch-Site": "same-origin" };
  expect(await ask("/api/keys", own)).toMatchObject({ status: 200 });
});

test("the console server responds with 500 and keeps running when a static file cannot be read", async () => {
  expect(await ask("/missing")).toMatchObject({ status: 500, body: "no such file\n" });
  expect(await ask("/")).toMatchObject({ status: 200, body: "the page\n" });
});

test("the console server's response headers forbid caching and cross-origin reads", async () => {
  for (const path of ["/", "/api/keys", "/nothing"]) {
    const { headers } = await ask(path, token());
    expect(headers).toMatchObject({
      "cache-control": "no-store",
      "cross-origin-resource-policy": "same-origin",
      "referrer-policy": "no-referrer",
      "x-content-type-options": "nosniff",
    });
    expect(headers).not.toHaveProperty("access-control-allow-origin");
  }
});

test("each console server generates its own 32-byte access token", async () => {
  const other = await openGuarded({ warn: () => {}, port: 0, api: async () => json({}) });
  await other.close();
  expect(other.token).not.toBe(server.token);
  expect(Buffer.from(server.token, "base64url")).toHaveLength(32);
});

test("the console server binds to the loopback address only", () => {
  expect(server.address).toBe("127.0.0.1");
});

test("the console server fails with PORT_IN_USE and suggests --port if its port is taken", async () => {
  await expect(openGuarded({ warn: () => {}, port: server.port, api: async () => json({}) })).rejects.toMatchObject({
    code: "PORT_IN_USE",
    message: expect.stringContaining("--port"),
  });
});
