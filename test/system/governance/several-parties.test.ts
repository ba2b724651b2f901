// Tier: external, soak only
/**
 * The guide "Run a cluster with several parties", command by command and under load. Parties share nothing but the
 * public files that the guide tells them to send.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect, type Kv } from "../../../client/index.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { ENV, GuideReader } from "../../support/guide-reader.ts";
import { Load } from "../../support/load.ts";
import { canChangeUser, Party } from "../../support/parties.ts";
import { freeBasePort } from "../../support/ports.ts";
import { ReleasedClient } from "../../support/released.ts";
import { MISSING } from "../../support/released-package.ts";
import { SOAK } from "../../support/soak.ts";

const NAMES = ["alice", "bob", "carol", "dave", "erin", "offline"] as const;
type Name = (typeof NAMES)[number];

/** Expects all four parties to have printed the same fingerprint. */
function expectOneFingerprint(printed: readonly string[]): void {
  const fingerprints = printed.map((text) => /^fingerprint +(.{49})$/m.exec(text)?.[1]);
  expect(fingerprints).toEqual(Array(4).fill(fingerprints[0] ?? "a fingerprint"));
}

function secretsOf(party: Party): string[] {
  const texts = [...party.files()].filter(([path]) => path.endsWith(".key")).map(([, bytes]) => bytes.toString());
  return texts.flatMap((text) =>
    [...text.matchAll(/"(?:signSeed|boxSecret)": "(\w+)"/g)].map(([, secret = ""]) => secret),
  );
}

/** Expects that no party's secret keys appear in another party's files, as text or as bytes. */
function expectNoSharedSecrets(parties: readonly Party[]): void {
  for (const owner of parties) {
    const secrets = secretsOf(owner);
    expect(secrets.length, owner.name).toBeGreaterThan(0);
    for (const [path, bytes] of parties.filter((party) => party !== owner).flatMap((party) => [...party.files()])) {
      const found = secrets.filter((secret) => bytes.includes(secret) || bytes.includes(secret, 0, "hex"));
      expect(found, `secrets of ${owner.name} in ${path}`).toEqual([]);
    }
  }
}

async function clientOf(party: Party, directory: string): Promise<Kv<string>> {
  const home = join(party.home, directory);
  const options = { cluster: join(home, "cluster.json"), identity: join(home, "client.key") };
  const kv = await connect({ ...options, timeoutMs: 60_000 });
  onTestFinished(() => kv.close());
  return kv;
}

test.skipIf(process.platform !== "linux")(
  "following the multi-party guide, four parties create a cluster, replace a party, and restore after losing two disks",
  { timeout: 900_000 },
  async ({ annotate }) => {
    const folder = temporaryFolder();
    const ownUser = canChangeUser();
    await annotate(ownUser ? "each party is a Unix user" : "the parties are folders of one user");
    const made = NAMES.map((name, index) => [name, new Party(name, { folder, index, ownUser })]);
    const parties = Object.fromEntries(made) as Record<Name, Party>;
    const { alice, bob, carol, dave, erin, offline } = parties;
    const reader = new GuideReader(
      "docs/guides/several-parties.md",
      Object.values(parties),
      await freeBasePort(NAMES.length),
    );

    await reader.through("kv party init");
    for (const party of reader.all) party.send(`q/${party.name}.party.json`, reader.all);
    expectOneFingerprint(await reader.through("kv party found"));
    await reader.through("kv-server");
    expect([...reader.commands.values()], "commands to found").toEqual([3, 3, 3, 3]);
    if (ownUser) expect((await bob.run(`cat ${alice.home}/q/cluster.json`)).stderr).toContain("Permission denied");
    for (const party of reader.all) {
      await expect(fetch(`http://${party.host}:${reader.portOf(party) + 2}/livez`)).rejects.toThrow();
    }

    const kv = await clientOf(alice, "q");
    const load = new Load({
      connections: [kv],
      name: "alice/load",
      writers: 4,
      readers: 1,
      pauseMs: 100,
      putTimeoutMs: 60_000,
    });
    const clusterPath = join(bob.home, "q/cluster.json");
    const released = SOAK && !MISSING ? new ReleasedClient({ clusterPath }, "bob/released") : null;
    await reader.through("kv proposal approve GRANT_ID");
    carol.send("q/admin.key", [offline], 0o600);
    carol.send("q/cluster.json", [offline, erin]);
    carol.send("q/charter.json", [offline]);
    rmSync(join(carol.home, "q/admin.key"));
    await reader.through("kv-server");
    erin.send("q/erin.party.json", [alice]);
    await reader.through("kv proposal export");
    carol.send("p.json", [offline]);
    await reader.through("kv sign");
    offline.send("p.json", [carol]);
    await load.progress(5);
    await reader.through("kv proposal import");
    expect(await reader.servers.get("dave")?.exited).toEqual({ code: 0, signal: null });
    expect((await dave.run("kv get alice/contact", ENV)).code, "dave's client is revoked").not.toBe(0);
    await load.progress(5);
    await reader.through("kv snapshot verify");
    await load.progress(5);
    await load.stop();
    if (released) expect(await released.stop()).toMatchObject({ errors: [], lost: [] });
    await load.verify(kv);
    expectNoSharedSecrets([alice, bob, carol, dave, erin, offline]);

    for (const party of [carol, erin]) {
      await reader.servers.get(party.name)?.kill("SIGKILL");
      for (const lost of ["q/data", "q/replica.key"]) rmSync(join(party.home, lost), { recursive: true });
    }
    await reader.through("mv last.qsnap");
    reader.all = [alice, bob, carol, erin];
    bob.send("last.qsnap", reader.all);
    for (const party of [alice, bob]) await reader.servers.get(party.name)?.kill("SIGTERM");
    await reader.through("kv party init");
    for (const party of reader.all) {
      rmSync(join(party.home, "dave.party.json"), { force: true });
      party.send(`q2/${party.name}.party.json`, reader.all);
    }
    expectOneFingerprint(await reader.through("kv party found"));
    await reader.through("kv get");
    expect(reader.left).toBe(0);
    await load.verify(await clientOf(erin, "q2"));
    expectNoSharedSecrets([alice, bob, carol, dave, erin, offline]);
    await annotate(`commands: ${[...reader.commands].map((entry) => entry.join(" ")).join(", ")}`);
  },
);
