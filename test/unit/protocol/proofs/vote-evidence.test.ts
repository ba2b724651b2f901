/**
 * Evidence of two conflicting WRITEs in one voting round identifies their signer, and never a correct replica (protocol
 * section 12).
 */
import { describe, expect, it } from "vitest";
import { judgeFiles } from "../../../../client/proofs/judge-files.ts";
import { type Digest, hex, utf8 } from "../../../../protocol/base/bytes.ts";
import type { Identity } from "../../../../protocol/crypto/identity.ts";
import { acceptStatement, type WriteStatement, writeStatement } from "../../../../protocol/ordering/messages.ts";
import type { View } from "../../../../protocol/ordering/view.ts";
import { isRefusal } from "../../../../protocol/proofs/refusal.ts";
import type { Trust } from "../../../../protocol/proofs/verify.ts";
import { checkVoteEvidence } from "../../../../protocol/proofs/vote-evidence.ts";
import { seeded } from "../../../simulation/random.ts";
import { crypto } from "../view-fixture.ts";
import { Notary } from "./notary.ts";
import { votesOf } from "./votes.ts";

/** The reason for the refusal, or the id of the blamed member. */
function verdict(trust: Trust, text: string): unknown {
  try {
    return checkVoteEvidence(trust, text).member.id;
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return error.detail.reason;
  }
}

const [A, B] = ["a", "b"].map((text) => crypto.sha256(utf8(text))) as [Digest, Digest];
const notary = new Notary();
const inFirstView = votesOf(notary);
notary.change((view) => notary.world.rotating(view, 2));
const inSecondView = votesOf(notary);

describe("evidence of two conflicting WRITEs in one voting round", () => {
  it("identifies the signer using only the cluster file", () => {
    expect(checkVoteEvidence(notary.trust(), inFirstView)).toMatchObject({
      ...{ view: { id: 0 }, member: { id: 2 }, regency: 1, instance: 7 },
      ...{ current: true, known: true },
    });
  });

  it("has the same text regardless of the order of the WRITEs", () => {
    expect(votesOf(notary, { first: { digest: B }, second: { digest: A } })).toBe(
      votesOf(notary, { first: { digest: A }, second: { digest: B } }),
    );
  });

  it("from a later view includes the membership proofs, and reports whether the verifier knew the key", () => {
    expect(checkVoteEvidence(notary.trust(0), inSecondView)).toMatchObject({ view: { id: 1 }, known: false });
    expect(checkVoteEvidence(notary.trust(1), inSecondView)).toMatchObject({ current: true, known: true });
    expect(checkVoteEvidence(notary.trust(0), votesOf(notary, { replica: 1 }))).toMatchObject({ known: true });
  });

  it("reports that the signer's key has since been rotated out", () => {
    expect(checkVoteEvidence(notary.trust(1), inFirstView)).toMatchObject({ current: false, known: true });
  });
});

describe("the check of equivocation evidence", () => {
  it.each<[string, Partial<WriteStatement>]>([
    ["different regencies (leader terms)", { regency: 2 }],
    ["different consensus instances", { instance: 8 }],
    ["different views with the same key", { view: 0 }],
  ])("does not blame a replica for two WRITEs that it signed in %s", (_, other) => {
    expect(verdict(notary.trust(1), votesOf(notary, { replica: 1, first: other }))).toBe("SIGNATURE");
    expect(verdict(notary.trust(1), votesOf(notary, { replica: 1, second: other }))).toBe("SIGNATURE");
  });

  it("does not blame a replica for a WRITE that it signed in another cluster, or for a signed ACCEPT", () => {
    const elsewhere = (_: Digest, fields: WriteStatement) => writeStatement(A, fields);
    for (const statement of [elsewhere, acceptStatement]) {
      expect(verdict(notary.trust(), votesOf(notary, { secondStatement: statement }))).toBe("SIGNATURE");
    }
  });

  it("does not blame a replica for the same WRITE included twice", () => {
    const twice = votesOf(notary, { first: { digest: A }, second: { digest: A } });
    expect(verdict(notary.trust(), twice)).toBe("NO_CONTRADICTION");
  });

  it("does not blame a replica for WRITEs signed by another member, or with its own former key", () => {
    expect(verdict(notary.trust(), inFirstView.replace("replica 2", "replica 1"))).toBe("SIGNATURE");
    expect(verdict(notary.trust(), inFirstView.replace("replica 2", "replica 9"))).toBe("SIGNATURE");
    const former = notary.world.identitiesOf(notary.chain.of(0) as View).get(2) as Identity;
    expect(verdict(notary.trust(), votesOf(notary, { identity: former }))).toBe("SIGNATURE");
  });

  it("does not blame a replica for WRITEs whose key the cluster file assigns to two members", () => {
    const identity = notary.world.identitiesOf(notary.world.genesis).get(2) as Identity;
    const signKey = hex(identity.signKey);
    const members = notary.file.members.map((member) => (member.id === 3 ? { ...member, signKey } : member));
    const twins = new Notary({ file: { members } });
    expect(verdict(twins.trust(), votesOf(twins, { identity }))).toBe("NO_CONTRADICTION");
  });

  it("rejects evidence from another cluster, and any evidence for a cluster in crash mode", () => {
    expect(verdict({ ...notary.trust(), genesis: A }, inFirstView)).toBe("OTHER_CLUSTER");
    expect(verdict(new Notary({ mode: "cft" }).trust(), inFirstView)).toBe("CRASH_MODE");
  });

  it("does not blame a replica for WRITEs from a forked view that contradicts a known one", () => {
    const fork = new Notary({ world: notary.world });
    fork.change((view) => fork.world.rotating(view, 1));
    expect(verdict(notary.trust(1), votesOf(fork, { replica: 1 }))).toBe("LINK");
  });
});

