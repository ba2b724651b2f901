// Tier: external
/**
 * Four parties whose admin ports are closed to each other: their names in `kv` and in the logs, and the console's pages
 * about governance in a real browser.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { BrowserPage } from "../../support/browser-page.ts";
import { Browser, CHROMIUM_MISSING } from "../../support/chromium.ts";
import { ANY_SIZE, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program } from "../../support/programs.ts";
import { SOAK } from "../../support/soak.ts";
import { kv } from "../../unit/cli/streams.ts";
import { addressOf, BROWSERS, cutOffActions, PHONE } from "./started.ts";

const PARTIES = ["alice", "bob", "carol", "dave"] as const;
type Party = (typeof PARTIES)[number];

const HTML = `<img src="x" onerror="document.title='hacked'">`;

async function founded(...options: string[]) {
  const top = temporaryFolder();
  const basePort = await freeBasePort(PARTIES.length);
  const at = (party: Party, name = ""): string => join(top, party, name);
  const ran = async (...argv: string[]): Promise<string> => {
    const { code, out, err } = await kv(argv);
    expect(code, err).toBe(0);
    return out;
  };
  for (const [index, party] of PARTIES.entries()) {
    const port = String(basePort + 10 * index);
    await ran("party", "init", party, "--host", "127.0.0.1", "--base-port", port, "--dir", at(party));
  }
  const servers: Program[] = [];
  for (const party of PARTIES) {
    await ran(
      "party",
      "found",
      "--dir",
      at(party),
      ...PARTIES.map((each) => at(each, `${each}.party.json`)),
      ...(options.includes("--quota") ? [] : ["--no-quota"]),
      ...options,
    );
    const config = at(party, "node.yaml");
    writeFileSync(config, readFileSync(config, "utf8").replace(/adminHost: "?127\.0\.0\.1"?/, "adminHost: 127.0.0.2"));
    const server = new Program(compiled("server/main"), ["--config", config]);
    onTestFinished(async () => void (await server.kill("SIGKILL")));
    servers.push(server);
  }
  const as = (party: Party, ...argv: string[]) =>
    ran(...argv, "--cluster", at(party, "cluster.json"), "--timeout", "30s");
  await as("alice", "put", "alice/ready", "1");
  return { at, as, servers };
}

/** Starts `kv ui`, and waits until its page has taken the token. */
async function openConsole(browser: BrowserPage, cluster: string, identity: string): Promise<void> {
  const ui = new Program(compiled("cli/main"), ["ui", "--no-open", "--cluster", cluster, "--identity", identity]);
  onTestFinished(async () => void (await ui.kill("SIGTERM")));
  const [url = ""] = /http:\S+/.exec(await ui.line((line) => line.includes("http://"), 60_000)) ?? [];
  await browser.open(url);
  await eventually(async () => expect(await browser.ask("location.href")).toBe(url.replace(/#.*/, "")));
}

if (SOAK)
  test("the web console shows the names, round-trip times, grants, proposals and administrative history of four parties", {
    timeout: 400_000,
  }, async ({ skip }) => {
    skip(CHROMIUM_MISSING !== null, CHROMIUM_MISSING ?? "");
    const { at, as, servers } = await founded();

    await eventually(async () =>
      expect(await as("alice", "status")).toMatch(/\n2 +carol \([0-9a-f]{8}\) +yes[\s\S]*\nround trips: /),
    );
    expect(await as("bob", "view", "show")).toMatch(
      /\n3 +dave \(\w{8}\) [\s\S]*\nadministrators: alice \(\w{8}\), bob/,
    );
    await eventually(() =>
      expect(servers[0]?.stderr).toMatch(/"peer":1,"up":true,"names":"replica 1 is bob \(\w{8}\)"/),
    );

    const browser = await Browser.start();
    onTestFinished(() => browser.close());
    await openConsole(browser, at("carol", "cluster.json"), at("carol", "admin.key"));
    await browser.shows(/All four replicas agree[\s\S]*Replica 1\s*bob \(\w{8}\)/);
    await browser.press("Parties");
    await browser.shows(
      /4 parties[\s\S]*dave \(\w{8}\)\s+3\s+127\.0\.0\.1:\d+\s+0\.\d\S*\s+[\d.]+ [KM]iB[\s\S]*\d ms[\s\S]*needs approval from 3 of these 4/,
    );
    await browser.press("Record");
    await browser.shows(/No change by administrators is recorded yet/);
    await browser.press("Proposals");
    await browser.shows(/No proposals are pending/);

    // The note and the prefix are another party's text.
    await kv(["client-key", at("bob", "app.key")]);
    const { keys } = JSON.parse(await as("bob", "id", "--identity", at("bob", "app.key"), "-o", "json"));
    const note = `${HTML}\napproved by alice\u202e`;
    const grant = ["client", "grant", "--keys", keys, "--name", "bob/app", "--write", HTML, "--note", note];
    const { id } = JSON.parse(await as("bob", ...grant, "--propose", "-o", "json"));
    await as("dave", "proposal", "reject", id);
    await browser.shows(
      /One proposal is pending[\s\S]*1 of 3 approvals[\s\S]*approved by bob \(\w{8}\)\s+rejected by dave/,
    );
    await browser.click(".proposals a");
    expect(await browser.shows(/Every field of 2 steps/)).not.toContain("Step 2: ");
    await browser.click("summary");
    const page = await browser.shows(/alice \(\w{8}\)\s+no answer[\s\S]*Step 2: /);
    const escaped = HTML.replaceAll('"', '\\"');
    expect(page).toContain(`The proposer says: "${escaped}\\u{a}approved by alice\\u{202e}"`);
    expect(page).toContain(keys.slice(0, 64));
    const isText = async () =>
      expect(await browser.ask("[document.title, document.querySelectorAll('main img').length]")).toEqual([
        "Quorate",
        0,
      ]);
    await isText();

    // The command on the page works unchanged, and the page updates without losing the focus.
    const copy = `document.querySelector(".command button")`;
    await browser.ask(`${copy}.focus()`);
    const [, ...words] = (await browser.ask<string>(`${copy}.previousSibling.textContent`)).split(" ");
    expect(await kv([...words, "--yes", "--timeout", "30s"])).toMatchObject({ code: 0 });
    await browser.shows(/2 of 3 approvals[\s\S]*carol \(\w{8}\)\s+approved/);
    expect(await browser.ask(`document.activeElement === ${copy}`)).toBe(true);
    await as("alice", "proposal", "approve", id, "--yes");
    expect(await browser.shows(/Executed\s+The proposer says/)).not.toContain("kv proposal");

    await browser.press("Grants");
    expect(
      await browser.shows(
        /5 clients[\s\S]*alice \(\w{8}\)\s+main client of alice\s+every key\s+"alice\/"[\s\S]*bob\/app/,
      ),
    ).toContain(escaped);
    await isText();
    await browser.type("#find-client", "bob/a");
    expect(await browser.text()).toMatch(/Valid\s+bob\/app [^\n]*[\s\S]*until revoked\s+To propose a grant/);
    expect(await browser.text()).not.toContain("carol (");

    // More changes than fit on one page.
    const signers = (["alice", "bob", "carol"] as const).flatMap((party) => ["--admin-key", at(party, "admin.key")]);
    for (let limit = 1_001; limit <= 1_020; limit++) await as("alice", "client", "limit", String(limit), ...signers);
    await browser.press("Record");
    expect(await browser.shows(/at most 1020 clients[\s\S]*at most 1001 clients/)).not.toContain("bob/app");
    await browser.press("Older");
    await browser.shows(/bob\/app[\s\S]*signed by alice \(\w{8}\), bob \(\w{8}\), carol \(\w{8}\)/);
    await isText();

    // A client that may not read everything sees the parties, and learns why it sees no more.
    await openConsole(browser, at("bob", "cluster.json"), at("bob", "app.key"));
    await browser.press("Proposals");
    await browser.shows(/Your key may not read this/);
    await browser.press("Parties");
    await browser.shows(/carol \(\w{8}\)\s+2/);

    // Without a quorum the names stay, to show who is missing, and kv status shows none.
    await Promise.all([servers[2]?.kill("SIGKILL"), servers[3]?.kill("SIGKILL")]);
    await browser.shows(/The cluster has no quorum[\s\S]*carol \(\w{8}\)\s+2\s+\S+\s+not running/);
    const { code, out } = await kv(["status", "--cluster", at("alice", "cluster.json")]);
    expect([code, out.includes("NAME")]).toEqual([3, false]);
    await openConsole(browser, at("alice", "cluster.json"), at("alice", "client.key"));
    await browser.press("Record");
    await browser.shows(/No quorum of replicas is responding/);
  });

test("the web console shows rules, owners, quotas and pending proposals, and offers only permitted edits", {
  timeout: 400_000,
}, async ({ skip }) => {
  skip(CHROMIUM_MISSING !== null, CHROMIUM_MISSING ?? "");
  const { at, as } = await founded("--quota", "1MiB");
  const signers = (["alice", "bob", "carol"] as const).flatMap((party) => ["--admin-key", at(party, "admin.key")]);
  for (const rule of [
    "names/ owned",
    "log/ append",
    "config/ joint",
    "pkg/ append --per-folder",
    "news/ append --numbered",
  ])
    await as("alice", "rule", "set", ...rule.split(" "), "--shared", ...signers);
  await as("alice", "put", "names/elm", "1");
  await as("alice", "put", "log/1", "1");
  await as("alice", "append", "news/", "1");
  await as("alice", "put", "pkg/ash", "1");
  await as("bob", "put", "pkg/fir", "1");
  await as("bob", "put", "pkg/fir/1.0", "1");
  await as("bob", "put", "names/oak", "1");
  await as("carol", "put", "names/yew", "1");
  await as("carol", "offer", "names/yew", "alice");
  await as("bob", "put", "config/fee", "2", "--propose", ...signers);
  await as("bob", "put", "config/fee", "3", "--propose");

  expect(await as("bob", "history", "config/fee", "--stamps")).toContain("(parties)");
  await as("bob", "receipt", "config/fee", "--file", at("bob", "fee.receipt"));
  expect(await as("bob", "verify", at("bob", "fee.receipt"))).toContain("by (parties)");
  await as("bob", "receipt", ".quorate/quota/*", "--file", at("bob", "quota.receipt"));
  expect(await as("bob", "verify", at("bob", "quota.receipt"))).toContain("1048576");

  const browser = await Browser.start();
  onTestFinished(() => browser.close());
  await openConsole(browser, at("alice", "cluster.json"), at("alice", "client.key"));
  await browser.shows(
    /alice · fingerprint [\da-f ]{9}…[\s\S]*Pending proposals[\s\S]*config\/fee[\s\S]*1 of 3 approvals/,
  );
  await browser.click(".proposals a");
  await browser.shows(/Changes\s+~ "config\/fee": "2" -> "3"[\s\S]*Approvals[\s\S]*What is signed/);
  await browser.resize(...PHONE);
  await browser.press("Rules");
  await browser.shows(/"news\/"\s+append numbered\s[\s\S]*"pkg\/"\s+append per-folder\s+yes\s+The party that owns/);
  await browser.shows(/name\s+alice \([\s\S]*"names\/"\s+owned\s+yes[\s\S]*bob\s+6\.2 KiB\s+1\.0 MiB\s+3\s/);
  for (const [address, text] of [
    ["#rules", /Meaning|The party that owns/],
    ["#parties", /needs approval from 3/],
    ["#proposals", /One proposal is pending/],
    ["#keys", /pkg\/\s+folder\s+rule: append per-folder/],
    [addressOf("pkg/", "keys"), /Rule: append per-folder[\s\S]*owner: alice[\s\S]*pkg\/fir\/\s+folder\s+owner: bob/],
    [addressOf("pkg/fir/", "keys"), /Owner of the folder "pkg\/fir\/": bob\./],
  ] as const) {
    await browser.go(address);
    await browser.shows(text);
    expect(await cutOffActions(browser), address).toEqual([]);
  }

  const buttons = () =>
    browser.ask<string[]>(`[...document.querySelectorAll(".actions :not([hidden])")].map((b) => b.textContent)`);
  for (const [key, text, offered] of [
    ["names/elm", /Rule: owned for "names\/"\. Owner: alice/, ["Save", "Delete"]],
    ["names/oak", /Owner: bob\. You may not/, []],
    ["names/yew", /Owner: carol\. This key is offered to your party/, ["Save"]],
    ["log/1", /Rule: append .* You may not/, []],
    ["pkg/ash", /Owner of this name and its folder: alice/, ["Save", "Delete"]],
    ["pkg/fir/1.0", /Owner of the folder "pkg\/fir\/": bob\. You may not/, []],
    ["config/fee", /by \(parties\)[\s\S]*kv put config\/fee VALUE --propose/, []],
  ] as const) {
    await browser.go(addressOf(key));
    // The page offers nothing before it knows the owner.
    expect(offered, key).toEqual(expect.arrayContaining(await buttons()));
    await browser.shows(text);
    expect(await buttons(), key).toEqual(offered);
  }
  await browser.go("#new");
  for (const [key, text, maySave] of [
    ["pkg/ash/1.0", /Owner of the folder "pkg\/ash\/": alice/, true],
    ["bob/mine", /You may not change this key/, false],
    ["pkg/fir/2.0", /Owner of the folder "pkg\/fir\/": bob\. You may not/, false],
    ["pkg/box/1.0", /Create the key "pkg\/box" first/, false],
    ["news/next", /kv append news\/ VALUE/, false],
  ] as const) {
    await browser.type("#key", key);
    await browser.shows(text);
    expect((await buttons()).includes("Save"), key).toBe(maySave);
  }
});

for (const { name, missing, start } of BROWSERS)
  test(`in ${name}, the page of a proposal fits a phone, keeps its place, and shows a command that approves`, {
    timeout: 400_000,
  }, async ({ skip }) => {
    skip(missing !== null, missing ?? "");
    const { at, as } = await founded();
    const note = "long".repeat(30);
    const { id } = JSON.parse(await as("bob", "put", "fee", "2", "--propose", "--note", note, "-o", "json"));
    const browser = await start();
    onTestFinished(() => browser.close());
    await browser.resize(...PHONE);
    await openConsole(browser, at("alice", "cluster.json"), at("alice", "admin.key"));
    await browser.shows(/All four replicas agree/);
    await browser.press("Proposals");
    await browser.shows(/One proposal is pending/);
    await browser.click(".proposals a");
    await browser.shows(new RegExp(`1 of 3 approvals[\\s\\S]*${note}[\\s\\S]*no answer[\\s\\S]*approve ${id}`));
    await browser.click(".governance section:last-child summary");
    await browser.focus("Copy the command: Send the approval:");
    expect(await cutOffActions(browser)).toEqual([]);

    const place = () =>
      browser.ask<[string, number]>(
        "[document.activeElement.ariaLabel, document.activeElement.getBoundingClientRect().top]",
      );
    const [label, top] = await place();
    const isBack = () => eventually(async () => expect(await place()).toEqual([label, expect.closeTo(top, -1)]));
    // As when the reload aborts a refresh, whose error replaces the page.
    await browser.ask(
      `onbeforeunload = () => document.querySelector("#governance-page .governance").replaceChildren()`,
    );
    await browser.reload();
    await isBack();
    await browser.go("#verify");
    await browser.ask("history.back()");
    await isBack();

    const [, ...words] = (await browser.ask<string>(`document.querySelector(".command code").textContent`)).split(" ");
    expect(await kv([...words, "--yes", "--timeout", "30s"])).toMatchObject({ code: 0 });
    await browser.shows(/2 of 3 approvals/);
    expect((await place())[0]).toBe(label);
  });

test("below protocol level 7, the web console offers all edits and explains that key rules need level 7", {
  timeout: 400_000,
}, async ({ skip }) => {
  skip(CHROMIUM_MISSING !== null, CHROMIUM_MISSING ?? "");
  const cluster = await TestCluster.start({ ...ANY_SIZE, level: 6 });
  const browser = await Browser.start();
  onTestFinished(() => browser.close());
  await openConsole(browser, cluster.clusterPath, join(cluster.clusterPath, "..", "client.key"));
  await browser.go("#new");
  await browser.type("#key", "a");
  await browser.press("Save");
  await browser.shows(/revision 1 · version 1[\s\S]*Save\s+Delete/);
  await browser.press("Rules");
  await browser.shows(/Rules\s+.*level 7/);
});
