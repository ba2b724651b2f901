/**
 * Emulates the node for a real control plane: runs its pods in the image, with their volumes, variables and probes, and
 * reports their status. It also emulates DNS and the load balancers from the Services. It restarts no container. Like
 * OpenShift, it assigns the ids that a pod omits, and it binds a claim only when a pod uses it.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { onTestFinished } from "vitest";
import { hostPort } from "../../protocol/config/host-name.ts";
import { temporaryFolder } from "../support/cluster.ts";
import type { ControlPlane } from "../support/control-plane.ts";
import type { Exit } from "../support/programs.ts";
import { builtImage, Container, type ContainerOptions, type Mount } from "./image.ts";
import { type Family, type Network, newNetwork } from "./network.ts";

type Labels = Readonly<Record<string, string>>;

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly successThreshold: number;
  readonly failureThreshold: number;
}

interface ContainerSpec {
  readonly command: string[];
  readonly env?: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
  readonly volumeMounts: { name: string; mountPath: string; readOnly?: boolean }[];
  readonly ports?: { name: string; containerPort: number }[];
  readonly startupProbe?: Probe;
  readonly livenessProbe?: Probe;
  readonly readinessProbe?: Probe;
}

interface Volume {
  readonly name: string;
  readonly secret?: { secretName: string; defaultMode: number; optional?: boolean };
  readonly persistentVolumeClaim?: { claimName: string };
}

interface PodObject {
  readonly metadata: { name: string; namespace: string; uid: string; labels: Labels; deletionTimestamp?: string };
  readonly spec: {
    readonly hostname?: string;
    readonly subdomain?: string;
    readonly restartPolicy: string;
    readonly terminationGracePeriodSeconds: number;
    readonly securityContext: { runAsUser?: number; runAsGroup?: number; fsGroup?: number };
    readonly volumes: Volume[];
    readonly initContainers?: ContainerSpec[];
    readonly containers: [ContainerSpec];
  };
}

interface ServiceObject {
  readonly metadata: { name: string; namespace: string };
  readonly spec: {
    readonly type: string;
    readonly selector?: Labels;
    readonly publishNotReadyAddresses?: boolean;
    readonly ports: { port: number; targetPort: string }[];
  };
}

export interface Pod {
  object: PodObject;
  readonly network: Network;
  readonly volumes: Map<string, string>;
  /** The running container, or the last one that ran. */
  container?: Container;
  isReady: boolean;
  isDeleted: boolean;
  exit?: Exit;
}

const ASSIGNED_ID = 1_000_680_000;

const portOf = ({ object }: Pod, name: string): number =>
  object.spec.containers[0].ports?.find((port) => port.name === name)?.containerPort ?? 0;

export class Kubelet {
  /** Also the deleted ones, oldest first. */
  readonly pods: Pod[] = [];
  /** "stop NAME" and "ready NAME", in their order. */
  readonly events: string[] = [];
  /** Failed probes that would have restarted a container, and errors of this class. */
  readonly faults: string[] = [];
  readonly #plane: ControlPlane;
  readonly #family: Family;
  readonly #folder = temporaryFolder();
  readonly #hosts = join(this.#folder, "hosts");
  readonly #image = builtImage();
  /** By the namespace of its Service. */
  readonly #balancers = new Map<string, { address: string; servers: Server[] }>();
  #services: ServiceObject[] = [];
  #names = "";
  #isOver = false;

