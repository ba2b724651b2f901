/**
 * Drives one page in a headless Chromium, over the protocol of its developer tools. The browser ends with the test
 * file's process.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { BrowserPage, openSocket } from "./browser-page.ts";
import { temporaryFolder } from "./cluster.ts";
import { eventually } from "./eventually.ts";
import { Program } from "./programs.ts";

export const CHROMIUM = "/usr/bin/chromium";
/** Why tests in a browser are skipped here, or null. */
export const CHROMIUM_MISSING = existsSync(CHROMIUM) ? null : "Debian's chromium is not installed";

const FLAGS = [
  "--headless",
  "--no-sandbox",
  "--disable-gpu",
  "--disable-dev-shm-usage",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--remote-debugging-port=0",
];

export class Browser extends BrowserPage {
  #loads = 0;

  /** The browser resolves `loopbackNames` to 127.0.0.1, and no other name. */
  static async start(profile = temporaryFolder(), loopbackNames: readonly string[] = []): Promise<Browser> {
    const rules = [...loopbackNames.map((name) => `MAP ${name} 127.0.0.1`), "MAP * ~NOTFOUND", "EXCLUDE 127.0.0.1"];
    const resolver = `--host-resolver-rules=${rules.join(", ")}`;
    const program = new Program(CHROMIUM, [...FLAGS, resolver, `--user-data-dir=${profile}`, "about:blank"]);
    const file = join(profile, "DevToolsActivePort");
    const port = await eventually(() => (existsSync(file) ? readFileSync(file, "utf8").split("\n")[0] || null : null), {
      what: "the browser",
    });
    const pages = async (): Promise<{ type: string; webSocketDebuggerUrl: string }[]> =>
      (await fetch(`http://127.0.0.1:${port}/json`)).json() as never;
    const page = await eventually(async () => (await pages()).find(({ type }) => type === "page") ?? null, {
      what: "a page",
    });
    const browser = new Browser(program, await openSocket(page.webSocketDebuggerUrl));
    for (const domain of ["Page", "Runtime", "Log"]) await browser.call(`${domain}.enable`);
    // A headless window has no focus, and so would fire no focus events.
    await browser.call("Emulation.setFocusEmulationEnabled", { enabled: true });
    return browser;
  }

  protected override notice(method: string, params: object): void {
    if (method === "Page.loadEventFired") this.#loads++;
    if (method === "Page.javascriptDialogOpening") void this.call("Page.handleJavaScriptDialog", { accept: true });
    if (method === "Runtime.exceptionThrown" || method === "Log.entryAdded")
      this.complaints.push(JSON.stringify(params));
  }

  override async reload(): Promise<void> {
    const before = this.#loads;
    await this.call("Page.reload");
    await eventually(() => this.#loads > before);
  }

  override async resize(width: number, height: number): Promise<void> {
    await this.call("Emulation.setDeviceMetricsOverride", { width, height, deviceScaleFactor: 1, mobile: false });
  }

  override async hit(key: "Enter"): Promise<void> {
    await this.call("Input.dispatchKeyEvent", { type: "keyDown", key, text: "\r" });
    await this.call("Input.dispatchKeyEvent", { type: "keyUp", key });
  }

  override async open(url: string): Promise<void> {
    await this.call("Page.navigate", { url });
  }

  override async ask<T>(expression: string): Promise<T> {
    const answer = await this.call("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    const { result, exceptionDetails } = answer as { result: { value: T }; exceptionDetails?: { text: string } };
    if (exceptionDetails) throw new Error(`${expression}: ${JSON.stringify(exceptionDetails)}`);
    return result.value;
  }

  /** With the mouse, at the element's place before the first click. */
  async doubleClick(selector: string): Promise<void> {
    const { x, y } = await this.ask<{ x: number; y: number }>(
      `document.querySelector(${JSON.stringify(selector)}).getBoundingClientRect().toJSON()`,
    );
    for (const clickCount of [1, 2])
      for (const type of ["mousePressed", "mouseReleased"])
        await this.call("Input.dispatchMouseEvent", { type, x: x + 5, y: y + 5, button: "left", clickCount });
  }

  /** Pastes from the browser's clipboard, at the end of a field. */
  async paste(selector: string, text: string): Promise<void> {
    await this.call("Browser.grantPermissions", { permissions: ["clipboardReadWrite", "clipboardSanitizedWrite"] });
    await this.ask(`navigator.clipboard.writeText(${JSON.stringify(text)})`);
    const action = "element.focus(); element.selectionStart = element.value.length";
    await this.use(selector, { fits: "!each.readOnly", action, what: selector });
    await this.call("Input.dispatchKeyEvent", { type: "keyDown", commands: ["paste"] });
  }

  /** Returns the folder into which the page's downloads go from now on. A file appears there when it is complete. */
  async downloads(): Promise<string> {
    const downloadPath = temporaryFolder();
    await this.call("Browser.setDownloadBehavior", { behavior: "allow", downloadPath });
    return downloadPath;
  }

  /** Chooses files in a field for files. */
  async choose(selector: string, files: readonly string[]): Promise<void> {
    const { result } = await this.call("Runtime.evaluate", {
      expression: `document.querySelector(${JSON.stringify(selector)})`,
    });
    await this.call("DOM.setFileInputFiles", { objectId: (result as { objectId: string }).objectId, files });
  }

  /** Drops files on the page. */
  async drop(files: readonly string[]): Promise<void> {
    const data = { items: [], files, dragOperationsMask: 1 };
    for (const type of ["dragEnter", "dragOver", "drop"]) {
      await this.call("Input.dispatchDragEvent", { type, x: 100, y: 200, data });
    }
  }

  override async picture(): Promise<Buffer> {
    const { data } = await this.call("Page.captureScreenshot", { format: "png" });
    return Buffer.from(data as string, "base64");
  }
}
