// Tier: component
/** The commit id that a build reports. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { commitOf } from "../../../build/commit.ts";

test("a build reports its commit and a dirty marker, but no commit for sources nested in another repository", () => {
  const cwd = mkdtempSync(join(tmpdir(), "quorate-commit-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const settings = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgSign=false"];
  const git = (...args: string[]): string => execFileSync("git", [...settings, ...args], { cwd, encoding: "utf8" });
  git("init", "--quiet");
  expect(commitOf(cwd)).toBeNull();
  writeFileSync(join(cwd, "file"), "first");
  git("add", "file");
  git("commit", "--quiet", "--message", "first");
  git("tag", "--annotate", "--no-sign", "--message", "a tag is no commit", "v1");
  const commit = git("rev-parse", "HEAD").slice(0, 8);
  expect(commitOf(cwd)).toBe(commit);
  writeFileSync(join(cwd, "file"), "second");
  expect(commitOf(cwd)).toBe(`${commit}.dirty`);
  mkdirSync(join(cwd, "unpacked"));
  expect(commitOf(join(cwd, "unpacked"))).toBeNull();
});