  constructor(plane: ControlPlane, family: Family) {
    this.#family = family;
    this.#plane = plane;
    const watching = this.#watch().catch((error) => this.faults.push(String(error)));
    onTestFinished(async () => {
      this.#isOver = true;
      await watching;
      for (const { servers } of this.#balancers.values()) for (const server of servers) server.close();
      await Promise.all(this.pods.map(({ container }) => container?.stop(0)));
    });
  }

  pod(name: string, namespace = "default"): Pod | undefined {
    return this.pods.findLast(({ object: { metadata } }) => metadata.name === name && metadata.namespace === namespace);
  }

  /** Like kubectl exec; in the first container of a pod that has not started its replica yet. */
  exec(pod: Pod, command: readonly string[]): Container {
    return new Container(this.#image, { ...this.#options(pod, pod.object.spec.containers[0]), command });
  }

  /** As root, in the pod network, with this folder as its working directory. */
  client(folder: string, command: readonly string[]): Container {
    const mounts = [
      { from: folder, to: this.#image.workdir },
      { from: this.#hosts, to: "/etc/hosts" },
    ];
    return new Container(this.#image, { command, mounts, user: "0:0" });
  }

  async #watch(): Promise<void> {
    while (!this.#isOver) {
      this.#services = await this.#list<ServiceObject>("services");
      for (const object of await this.#list<PodObject>("pods")) {
        const known = this.pods.find((pod) => pod.object.metadata.uid === object.metadata.uid);
        const pod = known ?? {
          object,
          network: newNetwork(this.#family),
          volumes: new Map(),
          isReady: false,
          isDeleted: false,
        };
        if (!known) this.pods.push(pod);
        const work = !known ? this.#run(pod) : object.metadata.deletionTimestamp ? this.#delete(pod) : null;
        work?.catch((error) => this.faults.push(String(error)));
      }
      this.#publish();
      await pause(400);
    }
  }

  async #list<T>(kind: string): Promise<T[]> {
    const { status, body } = await this.#plane.ask<{ items: T[] }>("GET", `/api/v1/${kind}`);
    if (status !== 200) throw new Error(`${kind}: ${JSON.stringify(body)}`);
    return body.items;
  }

  #behind({ metadata, spec }: ServiceObject): Pod[] {
    const wanted = Object.entries(spec.selector ?? { none: "" });
    return this.pods
      .filter((pod) => !pod.exit && (pod.isReady || spec.publishNotReadyAddresses))
      .filter(({ object }) => object.metadata.namespace === metadata.namespace)
      .filter(({ object }) => wanted.every(([label, value]) => object.metadata.labels[label] === value));
  }

  /** A load balancer gets the name q.NAMESPACE.example. */
  #publish(): void {
    const lines = this.#services.flatMap((service) => {
      const { name, namespace } = service.metadata;
      if (service.spec.type === "LoadBalancer") return [`${this.#balancer(service)} q.${namespace}.example`];
      const named = this.#behind(service).filter(({ object }) => object.spec.subdomain === name);
      return named.map(({ network, object }) => `${network.address} ${object.spec.hostname}.${name}.${namespace}.svc`);
    });
    const names = `127.0.0.1 localhost\n${lines.join("\n")}\n`;
    if (names !== this.#names) writeFileSync(this.#hosts, names);
    this.#names = names;
  }

  #balancer(service: ServiceObject): string {
    const known = this.#balancers.get(service.metadata.namespace);
    if (known) return known.address;
    const address = `10.9.1.${this.#balancers.size + 1}`;
    execFileSync("ip", ["address", "replace", `${address}/16`, "dev", "pods"]);
    const servers = service.spec.ports.map(({ port, targetPort }) =>
      createServer((caller) => {
        const [pod] = this.#behind(service);
        if (!pod) return void caller.destroy();
        const inner = connect(portOf(pod, targetPort), pod.network.address).on("error", () => caller.destroy());
        caller
          .on("error", () => inner.destroy())
          .pipe(inner)
          .pipe(caller);
      }).listen(port, address),
    );
    this.#balancers.set(service.metadata.namespace, { address, servers });
    return address;
  }

