// Tier: external, soak only
/** examples/key-directory/ from an installed package, with its page in a real browser. */
import { cpSync, mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { Browser, CHROMIUM_MISSING } from "../../support/chromium.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program } from "../../support/programs.ts";
import { kv } from "../../unit/cli/streams.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const HTML = `<img src="x" onerror="document.title='hacked'">`;

/** The example's program in a project that has only the package and its dependency. */
function installed(): URL {
  const modules = join(temporaryFolder(), "node_modules");
  const quorate = join(modules, "quorate");
  mkdirSync(quorate, { recursive: true });
  // Programs of other tests write these caches meanwhile.
  const filter = (path: string): boolean => !/\.cache[^/]*$/.test(path);
  cpSync(fileURLToPath(new URL("..", compiled("cli/main"))), join(quorate, "dist"), { recursive: true, filter });
  for (const path of ["package.json", "examples"]) cpSync(join(ROOT, path), join(quorate, path), { recursive: true });
  symlinkSync(join(ROOT, "node_modules/classic-level"), join(modules, "classic-level"));
  return pathToFileURL(join(quorate, "examples/key-directory/start.mjs"));
}

test("the key directory example shows keys proven by its mirror, rejects lying mirrors, and stops on Ctrl-C", {
  timeout: 600_000,
}, async ({ skip }) => {
  skip(CHROMIUM_MISSING !== null, CHROMIUM_MISSING ?? "");
  const TMPDIR = temporaryFolder();
  const basePort = await freeBasePort(5);
  const example = new Program(installed(), ["--base-port", String(basePort)], { cwd: TMPDIR, env: { TMPDIR } });
  onTestFinished(async () => void (await example.kill("SIGTERM")));
  await example.line((line) => line.startsWith("Ctrl-C"), 300_000);
  const printed = (start: string): string[] =>
    new RegExp(`^ *${start} (.*)$`, "m").exec(example.stdout)?.[1]?.split(" ") ?? [];
  const browser = await Browser.start();
  onTestFinished(() => browser.close());
  await browser.open(printed("Open")[0] ?? "");
  await browser.shows(
    /Proven: these 6 keys are all\s+Replicas .* is \d+ s old[\s\S]*dave\/releases\s+MCow\S+\s+dave\s+\d/,
  );

  // The printed commands work, and a party cannot change another's name.
  const [key = "", , ...asAlice] = [...printed("kv put"), "--timeout", "60s"];
  expect(await kv(["put", key, HTML, ...asAlice])).toMatchObject({ code: 0 });
  expect((await kv(["put", "keys/bob/releases", "mine", ...asAlice])).err).toContain(
    "it belongs to bob [NOT_PERMITTED]",
  );
  expect(await browser.shows(/Proven: these 7 keys are all/)).toContain(`alice/web\t${HTML}\talice`);
  expect(await browser.ask("document.images.length")).toBe(0);
  await eventually(async () => expect((await kv(["get", ...printed("kv get")])).out).toMatch(/^MCow/));

  await browser.type("#name", "bob/nothing");
  await browser.shows(/Proven: there is no key for bob\/nothing/);

  const choose = (index: number) =>
    browser.ask(`document.querySelector("#mirror").selectedIndex = ${index};
      document.querySelector("form").dispatchEvent(new Event("input"))`);
  for (const name of ["bob/releases", ""]) {
    await browser.type("#name", name);
    for (const [index, cause] of ["value", "proof", "(revision|s old)"].entries()) {
      await choose(index + 1);
      const page = await browser.shows(new RegExp(`Refused: not proven\\s+mirror .*${cause}`));
      expect(page).not.toContain("MCow");
    }
    await choose(0);
    await browser.shows(/Proven: (this is the key of bob\/releases|these 7)[\s\S]*bob\/releases\s+MCow\S+\s+bob/);
  }

  expect(await example.kill("SIGINT")).toEqual({ code: 0, signal: null });
  expect(readdirSync(TMPDIR)).toEqual([]);
  for (const port of [2, 12, 22, 32, 40, 41, 42]) {
    await expect(fetch(`http://127.0.0.1:${basePort + port}/`)).rejects.toThrow();
  }
  await browser.shows(/The mirror does not answer/);
});
