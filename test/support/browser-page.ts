/** What a test does with a page, in any browser. The protocols of Chromium and Firefox frame their calls alike. */
import { once } from "node:events";
import { WebSocket } from "ws";
import { eventually } from "./eventually.ts";
import type { Program } from "./programs.ts";

interface Answer {
  readonly id?: number;
  readonly method?: string;
  readonly params?: object;
  readonly result?: Record<string, unknown>;
  /** Firefox sends a code here, and the text in `message`. */
  readonly error?: string | { readonly message: string };
  readonly message?: string;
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

export async function openSocket(url: string): Promise<WebSocket> {
  const socket = new WebSocket(url, { perMessageDeflate: false });
  await once(socket, "open");
  return socket;
}

export abstract class BrowserPage {
  /** Problems that the page reported: errors, and what its policy forbade. */
  readonly complaints: string[] = [];
  readonly #program: Program;
  readonly #socket: WebSocket;
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  #calls = 0;

  protected constructor(program: Program, socket: WebSocket) {
    this.#program = program;
    this.#socket = socket;
    socket.on("message", (data) => {
      const answer = JSON.parse(String(data)) as Answer;
      if (answer.id !== undefined) this.#waiting.get(answer.id)?.(answer);
      else this.notice(answer.method ?? "", answer.params ?? {});
    });
  }

  /** Handles an event of the browser. */
  protected abstract notice(method: string, params: object): void;
  abstract open(url: string): Promise<void>;
  /** The value of an expression in the page; it may be a promise. @throws Error when the expression throws */
  abstract ask<T>(expression: string): Promise<T>;
  /** Returns when the old page is gone. If the browser asks whether to leave it, the answer is yes. */
  abstract reload(): Promise<void>;
  abstract resize(width: number, height: number): Promise<void>;
  /** Presses a key of the keyboard. */
  abstract hit(key: "Enter"): Promise<void>;
  abstract picture(): Promise<Buffer>;

  /** @throws Error with the message of the browser */
  async call(method: string, params: object = {}): Promise<Record<string, unknown>> {
    const id = ++this.#calls;
    const answered = new Promise<Answer>((resolve) => this.#waiting.set(id, resolve));
    this.#socket.send(JSON.stringify({ id, method, params }));
    const { result, error, message } = await answered;
    this.#waiting.delete(id);
    if (error) throw new Error(`${method}: ${typeof error === "string" ? `${error}: ${message}` : error.message}`);
    return result ?? {};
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
    await this.#useLabelled(label, "element.click()");
  }

  /** Also scrolls to the button or link. */
  async focus(label: string): Promise<void> {
    await this.#useLabelled(label, "element.focus()");
  }

  async #useLabelled(label: string, action: string): Promise<void> {
    const fits = `(each.getAttribute("aria-label") ?? each.innerText).trim() === ${JSON.stringify(label)}`;
    await this.use("button, a", { fits, action, what: `the button "${label}"` });
  }

  async click(selector: string): Promise<void> {
    await this.use(selector, { fits: "true", action: "element.click()", what: selector });
  }

  /** Types a text into a field, in the place of its old text. */
  async type(selector: string, text: string): Promise<void> {
    const action = `element.focus(); element.select(); document.execCommand("insertText", false, ${JSON.stringify(text)})`;
    await this.use(selector, { fits: "!each.readOnly", action, what: selector });
  }

  /**
   * Waits for an element that a user could use. Finding and using it are one step, so the page cannot change between.
   */
  protected async use(
    selector: string,
    { fits, action, what }: { fits: string; action: string; what: string },
  ): Promise<void> {
    const step = `(async () => {
      const element = [...document.querySelectorAll(${JSON.stringify(selector)})].find(
        (each) => !each.disabled && each.ariaDisabled !== "true" && each.offsetParent !== null && ${fits},
      );
      if (!element) return null;
      await ${followed(action)};
      return true;
    })()`;
    await eventually(() => this.#tryEvaluate<true>(step), { what });
  }

  async close(): Promise<void> {
    this.#socket.close();
    await this.#program.kill("SIGTERM");
  }
}
