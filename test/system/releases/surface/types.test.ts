/** Programs that were written against the declarations of a released package compile with today's. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { temporaryFolder } from "../../../support/cluster.ts";
import { compiled } from "../../../support/programs.ts";
import { releasedPrograms } from "../../../support/released.ts";
import { MISSING, RELEASES, type Release, SKIPPED } from "../../../support/released-package.ts";
import { programOf, typeBreaks } from "./type-breaks.ts";

const KNOWN: Readonly<Record<Release, readonly string[]>> = {
  // Only `loadServerConfig` can make a configuration and the view in it, and it sets these.
  "3b6550c": [
    "ServerConfig.addresses is required",
    "ServerConfig.admin is required",
    "ServerConfig.tls is required",
    "View.blocking is required",
  ],
  // Programs for 3b6550c make contexts without it. The library always sets it, and it reads as a boolean (first-programs.test.ts).
  ec15e44a: ["ExecutionContext.allRights may be absent"],
  b39d6f0e: [],
  // These are reached only through the internal constructors, whose arguments (`KvParts`, `Session`) no program can obtain,
  // or are made only by the library (`PartyClients`, `Present`).
  c5c64f63: [
    "Kv() has fewer parameters",
    "Kv() needs more arguments",
    "PartyClients.rightsOf is required",
    "Present.rules may be absent",
    "Uploads.capable is gone",
    "Uploads.negotiate is gone",
    "Uploads.onCapabilities is gone",
    "Uploads.progresses is gone",
  ],
  "57dc4726": [],
};

const ENTRIES = ["index.d.ts", "browser.d.ts", "../server/index.d.ts"];

test.skipIf(MISSING !== null)(
  `the type declarations have no breaking changes since any release, except the known ones${SKIPPED}`,
  { timeout: 360_000 },
  () => {
    const pathOf = (entry: string, release?: Release): string =>
      fileURLToPath(new URL(entry, release ? releasedPrograms(release).sdk : compiled("client/index")));
    const program = programOf(
      ENTRIES.flatMap((entry) => [pathOf(entry), ...RELEASES.map((old) => pathOf(entry, old))]),
    );
    for (const release of RELEASES) {
      const breaks = ENTRIES.flatMap((entry) => typeBreaks(program, pathOf(entry, release), pathOf(entry)));
      expect.soft([...new Set(breaks)].sort(), release).toEqual(KNOWN[release]);
    }
  },
);

test("the API compatibility checker (typeBreaks) reports breaking type changes and ignores compatible ones", () => {
  const folder = temporaryFolder();
  const declared = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const old = `
    export interface Options { a: string; b?: number; c?: "x" | "y" }
    export interface Result { a: string; b: number; c: "x"; d: string }
    export declare class Made { #private; constructor(a: string); call(options: Options): Promise<Result[]> }
    export declare function grown(a: string): void;
    export declare const removed: number;`;
  const now = `
    export interface Options { a: string | number; b: number; c?: "x"; d: string; e?: string }
    export interface Result { a: string | null; c: "x" | "y"; d: number; e: string }
    export declare class Made { #private; constructor(a: string, b: number); call(options: Options): Promise<Result[]> }
    export declare function grown(a: string, b?: number): void;`;
  const entries = [declared("old.d.ts", old), declared("now.d.ts", now)] as const;
  expect(typeBreaks(programOf(entries), ...entries)).toEqual([
    "Made() needs more arguments",
    "Options.b is required",
    'Options.c was "x" | "y" | undefined, is "x" | undefined',
    "Options.d is required",
    "Result.a was string, is string | null",
    "Result.b is gone",
    "Result.d was string, is number",
    "removed is gone",
  ]);
});
