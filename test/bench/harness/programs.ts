/** Where `kv` and `kv-server` are. Benchmarks use the compiled programs, because users run those. */
const DIST = new URL("../../../dist/", import.meta.url);
const SOURCES = new URL("../../../", import.meta.url);

export interface Programs {
  readonly kv: URL;
  readonly server: URL;
}

export function programsIn(base: "dist" | "sources"): Programs {
  const program = (path: string): URL =>
    new URL(`${path}.${base === "dist" ? "js" : "ts"}`, base === "dist" ? DIST : SOURCES);
  return { kv: program("cli/main"), server: program("server/main") };
}
