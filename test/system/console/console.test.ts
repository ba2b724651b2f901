// Tier: external
/**
 * `kv ui` in a real browser, with a `kv dev` cluster: what the page shows, what its buttons do, and that data is never
 * rendered as HTML.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connectAdministration, identityFromKeyFile } from "../../../client/index.ts";
import { hex, utf8 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { clusterOf } from "../../../protocol/membership/cluster.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import { writeStatement } from "../../../protocol/ordering/messages.ts";
import { parseReceipt, receiptText } from "../../../protocol/proofs/receipt.ts";
import { voteEvidenceText } from "../../../protocol/proofs/vote-evidence.ts";
import { CHROMIUM_MISSING } from "../../support/chromium.ts";
import { eventually } from "../../support/eventually.ts";
import { startConsole } from "./started.ts";

const HTML = `<img src="x" onerror="document.title='hacked'"><script>document.title='hacked'</script>`;

test("the web console shows the cluster and its keys, edits keys without lost updates, and detects a lying replica", {
  timeout: 400_000,
}, async ({ skip }) => {
  skip(CHROMIUM_MISSING !== null, CHROMIUM_MISSING ?? "");
  const { browser, change, kv, ui, url } = await startConsole();
  const read = async (key: string): Promise<string | null> => (await kv.get(key))?.value ?? null;

  await browser.shows(/All four replicas agree\s+Replica \d leads/);
  await browser.shows(/Progress of one batch[\s\S]*Instance \d+, 1 request, proposed by replica \d/);
  expect(await browser.ask("location.href")).toBe(url.replace(/#.*/, ""));

  // Keys and values of other clients stay text.
  await kv.put(`a${HTML}`, HTML);
  await kv.put("config/limit", "10");
  await browser.press("Keys");
  await browser.shows(/config\/\s+folder/);
  const open = (key: string) => browser.go(`#key/${Buffer.from(key).toString("base64url")}`);
  await open(`a${HTML}`);
  const field = (id = "value") => browser.ask(`document.querySelector("#${id}")?.value`);
  await eventually(async () => (await field()) === HTML);
  expect(await browser.ask("document.title")).toBe("Quorate");
  expect(await browser.ask("document.querySelectorAll('main img, main script').length")).toBe(0);
  // Even a defect of the page could not turn data into HTML.
  await expect(browser.ask("document.body.innerHTML = '<b>x</b>'")).rejects.toThrow(/TrustedHTML/);

  // A change is written only if nobody else has changed the key meanwhile.
  await open("config/limit");
  await browser.shows(/config\/limit\s+revision \d+/);
  await browser.type("#value", "20");
  await browser.press("Save");
  await eventually(async () => (await read("config/limit")) === "20");
  await browser.shows(/version 2/);
  await browser.type("#value", "30");
  await kv.put("config/limit", "25");
  await browser.shows(/Someone else changed this key/);
  await browser.ask("document.querySelector('.entry form').requestSubmit()");
  await browser.shows(/version 3[\s\S]*Someone else changed this key/);
  expect(await read("config/limit")).toBe("25");
  expect([await field(), await field("theirs")]).toEqual(["30", "25"]);
  await browser.press("Discard my text");
  expect(await field()).toBe("30");
  await browser.press("Discard it now");
  expect(await field()).toBe("25");

  // Any two versions can be compared, also beyond the first page, and new versions do not disturb that.
  const oldest = await kv.put("app.json", JSON.stringify({ port: 80, motto: HTML }));
  for (let port = 81; port <= 90; port++) await kv.put("app.json", JSON.stringify({ port, motto: HTML }));
  await open("app.json");
  await browser.shows(/app\.json\s+revision \d+ · version 11/);
  await browser.press("Older versions");
  await browser.click(`[aria-label="Compare from revision ${oldest.revision}"]`);
  await browser.shows(/1 line removed, 1 added[\s\S]*"port": 80,[\s\S]*"port": 90,[\s\S]*<img/);
  await kv.delete("app.json");
  await browser.shows(/Show the newest versions[\s\S]*"port": 80,/);
  await browser.press("Show the newest versions");
  await browser.press("Compare");
  await browser.shows(/\(deleted\): 4 lines removed, 0 added/);
  expect(await browser.ask("document.querySelectorAll('main img, main script').length")).toBe(0);

  // JSON is also shown indented, and a key with a TTL shows its lease.
  await kv.put("session/7", JSON.stringify({ user: HTML, id: 7 }), { ttl: 3_600 });
  await open("session/7");
  await browser.shows(/Lease [0-9a-f]{16}: [^\n]*Unless it is renewed: \d[\s\S]*Formatted JSON\s+{\s+"user": "<img/);
  expect(await browser.ask("document.querySelectorAll('main img, main script').length")).toBe(0);

  // A cluster with one owner has no names, and lists only its client.key.
  await browser.press("Parties");
  await browser.shows(/The cluster has 4 replicas[\s\S]*kv name set 0=NAME[\s\S]*One administrator decides alone/);
  await browser.press("Grants");
  await browser.shows(/1 client, and the keys that each may use/);
  await open("config/limit");
  await browser.shows(/config\/limit\s+revision \d+/);

  // Typed text stays, wherever the user goes, and Windows line ends stay, too.
  await kv.put("a.ini", "a=1\r\n".repeat(2_000));
  await browser.type("#value", "typed");
  await open("a.ini");
  await browser.shows(/Not saved: config\/limit[\s\S]*Value, with CRLF/);
  await browser.type("#value", "a=2\nb=3\n");
  await browser.press("Save");
  await eventually(async () => expect(await read("a.ini")).toBe("a=2\r\nb=3\r\n"));
  await browser.press("New key");
  await browser.type("#key", "fresh");
  await browser.type("#prefix", "conf");
  await browser.press("Cluster");
  await browser.press("Keys");
  await browser.press("a new key");
  await eventually(async () => expect(await field("key")).toBe("fresh"));
  await browser.press("Save");
  await browser.shows(/fresh\s+revision \d+/);
  await browser.press("config/limit");
  await eventually(async () => expect(await field()).toBe("typed"));
  await browser.press("Discard my text");
  await browser.press("Discard it now");
  expect(await browser.text()).not.toMatch(/Not saved|replicas agree/);
  await browser.press("Delete");
  await browser.press("Delete it now");
  await eventually(async () => (await read("config/limit")) === null);

  // The changes of other clients appear by themselves.
  await browser.shows(/changes to all keys/i);
  await eventually(
    async () => {
      await kv.put("news", `at ${Date.now()}`);
      return /Changes to all keys[\s\S]*news\s+at \d+/.test(await browser.text()) || null;
    },
    { everyMs: 500 },
  );

  // The search is debounced. It must not navigate back if the user has left the page meanwhile, even if the
  // reply to a read arrives during the delay.
  for (const leaveMs of [0, 140]) {
    const afterwards = await browser.ask(`(async () => {
      const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
      location.hash = "#new";
      await new Promise((resolve) => addEventListener("hashchange", resolve, { once: true }));
      document.querySelector("#prefix").dispatchEvent(new Event("input"));
      await pause(${leaveMs});
      location.hash = "#cluster";
      await pause(300);
      return location.hash;
    })()`);
    expect(afterwards).toBe("#cluster");
  }

  // Without a quorum, a write may still happen later. The page then knows that it was its own write.
  const late = await kv.put("late", "1");
  await open("late");
  await browser.shows(/late\s+revision \d+ · version 1/);
  await browser.type("#value", "2");
  await Promise.all([change(2, "frozen"), change(3, "frozen")]);
  await browser.press("Save");
  const outcome = await eventually(() =>
    browser.ask<string | null>(`document.querySelector(".entry form .problem").textContent || null`),
  );
  expect(outcome).toMatch(/did not respond in time\. The change may still take effect|required replicas are connected/);
  expect(await field()).toBe("2");
  await browser.shows(/The cluster has no quorum[\s\S]*Keys that begin with/);
  await Promise.all([change(2, "running"), change(3, "running")]);
  // The SDK does not resend a write that has timed out, so it may also never happen. Exactly one of the two takes
  // effect.
  await kv.cas("late", { expect: late.revision, value: "2", timeoutMs: 60_000 });
  expect(await browser.shows(/late\s+revision \d+ · version 2/)).not.toContain("Someone else");

  // The faults that kv dev can cause.
  await browser.press("Cluster");
  await browser.press("Stop: replica 3");
  await browser.shows(/Replica 3 does not answer/);
  await browser.press("Start again: replica 3");
  await browser.shows(/All four replicas agree/);
  await browser.press("Make it lie: replica 2");
  await browser.shows(/Replica 2 has lied[\s\S]*wrong answer/);
  await kv.put("still", "right");
  expect(await read("still")).toBe("right");
  await browser.press("Start again: replica 2");
  await browser.shows(/All four replicas agree[\s\S]*One replica may fail[\s\S]*Replica 2 lied earlier/);

  // Without the token, the page is empty.
  await browser.ask("localStorage.clear()");
  await browser.open(url.replace(/#.*/, ""));
  await browser.shows(/The console cannot start\s+Open the full address that kv ui printed/);
  await browser.open(url);
  await browser.shows(/All four replicas agree/);
  expect(await ui.kill("SIGINT")).toEqual({ code: 0, signal: null });
});

function signerOf(directory: string, replica: string): (bytes: Uint8Array) => Uint8Array {
  const keyFile = readFileSync(join(directory, `replica-${replica}`, "replica.key"), "utf8");
  return nodeCrypto.signer(identityFromKeyFile(keyFile).signSeed);
}

/** Evidence that replica 1 has voted for two batches in one ballot. */
function twoVotes(directory: string): string {
  const { genesis, view } = clusterOf(nodeCrypto, JSON.parse(readFileSync(join(directory, "cluster.json"), "utf8")));
  const ballot = { view: 0, regency: 0, instance: 7 };
  const vote = (batch: string) => {
    const digest = nodeCrypto.sha256(utf8(batch));
    return { digest, signature: signerOf(directory, "1")(writeStatement(view.cluster, { ...ballot, digest })) };
  };
  return voteEvidenceText(genesis, ViewChain.of(view), { ...ballot, replica: 1, writes: [vote("a"), vote("b")] });
}

/** The receipt of a quorum that lies: the same members sign another value. */
function forged(text: string, directory: string): string {
  const parts = parseReceipt(text);
  const note = parts.text.replace(/\w{64}\n$/, `${hex(nodeCrypto.sha256(utf8("blue")))}\n`);
  const signatures = parts.signatures.map((line) => {
    const [, , replica = ""] = line.name.split("/");
    return { ...line, signature: signerOf(directory, replica)(utf8(note)) };
  });
  return receiptText({ text: note, signatures, values: [utf8("blue")] });
}

test("the web console shows who wrote each key, downloads receipts, and verifies receipt and evidence files", {
  timeout: 400_000,
}, async ({ skip }) => {
  skip(CHROMIUM_MISSING !== null, CHROMIUM_MISSING ?? "");
  const { browser, directory, kv } = await startConsole();
  const administration = await connectAdministration({
    cluster: join(directory, "cluster.json"),
    administrators: [join(directory, "admin.key")],
    timeoutMs: 20_000,
  });
  onTestFinished(() => administration.close());
  await administration.name(kv.clientId, "shop/app");
  const stamp = `by shop/app \\(${kv.clientId.slice(0, 8)}\\) · \\d+ \\w+ \\d{4}`;
  await browser.shows(/All four replicas agree/);
  await browser.press("Keys");
  await eventually(
    async () => {
      await kv.put("news", "1");
      return new RegExp(`Changes to all keys[\\s\\S]*news\\s+1\\s+${stamp}`).test(await browser.text()) || null;
    },
    { everyMs: 500 },
  );

  const first = await kv.put("color", HTML);
  await kv.delete("color");
  const [deleted, newest] = [first.revision + 1n, (await kv.put("color", "red")).revision];
  await browser.go(`#key/${Buffer.from("color").toString("base64url")}`);
  await browser.shows(new RegExp(`3 bytes\\s+${stamp}[\\s\\S]*deleted\\s+${stamp}`));
  let folder = await browser.downloads();
  const downloaded = (name: string) =>
    eventually(() => (existsSync(join(folder, name)) ? join(folder, name) : null), { what: name });
  const receiptOf = async (revision: bigint): Promise<string> => {
    await browser.press(`Download a receipt for revision ${revision}`);
    return await downloaded(`color-${revision}.receipt`);
  };
  const receipts = [await receiptOf(first.revision), await receiptOf(deleted)];

  // Without the history, only the version that is still the newest gets a receipt.
  await kv.raiseRevision(newest + 100n);
  folder = await browser.downloads();
  await browser.press(`Download a receipt for revision ${first.revision}`);
  await browser.shows(/has no receipt: it was compacted/);
  const red = await receiptOf(newest);

  // A file may be dropped on any page.
  await browser.drop(receipts);
  const page = await browser.shows(
    /is valid\s+proves\s+the key "color" existed[\s\S]*\(shop\/app\)[\s\S]*deleted in revision/,
  );
  expect(page).toContain(HTML.replaceAll('"', '\\"'));
  expect(page).toContain("What a receipt does not prove");
  expect(await browser.ask("document.querySelectorAll('main img, main script').length")).toBe(0);

  const text = readFileSync(red, "utf8");
  const saved = (name: string, content: string | Uint8Array): string => {
    writeFileSync(join(folder, name), content);
    return join(folder, name);
  };
  const check = async (files: readonly string[], pattern: RegExp): Promise<void> => {
    await browser.press("Clear");
    await browser.choose("#files", files);
    await browser.shows(pattern);
  };
  await check(
    [
      saved("windows", Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le")),
      saved("changed", text.replace(/^time 1/m, "time 2")),
      saved("empty", ""),
      saved("large", Buffer.alloc(21 * 2 ** 20)),
    ],
    /windows is valid[\s\S]*"color" = "red"[\s\S]*changed is NOT valid: the signature.*\s+empty is NOT valid.*\s+large is NOT valid: the file exceeds the maximum size/,
  );
  // The verdict on a file that is chosen again comes first.
  await check([saved("again", text)], /again is valid/);
  await browser.choose("#files", [saved("again", text.replace(/^time 1/m, "time 2"))]);
  await browser.shows(/again is NOT valid[\s\S]*again \(as chosen earlier\) is valid/);
  const liars = /(?:replica \d, key \w{8}: signed both notes\s+){3}/.source;
  await check(
    [red, saved("blue", forged(text, directory))],
    new RegExp(`receipt and blue contradict each other[\\s\\S]*${liars}`),
  );
  await browser.press("Download the evidence");
  await check([await downloaded("contradiction.evidence")], new RegExp(`is valid evidence[\\s\\S]*${liars}`));
  await check(
    [saved("votes", twoVotes(directory))],
    /votes is valid evidence: one key has signed two[\s\S]*replica 1, key/,
  );
});
