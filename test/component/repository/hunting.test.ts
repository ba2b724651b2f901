// Tier: component
/** The mutation test runner: which planted bugs it selects, and how it classifies failures. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { howFailed } from "../../mutations/finding.ts";
import { Hunter } from "../../mutations/hunter.ts";
import { changedSince } from "../../mutations/tree.ts";
import { SOAK } from "../../support/soak.ts";

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-hunting-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

describe("the mutation test runner's selection", () => {
  it("--changed selects files that were committed, edited or created since the given commit", () => {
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
    expect(changedSince("HEAD~1", cwd)).toEqual(["committed", "edited", "new"]);
  });
});

describe("the mutation test runner", () => {
  it.each([
    ["a failed assertion", "check", { name: "AssertionError", message: "expected 1 to be 2" }],
    [
      "a failed assertion in a property test",
      "check",
      { name: "Error", message: "Property failed", cause: { name: "AssertionError" } },
    ],
    [
      "a TypeError in a property test",
      "crash",
      { name: "Error", message: "Property failed", cause: { name: "TypeError" } },
    ],
    ["an invariant violation", "check", { name: "InvariantViolation" }],
    ["a test that timed out", "timeout", { name: "Error", message: "Test timed out in 5ms." }],
  ])("classifies %s as a failure of kind %j", (_, how, error) => {
    expect(howFailed(error)).toBe(how);
  });

  // Only the soak uses the runner.
  if (SOAK)
    it("classifies the failures of real test runs, and leaves no mutation behind for the next run", async () => {
      const hunter = new Hunter();
      onTestFinished(() => hunter.close());
      const foundBy = "test/unit/bench/timeline-figures.test.ts";
      const file = "test/bench/timeline/timeline-figures.ts";
      const bug = { name: "a", breaks: "safety", rule: "", foundBy, file, find: ".sort((a, b) => a - b)" } as const;
      const hunt = async (replace: string | null, timeoutMs = 100_000) => {
        const mutation = replace === null ? undefined : { ...bug, replace };
        return (await hunter.hunt({ file: foundBy, titles: [] }, timeoutMs, mutation))?.how;
      };
      expect(await hunt(".slice(1)")).toBe("check");
      expect(await hunt(null)).toBeUndefined();
      expect(await hunt(".missing()")).toBe("crash");
      expect(await hunt(" does not load")).toBe("invalid");
      expect(await hunt(".sort(() => { for (;;); })", 1_000)).toBe("timeout");
      expect(await hunt(null)).toBeUndefined();
    });
});
