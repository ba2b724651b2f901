/** Runs the commands and programs that a page of the manual shows. */

import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { transform } from "esbuild";
import { expect, onTestFinished } from "vitest";
import { eventually } from "./eventually.ts";
import { programOf, type Step, stepsOf } from "./pages.ts";
import type { Party } from "./parties.ts";
import { compiled, Program, run } from "./programs.ts";

export const ENV = { KV_CLUSTER: "q/cluster.json" };

/**
 * Runs a guide's commands in their order. Only hosts, ports and ids differ, and `--yes` stands for the answer at a
 * terminal.
 */
export class GuideReader {
  /** Whom the prompt "all" means. */
  all: readonly Party[];
  readonly commands = new Map<string, number>();
  readonly servers = new Map<string, Program>();
  readonly #parties: readonly Party[];
  readonly #basePort: number;
  readonly #steps: Step[];
  readonly #ids = new Map<string, string>();

  constructor(page: string, parties: readonly Party[], basePort: number) {
    this.#parties = parties;
    this.#basePort = basePort;
    this.#steps = stepsOf(page);
    this.all = parties.slice(0, 4);
  }

  get left(): number {
    return this.#steps.length;
  }

  /** Up to the next command that begins so. Returns what each party's run of it printed. */
  async through(start: string): Promise<string[]> {
    for (;;) {
      const step = this.#steps.shift();
      if (!step) throw new Error(`the guide has no further "${start}"`);
      const who = step.prompt === "all" ? this.all : this.#parties.filter(({ name }) => name === step.prompt);
      const printed = await Promise.all(who.map((party) => this.#run(party, step)));
      if (step.command.startsWith(start)) return printed;
    }
  }

  portOf(party: Party): number {
    return this.#basePort + 10 * this.#parties.indexOf(party);
  }

  async #run(party: Party, { command, output }: Step): Promise<string> {
    this.commands.set(party.name, (this.commands.get(party.name) ?? 0) + 1);
    const line = command
      .replace(/--host \S+/, `--host ${party.host} --base-port ${this.portOf(party)}`)
      .replace(/[A-Z]+_ID/, (name) => this.#ids.get(name) ?? name)
      .replace(/^kv (proposal approve|sign) .*/, "$& --yes");
    if (line.startsWith("kv-server")) {
      const server = party.start(line);
      this.servers.set(party.name, server);
      await eventually(() => expect(server.stdout, `${party.name}$ ${line}`).toMatch(output));
      return server.stdout;
    }
    const { code, stdout, stderr } = await party.run(line, ENV);
    const message = `${party.name}$ ${line}\n${stdout}${stderr}`;
    const isRefused = output.source.startsWith("^kv: ");
    expect(code, message).toBe(isRefused ? (stderr.includes(".unconfirmed") ? 3 : 4) : 0);
    const [name] = /[A-Z]+_ID/.exec(output.source) ?? [];
    if (name && !this.#ids.has(name)) this.#ids.set(name, /[0-9a-f]{64}/.exec(stdout)?.[0] ?? "");
    const shown = output.source.replace(/[A-Z]+_ID/g, (each) => this.#ids.get(each)?.slice(0, 8) ?? each);
    expect(isRefused ? stderr : stdout, message).toMatch(new RegExp(shown));
    return stdout;
  }
}

/** A comment behind a call of `console.log` is the line that it prints. */
export async function runProgram(page: string, cwd: string, printed = programOf(page)): Promise<void> {
  const promised = [...printed.matchAll(/console\.log\(.*\); \/\/ (.+)$/gm)].map(([, line]) => `${line}\n`);
  expect(promised, page).not.toEqual([]);
  expect(await run(await fileOf(cwd, printed), [], { cwd }), page).toMatchObject({
    code: 0,
    stdout: promised.join(""),
    stderr: "",
  });
}

/** For a program that does not end by itself. */
export async function startProgram(cwd: string, printed: string): Promise<Program> {
  const program = new Program(await fileOf(cwd, printed), [], { cwd });
  onTestFinished(async () => void (await program.kill("SIGKILL")));
  return program;
}

async function fileOf(cwd: string, printed: string): Promise<URL> {
  const source = printed
    .replace('"quorate/client"', JSON.stringify(compiled("client/index").href))
    .replace('"zod"', JSON.stringify(pathToFileURL(createRequire(import.meta.url).resolve("zod")).href))
    .replace("connect({", "connect({ timeoutMs: 60_000,");
  const file = join(cwd, "example.mjs");
  writeFileSync(file, (await transform(source, { loader: "ts", target: "node26" })).code);
  return pathToFileURL(file);
}
