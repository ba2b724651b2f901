// Tier: system
/** The SDK as Jest loads it: as CommonJS, in a realm whose arrays differ from those of Node.js. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { compileFunction, createContext } from "node:vm";
import { expect, onTestFinished, test } from "vitest";
import { WebSocket } from "ws";
import type * as Sdk from "../../../client/index.ts";
import type * as Verify from "../../../client/verify.ts";
import { blocksOf } from "../../support/pages.ts";

type Step = () => Promise<void>;

const root = fileURLToPath(new URL("../../..", import.meta.url));
const read = (path: string) => readFileSync(join(root, path), "utf8");
const require = createRequire(import.meta.url);
const { exports: entries } = JSON.parse(read("package.json"));

/** What Jest's jsdom environment offers. It has no TextEncoder, MessageChannel or setImmediate. */
const IN_JSDOM =
  "AbortController AbortSignal Buffer URL atob btoa clearTimeout crypto performance process queueMicrotask setTimeout";
const IN_NODE = `${IN_JSDOM} EventTarget Event TextDecoder TextEncoder setImmediate`;

function load(entry: { require: string }, globals: string, sdk?: typeof Sdk): typeof Sdk & typeof Verify {
  const context = createContext(
    Object.fromEntries(globals.split(" ").map((name) => [name, Reflect.get(globalThis, name)])),
  );
  Object.assign(context, { WebSocket, self: context });
  const module = { exports: {} };
  const options = { parsingContext: context };
  const requireOther = (name: string) => (name === "../client/index.cjs" ? sdk : require(name));
  compileFunction(read(entry.require), ["module", "exports", "require", "__filename"], options)(
    module,
    module.exports,
    requireOther,
    join(root, entry.require),
  );
  return module.exports as never;
}

test("the Jest example of quorate/testing runs, and the Node.js and browser builds accept byte arrays from another JavaScript realm", {
  timeout: 120_000,
}, async () => {
  const onNode = load(entries["./client"], IN_NODE);
  const inJsdom = load(entries["./client"].browser, IN_JSDOM);
  const steps: Step[] = [];
  const globals = {
    require: (name: string) => load(entries[name.replace("quorate", ".")], IN_NODE, onNode),
    beforeAll: (step: Step) => steps.push(step),
    test: (_: string, step: Step) => steps.push(step),
    afterAll: (step: Step) => onTestFinished(step),
    expect,
  };
  const example = blocksOf("docs/reference/testing.md", "js").join("");
  const started = new Function(...Object.keys(globals), `${example}\nreturn () => cluster;`)(...Object.values(globals));
  expect(steps).toHaveLength(2);
  for (const step of steps) await step();
  await expect(started().stopReplica(4)).rejects.toBeInstanceOf(onNode.QuorateError);
  const dir = started().directory;

  const cluster = JSON.parse(readFileSync(join(dir, "cluster.json"), "utf8"));
  for (const sdk of [onNode, inJsdom]) {
    const identity = sdk.identityFromKeyFile(readFileSync(join(dir, "client.key"), "utf8"));
    const kv = await sdk.connect({ cluster, identity, timeoutMs: 60_000 });
    onTestFinished(() => kv.close());
    const raw = kv.withCodec(sdk.bytes);
    for (const bytes of [Buffer.from([255, 1]), Uint8Array.of(255, 2)]) {
      await raw.txn().do(sdk.op.put(bytes, bytes)).commit();
      const [entry] = await raw.getMany([bytes]);
      expect([...(entry?.value ?? [])]).toEqual([...bytes]);
    }
  }
});

test("verifyReceipt works in a separate JavaScript realm with jsdom's globals", () => {
  const { verifyReceipt } = load(entries["./verify"], IN_JSDOM);
  const cluster = read("test/vectors/receipts/cluster.json");
  const receipt = readFileSync(join(root, "test/vectors/receipts/key.receipt"));
  expect(verifyReceipt(receipt, { cluster }).entries).toHaveLength(1);
});

test("in Node.js, require and import of the SDK give the same classes", () => {
  const code = `import("quorate/client").then((sdk) => console.log(sdk.QuorateError === require("quorate/client").QuorateError))`;
  expect(execFileSync(process.execPath, ["--no-warnings", "-e", code], { cwd: root, encoding: "utf8" })).toBe("true\n");
});
