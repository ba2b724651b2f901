/** What `verifyReceipt` accepts and refuses (protocol section 12, "Verifying receipts"). */
import { describe, expect, it } from "vitest";
import { verifyReceipt as inBrowser } from "../../../../client/proofs/verify-receipt.ts";
import { verifyReceipt } from "../../../../client/proofs/verify-receipt-node.ts";
import { bytesOf, hex, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText, ORIGIN_REVISION_OFFSET } from "../../../../protocol/membership/cluster.ts";
import { type Change, withReady } from "../../../../protocol/membership/reconfiguration.ts";
import { encodeLink, type Link } from "../../../../protocol/membership/view-chain.ts";
import { decodeSignedStatement, encodeSignedStatement } from "../../../../protocol/ordering/administration.ts";
import { encodeBatch } from "../../../../protocol/ordering/batch.ts";
import type { View } from "../../../../protocol/ordering/view.ts";
import { type NotedPut, noteText } from "../../../../protocol/proofs/note.ts";
import { writeProof } from "../../../../protocol/proofs/proof-write.ts";
import { type NoteSignature, noteKey, receiptText } from "../../../../protocol/proofs/receipt.ts";
import { Tree } from "../../../../protocol/proofs/tree.ts";
import { leafHash } from "../../../../protocol/proofs/tree-hashes.ts";
import { type KeyRange, rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { addressOf, crypto } from "../view-fixture.ts";
import { charteredNotary, Notary, outcomeOf, put, TIME_MS, WRITER } from "./notary.ts";

const values = [utf8("red")];

function outcome({ file }: Notary, text: string, views?: Uint8Array): string {
  return outcomeOf(() => verifyReceipt(text, { cluster: file, views }));
}

describe("a receipt", () => {
  const notary = new Notary();
  const cluster = notary.file;
  const text = notary.receipt(notary.keys(), { values });

  it.each([
    ["Node.js", verifyReceipt],
    ["a browser", inBrowser],
  ])("proves a value with its writer and time when verified in %s", (_, verify) => {
    const receipt = verify(text, { cluster: `\ufeff${clusterFileText(cluster)}` });
    expect(receipt).toMatchObject({ kind: "keys", revision: 5n, timeMs: TIME_MS, signers: [0, 1, 2], current: true });
    expect(receipt.get("color")).toMatchObject({ value: "red", writer: hex(WRITER), timeMs: TIME_MS - 500 });
    expect(outcomeOf(() => verify(text.replace("revision 5", "revision 6"), { cluster }))).toMatch(/^SIGNATURE/);
  });

  it("proves a key's absence only if the key is inside the ranges that it covers", () => {
    const receipt = verifyReceipt(notary.receipt(notary.keys({ ranges: [{ from: "b", to: "d" }] })), { cluster });
    expect([receipt.get("b"), receipt.get("cz")]).toEqual([null, null]);
    for (const key of ["a", "d"]) expect(() => receipt.get(key)).toThrow("says nothing about this key");
  });

  it("that covers several revisions returns the last change of a key", () => {
    const gone = { type: "delete", key: "color", modRevision: 4, timeMs: 0, writer: null } as const;
    const note = { ...notary.header(), kind: "changes", after: 2, entries: [put("color", "red"), gone] } as const;
    const receipt = verifyReceipt(notary.receipt(note), { cluster });
    expect(receipt).toMatchObject({ after: 2n, entries: [{ type: "put" }, { type: "delete" }] });
    expect(receipt.get("color")).toMatchObject({ type: "delete", modRevision: 4n, timeMs: null, writer: null });
  });

  it("may omit a value, but is rejected with a wrong or duplicated value", () => {
    const without = verifyReceipt(notary.receipt(notary.keys()), { cluster });
    expect(without.get("color")).toMatchObject({ value: null, valueBytes: null });
    expect(outcome(notary, notary.receipt(notary.keys(), { values: [utf8("blue")] }))).toMatch(/^VALUE.*not a value/);
    expect(outcome(notary, notary.receipt(notary.keys(), { values: [...values, ...values] }))).toMatch(/^VALUE.*twice/);
  });

  it("encodes an empty value as a bare value line without a trailing space", () => {
    const empty = notary.receipt(notary.keys({ entries: [put("color", "")] }), { values: [utf8("")] });
    expect(empty).toContain("\nvalue\n");
    expect(verifyReceipt(empty, { cluster }).get("color")).toMatchObject({ value: "" });
  });

  it("is rejected if its base64 is not canonical", () => {
    const one = notary.receipt(notary.keys({ entries: [put("color", "r")] }), { values: [utf8("r")] });
    for (const other of ["ch==", "cg", "c g=="]) expect(outcome(notary, one.replace("cg==", other))).toMatch(/^FORM/);
  });

  it("is rejected with too many membership proofs, values or signatures, or an oversized value", () => {
    const signed = notary.sign(notary.keys());
    const many = <T>(count: number, one: T): T[] => Array.from({ length: count }, () => one);
    for (const more of [
      { links: many(1001, utf8("x")) },
      { values: many(1001, utf8("x")) },
      { values: [new Uint8Array(6.5 * 2 ** 20)] },
      { signatures: many(101, signed.signatures[0] as NoteSignature) },
    ]) {
      expect(outcome(notary, receiptText({ ...signed, ...more }))).toMatch(/^TOO_LARGE/);
    }
  });

  it("fails to verify if the cluster file, membership history, an option or the argument type is invalid", () => {
    expect(() => verifyReceipt(text, { cluster: ".kv/cluster.json" })).toThrow("not its path");
    expect(() => verifyReceipt(text, { cluster: "{}" })).toThrow("cluster: format");
    expect(() => verifyReceipt(text, { cluster, views: utf8("QVC1") })).toThrow("views: must be");
    expect(() => verifyReceipt(text, { cluster, view: utf8("QVC1") } as never)).toThrow('no option "view"');
    expect(() => verifyReceipt({ text } as never, { cluster })).toThrow("expects a string or a Uint8Array for text");
  });
});

describe("the signature check of a receipt", () => {
  it.each([4, 5, 7])(
    "requires a full quorum in a cluster of %i, and rejects f+1 signatures or one fewer than a quorum",
    (n) => {
      const notary = new Notary({ n });
      const { quorum, weakQuorum } = notary.chain.newest;
      const by = (count: number): string => {
        const signers = Array.from({ length: count }, (_, at) => n - 1 - at);
        return outcome(notary, notary.receipt(notary.keys(), { signers })).split(":")[0] as string;
      };
      expect([weakQuorum, quorum - 1, quorum, n].map(by)).toEqual(["QUORUM", "QUORUM", "accepted", "accepted"]);
    },
  );

  const notary = new Notary();

  it("rejects a receipt that one member signed twice", () => {
    expect(outcome(notary, notary.receipt(notary.keys(), { signers: [0, 1, 1] }))).toMatch(/^SIGNATURE.*twice/);
  });

  it("does not count one key twice, even if the cluster file assigns it to two members", () => {
    const { members } = notary.file;
    const shared = members.map((member) =>
      member.id === 2 ? { ...member, signKey: members[0]?.signKey ?? "" } : member,
    );
    const odd = new Notary({ file: { members: shared } });
    odd.world.know(0, notary.world.identities.get(0) ?? newIdentity(crypto));
    odd.world.know(1, notary.world.identities.get(1) ?? newIdentity(crypto));
    expect(outcome(odd, odd.receipt(odd.keys()))).toMatch(/^SIGNATURE.*twice/);
  });

  it("ignores signatures of non-members and does not count them towards the quorum", () => {
    const { signKey, signSeed } = newIdentity(crypto);
    const signature = crypto.signer(signSeed)(utf8(noteText(notary.keys())));
    const strangers = [
      { name: "witness.example", keyId: "abcd", signature },
      { ...noteKey(crypto, notary.genesis, { id: 3, signKey }), signature },
    ];
    const by = (ids: number[]): string => {
      const { text, signatures } = notary.sign(notary.keys(), ids);
      return outcome(notary, receiptText({ text, signatures: [...strangers, ...signatures] }));
    };
    expect(by([0, 1, 2])).toBe("accepted");
    expect(by([0, 1])).toMatch(/^QUORUM/);
  });

  it("rejects the universally forgeable signature of a small-order key", () => {
    const point = Uint8Array.of(1, ...new Uint8Array(31));
    const members = notary.file.members.slice(0, 1).map((member) => ({ ...member, signKey: hex(point) }));
    const weak = new Notary({ file: { members, f: 0 } });
    const signature = Uint8Array.of(...point, ...new Uint8Array(32));
    const signatures = [{ ...noteKey(crypto, weak.genesis, { id: 0, signKey: point }), signature }];
    expect(outcome(weak, receiptText({ text: noteText(weak.keys()), signatures }))).toMatch(/^SIGNATURE/);
  });

  it("rejects every receipt of a cluster in crash mode", () => {
    const crash = new Notary({ mode: "cft" });
    expect(outcome(crash, crash.receipt(crash.keys()))).toMatch(/^CRASH_MODE: .*crash mode.*trust each other/);
  });
});

describe("receipt verification across membership changes", () => {
  it.each([
    ["kv init", () => new Notary()],
    ["kv party found", () => charteredNotary().notary],
  ])("follows every kind of membership change, given only the cluster file from %s", (_, notaryOf) => {
    const notary = notaryOf();
    const { world } = notary;
    const keys = [...world.administrators, newIdentity(crypto)].map(({ signKey }) => signKey);
    keys.sort((a, b) => (latin1(a) < latin1(b) ? -1 : 1));
    const changes: ((view: View) => Change)[] = [
      (view) => world.adding(view, 4),
      (view) => world.replacing(view, 0, 5),
      (view) => world.rotating(view, 1),
      () => ({ type: "setAddress", id: 2, address: addressOf(20) }),
      () => ({ type: "administrators", keys, threshold: 1 }),
      () => ({ type: "setF", f: 0 }),
      () => ({ type: "remove", id: 3 }),
    ];
    for (const change of changes) notary.change(change);
    const member = world.newMember(6);
    const view = notary.chain.newest;
    const approved = decodeSignedStatement(
      world.command(view, { type: "add", member, ready: null }, { instance: 120 }),
    );
    const requests = [world.request(encodeSignedStatement(withReady(approved, world.ready(view, member))))];
    const joining = encodeBatch({ instance: 120, timestampMs: 1_000, requests, attaches: true });
    expect(latin1(joining).slice(0, 4)).toBe("QBT5");
    notary.decide(joining, 120);
    const receipt = verifyReceipt(notary.receipt(notary.keys(), { signers: [1, 5, 6] }), { cluster: notary.file });
    expect(receipt).toMatchObject({ view: 8, newestView: 8, signers: [1, 5, 6], current: true });
    expect(hex(receipt.views)).toBe(hex(notary.views));
  });

  const notary = new Notary();
  notary.change((view) => notary.world.rotating(view, 0));
  const link = notary.chain.linkFrom(0) as Link;

  it("rejects a receipt from a later view unless the membership change proofs are included or known", () => {
    const bare = notary.receipt(notary.keys(), { links: [] });
    expect(outcome(notary, bare)).toMatch(/^UNKNOWN_VIEW/);
    expect(outcome(notary, bare, notary.views)).toBe("accepted");
  });

  it("rejects a membership change proof with fewer votes than a quorum", () => {
    const links = [encodeLink({ ...link, votes: link.votes.slice(1) })];
    expect(outcome(notary, notary.receipt(notary.keys(), { links }))).toMatch(/^LINK/);
  });

  it("does not count a rotated-out key's signature in the next view", () => {
    const signed = notary.sign(notary.keys({ view: 0 }), [0, 1, 2], noteText(notary.keys()));
    expect(outcome(notary, receiptText({ ...signed, links: [encodeLink(link)] }))).toMatch(/^QUORUM/);
  });

  it("treats an older receipt as current while f+1 of its signing keys are still in the view", () => {
    const old = notary.receipt(notary.keys({ view: 0 }));
    const options = { cluster: notary.file, views: notary.views };
    expect(verifyReceipt(old, options)).toMatchObject({ view: 0, newestView: 1, current: true });
  });

  it("accepts a later view's signatures on a receipt dated before that view began", () => {
    expect(outcome(notary, notary.receipt(notary.keys({ timeMs: TIME_MS - 100 })))).toBe("accepted");
  });
});

describe("forged receipts", () => {
  describe("an attacker with a quorum of an old view's keys", () => {
    const real = new Notary();
    const thieves = new Notary({ world: real.world });
    const lie = { entries: [put("color", "blue")] };
    const later = thieves.receipt(thieves.keys({ ...lie, timeMs: TIME_MS + 1 }));
    const within = thieves.receipt(thieves.keys(lie));
    for (const id of [0, 1]) real.change((view) => real.world.rotating(view, id));
    thieves.change((view) => thieves.world.replacing(view, 3, 9), TIME_MS + 1);
    const ofOwnView = thieves.receipt(thieves.keys({ ...lie, timeMs: TIME_MS + 2 }));
    const known = { cluster: real.file, views: real.views };

    it("can forge anything for a verifier that knows no later view", () => {
      for (const forged of [later, ofOwnView]) expect(verifyReceipt(forged, { cluster: real.file }).current).toBe(true);
    });

    it("can forge receipts dated within that view, but they are refused, unless a former view is accepted", () => {
      expect(() => verifyReceipt(within, known)).toThrow(
        expect.objectContaining({ detail: { reason: "NOT_CURRENT" } }),
      );
      expect(() => verifyReceipt(within, { ...known, formerView: "false" as never })).toThrow(
        "true or false for formerView",
      );
      expect(verifyReceipt(within, { ...known, formerView: true })).toMatchObject({
        current: false,
        view: 0,
        newestView: 2,
      });
    });

    it("cannot sign for a time after the end of the view", () => {
      expect(outcome(real, later, real.views)).toMatch(/^VIEW_ENDED/);
    });

    it("cannot replace a known view with a forged membership change proof", () => {
      expect(outcome(real, ofOwnView, real.views)).toMatch(/^LINK.*contradicts the known membership change/);
    });
  });

  it("a cluster founded from a snapshot cannot impersonate the original, even with the same id and keys", () => {
    const old = new Notary();
    const { clusterId } = old.file;
    const digests = { root: hex(WRITER), snapshot: hex(WRITER) };
    const origin = { clusterId, ...digests, instance: 7, revisionOffset: ORIGIN_REVISION_OFFSET } as const;
    const founded = new Notary({ world: old.world, file: { origin } });
    const text = founded.receipt(founded.keys({ entries: [] }));
    expect(outcome(founded, text)).toBe("accepted");
    expect(outcome(old, text)).toMatch(/^OTHER_CLUSTER/);
    expect(outcome(founded, old.receipt(old.keys()))).toMatch(/^OTHER_CLUSTER/);
    const renamed = old.sign(old.keys(), undefined, noteText(founded.keys({ entries: [] })));
    expect(outcome(old, receiptText(renamed))).toMatch(/^OTHER_CLUSTER/);
  });
});

describe("a receipt saved from a mirror's response", () => {
  const notary = new Notary();
  const cluster = notary.file;
  const tree = new Tree(crypto);
  const keys = ["p/b", "p/d", "p/f", "p/h"];
  const recordOf = (key: string): NotedPut => put(key, `of ${key}`);
  for (const key of keys) tree.set(key, leafHash(crypto, key, recordOf(key)));
  const head = { ...notary.header(), kind: "tree", ranges: [{ from: "p/", to: "p0" }], root: tree.root() } as const;
  const proofOf = (range: KeyRange): Uint8Array =>
    writeProof(tree, range, (key) => ({ ...recordOf(key), value: utf8(`of ${key}`) }));

  it("proves the requested key's value or absence, and omits no key of its range", () => {
    const all = [..."abcdefghi"].map((letter) => `p/${letter}`);
    for (const asked of all) {
      const receipt = verifyReceipt(notary.receipt(head, { proof: proofOf(rangeOfKey(asked)) }), { cluster });
      expect(receipt.get(asked)).toEqual(
        keys.includes(asked) ? expect.objectContaining({ value: `of ${asked}` }) : null,
      );
      const { from, to } = receipt.ranges[0] ?? {};
      const inside = (key: string): boolean => key >= latin1(from as Uint8Array) && key < latin1(to as Uint8Array);
      expect(receipt.entries.map(({ key }) => key)).toEqual(keys.filter(inside));
      expect(["p", "p0"].filter(inside)).toEqual([]);
    }
  });

  it("proves nothing about any key if it has no Merkle proof", () => {
    expect(() => verifyReceipt(notary.receipt(head), { cluster }).get("p/a")).toThrow("says nothing");
  });

  it("is rejected if its Merkle proof is altered, is only the root hash, or has no signed root to match", () => {
    const proof = proofOf(rangeOfKey("p/d"));
    for (const text of [
      notary.receipt(head, { proof: bytesOf(latin1(proof).replace("of p/d", "of p/x")) }),
      notary.receipt(head, { proof: bytesOf(`\x01${head.root}`) }),
      notary.receipt(notary.keys(), { proof }),
    ]) {
      expect(outcome(notary, text)).toMatch(/^PROOF/);
    }
  });
});
