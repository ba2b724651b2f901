/**
 * The proofs of names that accompany a proposal file (protocol section 11, "Names offline"). Its carrier controls every
 * byte of them.
 *
 * Invariants:
 * 1. A name is proven by the charter, or by a NAME or named GRANT with the signatures that a view of its date required.
 * 2. Former administrators cannot forge a proof, even with the help of one present administrator, or of f.
 * 3. Of the proofs for one key, the newest counts. The carrier can withhold it, so each name has a date.
 */
import { z } from "zod";
import { fromHex } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { longList } from "../../protocol/base/json-schemas.ts";
import { jsonFileText } from "../../protocol/config/file-text.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { PROPOSAL_AHEAD_MS_MAX } from "../../protocol/governance/proposal.ts";
import type { RecordEntry } from "../../protocol/governance/record.ts";
import { timeOfLink, type ViewChain } from "../../protocol/membership/view-chain.ts";
import {
  administratorsOf,
  decodeSignedStatement,
  encodeSignedStatement,
  isAdministered,
  type SignedStatement,
  statementChecks,
} from "../../protocol/ordering/administration.ts";
import { administers } from "../../protocol/ordering/view.ts";
import { namesGivenBy } from "../review/access.ts";
import type { ProvenName } from "../review/offline.ts";
import { hexLines, PROPOSAL_FILE_BYTES_MAX } from "./proposal-file.ts";

/** Appended to the name of the proposal file. */
export const NAME_PROOFS_SUFFIX = ".names";
const STATEMENTS_MAX = 1_000;
const LIMITS = { bytesMax: PROPOSAL_FILE_BYTES_MAX, valuesMax: 400_000 };

const schema = z.strictObject({
  format: z.literal(1),
  type: z.literal("names"),
  statements: longList(longList(z.string().regex(/^(?:[0-9a-f]{2})*$/))),
});

/** The last executed statement that names each of these keys. `record` is newest first. */
export function selectNamings(
  crypto: Crypto,
  record: readonly RecordEntry[],
  keys: ReadonlySet<string>,
): SignedStatement[] {
  const left = new Set(keys);
  return record
    .filter(({ result }) => result.type === "executed")
    .map(({ statement }) => statement)
    .filter((statement) => [...namesGivenBy(crypto, [statement]).keys()].some((key) => left.delete(key)));
}

export function nameProofsText(statements: readonly SignedStatement[]): string {
  const lines = statements.map((statement) => hexLines(encodeSignedStatement(statement)));
  const file: z.infer<typeof schema> = { format: 1, type: "names", statements: lines };
  return `${JSON.stringify(file, null, 1)}\n`;
}

/** Checks the format, not the signatures. @throws QuorateError CONFIG_INVALID */
export function readNameProofs(bytes: Uint8Array, name: string): SignedStatement[] {
  const invalid = (why: string): QuorateError => new QuorateError("CONFIG_INVALID", `${name} ${why}`, { name });
  const { data } = schema.safeParse(JSON.parse(jsonFileText(bytes, invalid, LIMITS)));
  if (!data || data.statements.length > STATEMENTS_MAX) throw invalid("does not contain proofs of names");
  const statements = decoded(() => data.statements.map((lines) => decodeSignedStatement(fromHex(lines.join("")))));
  if (isRejection(statements)) throw invalid("is damaged");
  return statements;
}

interface Evidence {
  readonly chain: ViewChain;
  /** The names in a charter that matches the cluster file. */
  readonly founding: ReadonlyMap<string, string>;
  readonly statements: readonly SignedStatement[];
}

/** The proven names of these keys. A statement that proves nothing is ignored, like one that was withheld. */
export function proveNames(crypto: Crypto, keys: ReadonlySet<string>, evidence: Evidence): Map<string, ProvenName> {
  const { chain, founding, statements } = evidence;
  const proven = new Map<string, ProvenName>();
  for (const [key, name] of founding) if (keys.has(key)) proven.set(key, { name, signedMs: null });
  const endsMs = chain.linksFrom(0).map((link) => timeOfLink(crypto, link));
  for (const statement of statements.toSorted((a, b) => a.number - b.number)) {
    for (const [key, name] of namesGivenBy(crypto, [statement])) {
      if (!keys.has(key) || !isProof(crypto, statement, { chain, endsMs })) continue;
      if (name === "") proven.delete(key);
      else proven.set(key, { name, signedMs: Math.floor(statement.number / 1_000) });
    }
  }
  return proven;
}

/** `endsMs` has the time at which each view but the newest ended. */
function isProof(
  crypto: Crypto,
  statement: SignedStatement,
  { chain, endsMs }: { readonly chain: ViewChain; readonly endsMs: readonly number[] },
): boolean {
  const { cluster, f, administratorThreshold } = chain.newest;
  // Former keys can sign any date. The full threshold would void a proof whenever one of its signers changes keys.
  const present = statement.signatures.filter(({ key }) => administers(chain.newest, key));
  if (present.length < Math.min(administratorThreshold, Math.max(f, 1) + 1)) return false;
  // Otherwise the approvals of a pending proposal could meet the lower threshold of an earlier view.
  const signedMs = statement.number / 1_000 - PROPOSAL_AHEAD_MS_MAX;
  const administrators = [...endsMs, Infinity]
    .flatMap((endMs, id) => (signedMs <= endMs ? (chain.of(id) ?? []) : []))
    .map(administratorsOf)
    .find((each) => !isRejection(statementChecks(cluster, statement, each)));
  return administrators !== undefined && isAdministered(crypto, cluster, statement, administrators);
}
