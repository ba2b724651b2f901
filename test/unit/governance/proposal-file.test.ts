/** The file that carries a proposal to an offline key (protocol section 11, "Proposals and ballots"). */
import { beforeAll, describe, expect, it } from "vitest";
import {
  isProposalFile,
  PROPOSAL_FILE_BYTES_MAX,
  type ProposalFile,
  proposalFileOf,
  proposalFileText,
  readProposalFile,
  withApproval,
} from "../../../admin/ballots/proposal-file.ts";
import { Survey } from "../../../admin/ballots/survey.ts";
import { hex, utf8 } from "../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { type Ballot, castBallot, castRejection } from "../../../protocol/governance/ballot.ts";
import { writeProposal } from "../../../protocol/governance/proposal.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { Parties, WAIT } from "./parties.ts";

const parties = new Parties();
/** An administrator since view 1, which the cluster file does not show. */
const erin = newIdentity(crypto);
const keysOf = (...indexes: number[]): Uint8Array[] => [
  erin.signKey,
  ...indexes.map((index) => parties.administrator(index).signKey),
];
const voting = (administrator = erin) => ({ administrator, nowMs: parties.nowMs });
const read = (text: string | Uint8Array, chain = ViewChain.of(parties.chain.genesis)): ProposalFile =>
  readProposalFile(crypto, typeof text === "string" ? utf8(text) : text, { name: "p.json", chain });
let file: ProposalFile;
let text: string;

beforeAll(async () => {
  for (const step of parties.proposal({ type: "administrators", keys: keysOf(0, 1, 2) }).steps) parties.atOnce(step);
  const proposal = await parties.approved(parties.proposal(), [0, 1]);
  const tally = (await Survey.take(parties.client(), WAIT)).find(parties.idOf(proposal));
  const names = new Map([
    [hex(erin.signKey), "erin"],
    ["0".repeat(64), "unrelated"],
  ]);
  file = proposalFileOf(crypto, tally, { chain: parties.chain, names });
  text = proposalFileText(file);
});

describe("an exported governance proposal file", () => {
  it("can be approved offline with only the cluster file, even by an administrator of a later view", async () => {
    const rejection = castRejection(crypto, file.ballots[0] as Ballot, parties.caster(erin));
    const rejected = read(proposalFileText({ ...file, ballots: [...file.ballots, rejection] }));
    expect(rejected).toMatchObject({ id: file.id, approvers: { length: 2 }, ballots: { length: 3 } });
    expect([...rejected.names.values()]).toEqual(["erin"]);
    const approved = read(proposalFileText(await withApproval(crypto, rejected, voting())));
    expect(approved).toMatchObject({ approvers: { length: 3 }, ballots: { length: 3 } });
    expect(await withApproval(crypto, approved, voting())).toBe(approved);
    await expect(withApproval(crypto, approved, voting(parties.administrator(3)))).rejects.toThrow(
      "not an administrator key in view 1",
    );
    await parties.client().box.post(approved.ballots, WAIT);
    await parties.finish(file.proposal);
  });

  it.each<[string, (text: string) => Uint8Array]>([
    ["CRLF line endings and a byte-order mark", (text) => utf8(`\ufeff${text.replaceAll("\n", "\r\n")}`)],
    ["CR line endings", (text) => utf8(text.replaceAll("\n", "\r"))],
    ["little-endian UTF-16 encoding", (text) => Buffer.from(`\ufeff${text}`, "utf16le")],
    ["big-endian UTF-16 encoding", (text) => Buffer.from(`\ufeff${text}`, "utf16le").swap16()],
    ["no indentation and extra blank lines", (text) => utf8(`\n\n${text.replace(/\n +/g, " \n")}\n\n`)],
    ["uppercase hex digits", (text) => utf8(text.replace(/"[0-9a-f]+"/g, (digits) => digits.toUpperCase()))],
  ])("is readable when saved with %s", (_, saved) => {
    expect(isProposalFile(saved(text))).toBe(true);
    expect(proposalFileText(read(saved(text)))).toBe(text);
  });

  it("has no word long enough for a mail program to wrap", () => {
    expect(Math.max(...text.split(/\s/).map(({ length }) => length))).toBeLessThan(72);
  });

  it("is rejected if it is truncated or a character is changed", () => {
    const names = /"names": \{[^}]*\}/.exec(text) as RegExpExecArray;
    for (let at = 0; at < text.length - 2; at += 41) {
      expect(() => read(text.slice(0, at))).toThrow(/^p\.json is not JSON/);
      const inNames = at >= names.index && at < names.index + names[0].length;
      const changed = `${text.slice(0, at)}${text[at] === "0" ? "1" : "0"}${text.slice(at + 1)}`;
      if (!inNames) expect(() => read(changed), `at ${at}`).toThrow(QuorateError);
    }
  });

  it("is rejected if it has the wrong type, is too large, is for another cluster or has an invalid vote", () => {
    const withBallot = (ballot: ProposalFile["ballots"][number]): string =>
      proposalFileText({ ...file, ballots: [...file.ballots, ballot] });
    const { id, notAfterMs } = parties.approval(2, file.proposal);
    const content = writeProposal(new Writer(), file.proposal).raw(new Uint8Array(64)).finish();
    expect(isProposalFile(utf8('{"format":1,"type":"statement"}'))).toBe(false);
    expect(() => read('{"format":1,"type":"statement"}')).toThrow("is not an exported proposal");
    expect(() => read(new Uint8Array(PROPOSAL_FILE_BYTES_MAX + 1))).toThrow("too large");
    expect(() => read(text, new Parties({ level: 0 }).chain)).toThrow("made for another cluster");
    expect(() => read(text.replace('"erin"', '"\\u001b[2J"'))).toThrow("is not a valid name");
    expect(() => read(withBallot(parties.approval(3, file.proposal)))).toThrow("ballot 3 is not an administrator's");
    expect(() => read(withBallot(parties.approval(2, parties.proposal())))).toThrow("ballot 3 is for another proposal");
    expect(() =>
      read(withBallot(castBallot(crypto, { vote: "approve", id, notAfterMs, content }, parties.caster(2)))),
    ).toThrow("ballot 3 does not sign every step");
    expect(() => read(proposalFileText({ ...file, ballots: [] }))).toThrow("has no approval");
  });

  it("is read without the approvals of administrators that the reader knows were removed", () => {
    for (const step of parties.proposal({ type: "administrators", keys: keysOf(0, 2) }).steps) parties.atOnce(step);
    const { approvers, chain } = read(text, parties.chain);
    expect([approvers.map(hex), chain.newest.id]).toEqual([[hex(parties.administrator(0).signKey)], 2]);
  });
});
