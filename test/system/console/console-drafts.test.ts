// Tier: external
/** `kv ui` in Chromium and in Firefox, at a phone's width: conflicts, unsaved text and the focus. */
import { expect, onTestFinished, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { addressOf, BROWSERS, cutOffActions, PHONE, startDev } from "./started.ts";

const SLOW = { timeout: 400_000 };

for (const { name, missing, start } of BROWSERS)
  test(`in ${name}, the console keeps typed text through conflicts and reloads, and fits a phone`, SLOW, async (t) => {
    t.skip(missing !== null, missing ?? "");
    const { kv, url } = await startDev();
    const browser = await start();
    onTestFinished(() => browser.close());
    const stores = (key: string, value: string) =>
      eventually(async () => expect((await kv.get(key))?.value).toBe(value));
    const is = (expression: string, value: unknown) =>
      eventually(async () => expect(await browser.ask(expression), expression).toEqual(value));
    const fieldIs = (id: string, text: string) => is(`document.querySelector("#${id}")?.value`, text);
    const hasFocus = (label: string) => is("document.activeElement.innerText", label);
    await browser.resize(...PHONE);
    await browser.open(url);
    await browser.shows(/All four replicas agree/);
    expect(await cutOffActions(browser)).toEqual([]);

    // The other client's value has other line ends, and a lease.
    await kv.put("a.ini", "a=1\r\n");
    await browser.go(addressOf("a.ini"));
    await browser.type("#value", "secret=2\nb=3\n");
    await kv.put("a.ini", "theirs\n", { ttl: 3_600 });
    await browser.shows(/Someone else changed this key/);
    await browser.ask(`document.querySelector("#value").setSelectionRange(2, 4)`);
    await browser.reload();
    await browser.shows(/Value, with CRLF[\s\S]*Someone else changed this key[\s\S]*Save my text anyway/);
    await is("['id', 'selectionStart', 'selectionEnd'].map((name) => document.activeElement[name])", ["value", 2, 4]);
    await fieldIs("value", "secret=2\nb=3\n");
    await fieldIs("theirs", "theirs\n");
    expect(await browser.ask("JSON.stringify([sessionStorage, localStorage, history.state])")).not.toContain("secret");
    await browser.press("Discard my text");
    expect(await cutOffActions(browser)).toEqual([]);
    await browser.press("Keep it");
    await browser.focus("Save my text anyway");
    await browser.hit("Enter");
    await stores("a.ini", "secret=2\r\nb=3\r\n");
    expect((await kv.get("a.ini", { timeLeft: true }))?.timeLeftMs).toBeGreaterThan(0);
    await hasFocus("Save");
    await is("Object.keys(sessionStorage).filter((name) => name.includes('drafts'))", []);

    await browser.type("#value", "third\n");
    await browser.focus("Save");
    await browser.hit("Enter");
    await browser.shows(/version 4/);
    await hasFocus("Save");

    await browser.type("#value", "fourth\n");
    await kv.delete("a.ini");
    await browser.shows(/Someone else deleted this key/);
    await browser.press("Save my text anyway");
    await stores("a.ini", "fourth\r\n");

    await browser.go("#new");
    await browser.type("#key", "a.ini");
    await browser.type("#value", "new");
    await browser.go("#keys");
    await browser.reload();
    await browser.press("a new key");
    await browser.press("Save");
    await browser.shows(/This key already exists/);
    await fieldIs("theirs", "fourth\n");
    await browser.press("Save my text anyway");
    await stores("a.ini", "new");
    await browser.shows(/a\.ini\s+revision/);
  });
