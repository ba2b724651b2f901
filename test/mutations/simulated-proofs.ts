/** Rules of notes, heads and evidence (protocol section 12) that simulated worlds judge. */
import type { Mutation } from "./mutation.ts";

function world(name: string, rule: string, file: string, find: string, replace: string): Mutation {
  return { name, rule: `12: ${rule}`, changes: [{ file, find, replace }], suite: "world" };
}

const FACTS = "server/proofs/facts.ts";

export const SIMULATED_PROOF_BUGS: readonly Mutation[] = [
  world(
    "an-old-revision-gets-a-late-time",
    "a note's time is not after the next change",
    FACTS,
    "return timeMs > untilMs ?",
    "return false ?",
  ),
  world(
    "a-revision-gets-an-early-time",
    "a note's time is not before its revision",
    FACTS,
    "if (timeMs < sinceMs)",
    "if (false)",
  ),
  world(
    "a-note-is-ahead-of-agreed-time",
    "a note's time is not after agreed time",
    "server/proofs/notary.ts",
    "return timeMs > executor.applied.timestampMs ?",
    "return false ?",
  ),
  world(
    "a-head-includes-the-batch-of-its-second",
    "a replica cuts before it executes the batch",
    "server/replica/execution.ts",
    "trees.beforeBatch(batch.timestampMs);\n    const replies = executor.execute(batch, digest);",
    "const { applied } = executor;\n    const replies = executor.execute(batch, digest);\n" +
      "Object.defineProperty(executor, 'applied', { value: applied, configurable: true });\n" +
      "trees.beforeBatch(batch.timestampMs);\n    Reflect.deleteProperty(executor, 'applied');",
  ),
];