describe("the equivocation evidence checker", () => {
  it("rejects every truncation of a file, and non-canonical formatting", () => {
    for (let length = 0; length < inSecondView.length; length++) {
      expect(verdict(notary.trust(), inSecondView.slice(0, length)), `${length}`).toBe("FORM");
    }
    const lines = inFirstView.split("\n");
    const swapped = [...lines.slice(0, 6), ...lines.slice(8, 10), ...lines.slice(6, 8), ""].join("\n");
    const others = [swapped, `${inFirstView}\n`, `${inSecondView}link\n`, inFirstView.replace("view 0", "view 00")];
    for (const text of others) expect(verdict(notary.trust(), text)).toBe("FORM");
  });

  it("rejects out-of-range numbers and oversized files", () => {
    expect(verdict(notary.trust(), inFirstView.replace("regency 1", `regency ${2 ** 32 + 1}`))).toBe("FORM");
    expect(verdict(notary.trust(), inFirstView.replace("instance 7", "instance 9999999999999999"))).toBe("FORM");
    expect(verdict(notary.trust(), inFirstView.replace("view 0", "view 4000000000"))).toBe("TOO_LARGE");
    expect(verdict(notary.trust(), inFirstView + "\n".repeat(9_000_000))).toBe("TOO_LARGE");
  });

  it("rejects 2,000 randomly mutated files without any unexpected error", () => {
    const random = seeded(12);
    const pieces = ["", "\n", " ", "0", "1", "9", "a", "A", "=", "/", "\r", "\0", "\u00e9", "link ", "write "];
    for (let round = 0; round < 2_000; round++) {
      const text = random.pick([inFirstView, inSecondView]);
      const at = random.below(random.chance(0.5) ? 500 : text.length);
      const piece = random.chance(0.2) ? text.slice(random.below(text.length)).slice(0, 90) : random.pick(pieces);
      const changed = text.slice(0, at) + piece + text.slice(at + random.below(3));
      if (changed !== text) expect(verdict(notary.trust(), changed), changed).toBeTypeOf("string");
    }
  });
});

describe("equivocation evidence", () => {
  const lines = (change: (line: string) => string): string => inSecondView.replace(/^.+$/gm, change);
  const inPieces = (line: string, between: string): string => line.match(/.{1,72}/g)?.join(between) ?? "";
  it.each<[string, string | Uint8Array]>([
    ["with CRLF line endings", inSecondView.replaceAll("\n", "\r\n")],
    ["with a byte-order mark", utf8(`\ufeff${inSecondView}`)],
    ["in UTF-16", Buffer.from(`\ufeff${inSecondView}`, "utf16le")],
    ["without its final newline", inSecondView.trimEnd()],
  ])("still identifies the signer when copied %s", (_, copy) => {
    expect(judgeFiles(notary.trust(), [copy]).verdicts).toMatchObject([{ type: "votes", signer: { replica: 2 } }]);
  });

  it.each([
    ["as a quote in an email", lines((line) => `> ${line} `)],
    ["with lines wrapped at spaces", lines((line) => (line.length > 72 ? line.replace(" ", "\n") : line))],
    ["with lines wrapped at a fixed column", lines((line) => inPieces(line, "\n"))],
    ["as quoted-printable", lines((line) => inPieces(line, "\0").replaceAll("=", "=3D").replaceAll("\0", "=\n"))],
  ])("is refused, and asked for as an attachment, when copied %s", (_, copy) => {
    const message = expect.stringContaining("as an attachment");
    expect(judgeFiles(notary.trust(), [copy]).verdicts).toMatchObject([{ type: "refused", message }]);
  });
});
