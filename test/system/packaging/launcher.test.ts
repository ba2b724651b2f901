// Tier: system
/** `kv-server` as package managers install it: as a symlink or a wrapper script, in a path with spaces. */
import { chmodSync, cpSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import { TestCluster } from "../../support/cluster.ts";
import { compiled, Program, run } from "../../support/programs.ts";

const MIB = 1024 * 1024;
const START_MS = 60_000;

/** npm and yarn. */
function link(command: string, program: string): void {
  symlinkSync(program, command);
}

/** pnpm. */
function script(command: string, program: string): void {
  writeFileSync(command, `#!/bin/sh\nexec /bin/sh "${program}" "$@"\n`);
  chmodSync(command, 0o755);
}

test("the kv-server launcher has a plain /bin/sh shebang", () => {
  const [first] = readFileSync(compiled("server/main"), "utf8").split("\n");
  expect(first).toBe("#!/bin/sh");
});

test.each([
  { via: "npm's symlink", install: link, env: { QUORATE_HEAP_MIB: "300" } },
  { via: "pnpm's wrapper script", install: script, env: { NODE_OPTIONS: "--max-old-space-size=300" } },
])(
  "kv-server started through $via applies the heap limit, handles SIGTERM and returns its exit code",
  async ({ install, env }) => {
    const cluster = await TestCluster.create({ replicas: 1 });
    const command = join(cluster.folder, "my project", "node_modules", ".bin", "kv-server");
    mkdirSync(dirname(command), { recursive: true });
    install(command, fileURLToPath(compiled("server/main")));
    const PATH = `${dirname(process.execPath)}:${process.env.PATH}`;
    const config = join(cluster.home(0), "node.yaml");
    const server = new Program(command, ["--config", config], { env: { PATH, ...env } });
    await server.line((line) => line.startsWith("ready "), START_MS);
    const kv = await cluster.connect();
    await kv.put("a", "1");
    expect((await cluster.status(0)).memory).toMatchObject({ heapBytesMax: 300 * MIB });
    expect(await server.kill("SIGTERM")).toEqual({ code: 0, signal: null });
    expect(server.stderr).toContain('"msg":"stopped"');
    const wrong = new Program(command, ["--config", `${config} of nobody`], { env: { PATH, ...env } });
    expect(await wrong.exited).toEqual({ code: 2, signal: null });
  },
);

test("kv and kv-server reuse the compile cache from their first run, but not that of another Node.js", async () => {
  const cluster = await TestCluster.create({ replicas: 1 });
  // A copy, because other tests run the installed programs at the same time.
  const dist = join(cluster.folder, "dist");
  for (const path of ["cli/main", "server/main"] as const) {
    const program = fileURLToPath(compiled(path));
    for (const file of [program, program.replace(/js$/, "cjs")])
      cpSync(file, join(dist, `${path}${file.match(/\.c?js$/)}`));
  }
  for (const name of ["node_modules", "package.json"]) {
    symlinkSync(fileURLToPath(new URL(`../../../${name}`, import.meta.url)), join(cluster.folder, name));
  }
  const storedAt = (path: string): number => statSync(join(dist, path, "main.cache")).mtimeMs;
  const args = ["--cluster", cluster.clusterPath, "bench", "--seconds", "1", "--warmup", "0"];
  const stored: number[][] = [];
  for (let time = 0; time < 2; time++) {
    const server = new Program(join(dist, "server/main.js"), ["--config", join(cluster.home(0), "node.yaml")]);
    await server.line((line) => line.startsWith("ready "), START_MS);
    expect(await run(pathToFileURL(join(dist, "cli/main.js")), args)).toMatchObject({ code: 0 });
    expect(await server.kill("SIGTERM")).toMatchObject({ code: 0 });
    stored.push([storedAt("cli"), storedAt("server")]);
  }
  expect(stored[1]).toEqual(stored[0]);

  const otherNode = '--import=data:text/javascript,Object.defineProperty(process,"version",{value:"v26.99.0"})';
  await cluster.launchAll(() => ({}));
  const put = [
    otherNode,
    join(dist, "cli/main.js"),
    "--cluster",
    cluster.clusterPath,
    "--timeout",
    "60s",
    "put",
    "k",
    "v",
  ];
  expect(await new Program(process.execPath, put).exited).toMatchObject({ code: 0 });
  expect(storedAt("cli")).not.toBe(stored[0]?.[0]);
});

test.each(["cli/main", "server/main"] as const)("%s on an older Node.js says which version it needs", async (path) => {
  const older = '--import=data:text/javascript,Object.defineProperty(process.versions,"node",{value:"24.0.0"})';
  const program = new Program(process.execPath, [older, fileURLToPath(compiled(path)), "--version"]);
  expect(await program.exited).toMatchObject({ code: 2 });
  expect(program.stdout + program.stderr).toMatch(/^Quorate needs Node\.js 26 or later, but .+\n$/);
});
