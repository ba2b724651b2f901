/** Starts `kv ui` in a browser. */
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { connect } from "../../../client/index.ts";
import { Browser } from "../../support/chromium.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program } from "../../support/programs.ts";

export async function startUi(args: readonly string[], env = {}) {
  const ui = new Program(compiled("cli/main"), ["ui", "--no-open", ...args], { env });
  onTestFinished(async () => void (await ui.kill("SIGTERM")));
  const [url = ""] = /http:\S+/.exec(await ui.line((line) => line.includes("http://"), 60_000)) ?? [];
  const browser = await Browser.start();
  onTestFinished(() => browser.close());
  return { browser, ui, url };
}

/** With a `kv dev` cluster, and an SDK client. */
export async function startConsole() {
  const directory = join(temporaryFolder(), "dev");
  const cluster = join(directory, "cluster.json");
  const basePort = String(await freeBasePort(4));
  const dev = new Program(compiled("cli/main"), ["dev", "--dir", directory, "--base-port", basePort]);
  onTestFinished(async () => void (await dev.kill("SIGTERM")));
  await dev.line((line) => line.includes("kv ui"), 60_000);
  const { browser, ui, url } = await startUi(["--cluster", cluster]);
  const kv = await connect({ cluster, timeoutMs: 20_000 });
  onTestFinished(() => kv.close());
  await browser.open(url);
  const change = (replica: number, condition: string) =>
    fetch(new URL(`/api/replicas/${replica}`, url), {
      method: "POST",
      headers: { Authorization: `Bearer ${new URL(url).hash.slice(1)}` },
      body: JSON.stringify({ condition }),
    });
  return { browser, change, dev, directory, kv, ui, url };
}

export function addressOf(key: string, type = "key"): string {
  return `#${type}/${Buffer.from(key).toString("base64url")}`;
}
