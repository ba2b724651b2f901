/** What CI can check of the container files without an engine. `npm run test:deploy` runs them. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";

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
