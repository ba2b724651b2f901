/** The output of `kv verify -o json` for one file. It preserves every byte of keys and values. */
import { type Contradicted, isVerdictCurrent, type Signer, type Verdict } from "../../client/proofs/judge-files.ts";
import type { Names } from "../../client/proofs/verdict-text.ts";
import type { ReceiptEntry } from "../../client/proofs/verified-receipt.ts";
import { bytesField } from "../../protocol/base/bytes.ts";
import { assertNever } from "../../protocol/base/errors.ts";
import { prefixJson } from "../terminal/text.ts";

/**
 * Streams `JSON.stringify(value)`. Entries repeat shared values, so the text can be thousands of times larger than the
 * receipt. Objects with `toJSON` are built lazily.
 */
export function* jsonPieces(value: unknown): Generator<string> {
  if (typeof value !== "object" || value === null || "toJSON" in value) return yield JSON.stringify(value);
  const isArray = Array.isArray(value);
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  yield isArray ? "[" : "{";
  for (const [at, [name, member]] of members.entries()) {
    const start = (at === 0 ? "" : ",") + (isArray ? "" : `${JSON.stringify(name)}:`);
    if (start !== "") yield start;
    yield* jsonPieces(member);
  }
  yield isArray ? "]" : "}";
}

export function verdictJson(file: string, verdict: Verdict, names: Names): object {
  if (verdict.type === "refused") return { file, valid: false, reason: verdict.reason, message: verdict.message };
  const valid = { file, valid: true, type: verdict.type, current: isVerdictCurrent(verdict) };
  switch (verdict.type) {
    case "receipt": {
      const { kind, revision, timeMs, after, ranges, entries, view, newestView } = verdict.receipt;
      return {
        ...{ ...valid, kind, revision: String(revision), timeMs, after: after === null ? null : String(after) },
        ranges: ranges.map(({ from, to }) => ({ from: prefixJson(from), to: to && prefixJson(to) })),
        entries: entries.map((entry) => ({ toJSON: (): object => entryJson(entry, names) })),
        ...{ view, newestView, signers: verdict.signers.map((signer) => signerJson(signer, names)) },
      };
    }
    case "contradiction":
      return { ...valid, contradictions: verdict.contradictions.map((found) => contradictionJson(found, names)) };
    case "votes": {
      const { signer, view, regency, instance, keyKnown } = verdict;
      return { ...valid, culprit: signerJson(signer, names), view, regency, instance, keyKnown };
    }
    default:
      return assertNever(verdict);
  }
}

function entryJson(entry: ReceiptEntry, names: Names): object {
  const { type, keyBytes, modRevision, timeMs, writer } = entry;
  const stamp = { timeMs, writer, writerName: names.get(writer ?? "") ?? null };
  const change = { type, ...bytesField("key", keyBytes), revision: String(modRevision), ...stamp };
  if (entry.type === "delete") return change;
  const { valueBytes, valueHash, createRevision, version } = entry;
  const value = valueBytes === null ? {} : bytesField("value", valueBytes);
  return { ...change, ...value, valueHash, createRevision: String(createRevision), version: Number(version) };
}

export function signerJson(signer: Signer, names: Names): object {
  return { ...signer, name: names.get(signer.signKey) ?? null };
}

export function contradictionJson({ culprits, dissenters, ...rest }: Contradicted, names: Names): object {
  const shown = (signers: readonly Signer[]): object[] => signers.map((signer) => signerJson(signer, names));
  return { ...rest, culprits: shown(culprits), dissenters: shown(dissenters) };
}
