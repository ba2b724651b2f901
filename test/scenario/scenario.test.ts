/**
 * Every scenario does what its transcript says. `npm run scenario -- --update` records anew; the change is then
 * reviewed as a diff. How scenarios are written: script.ts. A transcript's first line, a comment, is the test's title.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { FOUNDING_LEVEL } from "../../protocol/base/levels.ts";
import { transcriptOf } from "./transcript.ts";

const files = readdirSync(import.meta.dirname).filter((file) => file.endsWith(".txt"));

describe("consensus scenario", () => {
  for (const file of files) {
    const path = join(import.meta.dirname, file);
    const script = readFileSync(path, "utf8");
    const behaviour = /^# (.+)\.\n/.exec(script)?.[1] ?? "matches its recorded transcript";
    it(`${behaviour} (${file})`, async () => {
      const transcript = transcriptOf(script);
      expect(transcript).not.toContain("VIOLATION");
      await expect(transcript).toMatchFileSnapshot(path);
      // Level 0 differs only in that it has no early proposals.
      if (!/^> cluster .*\bfar\b/m.test(transcript)) expect(transcriptOf(transcript, FOUNDING_LEVEL)).toBe(transcript);
      else expect(transcriptOf(transcript, FOUNDING_LEVEL)).not.toBe(transcript);
    });
  }
});

describe("the transcripts of scripted consensus scenarios", () => {
  const recorded = transcriptOf("# One request.\n> cluster n=4\n> request a\n> deliver all\n> state\n");

  it("are reproduced exactly on replay, including comments and commands", () => {
    expect(recorded).toContain(
      "# One request.\n> cluster n=4\n  n=4 f=1 Q=3 W=2\n> request a\n  0 -> all PROPOSE r0 i1 [a]",
    );
    expect(recorded).toContain("0,1,2,3 decide i1 [a]");
    expect(transcriptOf(recorded)).toBe(recorded);
  });

  it("are regenerated on replay, so an edited recording no longer matches", () => {
    const otherwise = recorded.replace("0,1,2,3 decide i1 [a]", "0,1,2 decide i1 [a]");
    expect(otherwise).not.toBe(recorded);
    expect(transcriptOf(otherwise)).toBe(recorded);
  });

  it("fail on an unknown command, and on a command that forges a correct replica's message or vote", () => {
    expect(() => transcriptOf("> cluster n=4\n> explode 3\n")).toThrow("line 2: no command explode");
    expect(() => transcriptOf("> cluster n=4\n> forge 1>2 WRITE r0 i1 [a]\n")).toThrow("replica 1 is correct");
    expect(() => transcriptOf("> cluster n=4 byzantine=3\n> certificate c of r0 i1 [a] by 0,1,3\n")).toThrow(
      "replica 0 never wrote that",
    );
  });
});
