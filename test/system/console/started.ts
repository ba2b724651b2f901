/** Starts `kv ui` in a browser. */
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { connect } from "../../../client/index.ts";
import type { BrowserPage } from "../../support/browser-page.ts";
import { Browser, CHROMIUM_MISSING } from "../../support/chromium.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { FIREFOX_MISSING, Firefox } from "../../support/firefox.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program } from "../../support/programs.ts";

export const BROWSERS = [
  { name: "Chromium", missing: CHROMIUM_MISSING, start: (): Promise<BrowserPage> => Browser.start() },
  { name: "Firefox", missing: FIREFOX_MISSING, start: (): Promise<BrowserPage> => Firefox.start() },
];

export const PHONE = [390, 800] as const;

async function serveUi(args: readonly string[], env = {}) {
  const ui = new Program(compiled("cli/main"), ["ui", "--no-open", ...args], { env });
  onTestFinished(async () => void (await ui.kill("SIGTERM")));
  const [url = ""] = /http:\S+/.exec(await ui.line((line) => line.includes("http://"), 60_000)) ?? [];
  return { ui, url };
}

async function startBrowser(): Promise<Browser> {
  const browser = await Browser.start();
  onTestFinished(() => browser.close());
  return browser;
}

export async function startUi(args: readonly string[], env = {}) {
  return { ...(await serveUi(args, env)), browser: await startBrowser() };
}

/** A `kv dev` cluster, its `kv ui`, and an SDK client. */
export async function startDev() {
  const directory = join(temporaryFolder(), "dev");
  const cluster = join(directory, "cluster.json");
  const basePort = String(await freeBasePort(4));
  const dev = new Program(compiled("cli/main"), ["dev", "--dir", directory, "--base-port", basePort]);
  onTestFinished(async () => void (await dev.kill("SIGTERM")));
  await dev.line((line) => line.includes("kv ui"), 60_000);
  const { ui, url } = await serveUi(["--cluster", cluster]);
  const kv = await connect({ cluster, timeoutMs: 20_000 });
  onTestFinished(() => kv.close());
  const change = (replica: number, condition: string) =>
    fetch(new URL(`/api/replicas/${replica}`, url), {
      method: "POST",
      headers: { Authorization: `Bearer ${new URL(url).hash.slice(1)}` },
      body: JSON.stringify({ condition }),
    });
  return { change, dev, directory, kv, ui, url };
}

export async function startConsole() {
  const started = await startDev();
  const browser = await startBrowser();
  await browser.open(started.url);
  return { ...started, browser };
}

/** The visible controls that reach beyond the width of the window, and the page itself if it scrolls sideways. */
export function cutOffActions(browser: BrowserPage): Promise<string[]> {
  return browser.ask(`(() => {
    const { clientWidth, scrollWidth } = document.documentElement;
    const controls = [...document.querySelectorAll("a, button, input, textarea, summary")];
    const cut = controls.filter((each) => each.checkVisibility() && each.getBoundingClientRect().right > clientWidth);
    return [...cut.map((each) => each.id || each.innerText), ...(scrollWidth > clientWidth ? ["the page"] : [])];
  })()`);
}

export function addressOf(key: string, type = "key"): string {
  return `#${type}/${Buffer.from(key).toString("base64url")}`;
}
