// Tier: external
/**
 * The examples of docs/guides/other-languages.md install their packages and run as printed, and also with a password.
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { background, lacks } from "../../support/control-plane.ts";
import { PASSWORD, startApiServer, withPassword } from "../../support/etcd-api-server.ts";
import { eventually } from "../../support/eventually.ts";
import { blocksOf, type Step, stepsOf } from "../../support/pages.ts";
import { variants } from "../../support/soak.ts";

const PAGE = "docs/guides/other-languages.md";
const PIP = { PIP_CONSTRAINT: join(import.meta.dirname, "python-constraints.txt"), PIP_COMPILE: "0" };
const LONG = { timeout: 600_000 };
const sharedCluster = TestCluster.shared({ replicas: 1 });

/** Follows the page in an empty folder. Only the port differs. */
async function reader(cwd = temporaryFolder(), options: readonly string[] = []) {
  const { address } = await startApiServer(await sharedCluster(), 0, options);
  const withPort = (text: string): string => text.replaceAll("2379", address.split(":")[1] ?? "");
  return {
    save: (name: string, text: string): void => writeFileSync(join(cwd, name), withPort(text)),
    async follow({ command, output }: Step): Promise<void> {
      const program = background("sh", ["-c", `exec ${withPort(command)}`], { cwd, env: PIP });
      // A single JSON answer has no final newline.
      const printed = (): string => program.stdout.replace(/}$/, "}\n");
      if (command.includes("/v3/watch")) return await eventually(() => expect(printed(), command).toMatch(output));
      const { code } = await program.exited;
      expect(code, `${command}\n${program.stderr}`).toBe(0);
      expect(printed(), command).toMatch(output);
    },
  };
}

const stepsWith = (start: RegExp): Step[] => stepsOf(PAGE).filter(({ command }) => start.test(command));
const STEPS = { curl: stepsWith(/^curl /), python: stepsWith(/^(python3 |venv\/)/), go: stepsWith(/^go /) };

test("every command in the guide for other languages belongs to the curl, Python or Go example", () => {
  expect(Object.values(STEPS).flat()).toEqual(stepsOf(PAGE));
});

test.skipIf(lacks("the example for curl", "curl"))("the curl example runs against kv etcd as documented", async () => {
  const { follow } = await reader();
  for (const step of STEPS.curl) await follow(step);
});

for (const [language, tool, file, option, credentials] of variants(
  [["go", "go", "main.go", "Endpoints:", `Username: "root", Password: "${PASSWORD}", `]],
  [["python", "python3", "example.py", "host=", `username="root", password="${PASSWORD}", `]],
)) {
  test.skipIf(lacks(`the example for ${language}`, tool))(
    `the ${language} example runs against kv etcd as documented`,
    LONG,
    async () => {
      const cwd = temporaryFolder();
      const { save, follow } = await reader(cwd);
      const source = blocksOf(PAGE, language).join("");
      save(file, source);
      for (const step of STEPS[language]) await follow(step);

      expect(source).toContain(option);
      const guarded = await reader(cwd, withPassword());
      guarded.save(file, source.replace(option, credentials + option));
      await guarded.follow(STEPS[language].at(-1) as Step);
    },
  );
}
