// Tier: external
/** A web page whose name points to this machine (DNS rebinding), in a real browser, and a `kv dev` cluster. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { ClusterFile } from "../../../protocol/membership/cluster.ts";
import { Browser, CHROMIUM_MISSING } from "../../support/chromium.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program } from "../../support/programs.ts";

test("a page with a foreign name cannot read the cluster file, the status or the metrics of kv dev", {
  timeout: 200_000,
}, async ({ skip }) => {
  skip(CHROMIUM_MISSING !== null, CHROMIUM_MISSING ?? "");
  const directory = join(temporaryFolder(), "dev");
  const basePort = String(await freeBasePort(4));
  const dev = new Program(compiled("cli/main"), ["dev", "--dir", directory, "--base-port", basePort]);
  onTestFinished(async () => void (await dev.kill("SIGTERM")));
  await dev.line((line) => line.includes("kv ui"), 60_000);
  const file = JSON.parse(readFileSync(join(directory, "cluster.json"), "utf8")) as ClusterFile;
  const browser = await Browser.start(temporaryFolder(), ["page.example", "localhost"]);
  onTestFinished(() => browser.close());

  /** After a rebinding, a page has the admin port's origin, as this one has from the start. */
  const readFrom = async (host: string): Promise<[number, string][]> => {
    await browser.open(`http://${host}:${file.members[0]?.adminPort}/livez?verbose`);
    await browser.shows(/livez passed/);
    expect(await browser.ask("location.hostname")).toBe(host);
    return await browser.ask(`Promise.all(["/cluster.json", "/status", "/metrics"].map(async (path) => {
      const response = await fetch(path, { headers: { host: "localhost" } });
      return [response.status, await response.text()];
    }))`);
  };
  const refused = [403, expect.stringMatching(/Host header .* use an IP address or localhost/)];
  const answered = [200, expect.stringContaining(file.clusterId)];
  const metrics = [200, expect.stringContaining("quorate_")];
  expect(await readFrom("page.example")).toEqual([refused, refused, refused]);
  for (const host of ["localhost", "127.0.0.1"]) expect(await readFrom(host)).toEqual([answered, answered, metrics]);
});
