/** What an approver sees on screen when the proposer chose its text to mislead. */
import { describe, expect, it } from "vitest";
import { reviewLines } from "../../../../admin/review/review.ts";
import { run } from "../../../../cli/program.ts";
import { folded } from "../../../../cli/terminal/folding.ts";
import { writeErr, writeOut, writeReport } from "../../../../cli/terminal/io.ts";
import { oneLine, tableText } from "../../../../cli/terminal/text.ts";
import { quoted } from "../../../../client/base/text.ts";
import { newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { reviewed, steps } from "../../admin/named-parties.ts";
import { crypto } from "../../protocol/view-fixture.ts";
import { kv, type TestIo, testIo } from "../streams.ts";

const identity = newIdentity(crypto);
const keys = publicKeysBytes(identity);
const forged = `d${"x".repeat(200)} step 2: nothing${" ".repeat(80)}read:    nothing`;
const grant = steps({ type: "grant", keys, read: [""], write: ["alice/", "bob/", forged] });

describe("kv's quoting of untrusted text", () => {
  it.each([
    ["leaves words with single spaces unescaped", "for the new shop", '"for the new shop"'],
    ["escapes a run of spaces", "a  b", '"a\\u{20}\\u{20}b"'],
    ["escapes blank Braille characters, which look like spaces", "\u2800 \u2800", '"\\u{2800} \\u{2800}"'],
    ["escapes spaces that carry combining marks", " \u0323 \u0323", '"\\u{20}\u0323\\u{20}\u0323"'],
  ])("%s", (_, text, shown) => {
    expect(quoted(text)).toBe(shown);
  });
});

describe("kv's terminal output of untrusted text", () => {
  const line = reviewLines(reviewed(grant)).find((each) => each.includes("step 2")) ?? "";
  const terminal = (columns: number): TestIo => {
    const io = testIo({ terminal: true });
    for (const stream of [io.stdout, io.stderr]) Object.assign(stream, { columns });
    return io;
  };

  it("marks every wrapped row as a continuation, at any terminal width", async () => {
    for (let columns = 2; columns <= 250; columns++) {
      const io = terminal(columns);
      await writeOut(io, forged);
      writeErr(io, forged);
      expect(io.err()).toBe(io.out());
      expect(
        io
          .out()
          .split("\n")
          .every((row) => row.length <= columns),
      ).toBe(true);
      expect(io.out().replaceAll(columns < 8 ? "\n|" : "\n  | ", "")).toBe(forged);
    }
  });

  it.each([
    ["counts wide characters as two columns", "\u6f22".repeat(11), `${"\u6f22".repeat(10)}\n  | \u6f22`],
    ["measures tabs by their tab stops", "a\tb\tcdefg", "a\tb\tcdef\n  | g"],
    ["keeps a kv command on one row", "now run: kv view upgrade", "now run: \n  | kv view upgrade"],
  ])("%s when it wraps lines", (_, text, shown) => {
    expect(folded(text, 20)).toBe(shown);
  });

  it("wraps a piped report at the width of the terminal on stderr, or else at 80 columns", () => {
    const [piped, paged] = [testIo(), testIo()];
    writeReport(piped, "stdout", line);
    writeReport({ ...paged, stderr: terminal(50).stderr }, "stdout", line);
    expect([piped.out(), paged.out()]).toEqual([folded(line, 80), folded(line, 50)]);
  });

  it("escapes whitespace that could fake a column break, but leaves piped listings unchanged", async () => {
    expect(tableText(["KEY"], [["a b  c \u200b d\u3000e"]])).toBe(
      "KEY\na b\\x20\\x20c\\x20\\u{200b}\\x20d\\u{3000}e\n",
    );
    const both = [terminal(80), testIo()];
    for (const io of both) await writeOut(io, "a  b\tc");
    expect(both.map((io) => io.out())).toEqual(["a\\x20\\x20b\tc", "a  b\tc"]);
  });

  it("collapses line breaks in a message, so that it cannot fake a second message", () => {
    expect(oneLine("busy\r\n\nkv: done")).toBe("busy kv: done");
  });

  it("does not wrap output meant to be copied, such as a completion script", async () => {
    const io = terminal(20);
    expect(await run(["completion", "bash"], io)).toBe(0);
    expect(io.out()).toBe((await kv(["completion", "bash"])).out);
  });
});
