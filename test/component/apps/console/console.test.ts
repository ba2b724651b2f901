// Tier: component
/** What `kv ui` exposes, and to whom: the page, its Content Security Policy, the client key and the token files. */
import { readFileSync, statSync } from "node:fs";
import { expect, test } from "vitest";
import type { StatusAnswer } from "../../../../admin/members/replica-status.ts";
import type { ClusterAnswer } from "../../../../apps/console/api.ts";
import type { Condition, LocalReplica } from "../../../../apps/console/conditions.ts";
import { contentPolicy, openConsole } from "../../../../apps/console/console-server.ts";
import { answerChange, findDevControl, openDevControl } from "../../../../apps/console/dev-control.ts";
import { json } from "../../../../apps/console/guarded-server.ts";
import { withoutWaiting } from "../../../../apps/console/status-reports.ts";
import { chooseCluster } from "../../../../cli/input/globals.ts";
import { writeCluster } from "../../../../cli/local/write-cluster.ts";
import { openerOf, writeRedirect } from "../../../../cli/terminal/open-browser.ts";
import { folderPerTest } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();

const modeOf = (path: string): number => statSync(path).mode & 0o777;

test("the console's Content Security Policy allows only the replicas and its own server, and requires Trusted Types", () => {
  const policy = contentPolicy([{ host: "10.0.0.1", clientPort: 7000 }]);
  const rules = policy.split("; ");
  expect(rules).toContain("default-src 'none'");
  expect(rules).toContain("script-src 'self'");
  expect(rules).toContain("connect-src 'self' ws://10.0.0.1:7000");
  expect(rules).toContain("frame-ancestors 'none'");
  expect(rules).toContain("require-trusted-types-for 'script'");
  expect(policy).not.toMatch(/unsafe|\*/);
  // A policy cannot name an IPv6 address.
  expect(contentPolicy([{ host: "fd00::1", clientPort: 7000 }])).toContain("connect-src 'self' ws:;");
});

test.each([
  ["пример.test", "ws://xn--e1afmkfd.test:7000"],
  ["replica_1", "ws:"],
  ["a;sandbox;b", "ws:"],
])("the console's Content Security Policy stays a valid header with the host %s", (host, source) => {
  expect(contentPolicy([{ host, clientPort: 7000 }])).toContain(`connect-src 'self' ${source}; base-uri`);
});

test("the console serves the client key only to requests with the bearer token", async () => {
  const directory = folder.in("c");
  const clients = "listed";
  await writeCluster({ directory, replicas: 4, hosts: ["127.0.0.1"], basePort: 7_000, clients, signedRequests: false });
  const identity = `${directory}/client.key`;
  const cluster = chooseCluster({ cluster: `${directory}/cluster.json` });
  const server = await openConsole({ cluster, identity, port: 0, follow: async () => {}, warn: () => {} });
  try {
    // The URL fragment is never sent, so it appears in no log.
    const [address = "", token = ""] = server.url.split("#");
    expect(token).toBe(server.token);
    expect((await fetch(`${address}api/cluster`)).status).toBe(401);
    const answer = await fetch(`${address}api/cluster`, { headers: { Authorization: `Bearer ${token}` } });
    const { keyFile } = (await answer.json()) as ClusterAnswer;
    expect(keyFile).toBe(readFileSync(identity, "utf8"));
    expect(answer.headers.get("content-security-policy")).toContain("ws://127.0.0.1:7000 ");
  } finally {
    await server.close();
  }
});

test("the console's status poll does not wait for a slow replica, and uses its response once it arrives", async () => {
  const asked: ((answer: StatusAnswer) => void)[] = [];
  const ask = withoutWaiting(() => new Promise((resolve) => asked.push(resolve)), 1);
  const address = { host: "far.example", adminPort: 7_002 };
  const probe = async () =>
    (await ask({ id: 1, ...address }, { clusterId: "", timeoutMs: 5_000, asker: null })).problem;
  expect([await probe(), await probe(), asked.length]).toEqual(["no answer yet", "no answer yet", 1]);
  asked[0]?.({ replica: 1, ...address, status: null, problem: "the late answer" });
  expect([await probe(), await probe(), await probe()]).toEqual(Array(3).fill("the late answer"));
  expect(asked).toHaveLength(2);
});

test("kv ui passes the console's access token to the browser in an owner-only file, not as a process argument", () => {
  const path = writeRedirect(folder.path, "http://127.0.0.1:7999/#secret");
  expect(modeOf(path)).toBe(0o600);
  expect(readFileSync(path, "utf8")).toContain("url=http://127.0.0.1:7999/#secret");
  expect(openerOf({ env: {} }, "linux")).toBe(null);
  expect(openerOf({ env: { DISPLAY: ":0" } }, "linux")).toBe("xdg-open");
  expect(openerOf({ env: {} }, "darwin")).toBe("open");
});

test("kv ui finds a running `kv dev` cluster through an owner-only file, and can make its replicas lie through it", async () => {
  const replicas: LocalReplica[] = [{ replica: 3, condition: "running", changing: false }];
  const changed: [number, Condition][] = [];
  const clusterPath = folder.in("cluster.json");
  expect(findDevControl(clusterPath)).toBe(null);
  const local: Parameters<typeof openDevControl>[1] = {
    replicas,
    change: async (replica, condition) => {
      if (replica !== 3) throw new Error(`kv dev does not run replica ${replica}`);
      changed.push([replica, condition]);
    },
  };
  const control = await openDevControl(folder.path, local, () => {});
  try {
    expect(modeOf(folder.in("dev.json"))).toBe(0o600);
    const found = findDevControl(clusterPath);
    expect(await found?.replicas()).toEqual(replicas);
    expect(await found?.change(3, "lying")).toMatchObject({ status: 200 });
    expect(changed).toEqual([[3, "lying"]]);
    expect(await found?.change(7, "lying")).toMatchObject({ status: 500, body: "kv dev does not run replica 7\n" });
  } finally {
    await control.close();
  }
  expect(findDevControl(clusterPath)).toBe(null);
});

test("the control API of `kv dev` accepts only a POST with a replica id and a known state, such as 'cut off'", async () => {
  const change = async (replica: number, condition: Condition) => json({ replica, condition });
  const ask = (body: string, { method = "POST", path = "/api/replicas/3" } = {}) =>
    answerChange({ method, path, body: Buffer.from(body) }, change);
  expect(await ask('{"condition":"cut off"}')).toEqual(json({ replica: 3, condition: "cut off" }));
  expect(await ask('{"condition":"happy"}')).toMatchObject({ status: 400 });
  expect(await ask("not JSON")).toMatchObject({ status: 400 });
  expect(await ask('{"condition":"running"}', { method: "PUT" })).toMatchObject({ status: 404 });
  expect(await ask('{"condition":"running"}', { path: "/api/replicas/x" })).toMatchObject({ status: 404 });
});
