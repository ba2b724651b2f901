// Tier: system
/** The guide "Deploy configuration from git", command by command, with its program running. */
import { copyFileSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryFolder } from "../../support/cluster.ts";
import { GuideReader, startProgram } from "../../support/guide-reader.ts";
import { blocksOf } from "../../support/pages.ts";
import { Party } from "../../support/parties.ts";
import { freeBasePort } from "../../support/ports.ts";

const GUIDE = "docs/guides/configuration.md";

test.skipIf(process.platform !== "linux")(
  "four parties approve a file from git, and a program reloads once for each deploy",
  { timeout: 300_000 },
  async () => {
    const folder = temporaryFolder();
    const all = ["alice", "bob", "carol", "dave"].map(
      (name, index) => new Party(name, { folder, index, ownUser: false }),
    );
    const [alice, bob, carol, dave] = all as [Party, Party, Party, Party];
    const ci = new Party("ci", { folder, index: 4, ownUser: false });
    const [file = ""] = blocksOf(GUIDE, "yaml");
    const push = (text: string) => {
      for (const { home } of [...all, ci]) writeFileSync(join(home, "settings.yaml"), text);
    };
    push(file);
    const reader = new GuideReader(GUIDE, [...all, ci], await freeBasePort(4));
    await reader.through("kv party init");
    for (const party of all) party.send(`q/${party.name}.party.json`, all);
    for (const party of all) await party.run(`cp q/${party.name}.party.json .`);
    await reader.through("kv client add");
    mkdirSync(join(ci.home, "q"));
    copyFileSync(join(alice.home, "q/cluster.json"), join(ci.home, "q/cluster.json"));
    renameSync(join(alice.home, "ci.key"), join(ci.home, "ci.key"));
    await reader.through("kv restore settings.yaml --prefix config/ --propose");
    const program = await startProgram(dave.home, (blocksOf(GUIDE, "ts")[0] ?? "").replace(".kv/", "q/"));
    await program.line((line) => line === "no valid settings", 60_000);
    await reader.through("kv restore settings.yaml --prefix config/ --dry-run");
    expect(reader.left).toBe(0);
    await program.line((line) => line === "checkout is off", 60_000);

    const env = { KV_CLUSTER: "q/cluster.json" };
    const deploy = (flags: string) =>
      ci.run(`kv restore settings.yaml --prefix config/ --identity ci.key ${flags}`, env);
    expect(await deploy("--propose")).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^nothing to propose: /),
    });
    push(file.replace("false", "true").replace("250", "300"));
    expect(await deploy("--dry-run --exit-code")).toMatchObject({
      code: 1,
      stdout: expect.stringContaining("change 2,"),
    });
    expect(await alice.run("kv restore settings.yaml --prefix config/ --yes", env)).toMatchObject({
      stderr: expect.stringContaining("add --propose"),
    });
    const mistyped = await alice.run("kv put config/x 1 --propose --identity missing.key", env);
    expect([mistyped.code === 0, mistyped.stderr]).toEqual([false, expect.stringContaining("missing.key")]);
    const propose = async () => JSON.parse((await deploy("--propose -o json")).stdout.split("\n")[0] ?? "");
    const { id, review } = await propose();
    expect([review.warnings, review.risks]).toEqual([[], []]);
    expect(await propose()).toMatchObject({ id, state: "pending" });
    const shown = await bob.run(`kv proposal show ${id} --values`, env);
    expect(shown.stdout).toContain('~ "config/checkout/limit": 250 -> 300');
    expect(shown.stdout).toContain("proposed by the client alice/ci");
    expect(shown.stdout).not.toContain("regions");
    // An offline key can give the first approval.
    for (const line of [`proposal export ${id} p.json`, "sign p.json --yes", "proposal import p.json"])
      expect(await alice.run(`kv ${line}`, env), line).toMatchObject({ code: 0 });
    await dave.run(`kv proposal reject ${id}`, env);

    push(file);
    expect((await deploy("--propose --dry-run")).stderr).not.toContain("withdrew");
    expect((await deploy("--propose")).stderr).toContain(`withdrew your earlier proposal ${id.slice(0, 12)}`);
    const refused = await bob.run(`kv proposal approve ${id} --yes`, env);
    expect(refused.code).toBe(4);
    expect(refused.stderr).toMatch(/warning: it was rejected by dave.*needs --force: it was withdrawn by alice\/ci/s);
    expect(await ci.run("kv put other/a 1 --propose --identity ci.key", env)).toMatchObject({
      code: 4,
      stderr: expect.stringContaining('only writes of keys under "config/"'),
    });
    expect((await ci.run("kv proposal list --identity ci.key", env)).stdout).toMatch(/withdrawn .* 1 of 3: alice/);
    expect((await bob.run("kv client list", env)).stdout).toMatch(/alice\/ci +added +config\//);
    for (const party of [bob, carol]) await party.run(`kv proposal approve ${id} --yes --force`, env);
    await program.line((line) => line === "checkout is on", 60_000);
    expect(program.stdout).toBe("no valid settings\ncheckout is off\ncheckout is on\n");
  },
);
