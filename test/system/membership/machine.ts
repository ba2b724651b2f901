/** A machine on which an operator types commands. It has only the files that were made there or sent to it. */
import { cpSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFailed } from "vitest";
import { temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { Party } from "../../support/parties.ts";
import type { Ended, Program } from "../../support/programs.ts";
import type { ReleasedPrograms } from "../../support/released-cache.ts";

export class Machine extends Party {
  /** The installed release; null for today's. */
  release: ReleasedPrograms | null = null;
  /** The directory with node.yaml. */
  directory: string;
  readonly port: number;
  #server: Program | null = null;

  constructor(name: string, at: { index: number; basePort: number; directory: string }) {
    super(name, { folder: temporaryFolder(), index: at.index, ownUser: false });
    this.directory = at.directory;
    this.port = at.basePort + 10 * at.index;
    onTestFailed(() => console.error(name, this.#server?.stderr.slice(-1_500)));
  }

  /** Only addresses differ from the page, and `--yes` stands for the answer at a terminal. */
  override start(command: string, env: NodeJS.ProcessEnv = {}): Program {
    const { release } = this;
    const line = command
      .replace(
        /--host (10\.0\.0\.5|q\.\w+\.example)( --base-port 7000)?/,
        `--host ${this.host} --base-port ${this.port}`,
      )
      .replace(/\b10\.([01])\.0\./g, "127.0.$1.")
      .replace(/^kv (view (?!show|set-addresses)|proposal approve|recover).*/, "$& --yes")
      .replace(/^kv(-server)?/, (word, server) =>
        release ? `exec "${process.execPath}" "${fileURLToPath(server ? release.server : release.kv)}"` : word,
      );
    const cluster = this.directory.startsWith("q") ? `${this.directory}/cluster.json` : "cluster.json";
    return super.start(line, { KV_CLUSTER: cluster, QUORATE_STOP_ON_STDIN_END: "1", ...env });
  }

  async type(command: string, code = 0): Promise<Ended> {
    const ended = await this.run(command);
    expect(ended.code, `${this.name}$ ${command}\n${ended.stdout}${ended.stderr}`).toBe(code);
    return ended;
  }

  /** Starts the replica, and returns its ready line. */
  serve(command = `kv-server --config ${this.directory}/node.yaml`, env: NodeJS.ProcessEnv = {}): Promise<string> {
    this.#server = this.start(command, env);
    return this.#server.line((line) => line.startsWith("ready "), 60_000);
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    await this.#server?.kill(signal);
  }

  /** Waits until the replica exits by itself. */
  async ended(): Promise<Partial<Ended>> {
    const server = this.#server;
    return { ...(await server?.exited), stderr: server?.stderr ?? "" };
  }

  async retires(): Promise<void> {
    expect(await this.ended()).toMatchObject({ code: 0 });
    expect(readdirSync(join(this.home, this.directory))).not.toContain("replica.key");
  }

  async seesVoters(count: number): Promise<void> {
    await eventually(async () => {
      const { stdout } = await this.run("kv status -o json --timeout 5s");
      expect(stdout.match(/"state":"voting"/g), stdout).toHaveLength(count);
    });
  }

  async seesOneHistory(count: number): Promise<void> {
    await eventually(async () => {
      const { stdout } = await this.run("kv status -o json --timeout 5s");
      const digests = stdout.match(/"historyDigest":"\w+"/g) ?? [];
      expect(digests, stdout).toEqual(Array(count).fill(digests[0] ?? "a digest"));
    });
  }

  copy(path: string, to: Machine, target = path): void {
    cpSync(join(this.home, path), join(to.home, target), { recursive: true });
  }

  /** Kills the replica, and leaves only the files with these names and an empty data directory. */
  async loseAllBut(names: readonly string[]): Promise<void> {
    await this.stop("SIGKILL");
    const data = join(this.home, this.directory, "data");
    rmSync(data, { recursive: true });
    for (const path of this.files().keys()) if (!names.includes(basename(path))) rmSync(path);
    mkdirSync(data, { mode: 0o700 });
  }
}
