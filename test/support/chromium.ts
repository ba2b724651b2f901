/**
 * Drives one page in a headless Chromium, over the protocol of its developer tools. The browser ends with the test
 * file's process.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { WebSocket } from "ws";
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

interface Answer {
  readonly id?: number;
  readonly method?: string;
  readonly params?: Record<string, unknown>;
  readonly result?: Record<string, unknown>;
  readonly error?: { readonly message: string };
}

const PAGE_REPLACED = /navigated or closed|context was destroyed|Cannot find (default execution )?context/;

/** The browser tells a page only later that its fragment has changed. Until then the page shows its old content. */
function followed(action: string): string {
  return `new Promise((resolve) => {
    const before = location.hash;
    ${action};
    if (location.hash === before) resolve();
    else addEventListener("hashchange", () => resolve(), { once: true });
  })`;
}

export class Browser {
  /** Problems that the page reported: errors, and what its policy forbade. */
  readonly complaints: string[] = [];
  readonly #program: Program;
  readonly #socket: WebSocket;
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  #calls = 0;

  private constructor(program: Program, socket: WebSocket) {
    this.#program = program;
    this.#socket = socket;
    socket.on("message", (data) => this.#receive(JSON.parse(String(data)) as Answer));
  }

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
    const socket = new WebSocket(page.webSocketDebuggerUrl, { perMessageDeflate: false });
    await new Promise((resolve, reject) => socket.once("open", resolve).once("error", reject));
    const browser = new Browser(program, socket);
    for (const domain of ["Page", "Runtime", "Log"]) await browser.call(`${domain}.enable`);
    return browser;
  }

  #receive({ id, method, params, ...answer }: Answer): void {
    if (id !== undefined) this.#waiting.get(id)?.(answer);
    if (method === "Runtime.exceptionThrown" || method === "Log.entryAdded")
      this.complaints.push(JSON.stringify(params));
  }

  /** @throws Error with the message of the browser */
  async call(method: string, params: object = {}): Promise<Record<string, unknown>> {
    const id = ++this.#calls;
    const answered = new Promise<Answer>((resolve) => this.#waiting.set(id, resolve));
    this.#socket.send(JSON.stringify({ id, method, params }));
    const { result, error } = await answered;
    this.#waiting.delete(id);
    if (error) throw new Error(`${method}: ${error.message}`);
    return result ?? {};
  }

  async open(url: string): Promise<void> {
    await this.call("Page.navigate", { url });
  }

  /** The value of an expression in the page; it may be a promise. @throws Error when the expression throws */
  async ask<T>(expression: string): Promise<T> {
    const answer = await this.call("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    const { result, exceptionDetails } = answer as { result: { value: T }; exceptionDetails?: { text: string } };
    if (exceptionDetails) throw new Error(`${expression}: ${JSON.stringify(exceptionDetails)}`);
    return result.value;
  }

  /** Like `ask`, but null while the page is being replaced by another. */
  async #tryEvaluate<T>(expression: string): Promise<T | null> {
    try {
      return await this.ask<T>(expression);
    } catch (error) {
      if (PAGE_REPLACED.test((error as Error).message)) return null;
      throw error;
    }
  }

  /** The text that the page shows. */
  async text(): Promise<string> {
    return (await this.#tryEvaluate<string>(`document.body?.innerText`)) ?? "";
  }

  /** Waits until the page shows a text like this. */
  async shows(pattern: RegExp, timeoutMs = 60_000): Promise<string> {
    let last = "";
    const probe = async (): Promise<string | null> => {
      last = await this.text();
      return pattern.test(last) ? last : null;
    };
    return await eventually(probe, { timeoutMs, what: () => `${pattern} in:\n${last}\n${this.complaints.join("\n")}` });
  }

  /** Changes the fragment of the address, and waits until the page has followed. */
  async go(hash: string): Promise<void> {
    await this.ask(followed(`location.hash = ${JSON.stringify(hash)}`));
  }

  /** Presses the first button or link with this label. */
  async press(label: string): Promise<void> {
    const fits = `(each.getAttribute("aria-label") ?? each.innerText).trim() === ${JSON.stringify(label)}`;
    await this.#use("button, a", { fits, action: "element.click()", what: `the button "${label}"` });
  }

  async click(selector: string): Promise<void> {
    await this.#use(selector, { fits: "true", action: "element.click()", what: selector });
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
    await this.call("Emulation.setFocusEmulationEnabled", { enabled: true });
    await this.call("Browser.grantPermissions", { permissions: ["clipboardReadWrite", "clipboardSanitizedWrite"] });
    await this.ask(`navigator.clipboard.writeText(${JSON.stringify(text)})`);
    const action = "element.focus(); element.selectionStart = element.value.length";
    await this.#use(selector, { fits: "!each.readOnly", action, what: selector });
    await this.call("Input.dispatchKeyEvent", { type: "keyDown", commands: ["paste"] });
  }

  /** Types a text into a field, in the place of its old text. */
  async type(selector: string, text: string): Promise<void> {
    const action = `element.focus(); element.select(); document.execCommand("insertText", false, ${JSON.stringify(text)})`;
    await this.#use(selector, { fits: "!each.readOnly", action, what: selector });
  }

  /**
   * Waits for an element that a user could use. Finding and using it are one step, so the page cannot change between.
   */
  async #use(selector: string, { fits, action, what }: { fits: string; action: string; what: string }): Promise<void> {
    const step = `(async () => {
      const element = [...document.querySelectorAll(${JSON.stringify(selector)})].find(
        (each) => !each.disabled && each.offsetParent !== null && ${fits},
      );
      if (!element) return null;
      await ${followed(action)};
      return true;
    })()`;
    await eventually(() => this.#tryEvaluate<true>(step), { what });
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

  async picture(): Promise<Buffer> {
    const { data } = await this.call("Page.captureScreenshot", { format: "png" });
    return Buffer.from(data as string, "base64");
  }

  async close(): Promise<void> {
    this.#socket.close();
    await this.#program.kill("SIGTERM");
  }
}
