/** The files in `data/evidence/`, and the alarm CONTRADICTION that follows them. */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { EvidenceFiles } from "../../../server/health/evidence-files.ts";
import { temporaryFolder } from "../cli/streams.ts";

function started() {
  const folder = temporaryFolder();
  onTestFinished(folder.remove);
  const lines: string[] = [];
  const log = (_: object, message: string): void => void lines.push(message);
  const logger = { info: log, warn: log, error: log };
  const start = (): EvidenceFiles => new EvidenceFiles({ dataDir: folder.path, logger, wallMs: () => 5_000 });
  return { folder, lines, start, files: start() };
}

test("without evidence against a lying replica, no CONTRADICTION alarm is raised and no evidence folder is created", async () => {
  const { folder, files } = started();
  await files.refresh();
  expect([files.alarm, files.accused, existsSync(folder.in("evidence"))]).toEqual([null, [], false]);
});

test("the CONTRADICTION alarm survives a restart, and clears when the evidence file is moved away", async () => {
  const { folder, files, start } = started();
  files.add({ view: 1, replica: 2 }, "the proof");
  expect(files.alarm).toMatchObject({ code: "CONTRADICTION", sinceMs: 5_000 });
  await files.close();
  expect(readdirSync(folder.in("evidence"))).toEqual(["1-2"]);
  const restarted = start();
  await restarted.refresh();
  expect(restarted.accused).toEqual([2]);
  expect(restarted.alarm?.detail).toMatch(/^replica 2 signed two different votes .* evidence\/1-2 /);
  renameSync(folder.in("evidence/1-2"), folder.in("evidence/1-2.seen"));
  await restarted.refresh();
  expect([restarted.alarm, restarted.accused]).toEqual([null, []]);
  restarted.add({ view: 1, replica: 2 }, "another proof");
  await restarted.refresh();
  expect(readFileSync(folder.in("evidence/1-2"), "utf8")).toBe("another proof");
});

test("the first evidence file against a member in a view is never overwritten", async () => {
  const { folder, files, start, lines } = started();
  for (const text of ["first", "second"]) {
    files.add({ view: 0, replica: 2 }, text);
    await files.refresh();
  }
  expect(lines).toHaveLength(1);
  const restarted = start();
  restarted.add({ view: 0, replica: 2 }, "before the folder was read");
  await restarted.refresh();
  expect(readFileSync(folder.in("evidence/0-2"), "utf8")).toBe("first");
});

test("evidence against a lying replica that cannot be written to disk still raises the alarm, and the write is retried", async () => {
  const { folder, files, lines } = started();
  writeFileSync(folder.in("evidence"), "in the way");
  files.add({ view: 0, replica: 3 }, "the proof");
  await files.refresh();
  await files.refresh();
  expect(files.accused).toEqual([3]);
  expect(files.alarm?.detail).toMatch(/not been able to write the file yet \(ENOTDIR\)/);
  expect(lines.filter((line) => line.startsWith("failed to write"))).toHaveLength(1);
  rmSync(folder.in("evidence"));
  await files.refresh();
  expect(readFileSync(folder.in("evidence/0-3"), "utf8")).toBe("the proof");
  expect(files.alarm?.detail).not.toMatch(/able to write/);
});

test("the text of the CONTRADICTION alarm stays short with 200 evidence files", async () => {
  const { folder, files } = started();
  mkdirSync(folder.in("evidence"));
  for (let number = 0; number < 200; number++) writeFileSync(folder.in(`evidence/${number}-${number}`), "");
  await files.refresh();
  expect(files.alarm?.detail).toMatch(/^replicas 0, 1, 2, 3 and 196 more /);
  expect(files.alarm?.detail.length).toBeLessThan(500);
});
