// Tier: component
/** The commands that need level 2, run end to end against fake replicas with the real service. */
import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Network } from "../../../../admin/members/network.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { Kv } from "../../../../client/kv/kv.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import type { Service, ServiceState } from "../../../../server/service/contract.ts";
import { KvService } from "../../../../server/service/kv-service.ts";
import type { StoreHistory } from "../../../../server/service/store/contract.ts";
import { folderPerTest, kv as run, type testIo } from "../../../unit/cli/streams.ts";
import { crypto, FakeCluster } from "../../../unit/client/fake-replicas.ts";
import { serveWatches } from "../../../unit/client/fake-watches.ts";

const folder = folderPerTest();

/** The service at the newest level. */
class NewestService extends KvService {
  onBatch: () => void = () => undefined;

  constructor(state: ServiceState) {
    super(state, () => LEVEL_NEWEST);
  }

  override endBatch(): void {
    super.endBatch();
    this.onBatch();
  }
}

/** Runs commands on a new cluster: at the newest level, or at level 0. */
function commandsOn(level: number = LEVEL_NEWEST) {
  const clock = systemClock();
  if (level === 0) return commandsFor(new FakeCluster({ clock, n: 4 }));
  const services: NewestService[] = [];
  const service = (state: ServiceState): Service => {
    const raised = new NewestService(state);
    services.push(raised);
    return raised;
  };
  const cluster = new FakeCluster({ clock, n: 4, service });
  const [only] = services;
  if (!only) throw new Error("the cluster has no service");
  only.onBatch = serveWatches(cluster, () => only.history as StoreHistory);
  return commandsFor(cluster);
}

function commandsFor(cluster: FakeCluster) {
  writeFileSync(folder.in("cluster.json"), clusterFileText(cluster.file));
  writeFileSync(folder.in("client.key"), keyFileText("client", newIdentity(crypto)), { mode: 0o600 });
  const network: Network = { transport: cluster, fetch };
  const kv = (argv: readonly string[], options: Parameters<typeof testIo>[0] = {}) =>
    run(["--cluster", folder.in("cluster.json"), "--timeout", "20s", ...argv], { ...options, network });
  return Object.assign(kv, { cluster });
}

const LEASE = "00000000075bcd15";

test.each([
  ["get --revision", ["get", "k", "--revision", "1"]],
  ["range --revision", ["range", "--revision", "1"]],
  ["put --lease", ["put", "k", "v", "--lease", LEASE]],
  ["delete --prefix", ["delete", "--prefix", "k"]],
  ["history", ["history", "k"]],
  ["count", ["count"]],
  ["compact", ["compact", "1"]],
  ["retention show", ["retention", "show"]],
  ["txn", ["txn"]],
  ["lease grant", ["lease", "grant", "60"]],
  ["lease keep", ["lease", "keep", LEASE]],
  ["lease revoke", ["lease", "revoke", LEASE]],
  ["lease list", ["lease", "list"]],
  ["lock", ["lock", "name", "--", "no-such-program"]],
  ["watch", ["watch"]],
  ["watch -- COMMAND", ["watch", "a", "--", "no-such-program"]],
])("kv %s fails with LEVEL_TOO_LOW on a cluster below protocol level 2", async (_, argv) => {
  const kv = commandsOn(0);
  expect(await kv(argv, { stdin: "put k v" })).toEqual({
    code: 4,
    out: "",
    err: "kv: the cluster is below level 2, which this call needs; raise it with kv view upgrade [LEVEL_TOO_LOW]\n",
  });
});

