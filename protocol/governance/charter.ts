/**
 * The *charter*: the party files and settings with which several parties found a cluster (protocol section 11,
 * "Founding"). Each party generates it independently, and all get the same bytes.
 *
 * Invariants:
 * 1. The cluster file and the first state follow from the charter alone, and from the snapshot that it names.
 * 2. The cluster file has the charter's SHA-256, so equal fingerprints prove equal charters.
 * 3. No name, key or address belongs to two parties.
 */
import * as z from "zod/mini";
import { type Digest, fromHex, hex, latin1, utf8 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import { JSON_VALUES_MAX, jsonExcess, tryParseJson } from "../base/json-limits.ts";
import { longList, schemaOf } from "../base/json-schemas.ts";
import { Writer } from "../base/layout.ts";
import { ADMINISTRATORS_MAX, RULES_MAX } from "../base/limits.ts";
import type { Crypto } from "../crypto/contract.ts";
import {
  CLUSTER_FIELDS,
  type Cluster,
  type ClusterFile,
  NO_CLUSTER,
  ORIGIN_REVISION_OFFSET,
  opennessOf,
} from "../membership/cluster.ts";
import { keySchema, revisionOffsetSchema } from "../membership/cluster-schemas.ts";
import { addressUsed } from "../membership/next-view.ts";
import { writeTag } from "../ordering/view.ts";
import { keyMarks, type Party, partyFileSchema } from "./party-file.ts";

/** The charter is stored next to the cluster file. */
export const CHARTER_FILE = "charter.json";
/** Enough for the grants of a million clients. */
export const CHARTER_BYTES_MAX = 256 * 1024 * 1024;
/** Minimum average length of a JSON value in the lists of `kept`, where each item contains a key. */
const KEPT_VALUE_LENGTH_MIN = 24;
/** Each party is an administrator. */
export const PARTIES_MAX = ADMINISTRATORS_MAX;
/** 160 bits. A malicious party would need about 2^80 party files to find two charters with the same fingerprint. */
const FINGERPRINT_DIGITS = 40;

const count = z.int().check(z.minimum(0));
const { mode, f, signedRequests, rotation, maxClients } = CLUSTER_FIELDS;
const names = longList(z.strictObject({ key: keySchema, name: z.string() }));

const charterSchema = z.strictObject({
  format: z.literal(1),
  settings: z.strictObject({
    level: count,
    mode: schemaOf(mode),
    f: schemaOf(f),
    threshold: count,
    faultModel: z.enum(["plain", "malicious"]),
    rotation: z.optional(schemaOf(rotation)),
    signedRequests: schemaOf(signedRequests),
    maxClients: schemaOf(maxClients),
    /**
     * Where each party's client may write; it may read all keys. "none" grants no rights, and "open" gives everyone all
     * rights.
     */
    clients: z.enum(["own", "all", "none", "open"]),
    quotaBytes: z.optional(count),
  }),
  /** Sorted by prefix, which is latin1. `rule` is the value that a joint write would store. */
  rules: z.optional(z.array(z.strictObject({ prefix: z.string(), rule: z.string() })).check(z.maxLength(RULES_MAX))),
  /** Sorted by name. A party's position is the id of its replica. */
  parties: longList(partyFileSchema),
  /**
   * The snapshot with the initial data. `unproven` and `formerView` record warnings about it that the parties accepted.
   */
  snapshot: z.optional(
    z.strictObject({
      sha256: keySchema,
      clusterId: keySchema,
      instance: count,
      root: keySchema,
      unproven: z.boolean(),
      formerView: z.boolean(),
      /** `ORIGIN_REVISION_OFFSET` if no party file has a time. */
      revisionOffset: z.optional(revisionOffsetSchema),
      /** Without this, the keys with a lease are left out. */
      keepsLeases: z.optional(z.literal(true)),
      /** The keys of locks that have no lease are created anew. */
      hasOrphans: z.optional(z.literal(true)),
    }),
  ),
  /** The names of the snapshot's clients. They grant no rights, but preserve key ownership. */
  formerNames: z.optional(names),
  /** What is carried over from the snapshot's cluster. Bytes are hexadecimal, and lists are sorted by client id. */
  kept: z.optional(
    z.strictObject({
      /** The ids of the clients that have all rights without a grant. */
      clients: longList(keySchema),
      /** The encoded bodies of GRANT statements. */
      grants: longList(z.string()),
      /**
       * Grants for the clients that parties added, and for each party's new main client. The latter replace
       * `settings.clients`. One with a `parent` may end with a right to propose.
       */
      partyGrants: z.optional(longList(z.strictObject({ grant: z.string(), parent: z.optional(keySchema) }))),
      finallyRevoked: z.optional(longList(keySchema)),
      names,
      history: z.strictObject({ seconds: count, changes: count, bytes: count }),
      clientsMustEncrypt: z.boolean(),
    }),
  ),
});
export type Charter = z.infer<typeof charterSchema>;
export type CharterSettings = Charter["settings"];

/** Whether `kv party found` created the cluster. */
export function isChartered({ origin }: Pick<ClusterFile | Cluster, "origin">): boolean {
  return origin?.clusterId === NO_CLUSTER;
}

/** The order of `parties` does not matter. @throws QuorateError INVALID_ARGUMENT */
export function charterOf(
  crypto: Crypto,
  parties: readonly Party[],
  rest: Pick<Charter, "settings" | "rules" | "snapshot" | "formerNames" | "kept">,
): Charter {
  const sorted = parties.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  requireDistinct(crypto, sorted);
  return { format: 1, ...rest, parties: sorted.map(({ file }) => file) };
}

function requireDistinct(crypto: Crypto, parties: readonly Party[]): void {
  const wrong = (why: string): QuorateError => new QuorateError("INVALID_ARGUMENT", why);
  if (parties.length > PARTIES_MAX)
    throw wrong(`a cluster can have at most ${PARTIES_MAX} parties, not ${parties.length}`);
  const place = ({ address }: Party) => ({ ...address, host: address.host.toLowerCase() });
  const owners = new Map<string, string>();
  for (const [at, party] of parties.entries()) {
    const { name } = party;
    if (party.file.join) {
      throw wrong(
        `the party file of ${name} was made with --join; to found a cluster, create the file without that option`,
      );
    }
    for (const other of parties.slice(0, at)) {
      if (other.name === name)
        throw wrong(`two different party files have the name ${name}; ask ${name} which is right`);
      if (!addressUsed([place(other)], place(party))) continue;
      const todo =
        "one of them must run kv party init again in a new directory, with a different --host or --base-port";
      throw wrong(`${other.name} and ${name} use the same port at ${party.address.host}; ${todo}`);
    }
    for (const mark of keyMarks(crypto, party)) {
      const owner = owners.get(mark);
      if (owner)
        throw wrong(`${owner} and ${name} list the same key, so one of them copied it; ask both for their files again`);
      owners.set(mark, name);
    }
  }
}

/** The canonical text: the schema fixes the order of all fields. */
export function charterText(charter: Charter): string {
  return `${JSON.stringify(charterSchema.parse(charter), null, 2)}\n`;
}

/** Returns null if the text is not a charter. The caller must check it against the cluster file. */
export function charterIn(text: string): Charter | null {
  if (jsonExcess(text, JSON_VALUES_MAX + text.length / KEPT_VALUE_LENGTH_MIN) !== null) return null;
  return charterSchema.safeParse(tryParseJson(text)).data ?? null;
}

export function charteredClusterFile(crypto: Crypto, charter: Charter): ClusterFile {
  const { settings, parties, kept } = charter;
  const { mode, f, signedRequests, faultModel, rotation, maxClients } = settings;
  const digest = crypto.sha256(utf8(charterText(charter)));
  const tagged = writeTag(new Writer(128), "quorate/charter/1", latin1(fromHex(NO_CLUSTER)) as Digest);
  const clients = settings.clients === "open" ? "open" : (kept?.clients ?? []);
  return {
    format: 1,
    clusterId: hex(crypto.sha256(tagged.rawLatin1(digest).view())),
    mode,
    f,
    members: parties.map(({ address, keys }, id) => ({ id, ...address, ...keys.replica })),
    administrators: parties.map(({ keys }) => keys.admin.signKey),
    administratorThreshold: settings.threshold,
    clients,
    signedRequests,
    ...(faultModel === "malicious" ? { faultModel, rotation } : {}),
    maxClients,
    origin: {
      clusterId: NO_CLUSTER,
      root: NO_CLUSTER,
      instance: opennessOf(clients),
      snapshot: hex(digest),
      revisionOffset: ORIGIN_REVISION_OFFSET,
    },
  };
}

/** The fingerprint, in groups of four digits for reading aloud. */
export function fingerprintOf({ genesis }: Pick<Cluster, "genesis">): string {
  return hex(genesis)
    .slice(0, FINGERPRINT_DIGITS)
    .replace(/(.{4})(?!$)/g, "$1 ");
}
