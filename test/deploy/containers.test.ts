// Tier: deploy
/** The image, and the services of the compose file, as their user with a read-only root. */
import { execFileSync } from "node:child_process";
import { chmodSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { temporaryFolder } from "../support/cluster.ts";
import { lacks } from "../support/control-plane.ts";
import { builtImage, Container, type ContainerOptions, newVolume, ROOT } from "./image.ts";
import { newNetwork } from "./network.ts";

const image = builtImage();
const STOPPED = { code: 0, signal: null };
const SLOWLY = { interval: 500 };

function start(options: ContainerOptions): Container {
  const container = new Container(image, options);
  onTestFinished(async () => void (await container.stop(0)));
  return container;
}

test("the container image runs a replica configured by environment variables, is live without a quorum, and stops on SIGTERM", async () => {
  const mounts = image.volumes.map((place) => newVolume(image, place, temporaryFolder()));
  const network = newNetwork();
  const files = { QUORATE_CLUSTER: "c/cluster.json", QUORATE_KEY_FILE: "c/replica-1/replica.key" };
  const env = { ...files, QUORATE_REPLICA: "1", QUORATE_DATA_DIR: "c/replica-1/data", QUORATE_COLOR: "2" };
  const run = (...command: string[]) => start({ command, mounts, network, env }).ended();
  expect(await run("id", "-u")).toMatchObject({ stdout: "10001\n" });
  expect((await run("touch", "/tmp/x")).stderr).toContain("Read-only file system");
  expect(await run("kv", "init", "--dir", "c")).toMatchObject({ code: 0 });
  expect(await run(...image.healthCheck)).toMatchObject({ code: 1, stdout: expect.stringContaining("ECONNREFUSED") });

  const replica = start({ mounts, network, env });
  await replica.program.line((line) => line.startsWith("ready replica=1 "), 60_000);
  expect(await run(...image.healthCheck)).toMatchObject({ code: 0 });
  expect(await run(...image.healthCheck, "--ready")).toMatchObject({
    code: 1,
    stdout: expect.stringContaining("quorum"),
  });
  expect((await fetch(`http://${network.address}:7012/metrics`)).ok).toBe(false);
  expect(await replica.stop(30_000)).toEqual(STOPPED);
  expect(replica.program.stderr).toContain("QUORATE_COLOR");
  expect(replica.program.stderr).not.toContain("uWebSockets.js is not available");
  expect(await run("kv", "recover", "--replica", "1", "--yes", "--force")).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("\n  kv-server\n"),
  });
});

interface Service {
  readonly command?: string[] | null;
  readonly environment: Record<string, string>;
  readonly healthcheck: { readonly test: string[] };
  readonly volumes: { readonly target: string }[];
  readonly tmpfs: string[];
  readonly ports?: { readonly target: number }[];
}

test.skipIf(lacks("the compose file", "docker-compose"))(
  "the compose services create a cluster on the first start, keep its data on the second, and rotate backups",
  { timeout: 600_000 },
  async () => {
    const config = ["-f", "deploy/compose.yaml", "config", "--format", "json"];
    const { services } = JSON.parse(execFileSync("docker-compose", config, { cwd: ROOT, encoding: "utf8" }));
    const { cluster, ...others } = services as Record<string, Service> & { cluster: Service };
    const replicas = Object.values(others);
    const [volume, tmp] = [temporaryFolder(), temporaryFolder()];
    chmodSync(tmp, 0o1777);
    const up = async () => {
      const network = newNetwork();
      const within = (service: Service, command = service.command ?? undefined): Container => {
        const mounts = [
          ...service.volumes.map(({ target }) => newVolume(image, target, volume)),
          ...service.tmpfs.map((to) => ({ from: tmp, to })),
        ];
        return start({ command, mounts, network, env: service.environment });
      };
      const healthy = (service: Service) =>
        expect
          .poll(() => within(service, service.healthcheck.test.slice(1)).ended(), SLOWLY)
          .toMatchObject({ code: 0 });
      const holder = within(cluster);
      await healthy(cluster);
      const running = replicas.map((service) => within(service));
      for (const service of replicas) await healthy(service);
      expect(holder.program.ended, holder.program.stderr).toBe(false);
      // An engine forwards a published port to the address of the container. Without a WebSocket, any answer will do.
      for (const { target } of cluster.ports ?? []) await fetch(`http://${network.address}:${target}/`);
      const exec = (...command: string[]) => within(replicas[0] ?? cluster, command).ended();
      return { exec, down: () => Promise.all(running.map((container) => container.stop(30_000))) };
    };

    const first = await up();
    expect(await first.exec("kv", "put", "greeting", "hello")).toMatchObject({ code: 0 });
    expect(await first.down()).toEqual([STOPPED, STOPPED, STOPPED, STOPPED]);
    const second = await up();
    expect(await second.exec("kv", "get", "greeting")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("hello"),
    });
    expect(await second.exec("kv", "status")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("reachable=4"),
    });

    const backUp = () => second.exec("quorate-backup", "/tmp", "1");
    expect(await backUp()).toMatchObject({ code: 0, stderr: "" });
    await expect.poll(backUp).toMatchObject({ code: 0, stdout: expect.stringContaining("deleted") });
    const kept = (): string[] =>
      readdirSync(join(tmp), { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".qsnap"));
    const before = kept();
    await second.down();
    expect(await second.exec("env", "KV_TIMEOUT=2s", "quorate-backup", "/tmp", "1")).toMatchObject({ code: 3 });
    expect([before.length, kept()]).toEqual([1, before]);
  },
);
