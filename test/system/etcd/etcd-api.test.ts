// Tier: external
/** Real clients of etcd use `kv etcd` (docs/reference/etcd.md): npm's etcd3, and etcd's own command line. */
import { EtcdLockFailedError, type IKeyValue } from "etcd3";
import { expect, test } from "vitest";
import { op } from "../../../client/index.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import {
  connectEtcd3,
  ETCDCTL_MISSING,
  etcdctl,
  openWatches,
  PASSWORD,
  startApiServer,
  startEtcdctl,
  withPassword,
} from "../../support/etcd-api-server.ts";
import { eventually } from "../../support/eventually.ts";

const sharedCluster = TestCluster.shared(ANY_SIZE);

test("kv etcd serves npm's etcd3 client: reads, writes, transactions, watches, leases, locks and elections", async () => {
  const cluster = await sharedCluster();
  const apiServer = await startApiServer(cluster, 0, withPassword());
  const etcd = connectEtcd3(apiServer, { auth: { username: "root", password: PASSWORD } });

  await etcd.put("user/ada").value("1");
  await etcd.put("user/bob").value("2");
  expect(await etcd.get("user/ada").string()).toBe("1");
  expect(await etcd.get("user/ada").serializable(true).string()).toBe("1");
  expect(await etcd.getAll().prefix("user/").sort("Key", "Descend").strings()).toEqual({
    "user/bob": "2",
    "user/ada": "1",
  });
  expect(await etcd.getAll().prefix("user/").count()).toBe(2);
  expect((await etcd.getAll().prefix("user/").limit(1).exec()).more).toBe(true);
  // The cluster has the same data.
  expect((await (await cluster.connect()).get("user/ada"))?.value).toBe("1");

  const transaction = etcd.if("user/ada", "Value", "==", "1");
  const { succeeded } = await transaction.then(etcd.put("user/ada").value("3")).else(etcd.get("user/ada")).commit();
  expect(succeeded).toBe(true);
  await etcd.stm().transact(async (tx) => {
    await tx.put("user/ada").value(Number(await tx.get("user/ada").string()) + 1);
  });
  expect(await etcd.get("user/ada").number()).toBe(4);

  const seen: string[] = [];
  const watcher = await etcd.watch().prefix("user/").withPreviousKV().create();
  const show = ({ key, value }: IKeyValue, before?: IKeyValue): string => `${key} ${value} ${before?.value ?? "-"}`;
  watcher.on("put", (entry, before) => seen.push(show(entry, before)));
  watcher.on("delete", (entry, before) => seen.push(`deleted ${show(entry, before)}`));
  await etcd.put("user/cid").value("1");
  await etcd.put("user/cid").value("2");
  await etcd.delete().key("user/cid");
  await eventually(() => seen.length >= 3, { what: () => `three changes, not ${seen}` });
  expect(seen).toEqual(["user/cid 1 -", "user/cid 2 1", "deleted user/cid  2"]);

  // The watch resumes after a restart of the API server.
  await apiServer.program.kill("SIGKILL");
  await cluster.kv(["put", "user/dan", "5"]);
  const again = await startApiServer(cluster, Number(apiServer.address.split(":")[1]));
  expect(again.address).toBe(apiServer.address);
  await eventually(() => seen.length >= 4);
  expect(seen.at(-1)).toBe("user/dan 5 -");
  await watcher.cancel();

  const lease = etcd.lease(30);
  await lease.put("service/1").value("here");
  expect(await etcd.get("service/1").string()).toBe("here");
  await lease.revoke();
  expect(await etcd.get("service/1").string()).toBeNull();

  const lock = await etcd.lock("job").ttl(30).acquire();
  await expect(etcd.lock("job").acquire()).rejects.toThrow(EtcdLockFailedError);
  await lock.release();
  await (await etcd.lock("job").acquire()).release();

  const election = etcd.election("leader", 30);
  const campaign = election.campaign("one");
  await campaign.wait();
  expect(await election.leader()).toBe("one");
  await campaign.resign();
  expect(await election.leader()).toBeUndefined();
});

