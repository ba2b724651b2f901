/**
 * Declares the third-party code in a package: its notices in dist/LICENSES.txt, and a CycloneDX list in
 * dist/sbom.cdx.json.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

const NOTICES = "LICENSES.txt";
const LIST = "sbom.cdx.json";
const RULE = `\n${"-".repeat(80)}\n\n`;

export interface Part {
  readonly name: string;
  /** Missing where a binary does not say which version it contains. */
  readonly version?: string | undefined;
  /** An SPDX expression. */
  readonly licence: string;
  readonly purl?: string | undefined;
  /** The paths of its licences and notices. */
  readonly notices: readonly string[];
  /** SBOM properties, such as the digests of binaries. */
  readonly properties?: Readonly<Record<string, string>>;
  /** The libraries linked into its binaries. */
  readonly parts?: readonly Part[];
}

export function noticesIn(folder: string): string[] {
  const names = readdirSync(folder).filter((name) => /^(licen[cs]e|notice|copying)/i.test(name));
  return names.map((name) => join(folder, name));
}

/** @throws Error if the package has no licence file */
export function packageAt(folder: string): Part {
  const manifest = readFileSync(join(folder, "package.json"), "utf8");
  const { name, version, license } = JSON.parse(manifest) as Record<"name" | "version" | "license", string>;
  const notices = noticesIn(folder);
  if (notices.length === 0) throw new Error(`${folder} has no licence file: it cannot be bundled`);
  return { name, version, licence: license, purl: `pkg:npm/${name.replace("@", "%40")}@${version}`, notices };
}

/** The folders of all packages that npm installs with the one in `root`, directly or indirectly. */
export function findDependencies(root: string): string[] {
  const folders = new Set([root]);
  // The loop also visits the folders that it adds.
  for (const folder of folders) {
    const manifest = join(folder, "package.json");
    const { dependencies = {} } = JSON.parse(readFileSync(manifest, "utf8")) as { dependencies?: object };
    for (const name of Object.keys(dependencies)) {
      // Without the slash, "buffer" would mean the module of Node.js.
      const candidates = createRequire(manifest).resolve.paths(`${name}/`) ?? [];
      const found = candidates.map((modules) => join(modules, name)).find(existsSync);
      if (!found) throw new Error(`${name} is not installed: run npm ci`);
      folders.add(found);
    }
  }
  return [...folders].slice(1).sort();
}

/** A folder inside a package may have a licence of its own. */
export function packagesOf(files: readonly string[]): Part[] {
  const folders = new Map<string, Set<string>>();
  for (const file of files) {
    const [folder] = file.match(/^.*node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/) ?? [];
    if (!folder) continue;
    const inner = folders.getOrInsert(folder, new Set());
    for (let at = dirname(file); at.length > folder.length; at = dirname(at)) inner.add(at);
  }
  const parts = [...folders].map(([folder, inner]): Part => {
    const part = packageAt(folder);
    return { ...part, notices: [...part.notices, ...[...inner].flatMap(noticesIn)] };
  });
  const distinct = new Map(parts.map((part) => [part.purl ?? "", part]));
  return [...distinct].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, part]) => part);
}

/** Writes both files. `own` is the package itself. */
export function declare(dist: string, own: Part, parts: readonly Part[]): void {
  const metadata = { component: { ...componentOf(own), type: "application" } };
  write(dist, { bomFormat: "CycloneDX", specVersion: "1.5", version: 1, metadata, components: [] }, [], parts);
}

/** Adds parts to both files. */
export function declareAlso(dist: string, parts: readonly Part[]): void {
  const list = JSON.parse(readFileSync(join(dist, LIST), "utf8")) as List;
  write(dist, list, [readFileSync(join(dist, NOTICES), "utf8")], parts);
}

interface List {
  readonly components: readonly object[];
  readonly [field: string]: unknown;
}

function write(dist: string, list: List, notices: readonly string[], parts: readonly Part[]): void {
  const components = [...list.components, ...parts.map(componentOf)];
  writeFileSync(join(dist, LIST), `${JSON.stringify({ ...list, components }, null, 2)}\n`);
  writeFileSync(join(dist, NOTICES), [...notices, ...parts.flatMap(noticesOf)].join(RULE));
}

function noticesOf({ name, version, licence, notices, parts = [] }: Part): string[] {
  const title = `${name}${version ? ` ${version}` : ""} (${licence})`;
  const texts = notices.map((file) => readFileSync(file, "utf8").trim());
  return [`${[title, ...texts].join("\n\n")}\n`, ...parts.flatMap(noticesOf)];
}

function componentOf({ name, version, licence, purl, properties, parts }: Part): object {
  return {
    type: "library",
    name,
    version,
    purl,
    licenses: [/^[\w.-]+$/.test(licence) ? { license: { id: licence } } : { expression: licence }],
    properties: properties && Object.entries(properties).map(([key, value]) => ({ name: `quorate:${key}`, value })),
    components: parts?.map(componentOf),
  };
}
