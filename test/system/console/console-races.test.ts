// Tier: external
/** The console's editor in Chromium, on a fake store, so that the test decides what arrives when. */
import { buildSync } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { Browser, CHROMIUM_MISSING } from "../../support/chromium.ts";

const inBrowser = test.skipIf(CHROMIUM_MISSING !== null);
const SLOW = { timeout: 120_000 };
const ANYWAY = "Save my text anyway";

/** `store` changes the key, and `announce` tells the watch. With `isLate`, the next put takes effect but times out. */
const PAGE = `
  import { EntryView } from "../../../apps/console/page/entry-view.ts";
  import { ConflictError, UnknownOutcomeError } from "../../../client/browser.ts";
  const failure = (type) => Object.create(type.prototype);
  let entry = { modRevision: 0n };
  let changed = Promise.withResolvers();
  const fake = (window.fake = {
    isLate: false,
    stored: () => new TextDecoder().decode(entry.value),
    store(text) {
      entry = { value: new TextEncoder().encode(text), modRevision: entry.modRevision + 1n, version: 1 };
    },
    announce: () => changed.resolve(),
    open(name) {
      const context = { prefix: "", list: "", draft: null, changed() {}, typed() {}, created() {} };
      const key = name && new TextEncoder().encode(name);
      document.body.append(new EntryView({ kv, cluster: {}, stamps: { line: () => null } }, key, context).element);
    },
  });
  const kv = {
    whoami: async () => null,
    get: async () => entry,
    history: () => [],
    async put(_, value, { ifRevision }) {
      if (ifRevision !== entry.modRevision) throw failure(ConflictError);
      fake.store(new TextDecoder().decode(value));
      const { isLate } = fake;
      fake.isLate = false;
      if (isLate) throw failure(UnknownOutcomeError);
    },
    async *watch() {
      for (;;) {
        await changed.promise;
        changed = Promise.withResolvers();
        yield { type: "put", revision: entry.modRevision };
      }
    },
  };
  fake.store("old");
`;

/** The key has the value "old", and the user has typed "mine". Null opens the form for a new key. */
async function editing(key: string | null) {
  const browser = await Browser.start();
  onTestFinished(() => browser.close());
  const stdin = { contents: PAGE, resolveDir: import.meta.dirname };
  await browser.ask(buildSync({ stdin, bundle: true, write: false }).outputFiles[0]?.text ?? "");
  await browser.resize(1_280, 1_600);
  await browser.ask(`fake.open(${JSON.stringify(key)})`);
  if (key === null) await browser.type("#key", "key");
  await browser.type("#value", "mine");
  expect(await browser.text()).not.toContain("outdated");
  /** The stored value, the one that the page shows as such, and the typed text. */
  const values = () => browser.ask(`[fake.stored(), theirs.value, document.querySelector("#value").value]`);
  return { browser, values };
}

inBrowser.for([
  ["just before the click", "fake.announce()"],
  ["after the click", ""],
])("a version that reaches the page %s is replaced only by a further click", SLOW, async ([, announce]) => {
  const { browser, values } = await editing("key");
  await browser.ask(`fake.store("first"); fake.announce()`);
  await browser.shows(/Someone else changed this key/);
  await browser.ask(`fake.store("second"); ${announce}`);
  await browser.doubleClick(".conflict button");
  expect(await values()).toEqual(["second", "second", "mine"]);
  await browser.shows(/has changed again/);
  await browser.press(ANYWAY);
  expect(await values()).toEqual(["mine", "mine", "mine"]);
  expect(await browser.text()).not.toMatch(/not saved|changed again/);
});

inBrowser("the form for a new key says that the existing key has changed again", SLOW, async () => {
  const { browser, values } = await editing(null);
  await browser.press("Save");
  await browser.shows(/This key already exists/);
  await browser.ask(`fake.store("second")`);
  await browser.press(ANYWAY);
  expect(await browser.text()).toContain("has changed again");
  expect(await values()).toEqual(["second", "second", "mine"]);
  await browser.press(ANYWAY);
  expect(await browser.ask("fake.stored()")).toBe("mine");
});

inBrowser("a save says that it did nothing if an earlier save arrived late", SLOW, async () => {
  const { browser, values } = await editing("key");
  await browser.ask("fake.isLate = true");
  await browser.press("Save");
  await browser.shows(/did not respond in time/);
  await browser.type("#value", "more");
  await browser.press("Save");
  expect(await browser.text()).toContain("The key was changed first, so this did nothing.");
  expect(await values()).toEqual(["mine", "mine", "more"]);
  await browser.press("Save");
  expect(await browser.ask("fake.stored()")).toBe("more");
});