describe("the CLI at protocol level 2", () => {
  test("kv get, range, count and history read past revisions, and kv compact discards them", async () => {
    const kv = commandsOn();
    for (const value of ["1", "2"]) await kv(["put", "a", value]);
    await kv(["put", "b", "3"]);
    expect(await kv(["get", "a", "--revision", "1"])).toEqual({ code: 0, out: "1\n", err: "" });
    expect(await kv(["get", "b", "--revision", "2"])).toMatchObject({ code: 1, err: "kv: not found: b\n" });
    expect((await kv(["range", "--revision", "2"])).out).toBe("a\t2\n");
    expect((await kv(["count"])).out).toBe("2\n");
    expect((await kv(["count", "--prefix", "b", "--revision", "2", "-o", "raw"])).out).toBe("0");
    expect((await kv(["history", "a"])).out).toBe("2\tput\ta\t2\n1\tput\ta\t1\n");
    expect((await kv(["history", "a", "--limit", "1", "--keys-only"])).out).toBe("2\tput\ta\n");
    expect(await kv(["history", "none"])).toEqual({
      code: 1,
      out: "",
      err: "kv: not found: no version of none is kept\n",
    });
    // The grace period ends only after the command has seen that the history is still there.
    const { historyState } = Kv.prototype;
    const asked = vi.spyOn(Kv.prototype, "historyState").mockImplementationOnce(async function (this: Kv) {
      const before = await historyState.call(this);
      kv.cluster.aheadMs = 40_000;
      await this.now();
      return before;
    });
    onTestFinished(() => asked.mockRestore());
    for (const _ of ["first", "again"]) {
      expect((await kv(["compact", "2", "-o", "json"])).out).toBe('{"oldest":"2"}\n');
      expect((await kv(["get", "a", "--revision", "1"])).err).toContain("[COMPACTED]");
    }
    expect(await kv(["compact"])).toMatchObject({ code: 2, err: expect.stringContaining("--all") });
    expect(await kv(["compact", "1"])).toEqual({
      code: 4,
      out: "",
      err: "kv: the history before revision 2 has already been compacted, including revision 1 [COMPACTED]\n",
    });
    expect(await kv(["retention", "show"])).toEqual({
      code: 0,
      out: "revisions 2 to 3 can be read\nkeep at most 3600 seconds of history, 1000000 changes, 1073741824 bytes\n",
      err: "",
    });
    expect((await kv(["retention", "show", "-o", "json"])).out).toBe(
      '{"oldest":"2","revision":"3","seconds":3600,"changes":1000000,"bytes":1073741824}\n',
    );
  });

  test("kv delete --prefix deletes the matching keys, and succeeds if there are none", async () => {
    const kv = commandsOn();
    for (const key of ["a/1", "a/2", "b"]) await kv(["put", key, "x"]);
    expect((await kv(["delete", "--prefix", "YS8=", "--base64"])).out).toBe("deleted 2 revision 4\n");
    expect(await kv(["delete", "--prefix", "a/"])).toEqual({
      code: 0,
      out: "deleted 0 revision 4\n",
      err: "",
    });
    expect((await kv(["range", "--keys-only"])).out).toBe("b\n");
  });

  test("kv txn runs a transaction and reports by exit code whether its conditions held", async () => {
    const kv = commandsOn();
    const stdin = "if seat missing\nput seat Ada\nelse\nget seat";
    expect(await kv(["txn"], { stdin })).toEqual({ code: 0, out: "succeeded revision 1\nput\tseat\t1\n", err: "" });
    const second = await kv(["txn", "-o", "json"], { stdin });
    expect({ ...second, out: JSON.parse(second.out) }).toEqual({
      code: 4,
      out: {
        succeeded: false,
        revision: "1",
        results: [{ key: "seat", value: "Ada", createRevision: "1", modRevision: "1", version: 1 }],
      },
      err: "kv: a condition of the transaction did not hold\n",
    });
  });

  const PEM = "-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----";

  test.each([PEM, "---\na: 1", "- item", "-5 degrees"])(
    "kv put stores %j, which cannot be an option",
    async (value) => {
      const kv = commandsOn();
      expect(await kv(["put", "a", value, "--if-absent", "-o", "raw"])).toMatchObject({ code: 0, err: "" });
      expect((await kv(["get", "a"])).out).toBe(`${value}\n`);
      expect((await kv(["put", "a", value, "--if-absent"])).code).toBe(4);
    },
  );

  test.each([
    ["without quotes", ["put", "a", ...PEM.split(/\s/)], "put quotes around"],
    ["without quotes after --", ["put", "--", "a", ...PEM.split(/\s/)], "put quotes around"],
    ["as the key", ["get", PEM], "KEY contains a secret key"],
    ["before a mistyped option", ["put", "a", PEM, "---ttl"], "unknown option '---ttl'"],
  ])("kv refuses a private key %s, and does not show it", async (_, argv, message) => {
    const { code, out, err } = await commandsOn()(argv);
    expect({ code, out, err }).toEqual({ code: 2, out: "", err: expect.stringContaining(message) });
    expect(err).not.toContain("c2VjcmV0");
  });

  test("kv range and kv count narrow --prefix by --from", async () => {
    const kv = commandsOn();
    for (const key of ["a/1", "a/2", "b"]) await kv(["put", key, "v"]);
    expect((await kv(["range", "--prefix", "a/", "--from", "a/2"])).out).toBe("a/2\tv\n");
    expect((await kv(["count", "--prefix", "a/", "--from", "a/2"])).out).toBe("1\n");
  });

  test("kv range escapes backslashes in a pipe, as its help says, and its JSON has the exact key", async () => {
    const kv = commandsOn();
    await kv(["put", "a\\b", "1\n2"]);
    expect((await kv(["range"])).out).toBe("a\\\\b\t1\\n2\n");
    expect((await kv(["range", "--help"])).out).toMatch(/doubles\s+backslashes/);
    const { key } = JSON.parse((await kv(["range", "--keys-only", "-o", "json"])).out);
    expect((await kv(["get", "--base64", "--", btoa(key)])).out).toBe("1\n2\n");
  });

  test("kv txn compares values as bytes, as its help says", async () => {
    const kv = commandsOn();
    await kv(["put", "n", "1000"]);
    expect((await kv(["txn"], { stdin: "if n value < 200\nget n\n" })).code).toBe(0);
    expect((await kv(["txn", "--help"])).out).toContain("compare bytes, not numbers");
  });

  test("kv lease grants, renews, lists and revokes a lease, which deletes its keys", async () => {
    const kv = commandsOn();
    const { out: id } = await kv(["lease", "grant", "60", "-o", "raw"]);
    expect(id).toMatch(/^[0-9a-f]{16}$/);
    await kv(["put", "worker", "ready", "--lease", id]);
    expect((await kv(["lease", "keep", id, "--once"])).out).toBe(`lease ${id} seconds 60\n`);
    expect((await kv(["lease", "list", "-o", "json"])).out).toContain(`{"id":"${id}","seconds":60,"leftMs":`);
    expect((await kv(["lease", "revoke", id])).out).toBe("deleted 1 revision 2\n");
    expect((await kv(["get", "worker"])).code).toBe(1);
    expect(await kv(["lease", "keep", id])).toEqual({
      code: 4,
      out: "",
      err: `kv: lease ${id} does not exist; it may have expired or been revoked [LEASE_NOT_FOUND]\n`,
    });
  });

  test("kv lease keep runs until Ctrl-C and then exits with 0", async () => {
    const kv = commandsOn();
    const { out: id } = await kv(["lease", "grant", "3600", "-o", "raw"]);
    const renewed = vi.spyOn(Kv.prototype, "renewLease");
    const kept = kv(["lease", "keep", id]);
    await vi.waitFor(() => expect(renewed).toHaveResolved(), { timeout: 20_000 });
    renewed.mockRestore();
    process.emit("SIGINT");
    expect(await kept).toEqual({ code: 0, out: `lease ${id} seconds 3600\n`, err: "" });
  });

  test("kv lock runs a command under the lock and releases it afterwards", async () => {
    const kv = commandsOn();
    for (const code of [3, 0]) {
      const script = `test "$KV_FENCING_NUMBER" -gt 0 && test "$KV_CLUSTER" = "$1" && exit ${code}`;
      const argv = ["lock", "name", "--wait", "20s", "--", "sh", "-c", script, "sh", folder.in("cluster.json")];
      expect(await kv(argv, { env: process.env })).toEqual({ code, out: "", err: "" });
      expect((await kv(["count"])).out).toBe("0\n");
    }
  });

  test("two kv lock commands on the same lock run one after the other", async () => {
    const kv = commandsOn();
    const script = `echo begin >>"$1"; sleep 0.05; echo end >>"$1"`;
    const argv = ["lock", "name", "--", "sh", "-c", script, "sh", folder.in("out")];
    const ran = await Promise.all([kv(argv, { env: process.env }), kv(argv, { env: process.env })]);
    expect(ran.map(({ code, err }) => ({ code, err }))).toEqual(Array(2).fill({ code: 0, err: "" }));
    expect(readFileSync(folder.in("out"), "utf8")).toBe("begin\nend\nbegin\nend\n");
  });

  test("kv watch rejects -- without a command after it", async () => {
    for (const argv of [["--"], ["--prefix", "a/", "--"], ["key", "--"]]) {
      expect(await commandsOn()(["watch", ...argv])).toEqual({
        code: 2,
        out: "",
        err: "kv: the command to run is missing; put it after --\n",
      });
    }
  });

  test("kv watch --count exits with 0 only if no signal has cut it short", async () => {
    const kv = commandsOn();
    await kv(["put", "a", "x"]);
    const listing = ["watch", "--initial", "--count", "0"];
    expect(await kv(listing)).toEqual({ code: 0, out: "1\tput\ta\tx\n1\tprogress\n", err: "" });
    const { watch } = Kv.prototype;
    const spy = vi.spyOn(Kv.prototype, "watch").mockImplementation(function (this: Kv, options) {
      process.emit("SIGINT");
      return watch.call(this, options);
    });
    onTestFinished(() => spy.mockRestore());
    for (const argv of [listing, ["watch", "--count", "1"], ["watch", "--prefix", "", "--count", "1", "--", "true"]])
      expect(await kv(argv)).toMatchObject({ code: 3, err: expect.stringContaining("interrupted") });
    expect(await kv(["watch", "--initial"])).toMatchObject({ code: 0, err: "" });
  });

  test("kv watch runs its command once per change, in order, from the given revision", async () => {
    const kv = commandsOn();
    for (const argv of ["put a/1 x", "put b x", "put a/2 y", "delete a/1"]) await kv(argv.split(" "));
    // The command fails at the deletion, which ends the watch.
    const script = `echo "$KV_REVISION $KV_CHANGE $KV_KEY $(cat)" >>"$1"; test "$KV_CHANGE" = put`;
    const argv = ["watch", "--prefix", "a/", "--from-revision", "1", "--", "sh", "-c", script, "sh", folder.in("out")];
    expect(await kv(argv, { env: process.env })).toEqual({
      code: 1,
      out: "",
      err: "kv: the command exited with code 1 for a change at revision 4\n",
    });
    expect(readFileSync(folder.in("out"), "utf8")).toBe("1 put a/1 x\n3 put a/2 y\n4 delete a/1 \n");
  });
});
