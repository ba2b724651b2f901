/** What stands on an approver's screen when the proposer chose its text to mislead. */
import { describe, expect, it } from "vitest";
import { summaryLines } from "../../../../cli/proposal/summary.ts";
import { linesText } from "../../../../cli/proposal/text.ts";
import { folded } from "../../../../cli/terminal/text.ts";
import type { ClientList, ClientRights } from "../../../../client/admin/administration.ts";
import { quoted } from "../../../../client/base/text.ts";
import { reviewLines } from "../../../../client/governance/review.ts";
import { hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { reviewed, steps } from "../../client/governance/named-parties.ts";
import { crypto } from "../../protocol/view-fixture.ts";

const identity = newIdentity(crypto);
const keys = publicKeysBytes(identity);
const id = hex(clientIdOf(crypto, identity));
const forged = `d${"x".repeat(200)} step 2: nothing${" ".repeat(80)}read:    nothing`;
const grant = steps({ type: "grant", keys, read: [""], write: ["alice/", "bob/", forged] });
const listing = (state: ClientRights["state"]): ClientList => ({
  open: false,
  clients: [{ id, state, keys, read: [], write: [utf8("dave/")], expiresMs: null }],
});

describe("quoted text", () => {
  it.each([
    ["for the new shop", '"for the new shop"'],
    ["a  b", '"a\\u{20}\\u{20}b"'],
    ["\u2800 \u2800", '"\\u{2800} \\u{2800}"'],
    [" \u0323 \u0323", '"\\u{20}\u0323\\u{20}\u0323"'],
  ])("has no run of blanks: %j", (text, shown) => {
    expect(quoted(text)).toBe(shown);
  });

  it("begins no row of a terminal, whatever its width", () => {
    const line = reviewLines(reviewed(grant)).find((each) => each.includes("step 2")) ?? "";
    for (let columns = 10; columns <= 250; columns++) {
      const [first = "", ...rest] = folded(line, { isTTY: true, columns }).split("\n");
      expect([first, ...rest].every((row) => row.length <= columns)).toBe(true);
      expect(rest.every((row) => row.startsWith("  | "))).toBe(true);
      expect(first + rest.map((row) => row.slice(4)).join("")).toBe(line);
    }
  });

  it("leaves room for wide characters", () => {
    expect(folded('"\u6f22\u6f22\u6f22\u6f22"', { isTTY: true, columns: 8 })).toBe('"\u6f22\u6f22\u6f22\n  | \u6f22"');
  });

  it("stays on one line in a pipe", () => {
    const text = linesText(reviewLines(reviewed(grant)));
    expect(folded(text, { columns: 80 })).toBe(text);
  });
});

describe("the summary", () => {
  it("has the rights before and after, and counts the prefixes that are too long for it", () => {
    expect(summaryLines(reviewed(grant), listing("granted"))).toEqual([
      `summary: grant rights to client ${id.slice(0, 8)}`,
      '  before: read nothing; write "dave/"; expires never',
      '  after:  read every key; write "bob/", "alice/", 1 prefix NOT SHOWN; expires never',
    ]);
  });

  it.each<[string, ClientList | null]>([
    ["not known here", null],
    ["no rights", { open: false, clients: [] }],
    ["no rights", listing("expired")],
    ["all rights, like every client of an open cluster", { open: true, clients: [] }],
  ])("says of the rights before: %s", (words, clients) => {
    expect(summaryLines(reviewed(grant), clients)[1]).toBe(`  before: ${words}`);
  });

  it("counts the steps that it has no room for", () => {
    const revoke = steps({ type: "revoke", id });
    const lines = summaryLines(reviewed([...Array(31).fill(revoke).flat(), ...grant]), null);
    expect(lines.length).toBe(11);
    expect(lines.slice(-2)).toEqual([
      "  after:  no rights",
      "  NOT SHOWN: 29 more of the steps that change rights; read them above",
    ]);
  });
});
