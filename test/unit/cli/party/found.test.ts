// Tier: slow-unit
/** `kv party init` and `kv party found`, and the first state of a replica (protocol section 11, "Founding"). */
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { readParty } from "../../../../cli/party/read-party.ts";
import type { Transport } from "../../../../client/base/ports.ts";
import { fromHex, hex, latin1 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { type Identity, newIdentity, type Role } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { isChartered } from "../../../../protocol/governance/charter.ts";
import {
  byRole,
  joiningMember,
  type NewParty,
  partyFileText,
  signPartyFile,
} from "../../../../protocol/governance/party-file.ts";
import { clusterOf } from "../../../../protocol/membership/cluster.ts";
import { loadServerConfig, readClusterFile } from "../../../../server/config.ts";
import { sampled } from "../../../support/soak.ts";
import { History, Keys } from "../snapshot/histories.ts";
import { kv } from "../streams.ts";
import { NAMES, Parties } from "./parties.ts";

let made: Parties;
let parties: Parties;
beforeAll(async () => {
  made = await Parties.create();
  return () => made.folder.remove();
});
beforeEach(() => {
  parties = made.copy();
});
afterEach(() => parties.folder.remove());

const text = (dir: string, file: string): string => readFileSync(parties.of(dir, file), "utf8");
const edit = (dir: string, file: string, from: string | RegExp, to: string): void => {
  expect(text(dir, file)).toMatch(from);
  writeFileSync(parties.of(dir, file), text(dir, file).replace(from, to));
};

/** Expects Alice's `kv party found` to fail with this message and change nothing. */
async function expectRefused(why: RegExp, files?: readonly string[], ...options: string[]): Promise<void> {
  const before = parties.contents("alice");
  expect(await parties.found("alice", files, ...options)).toEqual({
    code: 2,
    out: "",
    err: expect.stringMatching(why),
  });
  expect(parties.contents("alice")).toEqual(before);
}

/** A crafted party file with valid signatures. */
function forged(party: Partial<NewParty>, change: Partial<Record<Role, Partial<Identity>>> = {}): string {
  const address = { host: "mallory.example", clientPort: 1, peerPort: 2, adminPort: 3 };
  const identities = byRole((role) => ({ ...newIdentity(nodeCrypto), ...change[role] }));
  const file = signPartyFile(nodeCrypto, { name: "mallory", level: LEVEL_NEWEST, address, ...party }, identities);
  writeFileSync(parties.folder.in("forged.json"), partyFileText(file));
  return parties.folder.in("forged.json");
}

function permutations<T>(items: readonly T[]): T[][] {
  if (items.length <= 1) return [[...items]];
  return items.flatMap((item, at) =>
    permutations(items.filter((_, other) => other !== at)).map((rest) => [item, ...rest]),
  );
}

describe("kv party found", () => {
  test("writes identical files at every party, for any order of party files, with or without its own", async () => {
    const written = new Set<string>();
    for (const [at, order] of sampled(5, [...permutations(NAMES).entries()])) {
      const own = NAMES[at % 4] as string;
      for (const file of ["charter.json", "cluster.json"]) rmSync(parties.of(own, file), { force: true });
      const files = order.filter((name) => at % 3 > 0 || name !== own).map((name) => parties.file(name));
      expect(await parties.found(own, files, "--quota", "1GiB")).toMatchObject({ code: 0, err: "" });
      written.add(text(own, "charter.json") + text(own, "cluster.json"));
    }
    expect(written.size).toBe(1);
    const replicas = NAMES.map((name) => loadServerConfig(parties.of(name, "node.yaml"), { env: {} }));
    expect(replicas.map(({ replica }) => replica)).toEqual([0, 1, 2, 3]);
    expect(replicas[2]?.listen).toMatchObject({ host: "carol.example", adminHost: "127.0.0.1" });
  });

  test("prints the parties, the settings and a fingerprint: the first 40 digits of the cluster's genesis hash", async () => {
    const { out } = await parties.foundWith("bob");
    const { genesis, view } = clusterOf(nodeCrypto, readClusterFile(parties.of("bob", "cluster.json")));
    const fingerprint = await parties.fingerprint("bob");
    expect(fingerprint.replaceAll(" ", "")).toBe(hex(genesis).slice(0, 40));
    expect(out).toContain(`\nfingerprint  ${fingerprint}\n`);
    expect(out).toMatch(/you are bob, replica 1\n.*\n0 +alice +alice.example:7000,7001 .*n=4 f=1.*3 of 4 parties/s);
    expect([view.administrators.length, view.administratorThreshold]).toEqual([4, 3]);
    const json = JSON.parse((await parties.foundWith("bob", "-o", "json")).out);
    expect(json).toMatchObject({ fingerprint, written: "unchanged", replica: 1, settings: { threshold: 3 } });
  });

  test("keeps secrets out of public files and output, and makes key files readable only by their owner", async () => {
    const { out, err } = await parties.foundWith("alice");
    const contents = parties.contents("alice");
    const modes = Object.entries(contents).map(([name, content]) => `${name} ${content.slice(0, 3)}`);
    expect(modes).toEqual([
      ...["admin.key 600", "alice.party.json 644", "charter.json 644", "client.key 600", "cluster.json 644"],
      ...["data 700", "data/founding.json 600", "node.yaml 600", "replica.key 600"],
    ]);
    const published = [
      out,
      err,
      ...Object.entries(contents).flatMap(([name, all]) => (name.endsWith(".key") ? [] : all)),
    ];
    for (const role of ["replica", "admin", "client"]) {
      const { signSeed, boxSecret } = JSON.parse(text("alice", `${role}.key`));
      for (const secret of [signSeed, boxSecret]) expect(published.join()).not.toContain(secret);
    }
  });

  test("works without the administrator's key file", async () => {
    rmSync(parties.of("alice", "admin.key"));
    expect((await parties.foundWith("alice")).code).toBe(0);
  });

  test("produces a different charter.json and fingerprint whenever a setting differs", async () => {
    const choices = ["--threshold 2", "--faults 0", "--mode cft", "--signed-requests", "--fault-model malicious"];
    choices.push("--fault-model malicious --rotation 5", "--clients all", "--clients none", "--clients open");
    const charters = new Set<string>();
    const fingerprints = new Set<string>();
    for (const options of [[], ...choices.map((choice) => choice.split(" "))]) {
      expect((await parties.foundWith("alice", ...options)).code).toBe(0);
      charters.add(text("alice", "charter.json"));
      fingerprints.add(await parties.fingerprint("alice"));
    }
    expect([charters.size, fingerprints.size]).toEqual([10, 10]);
  });

  test.each([
    ["each party could change the cluster alone", "--threshold 1", /each party can change the cluster alone/],
    ["one party could block every change", "--threshold 4", /once 1 of 4 parties refuse/],
    ["one lying replica could falsify data", "--mode cft", /can falsify everything/],
    ["any client could read and write", "--clients open", /the cluster is open/],
  ])("warns that %s (%s)", async (_, options, warning) => {
    expect(await parties.foundWith("alice", ...options.split(" "))).toMatchObject({
      code: 0,
      err: expect.stringMatching(warning),
    });
  });

  test("founds with three parties, which tolerate no fault, only with --faults 0", async () => {
    const files = [parties.file("bob"), parties.file("carol")];
    await expectRefused(/f=1 needs 4 parties .* there are 3; .* --faults 0/, files);
    expect((await parties.found("alice", files, "--faults", "0")).code).toBe(0);
  });

  test.each([
    ["an approval threshold above the number of parties", "--threshold 5", /4 parties cannot give 5 approvals/],
    ["more faults than four parties can tolerate", "--faults 2", /needs 7 parties/],
    ["crash mode with the malicious fault model", "--mode cft --fault-model malicious", /needs --fault-model plain/],
    ["leader rotation without the malicious fault model", "--rotation 5", /only with --fault-model malicious/],
    ["keeping old settings without a snapshot", "--keep", /only with --from-snapshot/],
    ["a snapshot without the old cluster file", "--from-snapshot s", /needs --cluster/],
  ])("rejects %s (%s)", (_, options, why) => expectRefused(why, undefined, ...options.split(" ")));
});

describe("running kv party found again", () => {
  test("replaces a cluster that never started, and keeps the operator's edits to node.yaml", async () => {
    await parties.found("dave", [parties.file("alice")], "--faults", "0");
    edit("dave", "node.yaml", "logLevel: info", "logLevel: warn # quiet");
    expect((await parties.foundWith("dave")).out).toMatch(/^replaced the previously founded cluster/);
    expect(text("dave", "node.yaml")).toMatch(/replica: 3\n.*logLevel: warn # quiet/s);
    expect(text("dave", "data/founding.json")).toContain(JSON.parse(text("dave", "cluster.json")).clusterId);
  });

  test("refuses different settings once the replica has started, even after its data directory is lost", async () => {
    await parties.foundWith("alice");
    mkdirSync(parties.of("alice", "data/journal"));
    await expectRefused(
      /has started.*if the others already run that cluster.*kv recover .* --replica 0;/,
      undefined,
      "--threshold",
      "2",
    );
    rmSync(parties.of("alice", "data"), { recursive: true });
    await expectRefused(/has started/, undefined, "--threshold", "2");
  });

  test.each(["cluster.json", "charter.json"])("names another cluster's %s, and does not overwrite it", async (name) => {
    await parties.found("dave", [parties.file("bob")], "--faults", "0");
    copyFileSync(parties.of("dave", name), parties.of("alice", name));
    await expectRefused(new RegExp(`${name} belongs to another cluster.*; move that cluster's files out of`));
    rmSync(parties.of("alice", name));
    expect((await parties.foundWith("alice")).out).toMatch(/^founded a cluster/);
  });

  test.each(["charter.json", "cluster.json"])(
    "restores a lost %s without recreating the data directory",
    async (lost) => {
      await parties.foundWith("alice");
      rmSync(parties.of("alice", "data"), { recursive: true });
      const before = parties.contents("alice");
      rmSync(parties.of("alice", lost));
      expect((await parties.foundWith("alice")).out).toMatch(/^this cluster was already founded/);
      expect(parties.contents("alice")).toEqual(before);
    },
  );
});

describe("during kv party found, an attacker who relays the party files", () => {
  const others = (): string[] => ["bob", "carol", "dave"].map((name) => parties.file(name));

  test("can substitute a forged party file, but the parties' fingerprints then differ", async () => {
    await parties.init("dave", { dir: "mallory" });
    const exchanged = parties.file("dave", "mallory");
    expect((await parties.found("alice", [parties.file("bob"), parties.file("carol"), exchanged])).code).toBe(0);
    await parties.foundWith("dave");
    expect(await parties.fingerprint("alice")).not.toBe(await parties.fingerprint("dave"));
  });

  test("cannot make a party accept a substitute for its own party file, even inside its folder", async () => {
    await parties.init("alice", { dir: "mallory" });
    const exchanged = parties.file("alice", "mallory");
    await expectRefused(/has your party name alice, but different keys/, [exchanged, ...others()]);
    copyFileSync(exchanged, parties.file("alice"));
    await expectRefused(/yours was replaced or lost/, [exchanged, ...others()]);
  });

  test.each([
    ["unchanged", 0],
    ["with its unused top bit set", 0x80],
  ])("is caught if it copies another party's X25519 key %s", async (_, bit) => {
    const boxKey = Uint8Array.from((await readParty(parties.file("bob"))).replica.boxKey);
    boxKey[31] = (boxKey[31] as number) | bit;
    await expectRefused(/bob and mallory list the same key/, [...others(), forged({}, { client: { boxKey } })]);
  });

  test("cannot claim another party's signing key", async () => {
    const { signKey } = (await readParty(parties.file("bob"))).admin;
    await expectRefused(/signature of its admin key is invalid/, [forged({}, { admin: { signKey } })]);
  });

  test("cannot change any value in a party file undetected", async () => {
    const original = text("bob", "bob.party.json");
    const values = [...original.matchAll(/": "?([\w.]+)/g)];
    expect(values).toHaveLength(17);
    for (const { index, 0: whole } of values) {
      const at = index + whole.length - 1;
      const changed = `${original.slice(0, at)}${original[at] === "7" ? "8" : "7"}${original.slice(at + 1)}`;
      writeFileSync(parties.file("bob"), changed);
      await expectRefused(/the file was changed|format: must be 1/);
    }
  });
});

describe("kv party found's validation of party files", () => {
  test("rejects a duplicate name, port or key, a bad host, a weak key, an old release, a --join file and over 16 parties", async () => {
    const refuses = (why: RegExp, files: string[]) => expectRefused(why, files, "--faults", "0");
    const bob = parties.file("bob");
    await refuses(/two different party files have the name bob/, [bob, forged({ name: "bob" })]);
    const address = { host: "BOB.example", clientPort: 7001, peerPort: 1, adminPort: 2 };
    await refuses(/bob and mallory use the same port/, [bob, forged({ address })]);
    await refuses(/two of its ports/, [forged({ address: { ...address, peerPort: 2 } })]);
    await refuses(/not a host name/, [forged({ address: { ...address, host: "a\u001b[2J" } })]);
    const twice = newIdentity(nodeCrypto);
    await refuses(/lists the same key twice/, [forged({}, { admin: twice, client: twice })]);
    await refuses(/weak key/, [forged({}, { replica: { boxKey: new Uint8Array(32) } })]);
    await refuses(/made with --join/, [forged({ join: { clusterId: "ab".repeat(32), replica: 4 } })]);
    const many = Array.from({ length: 16 }, (_, at) => {
      copyFileSync(forged({ name: `p${at}` }), parties.folder.in(`p${at}`));
      return parties.folder.in(`p${at}`);
    });
    await refuses(/at most 16 parties, not 17/, many);
    edit("bob", "bob.party.json", /"level": \d+/, '"level": 5');
    await expectRefused(/level: /);
  });

  test.each<[string, (original: string) => string | Buffer, RegExp]>([
    ["truncated", (original) => original.slice(0, 600), /is not JSON \(line \d+/],
    ["empty", () => "", /it is empty/],
    ["too large", (original) => original + " ".repeat(1 << 20), /has more than 16384 bytes/],
    ["binary", () => Buffer.from(fromHex("89504e47ff80")), /is not text/],
    ["zipped", () => Buffer.from(fromHex("504b0304ff80")), /decompress the file/],
    [
      "JSON with a duplicate field",
      (original) => original.replace('"name"', '"name": "eve", "name"'),
      /has "name" twice/,
    ],
    [
      "JSON with an unknown field",
      (original) => original.replace('"name"', '"\\u001b": 1, "name"'),
      /no setting "\\u001b"/,
    ],
    [
      "a secret key file",
      () => text("bob", "admin.key"),
      /is a secret key file: if it has been shared, its party must generate new keys/,
    ],
    ["unrelated JSON", () => '{"format": 1}', /is not a party file \(name: is missing\)/],
  ])("rejects a file that is %s", async (_, change, why) => {
    writeFileSync(parties.file("bob"), change(text("bob", "bob.party.json")));
    await expectRefused(why);
  });

  test("rejects a missing file and a directory", async () => {
    await expectRefused(/does not exist/, [parties.folder.in("*.party.json")]);
    await expectRefused(/cannot be read/, [parties.folder.path]);
  });
});

test("kv party found gives the same cluster if a party file is re-saved with other line endings, encoding or field order", async () => {
  await parties.foundWith("alice");
  const original = text("bob", "bob.party.json");
  const crlf = original.replaceAll("\n", "\r\n");
  const utf16 = Buffer.from(`\ufeff${crlf}`, "utf16le");
  const oneLine = JSON.stringify(Object.fromEntries(Object.entries(JSON.parse(original)).reverse()));
  for (const saved of [`\ufeff${crlf}`, utf16, Buffer.from(utf16).swap16(), original.replaceAll("\n", "\r"), oneLine]) {
    writeFileSync(parties.file("bob"), saved);
    expect((await parties.foundWith("alice")).out).toMatch(/^this cluster was already founded/);
  }
});

describe("the initial state of a cluster founded by parties", () => {
  test("has the newest protocol level and the parties' names and rights, and is the same at all parties", async () => {
    for (const name of ["alice", "bob"]) await parties.foundWith(name);
    const { outcome, executor, cluster, entries } = await parties.start("alice");
    expect([outcome, executor.level, executor.revision]).toEqual(["installed", LEVEL_NEWEST, 0]);
    expect(executor.governed.grants.rightsOf(parties.client("bob"), 0)).toMatchObject({ read: [""], write: ["bob/"] });
    const keys = [...cluster.view.members.map(({ signKey }) => signKey), ...cluster.view.administrators].map(latin1);
    const named = [...keys, ...NAMES.map((name) => parties.client(name))].map((key) =>
      executor.governed.names.get(key),
    );
    expect(named).toEqual([...NAMES, ...NAMES, ...NAMES]);
    expect((await parties.start("bob")).entries).toEqual(entries);
  });

  test.each([
    ["parties write every key, and unknown clients none,", "all", [""], undefined],
    ["neither parties nor unknown clients write", "none", undefined, undefined],
    ["both parties and unknown clients write every key", "open", [""], [""]],
  ])("lets %s with --clients %s", async (_, clients, party, stranger) => {
    await parties.foundWith("alice", "--clients", clients);
    const {
      governed: { grants },
      level,
    } = (await parties.start("alice")).executor;
    const writes = [parties.client("bob"), nodeCrypto.sha256(new Uint8Array())].map(
      (id) => grants.rightsOf(id, 0)?.write,
    );
    expect([level, ...writes]).toEqual([LEVEL_NEWEST, party, stranger]);
  });

  test("is built from charter.json even with a BOM and CRLF, and fetched from peers if that file is missing", async () => {
    await parties.foundWith("alice");
    writeFileSync(
      parties.of("alice", "charter.json"),
      `\ufeff${text("alice", "charter.json").replaceAll("\n", "\r\n")}`,
    );
    expect((await parties.start("alice")).outcome).toBe("installed");
    rmSync(parties.of("alice", "charter.json"));
    expect(await parties.start("alice")).toMatchObject({ outcome: "gone", entries: [] });
  });

  test.each([
    ["an edited", '"clients": "own"', '"clients": "all"', /charter.json is not the charter that .*cluster.json names/],
    ["a malformed", '"parties"', "", /charter.json is damaged/],
  ])(
    "is not built from %s charter.json: a first start fails, later ones fetch it from peers",
    async (_, from, to, why) => {
      await parties.foundWith("alice");
      edit("alice", "charter.json", from, to);
      await expect(parties.start("alice")).rejects.toThrow(why);
      expect(await parties.start("alice", { hasRun: true })).toMatchObject({ outcome: "gone", entries: [] });
    },
  );

  test("is not built, and the replica fails to start, if cluster.json contradicts charter.json", async () => {
    await parties.foundWith("alice");
    edit("alice", "cluster.json", '"administratorThreshold": 3', '"administratorThreshold": 1');
    await expect(parties.start("alice")).rejects.toThrow(/does not match its charter: administratorThreshold/);
  });

  test("cannot be opened to all clients by editing the cluster file: kv party fingerprint rejects it", async () => {
    await parties.foundWith("alice");
    edit("alice", "cluster.json", '"clients": []', '"clients": "open"');
    const ran = await kv(["party", "fingerprint", "--cluster", parties.of("alice", "cluster.json")]);
    expect(ran).toMatchObject({ code: 2, err: expect.stringContaining("differs from what the parties founded") });
  });
});

describe("kv party init", () => {
  test("rejects an invalid name, a wildcard host, an existing folder, and --id without --join", async () => {
    for (const name of ["Alice", "a/b", "../a", "a".repeat(33)]) {
      expect((await parties.init(name, { dir: "new", host: "h" })).err).toMatch(/1 to 32 characters/);
    }
    const dashed = await kv(["party", "init", "--host", "h", "--dir", parties.folder.in("new"), "--", "--yes"]);
    expect(dashed.err).toMatch(/not begin with -/);
    for (const host of ["0.0.0.0", "::"]) {
      expect((await parties.init("erin", { host })).err).toMatch(/other machines cannot connect to/);
    }
    expect((await parties.init("alice")).err).toMatch(/already exists/);
    expect((await parties.init("erin", {}, "--id", "4")).err).toMatch(/only with --join/);
  });

  function joinErin(clusterPath: string) {
    const open: Transport["open"] = (_, events) => {
      setImmediate(() => events.onClosed({ code: 1006, reason: "unreachable" }));
      return { send: () => {}, queuedBytes: 0, close: () => {} };
    };
    const args = ["party", "init", "erin", "--host", "erin.example", "--dir", parties.folder.in("erin"), "--join"];
    return kv([...args, "--cluster", clusterPath], { network: { transport: { open }, fetch } });
  }

  test("--join copies the known history of membership changes into the party's folder", async () => {
    const keys = await Keys.create(parties.folder.in("old"));
    History.of(keys).rotate(0).publishViews();
    await joinErin(keys.clusterPath);
    expect(readFileSync(parties.of("erin", "cluster.json.views"))).toEqual(readFileSync(`${keys.clusterPath}.views`));
  });

  test("--join writes a valid configuration and a party file bound to this cluster and replica id", async () => {
    await parties.foundWith("alice");
    const clusterPath = parties.of("alice", "cluster.json");
    const { out } = await joinErin(clusterPath);
    expect(out).toContain(await parties.fingerprint("alice"));
    const { member, cluster, listen } = loadServerConfig(parties.of("erin", "node.yaml"), { env: {} });
    expect([member.id, listen.adminHost, isChartered(cluster)]).toEqual([4, "127.0.0.1", true]);
    const erin = await readParty(parties.file("erin"));
    const { view } = cluster;
    expect(joiningMember(erin, view)).toEqual(member);
    expect(() => joiningMember(erin, { ...view, idsBelow: 5 })).toThrow(/is for replica 4, but the ids below 5/);
    expect(() => joiningMember(erin, { ...view, cluster: cluster.genesis })).toThrow(/for another cluster/);
    const bob = await readParty(parties.file("bob"));
    expect(() => joiningMember(bob, view)).toThrow(/not to join one/);
  });
});