  #ask<T>(pod: Pod, method: string, path: string, body?: object) {
    return this.#plane.ask<T>(method, `/api/v1/namespaces/${pod.object.metadata.namespace}/${path}`, body);
  }

  async #report(pod: Pod, phase: string, isReady: boolean): Promise<void> {
    const { name, uid } = pod.object.metadata;
    if (isReady && !pod.isReady) this.events.push(`ready ${name}`);
    pod.isReady = isReady;
    const conditions = [{ type: "Ready", status: isReady ? "True" : "False", lastTransitionTime: new Date() }];
    await this.#ask(pod, "PATCH", `pods/${name}/status`, { metadata: { uid }, status: { phase, conditions } });
  }

  async #delete(pod: Pod): Promise<void> {
    if (pod.isDeleted) return;
    pod.isDeleted = true;
    const { metadata, spec } = pod.object;
    this.events.push(`stop ${metadata.name}`);
    await pod.container?.stop(spec.terminationGracePeriodSeconds * 1_000);
    await this.#ask(pod, "DELETE", `pods/${metadata.name}`, {
      gracePeriodSeconds: 0,
      preconditions: { uid: metadata.uid },
    });
  }

  /**
   * Files belong to root and the fsGroup. A claim's files are opened to that group at each mount, as some drivers do.
   */
  async #mount(pod: Pod, { name, secret, persistentVolumeClaim: claim }: Volume): Promise<void> {
    const { fsGroup = ASSIGNED_ID } = pod.object.spec.securityContext;
    const claimed = claim && (await this.#ask<PodObject>(pod, "GET", `persistentvolumeclaims/${claim.claimName}`));
    if (claim)
      await this.#ask(pod, "PATCH", `persistentvolumeclaims/${claim.claimName}/status`, { status: { phase: "Bound" } });
    const folder = claimed ? join(this.#folder, claimed.body.metadata.uid) : mkdtempSync(join(this.#folder, "volume-"));
    mkdirSync(folder, { recursive: true });
    if (secret) {
      const { status, body } = await this.#ask<{ data?: Labels }>(pod, "GET", `secrets/${secret.secretName}`);
      if (status !== 200 && !secret.optional) throw new Error(`there is no Secret ${secret.secretName}`);
      for (const [file, data] of Object.entries(body.data ?? {})) {
        writeFileSync(join(folder, file), Buffer.from(data, "base64"), { mode: secret.defaultMode });
      }
    }
    const opening = `chgrp -R ${fsGroup} . && chmod -R g+r${secret ? "" : "w"}X . && find . -type d -exec chmod g+s {} +`;
    execFileSync("sh", ["-c", opening], { cwd: folder });
    pod.volumes.set(name, folder);
  }

  #options(pod: Pod, { command, env = [], volumeMounts }: ContainerSpec): ContainerOptions {
    const { metadata, spec } = pod.object;
    const { runAsUser = ASSIGNED_ID, runAsGroup = 0, fsGroup = ASSIGNED_ID } = spec.securityContext;
    const labelOf = (path = ""): string | undefined => metadata.labels[path.split("'")[1] ?? ""];
    const mounts = volumeMounts.map(
      ({ name, mountPath, readOnly = false }): Mount => ({
        from: pod.volumes.get(name) ?? "",
        to: mountPath,
        readOnly,
      }),
    );
    return {
      command,
      env: Object.fromEntries(
        env.map(({ name, value, valueFrom }) => [name, value ?? labelOf(valueFrom?.fieldRef.fieldPath)]),
      ),
      mounts: [...mounts, { from: this.#hosts, to: "/etc/hosts", readOnly: true }],
      user: `${runAsUser}:${runAsGroup}:${fsGroup}`,
      network: pod.network,
    };
  }

  async #run(pod: Pod): Promise<void> {
    const { metadata, spec } = pod.object;
    // Only a pod on a node is given time to stop.
    await this.#ask(pod, "POST", `pods/${metadata.name}/binding`, {
      metadata: { name: metadata.name },
      target: { name: "node" },
    });
    for (const volume of spec.volumes) await this.#mount(pod, volume);
    let exit: Exit = { code: 0, signal: null };
    for (const container of [...(spec.initContainers ?? []), ...spec.containers]) {
      if (exit.code !== 0 || pod.isDeleted || this.#isOver) break;
      pod.container = new Container(this.#image, this.#options(pod, container));
      if (container.startupProbe) this.#probe(pod, container).catch((error) => this.faults.push(String(error)));
      exit = await pod.container.program.exited;
    }
    pod.exit = exit;
    const last = exit.code === 0 ? "Succeeded" : "Failed";
    if (!pod.isDeleted && !this.#isOver)
      await this.#report(pod, spec.restartPolicy === "Never" ? last : "Running", false);
  }

  async #probe(pod: Pod, { startupProbe, livenessProbe, readinessProbe }: ContainerSpec): Promise<void> {
    await this.#report(pod, "Running", false);
    for await (const passes of this.#verdicts(pod, startupProbe)) {
      if (passes) break;
      this.faults.push(`${pod.object.metadata.name} does not start`);
    }
    const liveness = async (): Promise<void> => {
      for await (const passes of this.#verdicts(pod, livenessProbe)) {
        if (!passes) this.faults.push(`${pod.object.metadata.name} is not alive`);
      }
    };
    void liveness();
    for await (const passes of this.#verdicts(pod, readinessProbe)) {
      if (passes !== pod.isReady) await this.#report(pod, "Running", passes);
    }
  }

  /** Each result that has reached its threshold. */
  async *#verdicts(pod: Pod, probe: Probe | undefined): AsyncGenerator<boolean> {
    const runs = (): boolean => !pod.exit && !pod.isDeleted && !this.#isOver;
    let [last, times] = [false, 0];
    while (probe && runs()) {
      const url = `http://${hostPort(pod.network.address, portOf(pod, probe.httpGet.port))}${probe.httpGet.path}`;
      const asked = fetch(url, { method: "HEAD", signal: AbortSignal.timeout(probe.timeoutSeconds * 1_000) });
      const passes = await asked.then(
        ({ ok }) => ok,
        () => false,
      );
      [last, times] = [passes, passes === last ? times + 1 : 1];
      if (runs() && times >= (passes ? probe.successThreshold : probe.failureThreshold)) yield passes;
      await pause(probe.periodSeconds * 1_000);
    }
  }
}
