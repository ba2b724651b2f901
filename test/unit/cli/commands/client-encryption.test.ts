/** `kv client encryption`, and the clients that `kv view show` names, on fake replicas and fake admin ports. */
import { writeFileSync } from "node:fs";
import { beforeEach, expect, test } from "vitest";
import type { Network } from "../../../../admin/members/network.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { LEVEL_3 } from "../../../support/levels.ts";
import { crypto, FakeCluster } from "../../client/fake-replicas.ts";
import { folderPerTest, kv as run } from "../streams.ts";

const [OLD, OLDER] = ["a1".repeat(32), "b2".repeat(32)];
const DAY_MS = 86_400_000;

const folder = folderPerTest();
let cluster: FakeCluster;
/** What the replicas report. */
let reports: object[];
let path: string;

function found(level: number): void {
  cluster = new FakeCluster({ clock: systemClock(), n: 4, level });
  writeFileSync(path, clusterFileText(cluster.file));
  const [administrator] = cluster.world.administrators;
  if (!administrator) throw new Error("no administrator");
  writeFileSync(folder.in("admin.key"), keyFileText("admin", administrator), { mode: 0o600 });
}

beforeEach(() => {
  path = folder.in("cluster.json");
  found(LEVEL_3);
  writeFileSync(folder.in("client.key"), keyFileText("client", newIdentity(crypto)), { mode: 0o600 });
  const named = (client: string, lastMs: number) => ({ client, lastMs });
  reports = [
    { clientsMustEncrypt: false, plainClients: { count: 2, newest: [named(OLD, 5 * DAY_MS), named(OLDER, DAY_MS)] } },
    { clientsMustEncrypt: false, plainClients: { count: 1, newest: [named(OLDER, 2 * DAY_MS)] } },
    // An older release that does not report this.
    {},
  ];
});

const network: Network = {
  transport: { open: (member, events) => cluster.open(member, events) },
  fetch: async (input) => {
    const replica = (Number(new URL(String(input)).port) - 7002) / 10;
    const report = reports[replica];
    if (!report) throw new TypeError("fetch failed");
    const at = { view: 0, regency: 0, leader: 0, decided: 0, executed: 0, revision: "0", historyDigest: "" };
    return new Response(JSON.stringify({ replica, cluster: cluster.file.clusterId, ...at, ...report }));
  },
};
const kv = (...argv: string[]) => run(["--cluster", path, "--timeout", "20s", ...argv], { network });

const TABLE = `CLIENT${" ".repeat(60)}LAST CONNECTED\n${OLD}  1970-01-06T00:00:00.000Z\n${OLDER}  1970-01-03T00:00:00.000Z\n`;

test("kv view show lists the clients that connected without encryption", async () => {
  const { out } = await kv("view", "show");
  expect(out).toContain(`\n2 clients connected without encryption in the last 7 days:\n${TABLE}`);
  expect(JSON.parse((await kv("view", "show", "-o", "json")).out)).toMatchObject({
    plainClients: {
      refused: false,
      count: 2,
      newest: [
        { client: OLD, last: "1970-01-06T00:00:00.000Z" },
        { client: OLDER, last: "1970-01-03T00:00:00.000Z" },
      ],
    },
  });
  // A single replica may lie about the rule.
  reports = [{ clientsMustEncrypt: true }, {}, {}];
  expect((await kv("view", "show")).out).not.toContain("encrypt their");
  reports = [{ clientsMustEncrypt: true }, { clientsMustEncrypt: true }, {}];
  expect((await kv("view", "show")).out).toContain("\nclients must encrypt their connections\n");
});

test("kv client encryption required lists the clients that do not encrypt, and takes effect only once confirmed", async () => {
  const asked = await kv("client", "encryption", "required");
  expect(asked).toMatchObject({ code: 2, err: expect.stringContaining("add --yes") });
  expect(asked.err).toContain(`note: replica 3 does not report which clients connect to it\n2 clients connected`);
  expect(asked.err).toContain(TABLE);
  expect(cluster.clientsMustEncrypt).toBe(false);
  expect(await kv("client", "encryption", "required", "--yes")).toMatchObject({
    code: 0,
    out: "clients must encrypt their connections\n",
  });
  expect(cluster.clientsMustEncrypt).toBe(true);
  const optional = await kv("client", "encryption", "optional", "-o", "json");
  expect(optional).toEqual({ code: 0, out: '{"encryption":"optional"}\n', err: "" });
  expect(cluster.clientsMustEncrypt).toBe(false);
  expect((await kv("client", "encryption", "maybe")).code).toBe(2);
});

test("kv client encryption supports --sign-only, and is refused below protocol level 3", async () => {
  const order = folder.in("order.json");
  expect((await kv("client", "encryption", "required", "--sign-only", order)).code).toBe(0);
  expect((await kv("sign", order, "--dry-run", "--steps")).out).toMatch(
    /^clients must encrypt their connections\nmade /,
  );
  found(LEVEL_3 - 1);
  const early = await kv("client", "encryption", "required", "--yes");
  expect(early).toMatchObject({ code: 4, err: expect.stringContaining("below level 3") });
});
