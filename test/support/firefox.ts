/** Drives one page in a headless Firefox, over WebDriver BiDi. The browser ends with the test file's process. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BrowserPage, openSocket } from "./browser-page.ts";
import { temporaryFolder } from "./cluster.ts";
import { eventually } from "./eventually.ts";
import { Program } from "./programs.ts";

const FIREFOX = "/usr/bin/firefox-esr";
/** Why tests in Firefox are skipped here, or null. */
export const FIREFOX_MISSING = existsSync(FIREFOX) ? null : "Debian's firefox-esr is not installed";

/** The browser resolves no name and uses no proxy, so that it contacts only 127.0.0.1. */
const PREFERENCES = { "network.dns.disabled": true, "network.proxy.type": 0, "network.trr.mode": 5 };
/** WebDriver's codes for keys. */
const KEYS = { Enter: "\ue006" } as const;

export class Firefox extends BrowserPage {
  #context = "";

  static async start(): Promise<Firefox> {
    const profile = temporaryFolder();
    const lines = Object.entries(PREFERENCES).map(([name, value]) => `user_pref("${name}", ${value});\n`);
    writeFileSync(join(profile, "user.js"), lines.join(""));
    const args = ["--headless", "--no-remote", "--remote-debugging-port=0", "--profile", profile, "about:blank"];
    const program = new Program(FIREFOX, args, { env: { HOME: profile } });
    const address = await eventually(() => /listening on (ws:\S+)\n/.exec(program.stderr)?.[1] ?? null, {
      what: () => `the browser:\n${program.stderr}`,
    });
    const browser = new Firefox(program, await openSocket(`${address}/session`));
    await browser.call("session.new", { capabilities: {} });
    await browser.call("session.subscribe", { events: ["log.entryAdded"] });
    browser.#context = String((await browser.call("browsingContext.create", { type: "tab" })).context);
    return browser;
  }

  protected override notice(method: string, params: object): void {
    if (method === "log.entryAdded") this.complaints.push(JSON.stringify(params));
  }

  override async open(url: string): Promise<void> {
    await this.call("browsingContext.navigate", { context: this.#context, url, wait: "complete" });
  }

  override async ask<T>(expression: string): Promise<T> {
    const answer = await this.call("script.evaluate", {
      expression: `(async () => JSON.stringify({ value: await (${expression}) }))()`,
      target: { context: this.#context },
      awaitPromise: true,
    });
    if (answer.type !== "success") throw new Error(`${expression}: ${JSON.stringify(answer.exceptionDetails)}`);
    return JSON.parse((answer.result as { value: string }).value).value;
  }

  override async reload(): Promise<void> {
    await this.call("browsingContext.reload", { context: this.#context, wait: "complete" });
  }

  override async resize(width: number, height: number): Promise<void> {
    await this.call("browsingContext.setViewport", { context: this.#context, viewport: { width, height } });
  }

  override async hit(key: "Enter"): Promise<void> {
    const actions = ["keyDown", "keyUp"].map((type) => ({ type, value: KEYS[key] }));
    await this.call("input.performActions", {
      context: this.#context,
      actions: [{ type: "key", id: "keys", actions }],
    });
  }

  override async picture(): Promise<Buffer> {
    const { data } = await this.call("browsingContext.captureScreenshot", { context: this.#context });
    return Buffer.from(data as string, "base64");
  }
}
