// Tier: slow-unit
import { describe, expect, it } from "vitest";
import { bytesOf, hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import { consentBytes } from "../../../../protocol/governance/added-clients.ts";
import { encodeJointWrite } from "../../../../protocol/governance/joint-write.ts";
import { encodeNaming } from "../../../../protocol/governance/names.ts";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import { encodeGrant } from "../../../../protocol/ordering/grants.ts";
import { encodeSpaceReport, LOW_DISK } from "../../../../protocol/ordering/space-report.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { lease, put, remove, set, txn } from "../../service/store/fixture.ts";
import { type History, START_MS } from "../snapshot/histories.ts";
import { kv } from "../streams.ts";
import { Audited, atLevel6, ordered } from "./audited.ts";

const bob = newIdentity(crypto);
const BOB = clientIdOf(crypto, bob);

function named(history: History, name: string): History {
  return history.administer("name", encodeNaming({ key: bytesOf(history.client), name }));
}

async function archived(make: (empty: History) => History) {
  const audited = await Audited.create();
  await audited.once(make(audited.history));
  const log = async (...options: string[]): Promise<string[][]> => {
    const { code, out, err } = await kv(["audit", "log", audited.directory, "--any-cluster", ...options]);
    expect({ code, err }).toEqual({ code: 0, err: "" });
    return out
      .split("\n")
      .slice(0, -1)
      .map((line) => line.split("\t"));
  };
  return { audited, log, id: hex(audited.history.client).slice(0, 8) };
}

describe("kv audit log", () => {
  const story = (empty: History): History => {
    let history = atLevel6(ordered(empty, put("a/1", "at level 0"), remove("a/1")));
    history = ordered(named(history, "alice/app"), txn([], [put("a/2", "x\ty\n"), put("b", "2")]));
    history = ordered(named(history, "carol"), { type: "grantLease", id: lease("l"), seconds: 10 });
    history = ordered(history, set("a/3", "leased", { lease: lease("l") }), { type: "compact", revision: 4 });
    while (history.last < 60) history = history.decide([]);
    return history;
  };

  it("does not let an archive vouch for itself", async () => {
    const { audited } = await archived(story);
    const refused = { code: 2, out: "", err: expect.stringContaining("cannot vouch for itself") };
    expect(await kv(["audit", "log", audited.directory])).toMatchObject(refused);
  });

  it("lists the changes of a jointly approved write after its approval, and clients that a party adds or revokes", async () => {
    const { log, id } = await archived((empty) => {
      const { id: cluster, view } = empty.keys.cluster;
      let history = named(atLevel6(empty).administer("upgrade", encodeUpgrade(7)), "alice");
      history = history.administer("name", encodeNaming({ key: view.administrators[0] as Uint8Array, name: "alice" }));
      const operations = [{ type: "put", key: utf8("joint"), value: utf8("2") } as const];
      const apply = history.statement("apply", encodeJointWrite({ type: "txn", conditions: [], operations }));
      const before = history.request("ordered", encodeStoreCommand(put("before", "1")));
      history = history.decide([before, history.request("administer", apply, BOB)]);
      const grant = encodeGrant({ keys: publicKeysBytes(bob), read: [], write: ["shop/"], expiresMs: 0 });
      const consent = crypto.signer(bob.signSeed)(consentBytes({ cluster, parent: history.client }));
      const add = { type: "addClient", grant, name: "alice/shop", consent } as const;
      return ordered(history, { ...add, name: "bob/shop" }, add, { type: "revokeClient", client: bytesOf(BOB) });
    });
    const [alice, shop] = [`alice (${id})`, `alice/shop (${hex(BOB).slice(0, 8)})`];
    expect((await log()).slice(-5).map((line) => line.slice(2))).toEqual([
      [alice, "put", "before", "1"],
      expect.arrayContaining(["statement"]),
      ["(parties)", "put", "joint", "2"],
      [alice, "add-client", shop],
      [alice, "revoke-client", shop],
    ]);
    expect(await log("--writer", "bob")).toEqual([]);
  });

  it("lists each change with its writer's name at the time, even after compaction, and applies filters", async () => {
    const { audited, log, id } = await archived(story);
    const lines = await log();
    expect(lines.filter((line) => line[3] !== "statement").map(([revision, , ...rest]) => [revision, ...rest])).toEqual(
      [
        ["1", id, "put", "a/1", "at level 0"],
        ["2", id, "delete", "a/1"],
        ["3", `alice/app (${id})`, "put", "a/2", "x\\ty\\n"],
        ["3", `alice/app (${id})`, "put", "b", "2"],
        ["4", `carol (${id})`, "put", "a/3", "leased"],
        ["5", "(lease ended)", "delete", "a/3"],
      ],
    );
    expect(lines[0]?.[1]).toBe("2030-01-01T00:00:01.000Z");
    expect(lines[2]?.slice(2, 5)).toEqual([
      audited.keys.file.administrators[0]?.slice(0, 8),
      "statement",
      expect.stringContaining("level"),
    ]);
    const json = (await log("-o", "json")).map(([line]) => JSON.parse(line as string));
    expect(json[8]).toMatchObject({ type: "statement", statement: "name", refusal: null, instance: 9 });
    expect(json[12]).toEqual({
      ...{
        type: "put",
        key: "a/3",
        value: "leased",
        revision: "4",
        createRevision: "4",
        version: 1,
        lease: hex(lease("l")),
      },
      ...{ timeMs: START_MS + 13_000, writer: hex(audited.history.client), writerName: "carol" },
    });

    const revisions = async (...options: string[]): Promise<string> =>
      (await log(...options)).map(([first]) => first).join("");
    expect(await revisions()).toBe("12-------33-45");
    expect(await revisions("--prefix", "a/")).toBe("12345");
    expect(await revisions("--key", "Yg==", "--base64")).toBe("3");
    expect(await revisions("--writer", "alice")).toBe("33");
    expect(await revisions("--writer", "carol")).toBe("4");
    expect(await revisions("--writer", id.toUpperCase())).toBe("12334");
    expect(await revisions("--writer", audited.keys.file.administrators[0] as string)).toBe("--------");
    expect(await revisions("--since", "2030-01-01T00:00:02Z", "--until", "2030-01-01T01:00:10+01:00")).toBe(
      "2-------33",
    );
    expect(await revisions("--from-revision", "3", "--to-revision", "4")).toBe("33-4");
    expect((await log("--key", "b", "--keys-only"))[0]).toHaveLength(5);
  });

  it("exits with 1 if a bound lies beyond the archive's end", async () => {
    const { audited, log } = await archived(story);
    for (const bound of ["--to-revision 6", "--from-revision 7", "--until 2031-01-01", "--since 2031-01-01"]) {
      const { code, err } = await kv(["audit", "log", audited.directory, "--any-cluster", ...bound.split(" ")]);
      expect([bound, code, err]).toEqual([bound, 1, expect.stringContaining("the archive ends at revision 5")]);
    }
    await log("--to-revision", "5", "--until", "2031-01-01");
    expect(await log("--from-revision", "6")).toEqual([]);
  });

  it("lists a resent administrator command once, in log order, and omits one with a forged signature", async () => {
    const grant = encodeGrant({
      keys: new Uint8Array([...bob.signKey, ...bob.boxKey]),
      expiresMs: 0,
      read: [],
      write: [""],
    });
    const { log } = await archived((empty) => {
      const signed = empty.statement("grant", grant);
      const write = (history: History, key: string, client = history.client) =>
        history.request("ordered", encodeStoreCommand(put(key, "v")), client);
      const forged = Buffer.from(empty.statement("revoke", bytesOf(BOB)));
      forged.fill(7, forged.length - 8);
      const sent = (bytes: Uint8Array, client: string) =>
        empty.request("administer", bytes, crypto.sha256(utf8(client)));
      const first = empty.decide([
        write(empty, "before"),
        sent(signed, "1"),
        sent(signed, "2"),
        sent(forged, "3"),
        write(empty, "after", BOB),
      ]);
      return first.decide([first.request("administer", signed)]).administer("revoke", utf8("no number"));
    });
    expect((await log()).map((line) => line[4])).toEqual([
      "before",
      expect.stringMatching(/^grant rights to client/),
      "after",
      expect.stringMatching(/^refused/),
    ]);
  });

  it("applies the members' disk space reports during replay, but does not list them", async () => {
    const { log } = await archived((empty) => {
      const { id: cluster, view } = empty.keys.cluster;
      const reports = (sequence: number, shortage: number): Uint8Array[] =>
        view.members.map((member) =>
          encodeSpaceReport({ cluster, client: clientIdOf(crypto, member), sequence, shortage }),
        );
      const low = atLevel6(empty).administer("upgrade", encodeUpgrade(7)).decide(reports(1, LOW_DISK));
      return low.put("refused", "v").decide(reports(2, 0)).put("stored", "v");
    });
    expect((await log()).slice(7).map((line) => line[4])).toEqual(["stored"]);
  });

  it("attributes a refused administrator command to the client that sent it, not to its signer", async () => {
    const { audited, log } = await archived((empty) =>
      empty.decide([empty.request("administer", empty.statement("revoke", utf8("no id")), BOB)]),
    );
    const key = audited.keys.file.administrators[0] as string;
    expect((await log("--writer", hex(BOB)))[0]?.[2]).toBe(hex(BOB).slice(0, 8));
    expect(await log("--writer", key)).toEqual([]);
    expect(JSON.parse(String(await log("-o", "json")))).toMatchObject({
      sender: { key: hex(BOB) },
      signers: [{ key }],
    });
  });

  it.each([
    ["a time given in words", "--since", "yesterday"],
    ["a date that does not exist", "--since", "2030-02-30"],
    ["a time without a time zone", "--until", "2030-01-01T12:00"],
    ["a malformed writer name", "--writer", "Alice Smith"],
    ["a negative revision", "--from-revision", "-1"],
  ])('rejects %s (%s "%s") as a usage error', async (_, option, value) => {
    expect(await kv(["audit", "log", "archive", option, value])).toMatchObject({
      code: 2,
      err: expect.stringContaining(option),
    });
  });
});
