import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { SETTINGS } from "../../../server/config.ts";

test("the reference lists exactly the settings of node.yaml", () => {
  const page = readFileSync(new URL("../../../docs/reference/configuration.md", import.meta.url), "utf8");
  const section = page.split(/^#+ /m).find((text) => text.startsWith("node.yaml")) ?? "";
  const listed = section.match(/^\| `[^|]*/gm)?.flatMap((cell) => cell.match(/[\w.]+/g) ?? []);
  expect(listed?.sort()).toEqual(SETTINGS.map(({ name }) => name).sort());
});
