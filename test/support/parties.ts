/**
 * Parties on one machine. Each has its own folder and loopback address and, where this process may change its user, its
 * own Unix user. Admin ports listen on 127.0.0.1, so nobody reaches them at a party's address.
 */
import { spawnSync } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { onTestFinished } from "vitest";
import { isMissing } from "../../storage/base/files.ts";
import { compiled, type Ended, Program } from "./programs.ts";

const FIRST_USER = 61_000;
const asUser = (user: number): string[] => [`--reuid=${user}`, `--regid=${user}`, "--clear-groups"];
const pathOf = (program: "cli/main" | "server/main"): string => fileURLToPath(compiled(program));

/** Needs root, and a checkout that other users can read. */
export function canChangeUser(): boolean {
  return spawnSync("setpriv", [...asUser(FIRST_USER), process.execPath, pathOf("cli/main"), "--version"]).status === 0;
}

export class Party {
  readonly name: string;
  readonly home: string;
  readonly host: string;
  readonly #user: number | null;

  constructor(name: string, at: { folder: string; index: number; ownUser: boolean }) {
    this.name = name;
    this.home = join(at.folder, name);
    this.host = `127.0.0.${11 + at.index}`;
    this.#user = at.ownUser ? FIRST_USER + at.index : null;
    chmodSync(at.folder, 0o711);
    mkdirSync(this.home, { mode: 0o700 });
    this.#own(this.home);
  }

  /** A command line of the shell, in which `kv` and `kv-server` are the compiled programs. */
  start(command: string, env: NodeJS.ProcessEnv = {}): Program {
    const exec = (program: "cli/main" | "server/main"): string => `exec "${process.execPath}" "${pathOf(program)}" `;
    const shell = ["-c", command.replace(/^kv /, exec("cli/main")).replace(/^kv-server /, exec("server/main"))];
    const options = { cwd: this.home, env: { HOME: this.home, PARTY: this.name, KV_TIMEOUT: "60s", ...env } };
    const program =
      this.#user === null
        ? new Program("sh", shell, options)
        : new Program("setpriv", [...asUser(this.#user), "sh", ...shell], options);
    onTestFinished(async () => void (await program.kill("SIGKILL")));
    return program;
  }

  async run(command: string, env: NodeJS.ProcessEnv = {}): Promise<Ended> {
    const program = this.start(command, env);
    program.input("");
    return { ...(await program.exited), stdout: program.stdout, stderr: program.stderr };
  }

  /** Puts a copy of this party's file into the home of each of the others. */
  send(path: string, others: readonly Party[], mode = 0o644): void {
    for (const other of others.filter((party) => party !== this)) {
      const copy = join(other.home, basename(path));
      writeFileSync(copy, readFileSync(join(this.home, path)), { mode });
      other.#own(copy);
    }
  }

  /** Every file of this party, by its path. */
  files(): Map<string, Buffer> {
    const entries = readdirSync(this.home, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
    const files = new Map<string, Buffer>();
    for (const path of entries.map(({ parentPath, name }) => join(parentPath, name))) {
      try {
        files.set(path, readFileSync(path));
      } catch (error) {
        // A running replica may have deleted the file since it was listed.
        if (!isMissing(error)) throw error;
      }
    }
    return files;
  }

  #own(path: string): void {
    if (this.#user !== null) chownSync(path, this.#user, this.#user);
  }
}
