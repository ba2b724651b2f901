// Tier: component
/** Warnings and refusals before a change that would stop the cluster, on fake replicas. */

import { writeFileSync } from "node:fs";
import { PassThrough } from "node:stream";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import type { Network } from "../../../../admin/members/network.ts";
import { run as runWith } from "../../../../cli/program.ts";
import * as keys from "../../../../cli/signers/keys.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { readIdentityFile } from "../../../../client/files/identity-file.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { keyFileText } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { folderPerTest, kv as run, testIo } from "../../../unit/cli/streams.ts";
import { crypto, FakeCluster } from "../../../unit/client/fake-replicas.ts";

const folder = folderPerTest();
let cluster: FakeCluster;

beforeEach(() => {
  cluster = new FakeCluster({ clock: systemClock(), level: LEVEL_NEWEST, n: 4 });
  writeFileSync(folder.in("cluster.json"), clusterFileText(cluster.file));
  for (const key of cluster.world.administrators)
    writeFileSync(folder.in("admin.key"), keyFileText("admin", key), { mode: 0o600 });
  cluster.replica(3).down = true;
});

const network: Network = {
  transport: { open: (member, events) => cluster.open(member, events) },
  fetch: () => Promise.reject(new TypeError("fetch failed")),
};
/** With an answer, stdin and stderr are a terminal. */
const kv = (line: string, answer?: string) =>
  run(["--cluster", folder.in("cluster.json"), "--timeout", "20s", ...line.split(" ")], {
    network,
    ...(answer === undefined ? {} : { stdin: `${answer}\n`, terminal: true }),
  });
const WARNING = /this change would stop the cluster.*Absent: .*replica 3 /;

test.each([
  ["refuses with --yes in a script", "--yes", undefined, 4],
  ["refuses on a terminal", "--yes", "yes", 4],
  ["still prompts with --force alone", "--force", "no", 2],
  ["proceeds without a prompt with --yes --force", "--yes --force", "no", 0],
])(
  "kv view set-address warns if the change would pause a cluster with a member down, and %s",
  async (_, flags, answer, exit) => {
    const { code, err } = await kv(`view set-address 2 --peer-port 7099 ${flags}`, answer);
    expect(err).toMatch(WARNING);
    expect([code, cluster.view.id]).toEqual([exit, exit === 0 ? 1 : 0]);
  },
);

test("kv view set-f 0 needs --force while a member is down, because that member may have lost its disk", async () => {
  expect(await kv("view set-f 0 --yes")).toMatchObject({ code: 4, err: expect.stringMatching(/permanent.*--force/) });
  expect(cluster.view.id).toBe(0);
  expect(await kv("view set-f 0 --yes --force")).toMatchObject({ code: 0, err: expect.stringMatching(WARNING) });
});

test("kv view set-f --dry-run warns, also in JSON, if the change would stall a cluster with a member down", async () => {
  expect((await kv("view set-f 0 --dry-run")).out).toMatch(WARNING);
  expect(JSON.parse((await kv("view set-f 0 --dry-run -o json")).out).warnings).toMatchObject([
    { code: "NO_TOLERANCE" },
    { code: "STOPS_CLUSTER" },
    { code: "STRANDS_CLUSTER" },
  ]);
});

test("kv sign refuses if a member has stopped since --sign-only and the change would stop the cluster", async () => {
  const file = folder.in("change.json");
  cluster.replica(3).down = false;
  expect((await kv(`view set-f 0 --yes --force --sign-only ${file}`)).err).not.toContain("would stop");
  cluster.replica(3).down = true;
  expect(await kv(`sign ${file} --yes`, "no")).toMatchObject({ code: 4, err: expect.stringMatching(WARNING) });
  expect(cluster.view.id).toBe(0);
});

test.each([
  ["sign FILE --force", 4, 0, WARNING],
  ["view set-f 0 --force", 4, 0, WARNING],
  ["view set-address 2 --admin-port 7099", 0, 1, /warning: absent: replica 3 /],
])("kv %s notices a member that stops during the prompt", async (line, exit, view, warning) => {
  const file = folder.in("change.json");
  cluster.replica(3).down = false;
  await kv(`view set-f 0 --yes --force --sign-only ${file}`);
  const io = { ...testIo({ network, terminal: true }), stdin: Object.assign(new PassThrough(), { isTTY: true }) };
  const code = runWith(["--cluster", folder.in("cluster.json"), ...line.replace("FILE", file).split(" ")], io);
  await vi.waitFor(() => expect(io.err()).toContain("[y/N]"), 20_000);
  cluster.replica(3).down = true;
  io.stdin.write("yes\n");
  expect([await code, cluster.view.id, io.err()]).toEqual([exit, view, expect.stringMatching(warning)]);
});

test.each([
  ["set-f 0 --force", undefined, 4],
  ["set-address 2 --peer-port 7099", "no", 4],
])("kv view %s notices a member that stops while a signer is asked", async (change, answer, exit) => {
  const { signKey, signSeed } = await readIdentityFile(folder.in("admin.key"));
  const sign = async (message: Uint8Array) => {
    cluster.replica(3).down = true;
    return crypto.signer(signSeed)(message);
  };
  const read = vi.spyOn(keys, "readAdministratorKey").mockResolvedValue({ signKey, sign });
  onTestFinished(() => read.mockRestore());
  cluster.replica(3).down = false;
  const { code, err } = await kv(`view ${change} --yes --identity ${folder.in("admin.key")}`, answer);
  expect([code, cluster.view.id, err]).toEqual([exit, 0, expect.stringMatching(WARNING)]);
});

test("kv view set-address for a member that is down does not warn that the change would stop the cluster", async () => {
  const { code, err } = await kv("view set-address 3 --client-port 7090 --yes", "no");
  expect([code, err]).toEqual([0, expect.not.stringContaining("would stop")]);
});

test("kv leader move is refused if a quorum is up but too few members for a leader change", async () => {
  await kv("view set-f 0 --yes --force");
  const { code, err } = await kv("leader move 1", "no");
  expect([code, err]).toEqual([4, expect.stringMatching(WARNING)]);
});
