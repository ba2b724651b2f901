/** The console's unsaved text in the browser's storage. */
import { expect, test } from "vitest";
import { Drafts } from "../../../../apps/console/page/drafts.ts";

const DRAFT = { form: "crlf", text: "password=é\n", name: "", base: "7" } as const;

function createTab(charactersMax = 1_000) {
  const items = new Map<string, string>();
  const storage = {
    getItem: (name: string) => items.get(name) ?? null,
    removeItem: (name: string) => void items.delete(name),
    setItem(name: string, text: string) {
      if (text.length > charactersMax) throw new Error("the storage is full");
      items.set(name, text);
    },
  };
  const load = (client = 1, clusterId = "a") =>
    new Drafts(storage, { secret: new Uint8Array(32).fill(client), clusterId });
  return { items, load };
}

test("a draft survives a reload, and only the same client of the same cluster can read it", () => {
  const { items, load } = createTab();
  load().set("#new", DRAFT);
  expect(Buffer.from([...items.values()].join(), "base64").includes("password")).toBe(false);
  expect([load(2).addresses, load(1, "b").addresses]).toEqual([[], []]);
  load(2).set("#new", { ...DRAFT, text: "another client's" });
  expect(load().get("#new")).toEqual(DRAFT);
});

test("a saved or discarded draft leaves nothing in the storage", () => {
  const { items, load } = createTab();
  load().set("#new", DRAFT);
  load().set("#new", null);
  expect(items.size).toBe(0);
});

test("a draft that does not fit into the storage stays in the page, and no older text replaces it", () => {
  const { load } = createTab();
  const drafts = load();
  drafts.set("#new", DRAFT);
  drafts.set("#new", { ...DRAFT, text: "x".repeat(1_000) });
  expect([drafts.get("#new")?.text.length, load().get("#new")]).toEqual([1_000, null]);
});
