/** The `mirrored` setting: how it is written and validated, and how `kv status` and the metrics show the trees. */
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { statusJson, statusTable } from "../../../cli/cluster/status-text.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { parseStatus } from "../../../protocol/status.ts";
import { loadServerConfig, parseNodeFile } from "../../../server/config.ts";
import { Metrics } from "../../../server/network/admin/metrics.ts";
import { Trees } from "../../../server/proofs/trees.ts";
import { loadExecutor } from "../../../server/replica/load.ts";
import type { Storage } from "../../../storage/base/contract.ts";
import { Parties } from "../cli/party/parties.ts";
import { kv, temporaryFolder } from "../cli/streams.ts";

let folder: ReturnType<typeof temporaryFolder>;
beforeEach(() => {
  folder = temporaryFolder();
});
afterEach(() => folder.remove());

const init = (...options: string[]) => kv(["init", "--dir", folder.in("c"), "--replicas", "1", ...options]);
const nodeFile = (): string => folder.in("c/replica-0/node.yaml");
const mirroredIn = (file: string, env = {}) => loadServerConfig(file, { env }).mirrored;

describe("the replica setting `mirrored` (prefixes that mirrors may serve)", () => {
  test("is written by kv init and can be overridden by the environment variable QUORATE_MIRRORED", async () => {
    expect((await init("--mirrored", "pub/", "--mirrored", "12")).code).toBe(0);
    expect(mirroredIn(nodeFile())).toEqual(["pub/", "12"]);
    const from = (text: string) => mirroredIn(nodeFile(), { QUORATE_MIRRORED: text });
    expect(["a/, b/,", '["a,b", " c"]', "[]"].map(from)).toEqual([["a/", "b/"], ["a,b", " c"], []]);
    expect(() => from("a,ab")).toThrow('QUORATE_MIRRORED: "ab" begins with "a"');
    for (const text of ["[pub/]", "[1]"]) expect(() => from(text)).toThrow(/^QUORATE_MIRRORED: must be of type/);
  });

  test("is omitted by default, and kv dev --mirrored fails on an existing cluster without it", async () => {
    await init();
    expect(readFileSync(nodeFile(), "utf8")).not.toContain("mirrored");
    const dev = await kv(["dev", "--dir", folder.in("c"), "--mirrored", "pub/"]);
    expect(dev).toMatchObject({ code: 2, err: expect.stringContaining('set mirrored: ["pub/"] in each') });
  });

  test.each([
    ["a single prefix instead of a list", "pub/", "must be of type array"],
    ["a prefix that is listed twice", "[pub/, pub/]", '"pub/" is listed twice'],
    ["a prefix that begins with another listed prefix", "[pub/a, x, pub/]", '"pub/a" begins with "pub/"'],
    ["the empty prefix together with another", '["", a]', '"a" begins with ""'],
    ["a prefix that is a number", "[12]", "must be of type string"],
    ["a prefix that is not valid Unicode", '["\\ud800"]', "is not Unicode text"],
    ["a prefix above 4,096 bytes", `[${"é".repeat(2049)}]`, "at most 4096 bytes"],
    ["more than 16 prefixes", `[${[..."abcdefghijklmnopq"]}]`, "at most 16 prefixes"],
  ])("rejects %s", (_, value, cause) => {
    const text = `{ format: 1, replica: 0, cluster: c, keyFile: k, dataDir: d, mirrored: ${value} }`;
    expect(() => parseNodeFile(text, "node.yaml")).toThrow(cause);
  });

  test("is refused in crash mode, and kv init then writes nothing", async () => {
    for (const options of [
      ["--mode", "cft"],
      ["--mirrored", "p"],
    ]) {
      expect(await init("--mirrored", "pub/", ...options)).toMatchObject({ code: 2, out: "" });
    }
    expect(existsSync(folder.in("c"))).toBe(false);
    await init("--mode", "cft");
    appendFileSync(nodeFile(), "mirrored: [pub/]\n");
    expect(() => mirroredIn(nodeFile())).toThrow("in crash mode");
  });

  test("is rejected for a custom service that does not report its changes", async () => {
    await init();
    const { cluster } = loadServerConfig(nodeFile(), { env: {} });
    const applied = { instance: 0, digest: cluster.genesis, timestampMs: 0 };
    const storage = { state: { applied, get: () => undefined } } as unknown as Storage;
    const service = () => ({ load: () => {}, execute: (command: Uint8Array) => command, query: () => null });
    const listener = new Trees(nodeCrypto, ["pub/"]);
    await expect(loadExecutor({ crypto: nodeCrypto, cluster, storage, service, listener })).rejects.toThrow(
      "only the key-value store can be mirrored",
    );
  });

  test("can differ between parties and does not affect the cluster fingerprint", async () => {
    const parties = await Parties.create();
    try {
      await parties.foundWith("alice", "--mirrored", "pub/");
      await parties.foundWith("bob");
      expect(await parties.fingerprint("alice")).toBe(await parties.fingerprint("bob"));
      await parties.foundWith("alice");
      await parties.foundWith("bob", "--mirrored", "keys/");
      expect(["alice", "bob"].map((name) => mirroredIn(parties.of(name, "node.yaml")))).toEqual([["pub/"], ["keys/"]]);
    } finally {
      parties.folder.remove();
    }
  });
});

describe("monitoring of mirrored prefixes", () => {
  const tree = (prefix: string, waitingCuts = 0) => ({ prefix, keys: 5, bytes: 2048, waitingCuts, headTimeMs: null });

  test("kv status lists the replicas that mirror each prefix and warns if they are too few", () => {
    const trees = [[tree("pub/"), tree("\x1b[2J")], [tree("pub/", 5)], undefined, [tree("pub/")]];
    const replicas = trees.map((mirrored, replica) => {
      const position = { view: 0, regency: 0, leader: 0, decided: 1, executed: 1, revision: 1, historyDigest: "" };
      const status = parseStatus(
        JSON.stringify({ replica, cluster: "ab".repeat(32), mirrored, ...position, level: 12, levelNewest: 12 }),
      );
      return { replica, host: "", adminPort: 0, status, problem: null };
    });
    const cluster = { mode: "bft", n: 4, f: 1, quorum: 3, rotation: 0, reachable: 4, replicas } as const;
    expect(statusTable(cluster).match(/^mirrored.*/gm)).toEqual([
      'mirrored "\\u001b[2J": replica 0; 5 keys, 2.0 KiB; no signed tree heads until 3 running replicas list it in their "mirrored" setting',
      'mirrored "pub/": replicas 0,1,3; 5 keys, 2.0 KiB; signed tree heads are delayed on replica 1',
    ]);
    expect(JSON.parse(statusJson(cluster)).replicas[1].mirrored).toEqual(trees[1]);
  });

  test("a replica's Merkle tree metrics have each prefix as an escaped label", async () => {
    const metrics = new Metrics();
    metrics.setRows("quorate_tree_keys", [tree('a"\n', 3)], ({ keys }) => keys);
    const text = await metrics.text().finally(() => metrics.close());
    expect(text.match(/^quorate_tree.*/gm)).toEqual(['quorate_tree_keys{prefix="a\\"\\n"} 5']);
  });
});