test("kv etcd serves etcdctl's key, watch, lease, lock and status commands, and explains unsupported ones", async ({
  skip,
}) => {
  skip(ETCDCTL_MISSING !== null, ETCDCTL_MISSING ?? "");
  const apiServer = await startApiServer(await TestCluster.start({ replicas: 1 }));
  const run = async (args: readonly string[], stdin = ""): Promise<string> => {
    const { code, stdout, stderr } = await etcdctl(apiServer, args, stdin);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  const refused = async (args: readonly string[]): Promise<string> => {
    const { code, stderr } = await etcdctl(apiServer, args);
    expect(code).not.toBe(0);
    return stderr;
  };
  const watch = startEtcdctl(apiServer, ["watch", "--prefix", "w/", "--rev", "1"]);
  expect(await run(["put", "w/a", "1"])).toBe("OK\n");
  expect(await run(["put", "--prev-kv", "w/a", "2"])).toBe("OK\nw/a\n1\n");
  expect(await run(["get", "--prefix", "w/"])).toBe("w/a\n2\n");
  expect(await run(["--user", "root:any", "get", "w/a"])).toBe("w/a\n2\n");
  expect(await run(["txn"], 'value("w/a") = "2"\n\nput w/b 3\nget w/b\n\nget w/a\n\n')).toContain(
    "SUCCESS\n\nOK\n\nw/b\n3",
  );
  expect(await run(["del", "w/b"])).toBe("1\n");
  await watch.line(() => watch.stdout.includes("DELETE\nw/b"), 60_000);
  expect(watch.stdout.split("\n").slice(0, 9)).toEqual(["PUT", "w/a", "1", "PUT", "w/a", "2", "PUT", "w/b", "3"]);
  await watch.kill("SIGTERM");

  const id = /lease (\w+) granted/.exec(await run(["lease", "grant", "60"]))?.[1] ?? "";
  await run(["put", "--lease", id, "w/c", "4"]);
  expect(await run(["lease", "timetolive", "--keys", id])).toContain("attached keys([w/c])");
  expect(await run(["lease", "keep-alive", "--once", id])).toContain("TTL(60)");
  expect(await run(["lease", "list"])).toContain(id);
  await run(["lease", "revoke", id]);
  expect(await run(["get", "w/c"])).toBe("");
  expect(await refused(["lease", "revoke", id])).toContain("requested lease not found");

  expect(await run(["compact", "4"])).toBe("compacted revision 4\n");
  expect(await refused(["get", "--rev", "3", "w/a"])).toContain("required revision has been compacted");
  expect(await run(["lock", "l", "--", "sh", "-c", 'echo "$ETCD_LOCK_KEY"'])).toMatch(/^l\/\w+\n$/);
  expect(await run(["member", "list"])).toContain(`http://${apiServer.address}`);
  // Some commands of etcd write their result to standard error.
  expect((await etcdctl(apiServer, ["endpoint", "health", "--cluster"])).code).toBe(0);
  expect(await run(["endpoint", "status"])).toContain("3.6.");
  expect(await run(["endpoint", "hashkv"])).toContain(apiServer.address);
  expect(await run(["alarm", "list"])).toBe("");
  expect(await refused(["user", "add", "ada:secret"])).toContain("this API server uses its own client key");
  expect(await refused(["snapshot", "save", "never-written"])).toContain("kv snapshot save");
});

test("kv etcd multiplexes 600 watches on one stream, and answers progress requests", async () => {
  const cluster = await sharedCluster();
  const { answers, send } = openWatches(await startApiServer(cluster));
  // These are more than the API server opens on one connection to the cluster.
  const count = 600;
  for (let at = 0; at < count; at++) send({ create_request: { key: Buffer.from(`watched/${at}`) } });
  await eventually(() => answers.length >= count, { what: () => `${count} watches, not ${answers.length}` });
  expect(answers.every(({ created }, at) => created && answers[at]?.watch_id.toNumber() === at)).toBe(true);
  const kv = await cluster.connect();
  for (const at of [0, count - 1]) await kv.put(`watched/${at}`, "1");
  await eventually(() => answers.length >= count + 2);
  const keys = answers.slice(count).flatMap(({ events }) => events.map((event) => event.kv.key.toString()));
  expect(keys.sort()).toEqual(["watched/0", "watched/599"]);

  const { revision } = await kv.put("elsewhere", "1");
  const progress = await eventually(
    () => {
      send({ progress_request: {} });
      const last = answers.at(-1);
      return last && BigInt(last.header.revision.toString()) >= revision ? last : null;
    },
    { everyMs: 500 },
  );
  expect(progress).toMatchObject({ created: false, events: [] });
  expect(progress.watch_id.toNumber()).toBe(-1);

  // A watch that begins in the past learns at once that there were no changes.
  const watch_id = 9_999;
  send({ create_request: { key: Buffer.from("never"), start_revision: 1, progress_notify: true, watch_id } });
  const own = () => answers.filter((answer) => answer.watch_id.toNumber() === watch_id);
  await eventually(() => own().length >= 2);
  expect(own()).toMatchObject([{ created: true }, { created: false, events: [] }]);
  expect(own()[1]?.header.revision.toNumber()).toBeGreaterThanOrEqual(Number(revision));
});

test("kv etcd deletes 32,000 keys in one revision, delivers every deletion to a watch, and reports dbSize", async () => {
  const cluster = await sharedCluster();
  const apiServer = await startApiServer(cluster);
  const kv = await cluster.connect();
  const count = 32_000;
  for (let at = 0; at < count; at += 1_000) {
    const puts = Array.from({ length: 1_000 }, (_, next) => op.put(`large/${at + next}`, ""));
    await kv
      .txn()
      .do(...puts)
      .commit();
  }
  const { answers, send } = openWatches(apiServer);
  send({ create_request: { key: Buffer.from("large/"), range_end: Buffer.from("large0") } });
  await eventually(() => answers[0] ?? null);
  const { deleted, header } = await connectEtcd3(apiServer).delete().prefix("large/").exec();
  expect(deleted).toBe(String(count));
  const told = () => answers.flatMap(({ events }) => events);
  await eventually(() => told().length >= count, { what: () => `${count} deletions, not ${told().length}` });
  expect(told()).toHaveLength(count);
  const revisions = answers
    .filter(({ events }) => events.length > 0)
    .map((answer) => answer.header.revision.toString());
  expect(new Set(revisions)).toEqual(new Set([header.revision]));

  const ask = async (call: string) => {
    const url = `http://${apiServer.address}/v3/maintenance/${call}`;
    return (await (await fetch(url, { method: "POST", body: "{}" })).json()) as { dbSize?: string; alarms?: unknown[] };
  };
  await eventually(async () => expect(Number((await ask("status")).dbSize)).toBeGreaterThan(count), { everyMs: 500 });
  expect((await ask("alarm")).alarms ?? []).toEqual([]);
});
