/** Planted bugs in mirrors and their readers. */
import type { Mutation } from "./mutation.ts";

const ANSWERS = "client/proofs/mirror-answers.ts";
const FOLLOWER = "cli/mirror/follower.ts";
const KEYS = "cli/mirror/mirrored-keys.ts";

function foundBy(test: string) {
  return (name: string, rule: string, file: string, find: string, replace: string): Mutation => ({
    name,
    rule: `12: ${rule}`,
    changes: [{ file, find, replace }],
    suite: "unit",
    tests: [`test/unit/${test}.test.ts`],
  });
}

const reader = foundBy("client/proofs/mirror");
const follower = foundBy("cli/mirror/follower");
const server = foundBy("cli/mirror/serving");

const AGE = "a head is within maxAgeMs of the reader's clock";
const FORWARD = "a reader never goes back";
const OLD_KEYS = "keys that were given up sign no head";
const CACHES = "a reader reaches a newer head through a cache";
const OWN_ROOT = "a mirror serves a head only with the keys of its root";

export const MIRROR_BUGS: readonly Mutation[] = [
  {
    name: "range-taken-from-the-answer",
    rule: "12: a reader checks the proof for the range of its caller",
    changes: [
      { file: ANSWERS, find: "import { checkProof,", replace: "import { checkProof, readProof," },
      {
        file: ANSWERS,
        find: "return checkProof(crypto, proof, root, range);",
        replace: `const first = readProof(crypto, proof, root).leaves.find(({ value }) => value !== null);
          return checkProof(crypto, proof, root, first && first.key > range.from ? { ...range, from: first.key } : range);`,
      },
    ],
    suite: "unit",
    tests: ["test/unit/client/proofs/mirror.test.ts"],
  },
  reader(
    "head-of-another-prefix-accepted",
    "the head covers the range",
    ANSWERS,
    "checkCover(head.note, asked.range);",
    "",
  ),
  reader(
    "head-covers-an-endless-range",
    "the head covers the range",
    ANSWERS,
    "(to !== null && to <= own.to)",
    "(to === null || to <= own.to)",
  ),
  reader("stale-head-accepted", AGE, ANSWERS, "if (ageMs > this.#maxAgeMs) {", "if (false) {"),
  reader("head-from-the-future-accepted", AGE, ANSWERS, "if (-ageMs > this.#maxAgeMs)", "if (false)"),
  reader("reader-goes-back", FORWARD, ANSWERS, "Math.max(this.#revision, asked.minRevision)", "asked.minRevision"),
  reader(
    "min-revision-of-a-read-ignored",
    FORWARD,
    ANSWERS,
    "Math.max(this.#revision, asked.minRevision)",
    "this.#revision",
  ),
  reader("verified-head-outlives-its-view", OLD_KEYS, ANSWERS, "links) };\n    this.#heads.clear();", "links) };"),
  reader("head-of-former-keys-accepted", OLD_KEYS, ANSWERS, "if (!current)", "if (false)"),
  reader(
    "verified-head-known-by-its-signatures",
    "a quorum has signed the head",
    ANSWERS,
    'text.indexOf("\\n\\n")',
    'text.lastIndexOf("\\n\\n")',
  ),
  reader(
    "answer-of-a-mirror-unbounded",
    "an answer has at most 8 MiB",
    "client/proofs/download.ts",
    "if (body.length > ANSWER_BYTES_MAX)",
    "if (false)",
  ),
  reader(
    "reader-follows-redirects",
    "a mirror cannot send its reader elsewhere",
    "client/proofs/download.ts",
    'redirect: "manual"',
    'redirect: "follow"',
  ),
  reader(
    "stale-answer-asked-for-without-min",
    CACHES,
    "client/proofs/mirror.ts",
    "url + request.target + min",
    "url + request.target",
  ),
  server(
    "answer-below-min-cached",
    CACHES,
    "cli/mirror/routes.ts",
    "head.revision) < min ? 0",
    "head.revision) < 0 ? 0",
  ),
  server(
    "unsent-answers-unbounded",
    "slow readers hold bounded memory",
    "cli/mirror/public-server.ts",
    "oldest.destroy();",
    "",
  ),
  follower("mirror-serves-any-head", OWN_ROOT, KEYS, "this.#tree.root() !== head.root", "false"),
  follower(
    "mirror-keeps-changes-without-a-head",
    OWN_ROOT,
    KEYS,
    "for (const [key, entry] of before) this.#write(key, entry);",
    "",
  ),
  follower("second-load-keeps-deleted-keys", "a second load replaces all keys", FOLLOWER, "keys.stageEmpty();", ""),
  follower(
    "mirror-stages-beyond-its-head",
    OWN_ROOT,
    FOLLOWER,
    "({ revision }) => revision <= head.revision",
    "() => true",
  ),
  follower("mirror-goes-back", "a mirror never goes back", FOLLOWER, " || head.timeMs < keys.head.timeMs", ""),
];
