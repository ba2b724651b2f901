// Tier: deploy
/** The commands of docs/operating/kubernetes.md, with the real helm, kubectl, API server and controllers. */
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFailed, test } from "vitest";
import { temporaryFolder } from "../support/cluster.ts";
import { background, ControlPlane, lacks } from "../support/control-plane.ts";
import { blocksOf } from "../support/pages.ts";
import { Program } from "../support/programs.ts";
import { builtImage, ROOT } from "./image.ts";
import { Kubelet, type Pod } from "./kubelet.ts";
import type { Family } from "./network.ts";

const isSkipped = lacks("the chart", "helm", "kubectl", "kube-apiserver", "kube-controller-manager", "etcd", "openssl");
const LONG = { timeout: 900_000 };
const PATIENTLY = { timeout: 180_000, interval: 500 };
const ROLLOUT = "kubectl rollout status statefulset/quorate --timeout 3m";
const UPGRADE = "helm upgrade quorate deploy/helm/quorate --reset-then-reuse-values";

function documented(words: string): string {
  const block = blocksOf("docs/operating/kubernetes.md", "sh").find((each) => each.includes(words));
  if (block === undefined) throw new Error(`no block has ${words}`);
  return block;
}

async function kubernetes(family: Family) {
  const plane = await ControlPlane.start();
  const controllers = "--controllers=statefulset,disruption,job,garbagecollector";
  background("kube-controller-manager", [
    `--kubeconfig=${plane.kubeconfig}`,
    controllers,
    "--secure-port=0",
    "--leader-elect=false",
  ]);
  const node = new Kubelet(plane, family);
  onTestFailed(() => {
    for (const { object, container } of node.pods)
      console.log(object.metadata.name, container?.program.stderr.slice(-1_500));
    console.log(node.events, node.faults);
  });
  /** A user with a folder and a namespace. */
  const userOf = (namespace: string) => {
    const folder = temporaryFolder();
    symlinkSync(join(ROOT, "deploy"), join(folder, "deploy"));
    const config = readFileSync(plane.kubeconfig, "utf8").replace('"context":{', `$&"namespace":"${namespace}",`);
    writeFileSync(join(folder, "kubeconfig"), config, { mode: 0o600 });
    const PATH = `${builtImage().files}/usr/local/bin:${process.env.PATH}`;
    const env = { PATH, HOME: folder, KUBECONFIG: join(folder, "kubeconfig"), IMAGE: "quorate:1" };
    const attempt = async (script: string) => {
      const program = new Program("sh", ["-ec", script], { cwd: folder, env });
      return { ...(await program.exited), stdout: program.stdout, stderr: program.stderr };
    };
    const sh = async (script: string): Promise<string> => {
      const { code, stdout, stderr } = await attempt(script);
      expect(code, `${script}\n${stderr}`).toBe(0);
      return stdout;
    };
    const inside = (script: string) => node.client(folder, ["env", "KV_TIMEOUT=30s", "sh", "-ec", script]);
    return { folder, attempt, sh, inside };
  };
  const podOf = async (name: string, namespace?: string): Promise<Pod> => {
    await expect.poll(() => node.pod(name, namespace)?.container).toBeDefined();
    return node.pod(name, namespace) as Pod;
  };
  return { plane, node, userOf, podOf };
}

const statusOf = async (node: Kubelet, pod: Pod): Promise<unknown> => {
  const ask = 'fetch("http://127.0.0.1:7002/status").then((answer) => answer.text()).then(console.log)';
  return JSON.parse((await node.exec(pod, ["node", "-e", ask]).ended()).stdout);
};

