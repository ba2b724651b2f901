/** A scratch folder does not outlive its process, however that ends. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync } from "node:fs";
import { expect, test } from "vitest";
import { inScratchFolder } from "../../../../cli/local/scratch-folder.ts";
import { folderPerTest } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();

test("the folder is removed when the task has ended or failed", async () => {
  const during = await inScratchFolder(folder.path, ".s-", async (path) => [path, existsSync(path)] as const);
  expect(during).toEqual([expect.stringContaining(folder.in(".s-")), true]);
  const failed = inScratchFolder(folder.path, ".s-", () => Promise.reject(new Error("failed")));
  await expect(failed).rejects.toThrow("failed");
  expect(readdirSync(folder.path)).toEqual([]);
  expect(process.listenerCount("SIGINT")).toBe(0);
});

test("the folder is removed at an exit and at a signal, which still ends the process", async () => {
  const module = new URL("../../../../cli/local/scratch-folder.ts", import.meta.url).href;
  const script = `
    import { writeFileSync } from "node:fs";
    import { inScratchFolder } from ${JSON.stringify(module)};
    await inScratchFolder(${JSON.stringify(folder.path)}, ".s-", async (path) => {
      writeFileSync(path + "/half", "a snapshot");
      process.stdout.write("ready");
      process.stdin.once("data", () => process.exit(3)).resume();
      await new Promise(() => setInterval(() => {}, 1000));
    });`;
  const ending = async (end: (child: ReturnType<typeof spawn>) => void): Promise<unknown[]> => {
    const child = spawn(process.execPath, ["--import", "tsx", "--input-type=module", "-e", script]);
    await once(child.stdout, "data");
    end(child);
    return await once(child, "exit");
  };
  const endings = await Promise.all([
    ending((child) => child.kill("SIGTERM")),
    ending((child) => child.kill("SIGINT")),
    ending((child) => child.stdin?.end("exit")),
  ]);
  expect(endings).toEqual([
    [null, "SIGTERM"],
    [null, "SIGINT"],
    [3, null],
  ]);
  expect(readdirSync(folder.path)).toEqual([]);
});
