/** A copy of the working tree, which holds one bug at a time. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { filesOf, type Mutation, planted } from "./mutation.ts";

export const ROOT = join(import.meta.dirname, "../..");
const SOURCES = ["protocol", "platform", "storage", "client", "admin", "server", "apps", "cli", "deploy", "examples"];
const PARTS = [...SOURCES, "test", "package.json", "tsconfig.json", "vitest.config.ts"];

function git(cwd: string, ...args: string[]): string[] {
  return execFileSync("git", args, { cwd, encoding: "utf8" }).split("\n").slice(0, -1);
}

/** Includes uncommitted changes and new files. */
export function changedSince(revision: string, root: string = ROOT): string[] {
  return [
    ...git(root, "diff", "--name-only", revision, "--"),
    ...git(root, "ls-files", "--others", "--exclude-standard"),
  ];
}

export class Tree {
  readonly directory = mkdtempSync(join(tmpdir(), "quorate-planted-"));

  constructor() {
    for (const part of PARTS) cpSync(join(ROOT, part), join(this.directory, part), { recursive: true });
    // The built programs have no bug. They serve the tests that run `kv` from source against real replicas.
    for (const shared of ["node_modules", "dist"]) symlinkSync(join(ROOT, shared), join(this.directory, shared));
  }

  /** Plants a bug while `hunt` runs. @throws Error if a quote no longer fits */
  async during<T>(mutation: Mutation, hunt: () => Promise<T>): Promise<T> {
    const read = (file: string): string => readFileSync(join(this.directory, file), "utf8");
    const originals = new Map(filesOf(mutation).map((file) => [file, read(file)]));
    this.#write(planted(mutation, read));
    try {
      return await hunt();
    } finally {
      this.#write(originals);
    }
  }

  #write(texts: ReadonlyMap<string, string>): void {
    for (const [file, text] of texts) writeFileSync(join(this.directory, file), text);
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