test.skipIf(isSkipped)(
  "on Kubernetes with IPv6, a cluster survives a rolling restart and a lost volume, and is backed up and restored",
  LONG,
  async () => {
    const { plane, node, userOf, podOf } = await kubernetes("IPv6");
    const { folder, attempt, sh, inside } = userOf("default");
    const install = documented("--same-ports");
    await sh(install);
    const kv = "kv --cluster prod/cluster.json";

    const load = inside(`n=0; until [ -e stop ]; do n=$((n + 1)); ${kv} put count $n >/dev/null; done; echo $n`);
    node.events.length = 0;
    // The time of the first start has passed, too.
    await sh(
      `${documented("serviceMonitor").trim()} --set firstStartUntil=2020-01-01T00:00:00Z,platformAssignsIds=true\n${ROLLOUT}`,
    );
    expect(node.events).toEqual([3, 2, 1, 0].flatMap((id) => [`stop quorate-${id}`, `ready quorate-${id}`]));
    expect(node.pods.slice(0, 4).map(({ exit }) => exit?.code)).toEqual([0, 0, 0, 0]);
    writeFileSync(join(folder, "stop"), "");
    const written = await load.ended();
    expect(written, written.stderr).toMatchObject({ code: 0 });

    const metrics = `http://[${(await podOf("quorate-0")).network.address}]:7002/metrics`;
    const token = await sh("kubectl get secret quorate-token -o jsonpath={.data.token} | base64 -d");
    expect((await fetch(metrics)).ok).toBe(false);
    expect(await (await fetch(metrics, { headers: { authorization: `Bearer ${token.trim()}` } })).text()).toContain(
      "quorate_ready 1",
    );

    const evict = async (name: string): Promise<number> => {
      const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name } };
      return (await plane.ask("POST", `/api/v1/namespaces/default/pods/${name}/eviction`, eviction)).status;
    };
    // Without its Secret, the pod with the new volume stays down.
    await sh("kubectl get secret quorate-1 -o yaml >secret.yaml; kubectl delete secret/quorate-1 pvc/data-quorate-1");
    await expect.poll(() => evict("quorate-1")).toBe(201);
    await expect
      .poll(() => node.pod("quorate-1")?.container?.program.stderr)
      .toContain("the Secret of replica 1 has no");
    expect(await evict("quorate-2")).toBe(429);
    expect((await attempt(UPGRADE)).stderr).toContain("only 3 of 4 replicas are ready");
    await sh("kubectl create -f secret.yaml; kubectl delete pvc/data-quorate-1 pod/quorate-1");
    await expect.poll(() => node.pod("quorate-1")?.isReady, PATIENTLY).toBe(true);
    const renewed = await podOf("quorate-1");
    expect(existsSync(join(renewed.volumes.get("data") ?? "", "replica/data/upgrades.json"))).toBe(false);
    const { revision } = (await statusOf(node, await podOf("quorate-0"))) as { revision: string };
    await expect.poll(() => statusOf(node, renewed), PATIENTLY).toMatchObject({ state: "voting", revision });

    const backUp = documented("backup.enabled").replace("backup.enabled=true", "$& --wait --timeout 2m");
    await sh(`${ROLLOUT}\n${backUp}kubectl wait job/first-backup --for condition=complete --timeout 3m`);
    const backups = node.pods.at(-1)?.volumes.get("backups") ?? "";
    await sh(`cp ${backups}/*/*.qsnap backup.qsnap; mv prod old; helm uninstall quorate; kubectl delete secret --all`);
    await sh("kubectl wait pod -l app.kubernetes.io/component=replica --for delete --timeout 2m");
    expect(await sh("kubectl get pvc -o name")).toMatch(/data-quorate-3\n.*quorate-backup\n/);
    await sh("kubectl delete pvc --all");
    const before = node.pods.length;
    await sh(
      install
        .replace("kv init", "$& --from-snapshot backup.qsnap --cluster old/cluster.json")
        .replace(/ --from-file \S+upgrades.json/, "")
        .replace(/helm install.*quorate /, "$&--set fromSnapshot=true ")
        .replace(/kubectl rollout.*/, ""),
    );
    await expect.poll(() => node.pods.length).toBe(before + 4);
    for (const pod of node.pods.slice(before)) {
      await expect.poll(() => pod.container?.program.stdout).toContain("waiting for the snapshot");
      const giving = node.exec(pod, ["sh", "-c", documented("-c prepare").split("'")[1] ?? ""]);
      giving.program.input(readFileSync(join(folder, "backup.qsnap")));
      expect(await giving.ended()).toMatchObject({ code: 0 });
    }
    await sh(ROLLOUT);
    expect((await inside(`${kv} get count`).ended()).stdout).toContain(written.stdout);
    expect(node.faults).toEqual([]);
  },
);

