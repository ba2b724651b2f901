// Tier: external
/** Released programs read an export with marks as they read one without (decision 107). */
import { expect, test } from "vitest";
import { TestCluster } from "../../support/cluster.ts";
import { run } from "../../support/programs.ts";
import { MISSING, RELEASE, RELEASES, releasedPrograms, SKIPPED } from "../../support/released-package.ts";

test.skipIf(MISSING)(`every released kv import and kv restore reads a marked export${SKIPPED}`, async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const client = await cluster.connect();
  const exported = async (...args: string[]) => (await cluster.kv(["export", ...args, "--timeout", "60s"])).stdout;
  for (const key of ["p/a", "p/b", "p/ü", "q"]) await client.put(key, `of ${key}`);
  const plain = await exported("--no-marks");
  const marked =
    (await exported("--prefix", "p/")) +
    (await exported("--prefix", "q")) +
    (await exported("--prefix", "none", "--no-marks"));
  const entriesIn = (text: string) =>
    text
      .trimEnd()
      .split("\n")
      .map((line) => ({ ...JSON.parse(line), version: undefined }));
  expect(marked.match(/"version"/g)).toHaveLength(3);
  expect(entriesIn(marked)).toEqual(entriesIn(plain));

  const old = (release: (typeof RELEASES)[number], ...args: string[]) =>
    run(releasedPrograms(release).kv, [...args, "--cluster", cluster.clusterPath, "--timeout", "60s"], {
      stdin: marked,
    });
  for (const release of RELEASES) {
    for (const prefix of ["p/", "q"]) await client.deletePrefix(prefix);
    expect(await old(release, "import", "-"), release).toMatchObject({ code: 0, stderr: "" });
    expect(await exported("--no-marks"), release).toBe(plain);
  }
  await client.delete("p/a");
  await client.put("p/new", "1");
  expect(await old(RELEASE.v0_4_0, "restore", "-", "--prefix", "p/", "--yes")).toMatchObject({ code: 0, stderr: "" });
  expect(await exported("--no-marks")).toBe(plain);
});
