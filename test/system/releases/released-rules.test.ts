// Tier: external
/** Today's SDK shares keys by rules, and the package of 0.2.0 is bound by them (docs/internals/rules.md). */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connectAdministration, connectGovernance, newIdentity, op } from "../../../client/index.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { run } from "../../support/programs.ts";
import { MISSING, RELEASE, releasedPrograms, releasedSdk, SKIPPED } from "../../support/released-package.ts";
import { id, jointWrite, keyOf, quota, rule, successor } from "../../unit/service/rules/fixture.ts";

const refused = (code: string, text = "") => ({ code, message: expect.stringContaining(text) });

/** The code depends on whether the replicas have closed the connections yet. */
const NO_CLIENT = { code: expect.stringMatching(/^(REFUSED|NOT_PERMITTED)$/) };

async function closing<T extends { close(): Promise<void> }>(opening: Promise<T>): Promise<T> {
  const opened = await opening;
  onTestFinished(() => opened.close());
  return opened;
}

test.skipIf(MISSING)(
  `ownership rules, quotas and revocations also apply to the SDK of an older release${SKIPPED}`,
  { timeout: 300_000 },
  async () => {
    const cluster = await TestCluster.start({ ...ANY_SIZE, clients: "listed" });
    const files = { cluster: cluster.clusterPath, timeoutMs: 60_000 };
    const keyFile = (party: string): string => join(cluster.folder, `${party}.key`);
    const parties = ["alice", "bob"];
    const signKeys: string[] = [];
    for (const party of parties) {
      const { stdout } = await cluster.kv(["admin-key", keyFile(party), "-o", "json"]);
      writeFileSync(`${keyFile(party)}.pub`, stdout);
      signKeys.push(JSON.parse(stdout).signKey);
    }
    const first = ["--yes", "--admin-key", join(cluster.directory, "admin.key")];
    const both = [...parties.map((party) => `${keyFile(party)}.pub`), "--threshold", "2"];
    expect(await cluster.kv(["view", "set-administrators", ...both, ...first])).toMatchObject({ code: 0 });
    const administration = await closing(connectAdministration({ ...files, administrators: parties.map(keyFile) }));
    for (const [at, party] of parties.entries()) {
      await administration.grant({ keys: publicKeysBytes(keyOf(party)), read: [""], write: [`${party}/`] });
      for (const key of [signKeys[at] as string, hex(id(party))]) await administration.name(key, party);
    }
    const alice = await cluster.connect({ identity: keyOf("alice") });
    await expect(alice.offer("names/elm", "bob")).rejects.toMatchObject(refused("INVALID_ARGUMENT", "no rules"));
    const policy = jointWrite({ ...rule("names/", "owned shared"), ...quota("bob", 10_000) });
    await administration.order({ type: "apply", body: policy });

    const sdk = releasedSdk(RELEASE.v0_2_0);
    const bob = await closing(sdk.connect({ ...files, identity: keyOf("bob") }));
    await Promise.all([alice.put("names/elm", "a"), bob.put("names/oak", "b")]);
    await expect(bob.put("names/elm", "b")).rejects.toMatchObject(refused("NOT_PERMITTED", "it belongs to alice"));
    await expect(bob.put("bob/large", "x".repeat(10_000))).rejects.toMatchObject(refused("REFUSED", "quota"));
    await expect(alice.offer("names/oak", "bob")).rejects.toMatchObject(refused("NOT_PERMITTED"));
    await alice.offer("names/elm", "bob");
    await bob.put("names/elm", "b");
    await bob.put(".quorate/offer/names/oak", "alice");
    await alice.put("names/oak", "a");
    expect(await alice.cancelOffer("names/elm")).toMatchObject({ deleted: true });
    const { rules, quotas, usage } = await alice.rules();
    expect([rules, quotas]).toMatchObject([[{ kind: "owned", shared: true }], [{ party: "bob", bytes: 10_000 }]]);
    expect(usage).toMatchObject([{ party: "alice", keys: 1, quotaBytes: null }, { keys: 2 }, { party: null }]);

    await administration.grant({ keys: publicKeysBytes(keyOf("gone")), write: ["gone/"] });
    await administration.name(hex(id("gone")), "gone");
    await (await closing(sdk.connect({ ...files, identity: keyOf("gone") }))).put("gone/1", "four");
    await administration.order({ type: "apply", body: jointWrite(successor("gone", "alice")) });
    const heir = { party: "alice", keys: 1, inherited: { bytes: 4 + 8 * (6 + 256), keys: 1, leases: 0 } };
    expect([(await alice.whoami()).usage, (await alice.rules()).usage[0]]).toMatchObject([heir, heir]);
    expect((await cluster.kv(["rule", "list"])).stdout).toContain("alice has inherited 2.1 KiB (keys: 1, leases: 0)");

    const identity = newIdentity();
    const added = await alice.addClient({ identity, name: "alice/app", write: ["names/"] });
    const app = await closing(sdk.connect({ ...files, identity }));
    await app.put("names/oak", "by the application");
    expect((await alice.whoami()).clients).toContainEqual(expect.objectContaining({ ...added, hasRights: true }));
    const old = await closing(sdk.connectAdministration({ ...files, administrators: parties.map(keyFile) }));
    expect((await old.list()).clients).toContainEqual(expect.objectContaining({ ...added, state: "granted" }));
    await alice.revokeClient(added.id);
    await expect(app.put("names/oak", "revoked")).rejects.toMatchObject(NO_CLIENT);
    await alice.revokeClient(hex(id("alice")));
    await expect(alice.whoami()).rejects.toMatchObject(NO_CLIENT);

    const governance = await closing(connectGovernance({ ...files, identity: keyFile("alice") }));
    const proposal = await governance.propose({ type: "write", do: [op.put("config/fee", "3")] });
    const oldKv = (...args: string[]) =>
      run(releasedPrograms(RELEASE.v0_2_0).kv, [
        "--cluster",
        files.cluster,
        "proposal",
        ...args,
        "--admin-key",
        keyFile("bob"),
      ]);
    const [list, log, approve] = await Promise.all([
      oldKv("list"),
      oldKv("log"),
      oldKv("approve", proposal.id, "--yes"),
    ]);
    expect(list).toMatchObject({ code: 0, stdout: expect.stringContaining("no proposal waits") });
    expect(log).toMatchObject({ code: 0, stdout: expect.stringContaining("joint-write/update-kv-to-see-it") });
    expect(approve).toMatchObject({ code: 2, stderr: expect.stringContaining("install the proposer's release") });
    expect(await bob.get("config/fee")).toBeFalsy();
  },
);