test.skipIf(isSkipped)(
  "on Kubernetes, four parties start their replicas separately, and a fifth joins, rotates its keys and is removed",
  LONG,
  async () => {
    const { plane, node, userOf, podOf } = await kubernetes("IPv4");
    const names = ["alice", "bob", "carol", "dave"];
    const parties = names.map((name) => ({ name, ...userOf(name) }));
    const mail = temporaryFolder();
    for (const { name, sh } of parties) {
      await plane.addNamespace(name);
      await sh(`kv party init ${name} --host q.${name}.example --dir q; cp q/${name}.party.json ${mail}`);
    }
    const install = documented("q/charter.json");
    for (const { name, sh } of parties) {
      await sh(`kv party found --dir q --quota 1GiB ${mail}/*.party.json\n${install}`);
      if (name !== "alice") continue;
      const alone = await podOf("quorate-0", name);
      await expect.poll(() => alone.container?.program.stdout).toContain("ready replica=0");
      const passes = async (path: string) => (await fetch(`http://${alone.network.address}:7002${path}`)).ok;
      expect([await passes("/livez"), await passes("/readyz")]).toEqual([true, false]);
    }
    for (const { sh } of parties) await sh(ROLLOUT);

    const [alice] = parties as [(typeof parties)[number]];
    const kv = async (words: string): Promise<string> => {
      const ran = await alice.inside(`kv --cluster q/cluster.json ${words}`).ended();
      expect(ran.code, ran.stderr).toBe(0);
      return ran.stdout;
    };
    await kv("put alice/greeting hello");
    await alice.sh(documented('values --set image="$IMAGE"').replace("$IMAGE", "quorate:2"));
    expect(await kv("status")).toContain("reachable=4");

    // With enough administrators' keys in one place, changes need no proposals.
    mkdirSync(join(alice.folder, "keys"));
    for (const { name, sh } of parties) await sh(`cp q/admin.key ${alice.folder}/keys/${name}.key`);
    const signed = `--yes ${names.map((name) => `--admin-key keys/${name}.key`).join(" ")}`;
    const erin = userOf("erin");
    await plane.addNamespace("erin");
    await erin.sh(`kv party init erin --host q.erin.example --dir q --join --cluster ${alice.folder}/q/cluster.json`);
    await erin.sh(
      install.replace("charter.json", "join.json").replace(/--set replica="[^"]*"/, "--set-file join=q/join.json"),
    );
    await erin.sh(`cp q/join.json ${alice.folder}`);
    const joining = await podOf("quorate-0", "erin");
    await expect.poll(() => joining.container?.program.stdout).toContain("ready replica=4");
    await kv(`view add join.json --name erin ${signed}`);
    await erin.sh(ROLLOUT);

    const home = join(joining.volumes.get("data") ?? "", "replica");
    expect(await node.exec(joining, ["kv", "init", "--rotate-key"]).ended()).toMatchObject({ code: 0 });
    await alice.sh(`cp ${home}/rotate.json .`);
    await kv(`view rotate-key rotate.json ${signed}`);
    const keyFiles = (): string[] => readdirSync(home).filter((name) => name.startsWith("replica.key"));
    await expect.poll(keyFiles).toEqual(["replica.key", "replica.key.rotated"]);
    await erin.sh("kubectl delete pod quorate-0");
    await expect
      .poll(() => node.pod("quorate-0", "erin") !== joining && node.pod("quorate-0", "erin")?.isReady, PATIENTLY)
      .toBe(true);

    await kv(`view remove 4 ${signed}`);
    await expect.poll(() => node.pod("quorate-0", "erin")?.exit, PATIENTLY).toMatchObject({ code: 0 });
    await erin.sh("kubectl delete pod quorate-0");
    await expect.poll(() => node.pod("quorate-0", "erin")?.container?.program.stderr).toContain("REPLICA_RETIRED");
    expect(keyFiles()).not.toContain("replica.key");
    expect(node.faults).toEqual([]);
  },
);
