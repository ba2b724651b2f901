/** Files that would need many times their size in memory are refused at a stated limit. */
import { writeFileSync } from "node:fs";
import { afterAll, expect, it } from "vitest";
import { readProposalFile } from "../../../../admin/ballots/proposal-file.ts";
import { orderIn } from "../../../../cli/view/order-file.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { jsonExcess } from "../../../../protocol/base/json-limits.ts";
import { longList } from "../../../../protocol/base/json-schemas.ts";
import { clusterFileFrom } from "../../../../protocol/config/file-text.ts";
import { partyFrom } from "../../../../protocol/config/party-text.ts";
import { parseClusterFile } from "../../../../protocol/membership/cluster.ts";
import { keySchema } from "../../../../protocol/membership/cluster-schemas.ts";
import { ViewChain } from "../../../../protocol/membership/view-chain.ts";
import { view } from "../../admin/named-parties.ts";
import { crypto } from "../../protocol/view-fixture.ts";
import { kv, temporaryFolder } from "../streams.ts";

const folder = temporaryFolder();
afterAll(folder.remove);

it.each<[string, (text: string) => unknown]>([
  ["cluster file", (text) => clusterFileFrom(utf8(text), "f")],
  ["cluster file in a snapshot", (text) => parseClusterFile(text, "f")],
  ["party file", (text) => partyFrom(crypto, utf8(text), "f")],
  ["signed change for kv sign", (text) => orderIn(utf8(text), "f", view.cluster)],
  ["proposal file", (text) => readProposalFile(crypto, utf8(text), { name: "f", chain: ViewChain.of(view) })],
])("kv rejects a %s with JSON that is nested too deeply or has too many values", (_, read) => {
  expect(() => read(`{"format":${"[".repeat(32)}${"]".repeat(32)}}`)).toThrow("more than 32 levels");
  expect(() => read(`[${"0,".repeat(400_000)}0]`)).toThrow(/has more than \d+/);
});

it("kv's limit on JSON nesting and size ignores brackets, commas and escaped quotes inside strings", () => {
  expect(jsonExcess(JSON.stringify(['",[{'.repeat(50), "\\"]), 2)).toBeNull();
  expect(jsonExcess(JSON.stringify(["\\", 0, 0]), 2)).toBe("has more than 2 values");
});

it("kv's validation of input files reports only one error for a list with several invalid items", () => {
  expect(longList(keySchema).safeParse([1, 2, 3]).error?.issues).toHaveLength(1);
});

it("kv rejects an oversized cluster file and states the size limit", async () => {
  writeFileSync(folder.in("large"), Buffer.alloc(5 * 1024 * 1024));
  expect(await kv(["--cluster", folder.in("large"), "verify", "-"])).toMatchObject({
    code: 2,
    err: expect.stringContaining("more than 4194304 bytes"),
  });
});
