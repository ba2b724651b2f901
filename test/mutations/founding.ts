/** Planted bugs in the founding by several parties (protocol section 11, "Founding"). */
import type { Change, Mutation } from "./mutation.ts";

const CHARTER = "protocol/governance/charter.ts";
const PARTY_FILE = "protocol/governance/party-file.ts";
const FOUNDABLE = "cli/snapshot/foundable.ts";
const REFOUNDING = "cli/party/refounding.ts";
const POSSIBLE = "server/snapshot/possible.ts";
const STATE = "server/snapshot/charter-state.ts";
const WRITE = "cli/party/write-founding.ts";
const TESTS = {
  found: "test/unit/cli/party/found.test.ts",
  refound: "test/unit/cli/party/refound.test.ts",
  salvage: "test/unit/cli/snapshot/salvage.test.ts",
  wake: "test/unit/consensus/ordering/wake-time.test.ts",
};

function bug(test: keyof typeof TESTS, name: string, rule: string, ...changes: Change[]): Mutation {
  return { name, rule: `11: ${rule}`, changes, suite: "unit", tests: [TESTS[test]] };
}

export const FOUNDING_BUGS: readonly Mutation[] = [
  bug("found", "own-party-file-not-compared", "a party knows its own file by the key in its folder", {
    file: "cli/party/own-party.ts",
    find: "sameBytes(party.replica.signKey, signKey)",
    replace: "existsSync(join(directory, party.name + PARTY_FILE_SUFFIX))",
  }),
  bug("found", "party-file-signed-by-one-key", "all three keys sign a party file", {
    file: PARTY_FILE,
    find: "if (!crypto.verify(",
    replace: 'if (role === "replica" && !crypto.verify(',
  }),
  bug("found", "party-address-not-signed", "the signatures of a party file cover its address", {
    file: PARTY_FILE,
    find: "writer.bytes(utf8(address.host))",
    replace: "writer",
  }),
  bug("found", "box-keys-compared-by-bytes", "no two parties have X25519 keys that stand for each other", {
    file: PARTY_FILE,
    find: "boxKeyMark(crypto, party[role].boxKey)",
    replace: "hex(party[role].boxKey)",
  }),
  bug("found", "parties-not-sorted", "the order of the party files does not matter", {
    file: CHARTER,
    find: ".sort((a, b) => (a.name < b.name ? -1 : 1))",
    replace: "",
  }),
  bug("found", "settings-not-in-charter-digest", "the digest of the charter covers the settings", {
    file: CHARTER,
    find: "utf8(charterText(charter))",
    replace: "utf8(JSON.stringify([parties, charter.snapshot, kept]))",
  }),
  bug(
    "found",
    "charter-not-compared-with-origin",
    "a replica uses only the charter that its cluster file names",
    { file: STATE, find: "founded.origin?.snapshot !== cluster.origin?.snapshot", replace: "false" },
    {
      file: STATE,
      find: "clusterOf(crypto, founded).genesis === cluster.genesis",
      replace: "founded.f === cluster.view.f",
    },
  ),
  bug(
    "found",
    "open-under-one-fingerprint",
    "the fingerprint tells an open cluster from one without founding clients",
    {
      file: "protocol/membership/cluster.ts",
      find: "origin.instance !== opennessOf(file.clients)",
      replace: "false",
    },
  ),
  bug("found", "founded-again-after-lost-disk", "a charter allows one first start", {
    file: WRITE,
    find: 'if (written !== "unchanged") {',
    replace: 'if (written !== "unchanged" || !existsSync(data)) {',
  }),
  bug("found", "started-founding-replaced", "a founding whose replica has started is not replaced", {
    file: WRITE,
    find: "if (isUnused && inData.includes(FOUNDING_MARKER))",
    replace: "if (isUnused)",
  }),
  bug("wake", "first-batch-without-quorum", "the first batch waits until a quorum runs", {
    file: "server/consensus/ordering/wake-time.ts",
    find: "this.#quorumAt(0) ? 0 : null",
    replace: "0",
  }),
  bug("refound", "unproven-file-founds", "an unproven file founds only with --unproven", {
    file: FOUNDABLE,
    find: 'standing === "unproven" && !unproven',
    replace: "false",
  }),
  bug("refound", "former-file-founds", "a file of former keys founds only with --former-view", {
    file: FOUNDABLE,
    find: 'standing === "former" && !formerView',
    replace: "false",
  }),
  bug("refound", "keep-revives-revoked-client", "--keep takes no founding client that was revoked", {
    file: REFOUNDING,
    find: 'clients: keptClients.filter(({ type }) => type === "founding").map(({ id }) => hex(id)),',
    replace: 'clients: clusterFile.clients === "open" ? [] : clusterFile.clients,',
  }),
  bug("refound", "old-party-file-founds", "a new founding has no key of the old cluster", {
    file: REFOUNDING,
    find: "  refuseOldKeys(old, parties);\n",
    replace: "",
  }),
  bug("refound", "kept-names-not-shown", "the founders see every name that --keep takes over", {
    file: "cli/party/refounding-text.ts",
    find: "names.length === 0",
    replace: "keptClients.length === 0",
  }),
  bug("salvage", "grant-under-another-id", "a grant in a snapshot has the keys of its client", {
    file: POSSIBLE,
    find: "clientIdOf(crypto, publicKeysFrom(client.keys)) === latin1(client.id)",
    replace: "client.keys.length > 0",
  }),
  bug("salvage", "planted-version-overflows", "no counter in a snapshot is about to overflow", {
    file: POSSIBLE,
    find: " && entry.version <= COUNTER_MAX",
    replace: "",
  }),
  bug("salvage", "survivor-names-itself", "an unproven file does not name its signer", {
    file: "server/snapshot/verify.ts",
    find: 'standing === "unproven" ? null : contents.names',
    replace: "contents.names",
  }),
  bug("refound", "restored-cluster-opens", "a restored cluster lists its clients if the named old one did", {
    file: "cli/snapshot/restored-settings.ts",
    find: 'options.clients = "listed";',
    replace: "",
  }),
];
