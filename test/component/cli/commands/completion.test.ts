// Tier: component
/** Shell completion, tested in real shells. Shells that are not installed are skipped. */
import { execFileSync, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { kv, temporaryFolder } from "../../../unit/cli/streams.ts";

let folder: ReturnType<typeof temporaryFolder>;
beforeAll(async () => {
  folder = temporaryFolder();
  for (const shell of ["bash", "zsh", "fish"]) {
    writeFileSync(folder.in(shell), (await kv(["completion", shell])).out);
  }
});
afterAll(() => folder.remove());

const isInstalled = (shell: string): boolean => spawnSync(shell, ["-c", "true"]).status === 0;

const CASES = [
  ["kv cl", ["client", "client-key"]],
  ["kv client gr", ["grant"]],
  ["kv lease gr", ["grant"]],
  ["kv watch --from", ["--from-revision"]],
  ["kv client grant --read-", ["--read-all", "--read-hex"]],
  ["kv get k --cons", ["--consistency"]],
  ["kv --timeout 3s range --consistency l", ["linearizable", "local"]],
  ["kv -o ra", ["raw"]],
  ["kv put --if-", ["--if-absent", "--if-revision"]],
] as const;

test.each(CASES)('bash: tab completion of "%s" offers %j', (line, expected) => {
  const words = line.split(" ");
  const script = `source ${folder.in("bash")}; COMP_WORDS=(${line}); COMP_CWORD=${words.length - 1}; _kv; echo "\${COMPREPLY[@]}"`;
  const found = execFileSync("bash", ["-c", script], { encoding: "utf8" }).trim().split(/\s+/);
  expect(found.sort()).toEqual([...expected].sort());
});

test.skipIf(!isInstalled("fish")).each(CASES)('fish: tab completion of "%s" offers %j', (line, expected) => {
  const script = `source ${folder.in("fish")}; complete -C '${line}'`;
  const found = execFileSync("fish", ["--no-config", "-c", script], { encoding: "utf8" }).trim().split("\n");
  expect(found.map((each) => each.split("\t")[0]).sort()).toEqual([...expected].sort());
});

test.skipIf(!isInstalled("zsh"))("zsh loads the completion script and registers it for kv", () => {
  const script = `source ${folder.in("zsh")}; print $_comps[kv]`;
  expect(execFileSync("zsh", ["-f", "-c", script], { encoding: "utf8" })).toContain("_kv");
});
