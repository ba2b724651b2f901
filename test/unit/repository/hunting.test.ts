/** The runner of planted bugs: what it hunts, in which order, and how it tells the endings apart. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { type Finding, howTestFailed } from "../../mutations/finding.ts";
import { FoundLast } from "../../mutations/found-last.ts";
import { Hunter } from "../../mutations/hunter.ts";
import type { Mutation } from "../../mutations/mutation.ts";
import { inChangedFiles, placesOf } from "../../mutations/plan.ts";
import { summaryOf } from "../../mutations/summary.ts";

function bug(name: string, file = "a.ts", change = { find: "a", replace: "b" }): Mutation {
  return { name, rule: `rule of ${name}`, suite: "unit", tests: ["a.test.ts"], changes: [{ file, ...change }] };
}

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-hunting-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

describe("what is hunted", () => {
  it("--changed takes the bugs in files that were committed, edited or made since", () => {
    const cwd = temporaryFolder();
    const settings = ["user.name=test", "user.email=test@localhost", "commit.gpgsign=false"].flatMap((it) => [
      "-c",
      it,
    ]);
    const git = (...args: string[]) => execFileSync("git", [...settings, ...args], { cwd, stdio: "pipe" });
    const commit = (text: string, ...files: string[]): void => {
      for (const file of files) writeFileSync(join(cwd, file), text);
      git("add", ".");
      git("commit", "-m", text);
    };
    git("init");
    commit("first", "same", "committed", "edited");
    commit("second", "committed");
    for (const file of ["edited", "new"]) writeFileSync(join(cwd, file), "third");
    const bugs = ["same", "committed", "edited", "new"].map((file) => bug(file, file));
    expect(inChangedFiles(bugs, "HEAD~1", cwd).map(({ name }) => name)).toEqual(["committed", "edited", "new"]);
  });

  it("what found a bug last is kept, and tried first", () => {
    const path = join(temporaryFolder(), "found-last.txt");
    const test = { file: "a.test.ts", test: "a suite > n > 3f" };
    const record = new FoundLast(path, []);
    record.set("seeded", 3);
    record.set("tested", test);
    record.set("removed", 1);
    const read = new FoundLast(path, ["seeded", "tested"]);
    expect(read.get("removed")).toBeUndefined();
    const seeds = { from: 1, seeds: 4 };
    expect(placesOf(bug("a"), { ...seeds, suite: "core", last: read.get("seeded") })).toEqual([3, 1, 2, 4]);
    const tests = placesOf(bug("a"), { ...seeds, suite: "unit", last: read.get("tested") });
    expect(tests).toEqual([test, { file: "a.test.ts", test: "" }]);
  });
});

describe("how a bug ends", () => {
  it.each([
    [{ name: "AssertionError", message: "expected 1 to be 2" }, "test"],
    [{ name: "Error", message: "Property failed", cause: { name: "AssertionError" } }, "test"],
    [{ name: "Error", message: "Property failed", cause: { name: "TypeError" } }, "crash"],
    [{ name: "InvariantViolation" }, "assertion"],
    [{ name: "Error", message: "Test timed out in 5ms." }, "silence"],
  ])("%o: %s", (error, how) => {
    expect(howTestFailed(error)).toBe(how);
  });

  it("crashes and silence are not counted as found", () => {
    const endings: (Finding["how"] | null)[] = ["Violation", "assertion", "test", "crash", "silence", null];
    const hunted = endings.map((how) => {
      const finding = how && { place: 1, how, message: "seen" };
      return { mutation: bug(`${how}`), outcome: { name: `${how}`, suite: "core", finding, seconds: 1 } } as const;
    });
    const summary = summaryOf(hunted);
    expect(summary).toContain("3 found by a check (1 by an assertion of the product), 1 end in a crash, 1 in silence");
    expect(summary).toContain("end in a crash:\n  crash: crash: seed 1: seen\n");
    expect(summary).toContain("untested rules:\n  null: rule of null\n");
  });

  it("in a real hunt, and no bug stays behind for the next one", async () => {
    const hunter = new Hunter();
    onTestFinished(() => hunter.close());
    const places = [{ file: "test/unit/bench/timeline-figures.test.ts", test: "" }];
    const hunt = async (replace: string | null, silenceMs = 100_000) => {
      const mutation =
        replace === null
          ? undefined
          : bug("a", "test/bench/timeline/timeline-figures.ts", { find: ".sort((a, b) => a - b)", replace });
      return (await hunter.hunt({ suite: "unit", places, silenceMs }, mutation))?.how;
    };
    expect(await hunt(".slice(1)")).toBe("test");
    expect(await hunt(null)).toBeUndefined();
    expect(await hunt(".missing()")).toBe("crash");
    expect(await hunt(" does not load")).toBe("crash");
    expect(await hunt(".sort(() => { for (;;); })", 1_000)).toBe("silence");
    expect(await hunt(null)).toBeUndefined();
  });
});
