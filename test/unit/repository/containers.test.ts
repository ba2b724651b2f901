/** What CI can check of the container files without an engine. `npm run test:deploy` runs them. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");
const containerfile = read("deploy/Containerfile");

test("the Containerfile copies every source folder", () => {
  const { include } = JSON.parse(read("tsconfig.json")) as { include: string[] };
  const sources = include.filter((name) => !["examples", "test", "vitest.config.ts"].includes(name));
  const copied = [...containerfile.matchAll(/^COPY (\w+) \1$/gm)].map(([, name]) => name);
  expect(copied.sort()).toEqual(sources.sort());
});

test("the container image listens on IPv4 and IPv6, and its working directory is writable by group 0", () => {
  expect(containerfile).toMatch(/^ENV .*QUORATE_LISTEN_HOST=::$/m);
  expect(containerfile).toMatch(/install -d -m 0770 .*-g 0 \/var\/lib\/quorate$/m);
});

test.each(["deploy/compose.yaml", "docs/operating/containers.md"])(
  "the restart policies in %s survive a reboot",
  (path) => {
    const policies = [...read(path).matchAll(/(?:--restart|^ +restart:) ([\w-]+)/gm)].map(([, policy]) => policy);
    expect(policies).not.toEqual([]);
    for (const policy of policies) expect(["always", "unless-stopped"]).toContain(policy);
  },
);

test("a compose service that borrows the network of another ends with it", () => {
  const { services } = parse(read("deploy/compose.yaml"), { merge: true });
  const borrowers = Object.values<Record<string, unknown>>(services).filter((service) => service.network_mode);
  expect(borrowers).toHaveLength(4);
  for (const service of borrowers) expect(service.pid).toBe(service.network_mode);
});

test("the documented read-only container has a volume for temporary files", () => {
  const page = read("docs/operating/containers.md").replaceAll("\\\n", "");
  expect(page).toMatch(/^docker run .*--read-only .*-v [\w-]+:\/tmp /m);
});

test.each(["deploy/Containerfile", "docs/operating/containers.md"])(
  "the Podman command in %s keeps the health check",
  (path) => expect(read(path)).toContain("podman build --format docker "),
);
