// Tier: external
/** Go's sumdb/note and cosmos/ics23 verify the receipts and proofs of a real cluster and its mirror. */
import { execFile, spawnSync } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { connectMirror, op } from "../../../client/index.ts";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { compiled, Program } from "../../support/programs.ts";
import { SOAK } from "../../support/soak.ts";

const SOURCES = fileURLToPath(new URL("go-verifier", import.meta.url));
const WAIT_MS = 120_000;

interface Question {
  readonly receipt: string;
  readonly key?: string;
}

async function built(): Promise<string> {
  const program = join(temporaryFolder(), "verifier");
  const inSources = (command: string, ...args: string[]) => promisify(execFile)(command, args, { cwd: SOURCES });
  await inSources("go", "build", "-buildvcs=false", "-o", program, ".");
  if (SOAK) await inSources("go", "vet", ".");
  expect((await inSources("gofmt", "-d", ".")).stdout).toBe("");
  return program;
}

function judge(program: string, members: object, questions: readonly Question[]): string[] {
  const input = JSON.stringify(questions.map(({ receipt, key }) => ({ ...members, receipt, key: key && btoa(key) })));
  const { stdout, stderr, status } = spawnSync(program, { input, encoding: "utf8" });
  expect({ stderr, status }).toEqual({ stderr: "", status: 0 });
  return JSON.parse(stdout);
}

/** Each line of the signed text with another last character, and the note with too few signatures. */
function withAlteredNote(receipt: string): string[] {
  const [unsigned, text = "", signatures = ""] = receipt.split("\n\n");
  const lines = text.split("\n");
  const texts = lines.map((line, at) =>
    lines.with(at, line.slice(0, -1) + (line.endsWith("0") ? "1" : "0")).join("\n"),
  );
  const [first, second] = signatures.split("\n");
  return [
    ...texts.map((altered) => [unsigned, altered, signatures].join("\n\n")),
    [unsigned, text, `${first}\n${second}\n`].join("\n\n"),
    [unsigned, text, `${first}\n${second}\n${second}\n`].join("\n\n"),
  ];
}

/** One receipt for each byte of the proof, with a bit flipped in that byte. */
function withAlteredProof(receipt: string): string[] {
  const encoded = /^proof (.+)$/m.exec(receipt)?.[1] ?? "";
  const proof = Buffer.from(encoded, "base64");
  return [...proof].map((byte, at) => {
    const altered = Buffer.from(proof).fill(byte ^ (1 << (at % 8)), at, at + 1);
    return receipt.replace(encoded, altered.toString("base64"));
  });
}

test("an independent Go verifier accepts receipts and mirror proofs, and rejects altered ones", {
  timeout: 600_000,
}, async ({ skip }) => {
  if (spawnSync("go", ["version"]).status !== 0) skip("Go is not installed");
  const program = await built();
  const cluster = await TestCluster.start({ settings: { mirrored: ["pub/"] } });
  const kv = await cluster.connect({ timeoutMs: WAIT_MS });
  const keys = Array.from({ length: 40 }, (_, at) => `pub/${at * 7}`);
  // The length of a key of 128 bytes or more takes two bytes in its leaf.
  keys.push(`pub/${"long".repeat(100)}`, 'pub/"quoted" 100%');
  await Promise.all(keys.map((key) => kv.put(key, `of ${key}`)));
  const { revision } = await kv.txn().do(op.put("deed", "alice"), op.delete("pub/7")).commit();
  const present = keys.filter((key) => key !== "pub/7");
  const absent = ["pub/", "pub/7", "pub/140x", "pub/~"];

  const serving = ["mirror", "--prefix", "pub/", "--listen", "127.0.0.1:0", "--every", "1s", "-o", "json"];
  const mirror = new Program(compiled("cli/main"), ["--cluster", cluster.clusterPath, ...serving]);
  onTestFinished(async () => void (await mirror.kill("SIGKILL")));
  const { url } = JSON.parse(await mirror.line((line) => line.startsWith("{"), WAIT_MS));
  const options = { urls: [url], minRevision: revision, timeoutMs: WAIT_MS, maxAgeMs: 600_000 };
  const reader = await connectMirror({ cluster: cluster.file, ...options });
  const proofOf = async (key: string) => ({ key, receipt: (await reader.page({ key })).receipt });
  const proofs = await Promise.all([...present, ...absent].map(proofOf));
  const { receipt: page } = await reader.page({ prefix: "pub/" });
  const receipts = await Promise.all(
    [{ key: "deed" }, { key: "absent" }, { prefix: "pub/" }, { prefix: "", revision, changesAfter: revision - 1n }].map(
      async (asked) => (await kv.receipt(asked)).text,
    ),
  );
  const members = JSON.parse((await cluster.kv(["view", "show", "--verifier-keys", "-o", "json"])).stdout);
  const verdicts = (questions: readonly Question[]): string[] => judge(program, members, questions);

  const truths = [...present.map((key) => `value of ${key}`), ...absent.map(() => "absent")];
  expect(verdicts(receipts.map((receipt) => ({ receipt })))).toEqual(receipts.map(() => "signed"));
  expect(verdicts(proofs)).toEqual(truths);
  expect(verdicts(proofs.map(({ key }) => ({ key, receipt: page })))).toEqual(truths);

  const [ofKey, ofGap] = [await proofOf("pub/14"), await proofOf("pub/140x")];
  const altered = [
    ...[...receipts, page].flatMap(withAlteredNote).map((receipt) => ({ receipt })),
    ...withAlteredProof(ofKey.receipt).map((receipt) => ({ ...ofKey, receipt })),
    ...withAlteredProof(ofGap.receipt).map((receipt) => ({ ...ofGap, receipt })),
    // The proof of one key does not show that another one is absent.
    { key: "pub/70", receipt: ofKey.receipt },
  ];
  expect(altered.length).toBeGreaterThan(500);
  expect(verdicts(altered).filter((verdict) => !verdict.startsWith("refused: "))).toEqual([]);
});
