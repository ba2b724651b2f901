// Tier: external
/** Programs that were written against the declarations of a released package compile with today's. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { temporaryFolder } from "../../../support/cluster.ts";
import { compiled } from "../../../support/programs.ts";
import { releasedPrograms } from "../../../support/released.ts";
import { MISSING, RELEASE, RELEASES, type Release, SKIPPED } from "../../../support/released-package.ts";
import { optionBreaks } from "./option-calls.ts";
import { programOf, typeBreaks } from "./type-breaks.ts";

/** The internal constructors of `Kv` and `Txn` take `KvParts`, which no program can obtain. */
const PARTS = ["Kv() needs more arguments", "Txn(parts).expiring is required", "Txn(parts).leases is required"];

/** In all releases it was a constant. Each restore now has its own, so that no two use the same revisions. */
const VARIABLE_OFFSET = ".origin.revisionOffset was 4294967296, is number";

/** This constructor is internal too: only `kv.elect` has its arguments. */
const INTERNAL_LEADERSHIP = "Leadership() has fewer parameters";

const KNOWN: Readonly<Record<Release, readonly string[]>> = {
  // Only `loadServerConfig` can make a configuration and the view in it, and it sets these.
  [RELEASE.v0_1_0_level0]: [
    "ServerConfig.addresses is required",
    "ServerConfig.admin is required",
    "ServerConfig.tls is required",
    "View.blocking is required",
  ],
  // Programs for the level-0 release make contexts without it. The library always sets it, and it reads as a boolean
  // (first-programs.test.ts).
  [RELEASE.v0_1_0_level5]: ["ExecutionContext.allRights may be absent", ...PARTS],
  [RELEASE.v0_2_0]: PARTS,
  // These are reached only through the internal constructors, whose arguments (`KvParts`, `Session`) no program can
  // obtain, or are made only by the library (`PartyClients`, `Present`).
  [RELEASE.v0_3_0]: [
    "Kv() has fewer parameters",
    ...PARTS,
    "PartyClients.rightsOf is required",
    "Present.rules may be absent",
    "Uploads.capable is gone",
    "Uploads.negotiate is gone",
    "Uploads.onCapabilities is gone",
    "Uploads.progresses is gone",
  ],
  [RELEASE.v0_4_0]: PARTS,
  [RELEASE.v0_5_0]: [],
  // The options are now intersected with `Object`, whose members every value has.
  [RELEASE.v0_6_0]: [
    "constructor",
    "hasOwnProperty",
    "isPrototypeOf",
    "propertyIsEnumerable",
    "toLocaleString",
    "toString",
    "valueOf",
  ].map((member) => `json(options).${member} is required`),
  [RELEASE.v0_7_0]: [],
  [RELEASE.v0_8_0]: [],
  // This interface is internal, and only the store implements it.
  [RELEASE.v0_8_0_level11]: ["RequestBounds.work is required"],
};

const ENTRIES = ["index.d.ts", "browser.d.ts", "../server/index.d.ts"];

const pathOf = (entry: string, release?: Release): string =>
  fileURLToPath(new URL(entry, release ? releasedPrograms(release).sdk : compiled("client/index")));

test.skipIf(MISSING !== null)(
  `the type declarations have no breaking changes since any release, except the known ones${SKIPPED}`,
  { timeout: 360_000 },
  () => {
    const program = programOf(
      ENTRIES.flatMap((entry) => [pathOf(entry), ...RELEASES.map((old) => pathOf(entry, old))]),
    );
    for (const release of RELEASES) {
      const breaks = ENTRIES.flatMap((entry) => typeBreaks(program, pathOf(entry, release), pathOf(entry)));
      const unintended = breaks.filter((text) => !text.endsWith(VARIABLE_OFFSET) && text !== INTERNAL_LEADERSHIP);
      expect.soft([...new Set(unintended)].sort(), release).toEqual(KNOWN[release].toSorted());
    }
  },
);

test.skipIf(MISSING !== null).each(RELEASES)(
  `calls with typed or spread options compile as with release %s, and their results are compatible${SKIPPED}`,
  { timeout: 360_000 },
  (release) => {
    const found = ENTRIES.map((entry) => optionBreaks(temporaryFolder(), pathOf(entry, release), pathOf(entry)));
    expect(found.flatMap(({ breaks }) => breaks)).toEqual([]);
    expect(found[0]?.calls).toBeGreaterThan(50);
  },
);

test("the check of option objects reports a new option that clashes with another, or that changes a result", () => {
  const folder = temporaryFolder();
  const declared = (name: string, option: string, more: string): string => {
    const text = `
      export interface ReadOptions { signal?: string; ${option} }
      export interface EndOptions { signal?: string; owner?: string }
      export declare function end(options: EndOptions): void;
      export declare function read<O extends ReadOptions>(options: O): string ${more};`;
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const old = declared("old.d.ts", "", "");
  const now = declared("now.d.ts", "owner?: boolean", '| ("owner" extends keyof O ? null : never)');
  expect(optionBreaks(folder, old, now).breaks).toEqual(
    expect.arrayContaining([
      "sdk.end(a<sdk.ReadOptions>()) does not compile",
      "sdk.read({ ...a<sdk.ReadOptions>() }) was string, is string | null",
    ]),
  );
  expect(optionBreaks(folder, old, old).breaks).toEqual([]);
});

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
    export declare function wrapped(options: { a?: string }): void;
    export declare const removed: number;`;
  const now = `
    export interface Options { a: string | number; b: number; c?: "x"; d: string; e?: string }
    export interface Result { a: string | null; c: "x" | "y"; d: number; e: string }
    export declare class Made { #private; constructor(a: string, b: number); call(options: Options): Promise<Result[]> }
    export declare function grown(a: string, b?: number): void;
    export declare function wrapped(options: { a?: string } | { b?: string }): void;`;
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
    "wrapped(options).a cannot be read",
  ]);
});
