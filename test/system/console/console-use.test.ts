// Tier: external
/** `kv ui` in a real browser: exact input, deletions, the place and the focus, outages, and TLS. */
import { connect } from "node:net";
import { pipeline } from "node:stream";
import { createServer } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { madeCertificate } from "../../component/network/certificates.ts";
import { CHROMIUM_MISSING } from "../../support/chromium.ts";
import { PROXY_WORKS, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { addressOf, PHONE, startConsole, startUi } from "./started.ts";

const inBrowser = test.skipIf(CHROMIUM_MISSING !== null);
const SLOW = { timeout: 400_000 };

inBrowser("the console stores pasted text exactly, and deletes only the version that was shown", SLOW, async () => {
  const { browser, kv } = await startConsole();
  const stores = (key: string, value?: string) =>
    eventually(async () => expect((await kv.get(key))?.value).toBe(value));
  await browser.shows(/All four replicas agree/);
  await browser.go("#new");
  await browser.paste("#key", "two\nlines");
  await browser.shows(/Nothing was pasted: the key has a line break/);
  await browser.paste("#key", "pasted");
  await browser.paste("#value", "line1\r\nline2\r\n");
  await browser.shows(/Value, with CRLF/);
  await browser.press("Save");
  await stores("pasted", "line1\r\nline2\r\n");
  await browser.shows(/pasted\s+revision \d+ · version 1/);
  await browser.ask(
    `document.querySelector("#value").focus(); document.querySelector("#value").setSelectionRange(0, 6)`,
  );
  await browser.call("Input.dispatchKeyEvent", { type: "keyDown", commands: ["cut", "moveToEndOfDocument", "paste"] });
  await browser.paste("#value", "unix\nmac\r");
  await browser.press("Save");
  await stores("pasted", "line2\r\nline1\r\nunix\nmac\r");

  await browser.shows(/version 2/);
  await browser.doubleClick(".actions button:last-child");
  await browser.press("Delete");
  await browser.shows(/Delete it now/);
  await kv.put("pasted", "theirs");
  expect(await browser.shows(/version 3/)).not.toContain("Delete it now");

  // No draft outlives a save or a deletion.
  await browser.type("#value", "mine");
  await kv.delete("pasted");
  await browser.shows(/Someone else deleted this key/);
  await browser.type("#value", "merged");
  await browser.press("Save my text anyway");
  await stores("pasted", "merged");
  expect(await browser.shows(/version 1/)).not.toMatch(/not saved/i);
  await browser.type("#value", "edited");
  await browser.press("Delete");
  await browser.press("Delete it now");
  expect(await browser.shows(/The store has no keys yet/)).not.toContain("Not saved");

  await kv.put("taken", "1");
  await browser.press("New key");
  await browser.type("#key", "taken");
  await browser.press("Save");
  await browser.shows(/already exists/);
  await browser.press("Discard my text");
  await browser.press("Discard it now");
  expect(await browser.text()).not.toContain("already exists");
});

inBrowser("the console keeps a long list fresh, and keeps the place and the focus", SLOW, async () => {
  const { browser, kv, url } = await startConsole();
  await browser.resize(1_280, 800);
  await Promise.all(Array.from({ length: 300 }, (_, at) => kv.put(`app/${1_000 + at}`, "old")));
  const hasFocus = (text: string) =>
    eventually(async () =>
      expect(await browser.ask("document.activeElement.innerText")).toMatch(new RegExp(`^${text}`)),
    );
  const hasRows = (rows: number) =>
    eventually(async () => expect(await browser.ask("document.querySelectorAll('.keys li').length")).toBe(rows));
  await browser.shows(/All four replicas agree/);
  await browser.go(addressOf("app/", "keys"));
  for (let rows = 50; rows < 250; rows += 50) {
    await hasRows(rows);
    await browser.press("More");
    await hasFocus(`app/${1_000 + rows}`);
  }
  await kv.put("app/1240", JSON.stringify(Array.from({ length: 200 }, (_, at) => at)));
  await browser.shows(/app\/1240\s+\[0,1,2/);

  const row = `document.querySelector('.keys a[href="${addressOf("app/1240")}"]')`;
  await browser.ask(`${row}.scrollIntoView({ block: "center" })`);
  const rowTop = () => browser.ask<number>(`${row}?.getBoundingClientRect().top ?? -1`);
  const top = await rowTop();
  const showsSameRow = () => eventually(async () => expect(await rowTop()).toBeCloseTo(top, -1));
  await browser.reload();
  await showsSameRow();
  await browser.go("#verify");
  await kv.put("app/0999", "a row above");
  await browser.ask("history.back()");
  await browser.shows(/a row above/);
  await showsSameRow();
  await kv.delete("app/0999");
  await eventually(async () => expect(await browser.text()).not.toContain("a row above"));

  await browser.click(`.keys a[href="${addressOf("app/1240")}"]`);
  await browser.shows(/Versions/);
  expect(await browser.ask("document.activeElement.className")).toBe("key");
  const reachesVersions = `(() => {
    const pane = document.querySelector(".right");
    pane.scrollTop = pane.scrollHeight;
    return pane.querySelector(".versions").getBoundingClientRect().bottom <= innerHeight;
  })()`;
  expect(await browser.ask(reachesVersions)).toBe(true);
  await browser.reload();
  await browser.shows(/app\/1240\s+revision/);
  await hasRows(250);
  await browser.ask("history.back()");
  await hasFocus("app/1240");
  await hasRows(250);
  await showsSameRow();

  // On a phone, a key takes the place of the list.
  await browser.resize(...PHONE);
  await browser.ask(`${row}.scrollIntoView({ block: "center" })`);
  const phoneTop = await rowTop();
  await browser.ask(`${row}.click()`);
  await browser.press("Back to the keys");
  await hasFocus("app/1240");
  await eventually(async () => expect(await rowTop()).toBeCloseTo(phoneTop, -1));
  await browser.resize(1_280, 800);

  // A new change does not take the focus from an earlier one.
  await browser.shows(/Waiting for changes/);
  await kv.put("app/first", "1");
  await browser.shows(/Changes to[\s\S]*app\/first/);
  await browser.ask("document.querySelector('.changes a').focus()");
  await kv.put("app/second", "2");
  await browser.shows(/app\/second/);
  await hasFocus("app/first");

  // A new tab has neither the history nor the session of the first.
  await browser.ask("sessionStorage.clear()");
  await browser.open("about:blank");
  await browser.open(url.replace(/#.*/, addressOf("app/1299")));
  await browser.shows(/app\/1000[\s\S]*app\/1299\s+revision/);
});

inBrowser("the console's headline fits its rows in an outage, and each pane recovers", SLOW, async () => {
  const { browser, change, dev, kv } = await startConsole();
  await kv.put("key", "1");
  await browser.shows(/All four replicas agree/);
  await browser.press("Keys");
  await browser.shows(/Waiting for changes/);
  await browser.press("Cluster");
  await browser.shows(/All four replicas agree/);
  const changeTwo = (condition: string) => Promise.all([change(2, condition), change(3, condition)]);
  await changeTwo("stopped");
  expect(await browser.shows(/Replica 2\s+stopped[\s\S]*Replica 3\s+stopped/)).toContain("The cluster has no quorum");
  await browser.press("Keys");
  await browser.shows(/Changes may be missing/);
  await changeTwo("running");
  await browser.shows(/Waiting for changes/);
  await kv.put("key", "2", { timeoutMs: 60_000 });
  await browser.shows(/key\s+2[\s\S]*Changes to all keys, newest first\s+\d+\s+key\s+2/);

  await changeTwo("stopped");
  await browser.shows(/This list may be outdated[\s\S]*Changes may be missing/);
  await changeTwo("running");
  await kv.put("key", "3", { timeoutMs: 60_000 });
  expect(await browser.shows(/key\s+3[\s\S]*newest first\s+\d+\s+key\s+3/)).not.toContain("outdated");

  await browser.press("Cluster");
  await browser.shows(/All four replicas agree/);
  await dev.kill("SIGTERM");
  expect(await browser.shows(/(?:not running[\s\S]*){4}/)).toContain("The cluster has no quorum");
});

test.skipIf(CHROMIUM_MISSING !== null || !PROXY_WORKS)(
  "kv ui --secure works through TLS-only proxies",
  SLOW,
  async () => {
    const cluster = await TestCluster.start({ replicas: 1, proxied: true, clients: "listed" });
    const certificate = madeCertificate(cluster.folder, "proxy");
    const { host, clientPort } = cluster.member(0);
    const proxy = createServer(certificate, (socket) =>
      pipeline(socket, connect(clientPort, host), socket, () => undefined),
    );
    onTestFinished(() => void proxy.close());
    proxy.listen(clientPort, "127.0.0.1");
    const args = ["--secure", "--cluster", `${cluster.directory}/cluster.json`];
    const { browser, url } = await startUi(args, { NODE_EXTRA_CA_CERTS: certificate.certFile });
    await browser.call("Security.setIgnoreCertificateErrors", { ignore: true });
    await browser.open(url);
    await browser.shows(/Replica 0 leads/);
    await browser.go("#new");
    await browser.type("#key", "over-tls");
    await browser.paste("#value", "a\r\n");
    await browser.press("Save");
    await browser.shows(/over-tls\s+revision \d+ · version 1 · 3 bytes/);
  },
);
