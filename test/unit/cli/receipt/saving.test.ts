/** Receipts and evidence that several commands save under one name. */
import { mkdirSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { receiptFileAt } from "../../../../cli/receipt/receipt-file.ts";
import { lockOf, saveEvidence, saveReceipt } from "../../../../cli/receipt/saving.ts";
import { folderPerTest } from "../streams.ts";

const folder = folderPerTest();
const TEXTS = ["a", "b", "c", "d", "e", "f"];
const contents = () => readdirSync(folder.path).map((name) => readFileSync(folder.in(name), "utf8"));

test.for([false, true])("receipts that are saved at once all stay (the file exists empty: %s)", async (exists) => {
  if (exists) writeFileSync(folder.in("r"), "");
  const file = receiptFileAt(folder.in("r"));
  const kept = (await Promise.all(TEXTS.map((text) => saveReceipt(file, text)))).filter((path) => path !== null);
  expect([file.name, ...kept].map((path) => readFileSync(path, "utf8")).sort()).toEqual(TEXTS);
  expect(contents().sort()).toEqual(TEXTS);
});

test("evidence that is saved at once gets a file each", async () => {
  const file = receiptFileAt(folder.in("r"));
  const names = await Promise.all(TEXTS.map((text) => saveEvidence(file, text)));
  expect(names.map((name) => readFileSync(name, "utf8"))).toEqual(TEXTS);
  expect(contents().sort()).toEqual(TEXTS);
});

test("a receipt is private although its file was not, and so is the receipt that it replaces", async () => {
  writeFileSync(folder.in("r"), "", { mode: 0o644 });
  const file = receiptFileAt(folder.in("r"));
  expect(await saveReceipt(file, "a")).toBeNull();
  expect(await saveReceipt(file, "b")).toBe(`${file.path}.1`);
  expect(["r", "r.1"].map((name) => statSync(folder.in(name)).mode & 0o777)).toEqual([0o600, 0o600]);
});

test("a command that starts while others save always finds the file, and its mode", async () => {
  writeFileSync(folder.in("r"), "", { mode: 0o600 });
  const file = receiptFileAt(folder.in("r"));
  const modes = new Set();
  let isSaving = true;
  const saving = Promise.all(TEXTS.map((text) => saveReceipt(file, text))).finally(() => {
    isSaving = false;
  });
  while (isSaving) {
    modes.add((statSync(file.name, { throwIfNoEntry: false })?.mode ?? 0) & 0o777);
    await new Promise(setImmediate);
  }
  await saving;
  expect([...modes]).toEqual([0o600]);
});

test("an old lock is named and not taken over, and the receipt is saved beside the file", async () => {
  writeFileSync(folder.in("r"), "", { mode: 0o600 });
  const file = receiptFileAt(folder.in("r"));
  const lock = lockOf(file.name);
  mkdirSync(lock);
  utimesSync(lock, 1, 1);
  await expect(saveReceipt(file, "a")).rejects.toThrow(/the receipt is in \S+r\.1; .* remove \S+\.quorate-lock-/);
  expect(["r", "r.1"].map((name) => readFileSync(folder.in(name), "utf8"))).toEqual(["", "a"]);
  expect([statSync(folder.in("r.1")).mode & 0o777, statSync(lock).isDirectory()]).toEqual([0o600, true]);
});
