/** An administrator who follows the manual's recipes, with an ssh-agent or a SoftHSM token of its own. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { kv, type Ran } from "../unit/cli/streams.ts";
import { temporaryFolder } from "./cluster.ts";
import { blocksOf } from "./pages.ts";
import { Program } from "./programs.ts";

const MODULE = "/usr/lib/softhsm/libsofthsm2.so";
export const HAS_SIGNERS =
  existsSync(MODULE) && spawnSync("sh", ["-c", "command -v ssh-agent && command -v pkcs11-tool"]).status === 0;

/** Gives the passphrase, counts confirmations, and declines the one with the number in the file "declined". */
const ASKPASS = `#!/bin/sh
[ "$SSH_ASKPASS_PROMPT" = confirm ] || exec echo 'a long passphrase'
echo >> "$HOME/asked"
[ "$(wc -l < "$HOME/asked")" != "$(cat "$HOME/declined")" ]`;

export class KeyHolder {
  readonly home = temporaryFolder();
  readonly env: Record<string, string | undefined> = {
    PATH: process.env.PATH,
    HOME: this.home,
    KV_CLUSTER: this.at("q/cluster.json"),
    KV_TIMEOUT: "60s",
    SSH_AUTH_SOCK: this.at("agent"),
  };
  agent: Program | undefined;

  at(name: string): string {
    return join(this.home, name);
  }

  async useAgent(): Promise<this> {
    writeFileSync(this.at("askpass"), ASKPASS, { mode: 0o700 });
    Object.assign(this.env, { SSH_ASKPASS: this.at("askpass"), SSH_ASKPASS_REQUIRE: "force" });
    const agent = new Program("ssh-agent", ["-D", "-a", this.at("agent")], { env: this.env });
    onTestFinished(async () => void (await agent.kill("SIGKILL")));
    await agent.line((line) => line.includes("Agent pid"), 60_000);
    this.agent = agent;
    this.sh(`${recipe("ssh-keygen")}\n! ssh-keygen -y -P '' -f quorate-admin`);
    return this;
  }

  useToken(): this {
    mkdirSync(this.at("tokens"));
    writeFileSync(this.at("softhsm.conf"), `directories.tokendir = ${this.at("tokens")}\n`);
    Object.assign(this.env, { MODULE, PIN: "123456", SOFTHSM2_CONF: this.at("softhsm.conf") });
    this.sh("softhsm2-util --init-token --free --label quorate --pin $PIN --so-pin $PIN");
    this.env.KV_SIGN_COMMAND = this.sh(`{ ${recipe("pkcs11-tool")} } >&2; printf %s "$KV_SIGN_COMMAND"`);
    return this;
  }

  sh(script: string): string {
    const { status, stdout, stderr } = spawnSync("sh", ["-ec", script], {
      cwd: this.home,
      env: this.env,
      encoding: "utf8",
      timeout: 60_000,
    });
    expect(status, `${script}\n${stderr}`).toBe(0);
    return stdout;
  }

  /** "~" stands for the home. `asked` counts the agent's confirmations. */
  async try(line: string, { declined = 0, env = {} } = {}): Promise<Ran & { asked: number }> {
    writeFileSync(this.at("asked"), "");
    writeFileSync(this.at("declined"), `${declined}`);
    const ran = await kv(
      line.split(" ").map((word) => word.replace("~", this.home)),
      { env: { ...this.env, ...env } },
    );
    return { ...ran, asked: readFileSync(this.at("asked")).length };
  }

  /** Expects success, and that the confirmations were announced once, with their number. */
  async kv(line: string): Promise<Ran & { asked: number }> {
    const ran = await this.try(line);
    expect(ran.code, `kv ${line}\n${ran.err}`).toBe(0);
    expect(ran.err.match(/(?<=asking the agent for )\d+/g) ?? ["0"], line).toEqual([`${ran.asked}`]);
    return ran;
  }

  async json(line: string) {
    return JSON.parse((await this.kv(`${line} -o json`)).out);
  }
}

/** Without its `kv party init`, for which tests need their own addresses. */
function recipe(program: string): string {
  const block = blocksOf("docs/operating/security.md", "sh").find((text) => text.includes(program));
  return block?.replace(/^kv .*\n/m, "") ?? "false\n";
}
