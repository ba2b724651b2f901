// Tier: system, soak only
/**
 * A lock that programs for etcd took through `kv etcd` holds while replicas are killed, the leader first, and another
 * replica lies.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { EtcdLockFailedError } from "etcd3";
import { expect, onTestFinished, test } from "vitest";
import { bundled } from "../support/bundled.ts";
import { TestCluster } from "../support/cluster.ts";
import { connectEtcd3, ETCDCTL_MISSING, startApiServer, startEtcdctl } from "../support/etcd-api-server.ts";
import { eventually } from "../support/eventually.ts";

const LIAR = await bundled(new URL("../support/lying-replica.ts", import.meta.url));
const TTL_SECONDS = 60;
const TEST_MS_MAX = 400_000;

test(
  "a lock taken through kv etcd stays exclusive while replicas are killed and one replica lies",
  async ({ skip }) => {
    const cluster = await TestCluster.start({ replicas: 7, liar: { replica: 5, program: LIAR } });
    const apiServer = await startApiServer(cluster);
    const etcd = connectEtcd3(apiServer);
    const lock = await etcd.lock("reports").ttl(TTL_SECONDS).acquire();

    // etcd's own library, where it is installed: the second program waits for the first.
    const hasEtcdctl = ETCDCTL_MISSING === null;
    const end = join(cluster.folder, "end");
    const holding = `echo locked; until [ -e ${end} ]; do sleep 0.2; done; echo done`;
    const options = ["lock", "own", "--ttl", String(TTL_SECONDS), "--"];
    const first = hasEtcdctl ? startEtcdctl(apiServer, [...options, "sh", "-c", holding]) : null;
    await first?.line((line) => line === "locked", 60_000);
    const second = hasEtcdctl ? startEtcdctl(apiServer, [...options, "echo", "locked"]) : null;

    let tries = 0;
    let going = true;
    onTestFinished(() => {
      going = false;
    });
    const others = (async () => {
      const other = connectEtcd3(apiServer);
      while (going) {
        const outcome = await other
          .lock("reports")
          .ttl(TTL_SECONDS)
          .acquire()
          .catch((error: unknown) => error);
        if (outcome instanceof EtcdLockFailedError) tries++;
        // While a leader is replaced, a call may time out. Only a second holder would be wrong.
        else expect(outcome).toBeInstanceOf(Error);
      }
    })();
    others.catch(() => undefined);
    for (const replica of [0, 2]) {
      await cluster.kill(replica, "SIGKILL");
      const target = tries + 3;
      await eventually(() => tries >= target);
      await cluster.startOne(replica);
      await cluster.isBack(replica);
    }
    going = false;
    await others;

    await lock.release();
    await (await etcd.lock("reports").ttl(TTL_SECONDS).acquire()).release();

    // Last, so that the lock of etcd3 is also checked without etcdctl.
    if (first === null || second === null) return skip(ETCDCTL_MISSING ?? "");
    expect([first.stdout, second.stdout]).toEqual(["locked\n", ""]);
    writeFileSync(end, "");
    await second.line((line) => line === "locked", 60_000);
    expect(first.stdout).toBe("locked\ndone\n");
  },
  TEST_MS_MAX,
);
