// Tier: external
/** Validates the files in deploy/ with their own tools and a real API server. `npm run test:deploy` runs them. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { writeCluster } from "../../../cli/local/write-cluster.ts";
import { writeMember } from "../../../cli/local/write-member.ts";
import { unknownVariables } from "../../../protocol/config/setting-variables.ts";
import { SETTINGS } from "../../../server/config.ts";
import { ControlPlane, lacks } from "../../support/control-plane.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const CHART = "deploy/helm/quorate";
const folder = mkdtempSync(join(tmpdir(), "quorate-deploy-"));
const BASE = ["--set", "image=quorate:1,firstStartUntil=2020-01-01T00:00:00Z"];
const WHOLE = [...BASE, "--set-file", `cluster=${folder}/pods/cluster.json`];
const ELSEWHERE = [...BASE, "--set-file", `cluster=${folder}/hosts/cluster.json`];
const EVERYTHING = [
  "--set=backup.enabled=true,monitoring.tokenSecret=t,monitoring.serviceMonitor.enabled=true,tlsSecret=tls",
  '--set-json={"env":{"QUORATE_DISK_RESERVE_BYTES":1000000000},"nodeSelector":{"a":"b"},"storage":{"className":"c"}}',
];
const MODES = {
  whole: WHOLE,
  "whole with everything": [...WHOLE, ...EVERYTHING],
  party: [...ELSEWHERE, "--set=replica=0"],
  "party with everything": [...ELSEWHERE, "--set=replica=2", ...EVERYTHING],
  "with assigned ids": [...WHOLE, ...EVERYTHING, "--set=platformAssignsIds=true"],
  "with forwarded node ports": [
    ...ELSEWHERE,
    "--set=replica=0,service.type=NodePort,service.nodePorts.client=30010,service.nodePorts.peer=30011",
  ],
  joining: [...ELSEWHERE, "--set-file", `join=${folder}/joins/join.json`, "--set=service.type=NodePort"],
};

const tool = (name: string, ...args: string[]) => spawnSync(name, args, { cwd: ROOT, encoding: "utf8" });

interface Rendered {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly unhealthyPodEvictionPolicy?: string;
    readonly ports?: readonly { readonly port: number }[];
    readonly template?: {
      spec: {
        containers: { env: { name: string; value?: string }[] }[];
        volumes: { persistentVolumeClaim?: { claimName: string } }[];
      };
    };
  };
}

function rendered(values: readonly string[]): Rendered[] {
  const { status, stdout, stderr } = tool("helm", "template", "quorate", CHART, ...values);
  expect(status, stderr).toBe(0);
  return parseAllDocuments(stdout).map((document) => document.toJS());
}

beforeAll(async () => {
  const common = { replicas: 4, basePort: 7_000, clients: "listed", signedRequests: false } as const;
  const hosts = [0, 1, 2, 3].map((id) => `quorate-${id}.quorate.default.svc`);
  await writeCluster({ directory: join(folder, "pods"), hosts, samePorts: true, ...common });
  // The name that helm lint gives a release.
  const linted = hosts.map((host) => host.replaceAll("quorate", "test-release"));
  await writeCluster({ directory: join(folder, "linted"), hosts: linted, samePorts: true, ...common });
  const clusterFile = await writeCluster({ directory: join(folder, "hosts"), hosts: ["q.example"], ...common });
  const address = { host: "r.example", clientPort: 30_000, peerPort: 30_001, adminPort: 30_002 };
  await writeMember({ directory: join(folder, "joins"), clusterFile, id: 4, address });
  const text = readFileSync(join(folder, "pods/cluster.json"), "utf8");
  writeFileSync(join(folder, "cut.json"), text.slice(0, 500));
  writeFileSync(join(folder, "windows.json"), `\ufeff${text.replaceAll("\n", "\r\n")}`);
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe.skipIf(lacks("the chart", "helm"))("the Helm chart", () => {
  test("passes helm lint for a whole cluster and for a single party's replica", () => {
    const whole = [...BASE, "--set-file", `cluster=${folder}/linted/cluster.json`, ...EVERYTHING];
    for (const values of [whole, MODES["party with everything"]]) {
      expect(tool("helm", "lint", "--strict", CHART, ...values)).toMatchObject({ status: 0, stderr: "" });
    }
  });

  test("exposes only a party's client and peer ports, and sets only known environment variables", () => {
    const objects = rendered(MODES["party with everything"]);
    const open = objects.find(({ metadata }) => metadata.name === "quorate-public");
    expect(open?.spec.ports?.map(({ port }) => port)).toEqual([7_020, 7_021]);
    const variables = objects.find(({ kind }) => kind === "StatefulSet")?.spec.template?.spec.containers[0]?.env ?? [];
    const env = Object.fromEntries(variables.map(({ name, value }) => [name, value]));
    expect(env).toMatchObject({
      QUORATE_REPLICA: "2",
      QUORATE_DISK_RESERVE_BYTES: "1000000000",
      QUORATE_LISTEN_HOST: "::",
    });
    expect(unknownVariables(env, SETTINGS)).toEqual([]);
  });

  test("mounts the backup volume claim at install time with a Job, and renames the Job when its spec changes", () => {
    const ofKind = (wanted: string, ...values: string[]) =>
      rendered([...WHOLE, "--set=backup.enabled=true", ...values]).filter(({ kind }) => kind === wanted);
    const [job] = ofKind("Job");
    const mounted = job?.spec.template?.spec.volumes.map((volume) => volume.persistentVolumeClaim?.claimName);
    expect(mounted).toEqual(ofKind("PersistentVolumeClaim").map(({ metadata }) => metadata.name));
    // Helm runs a hook only after it has waited.
    expect(JSON.stringify(job)).not.toContain("helm.sh/hook");
    expect(ofKind("Job", "--set=backup.keep=3")).toEqual([job]);
    expect(ofKind("Job", "--set=image=quorate:2")[0]?.metadata.name).not.toBe(job?.metadata.name);
    expect(ofKind("Job", "--set=backup.existingClaim=mine")).toEqual([]);
  });

  test("sets no user or group id if the platform assigns them", () => {
    const ids = /"(runAsUser|runAsGroup|fsGroup)"/;
    expect(JSON.stringify(rendered(WHOLE))).toMatch(ids);
    expect(JSON.stringify(rendered([...MODES["with assigned ids"], "--set=securityContext.runAsUser=5"]))).not.toMatch(
      ids,
    );
  });

  test("sets a disruption budget of 0 if the cluster tolerates no faults", () => {
    const cluster = JSON.parse(readFileSync(join(folder, "pods/cluster.json"), "utf8"));
    writeFileSync(join(folder, "f0.json"), JSON.stringify({ ...cluster, f: 0 }));
    const objects = rendered([...BASE, "--set-file", `cluster=${folder}/f0.json`]);
    expect(objects.find(({ kind }) => kind === "PodDisruptionBudget")?.spec).toMatchObject({ maxUnavailable: 0 });
  });

  test.for([
    ["a party's only pod", MODES.party, "AlwaysAllow"],
    ["a party's only pod with a budget of 0", [...MODES.party, "--set=disruptionBudget.maxUnavailable=0"], undefined],
    ["a whole cluster", WHOLE, undefined],
  ] as const)(
    "lets a drain always evict an unready pod only if it could evict a ready one: %s",
    ([, values, policy]) => {
      const budget = rendered(values).find(({ kind }) => kind === "PodDisruptionBudget");
      expect(budget?.spec.unhealthyPodEvictionPolicy).toBe(policy);
    },
  );

  test("accepts a cluster.json with a byte order mark and CRLF line endings", () => {
    expect(rendered([...BASE, "--set-file", `cluster=${folder}/windows.json`])).toEqual(rendered(WHOLE));
  });

  test.each([
    [
      "a truncated cluster.json",
      /cluster must be the whole text/,
      [...BASE, "--set-file", `cluster=${folder}/cut.json`],
    ],
    [
      "a cluster.json whose hosts are not the pods' names",
      /kv init --replicas 4 --same-ports --host quorate-0\.quorate\.default\.svc,/,
      ELSEWHERE,
    ],
    [
      "a replica id that is not in cluster.json",
      /replica: 4 is not in cluster\.json/,
      [...ELSEWHERE, "--set=replica=4"],
    ],
    ["an empty image name", /image must name/, [...WHOLE, "--set=image="]],
    [
      "an empty first-start deadline (firstStartUntil)",
      /firstStartUntil must be set/,
      [...WHOLE, "--set=firstStartUntil="],
    ],
    [
      "a first-start deadline (firstStartUntil) more than a day ahead",
      /more than a day ahead/,
      [...WHOLE, "--set=firstStartUntil=2999-01-01T00:00:00Z"],
    ],
    ["a disruption budget above f", /tolerates only f=1/, [...WHOLE, "--set=disruptionBudget.maxUnavailable=2"]],
    [
      "a ServiceMonitor without a token Secret",
      /needs monitoring\.tokenSecret/,
      [...WHOLE, "--set=monitoring.serviceMonitor.enabled=true"],
    ],
    ["an unknown setting (replicas)", /replicas/, [...WHOLE, "--set=replicas=7"]],
  ])("rejects %s, and says why", (_, why, values) => {
    const refused = tool("helm", "template", "quorate", CHART, ...values);
    expect(refused).toMatchObject({ status: 1, stderr: expect.stringMatching(why) });
  });

  test.skipIf(lacks("the validation of the chart", "kube-apiserver", "etcd"))(
    "renders objects that a Kubernetes API server accepts under the restricted pod security standard",
    async () => {
      const plane = await ControlPlane.start();
      const validate = (object: Rendered) => {
        const group = object.apiVersion === "v1" ? "/api/v1" : `/apis/${object.apiVersion}`;
        const path = `${group}/namespaces/default/${object.kind.toLowerCase()}s?dryRun=All&fieldValidation=Strict`;
        return plane.ask("POST", path, object);
      };
      const objects = Object.values(MODES).flatMap(rendered);
      expect(new Set(objects.map(({ kind }) => kind)).size).toBe(7);
      for (const object of objects) {
        const { status, warning, body } = await validate(object);
        expect({ status, warning }, JSON.stringify(body)).toEqual({ status: 201, warning: undefined });
      }
      const asRoot = rendered([...WHOLE, "--set=podSecurityContext.runAsUser=0"]);
      expect((await Promise.all(asRoot.map(validate))).map(({ warning }) => warning).join()).toContain("restricted");
    },
  );

  test.skipIf(lacks("the validation of the chart", "kube-apiserver", "etcd"))(
    "refuses to upgrade while replicas are down, and names an override that counts once",
    async () => {
      const { kubeconfig } = await ControlPlane.start();
      const helm = (verb: string, ...args: string[]) =>
        tool("helm", verb, "quorate", CHART, "--kubeconfig", kubeconfig, ...args);
      const upgrade = (...args: string[]) => helm("upgrade", "--reset-then-reuse-values", ...args);
      expect(helm("install", ...WHOLE)).toMatchObject({ status: 0 });
      expect(upgrade().stderr).toContain("--set upgradeWhileDown=2");
      expect(upgrade("--set=upgradeWhileDown=2")).toMatchObject({ status: 0 });
      expect(upgrade().stderr).toContain("--set upgradeWhileDown=3");
      expect(upgrade("--set=upgradeWhileDown=true")).toMatchObject({
        status: 0,
        stdout: expect.stringContaining("Warning"),
      });
    },
  );
});

test("the Helm chart has the same version as the npm package", () => {
  const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  expect(parse(readFileSync(join(ROOT, CHART, "Chart.yaml"), "utf8"))).toMatchObject({ version, appVersion: version });
});

test.skipIf(lacks("the compose file", "docker-compose"))("docker-compose accepts deploy/compose.yaml", () => {
  const { status, stdout, stderr } = tool("docker-compose", "-f", "deploy/compose.yaml", "config", "--services");
  expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
  expect(stdout.trim().split("\n").sort()).toEqual(["cluster", "replica-0", "replica-1", "replica-2", "replica-3"]);
});

test.skipIf(lacks("the check of the units", "systemd-analyze"))(
  "systemd-analyze verify accepts the service and backup units",
  () => {
    const units = ["service", "timer"].map((type) => `deploy/systemd/quorate-backup.${type}`);
    const { status, stderr } = tool("systemd-analyze", "verify", "docs/quorate.service", ...units);
    // It also reports on the units of this machine.
    const ours = stderr.split("\n").filter((line) => line.includes("quorate"));
    expect({ status, ours }).toEqual({ status: 0, ours: [] });
  },
);
