/** A cluster of four parties, and one proposal of each everyday kind. */
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { op } from "../../../client/kv/operations.ts";
import { hex, latin1 } from "../../../protocol/base/bytes.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { viewOf } from "../../../protocol/ordering/view.ts";
import { addressOf, crypto, memberFrom, Reconfigured } from "../protocol/view-fixture.ts";
import { CLUSTER } from "../service/fixtures.ts";
import { adding, administratorOf, id, keyOf, only, PARTIES, quota, rule, Shared } from "../service/rules/fixture.ts";
import { put } from "../service/store/fixture.ts";
import { joiningParty, NOW_MS } from "./named-parties.ts";
import { proposedAt, withAllNamed } from "./registry.ts";

export const ADMINISTRATORS = PARTIES.map(administratorOf);
export const NEW_KEY = keyOf("new administrator").signKey;
const GENESIS = viewOf(crypto, {
  ...new Reconfigured().genesis,
  cluster: CLUSTER,
  administrators: ADMINISTRATORS.toSorted(Buffer.compare),
});

/** As in several-parties.md and share-data.md. */
export function parties(): Shared {
  const cluster = new Shared({}, { view: GENESIS });
  for (const { id: at, signKey } of GENESIS.members) cluster.name(latin1(signKey), PARTIES[at] as string);
  cluster.apply({ ...rule("names/", "owned shared"), ...quota("*", 2 ** 30) });
  for (const party of PARTIES) cluster.grant(party, { read: [""], write: [`${party}/`] });
  cluster.run("dave", adding("dave", "dave/app", only("names/")));
  cluster.tries("dave/app", put("names/elm", ""), put("names/oak", ""));
  return withAllNamed(cluster);
}

/** The fixture signs with one key, so only the review is told of the threshold. */
export const VIEW = viewOf(crypto, { ...GENESIS, administratorThreshold: 3 });

export const proposed = (cluster: Shared, change: ProposedChange) =>
  proposedAt(NOW_MS * 1_000, cluster, [change], { view: VIEW });

export const party = (name: string) => ({ file: joiningParty(name, 4, CLUSTER).file });
export const rotation = (name: string, threshold?: number): ProposedChange => ({
  type: "administrators",
  keys: [NEW_KEY, ...ADMINISTRATORS.slice(0, 3)],
  names: [{ key: hex(NEW_KEY), name }],
  threshold,
});

export const EVERYDAY: Record<string, ProposedChange> = {
  "a grant": { type: "grant", keys: publicKeysBytes(keyOf("spare")), name: "bob/app", ...only("shared/") },
  "a revocation": { type: "revoke", id: hex(id("dave")) },
  "a name": { type: "name", names: [{ key: hex(id("dave/app")), name: "bob/app" }] },
  "a rule": { type: "rule", prefix: "log/", kind: "owned", shared: true },
  "a quota": { type: "quota", party: "*", bytes: 2 ** 31 },
  "a successor": { type: "successor", party: "dave", successor: "bob" },
  "a joint write": { type: "write", do: [op.put("fees/basic", "12")] },
  "a limit": { type: "limitClients", maxClients: 500 },
  "a move of the leader": { type: "moveLeader", replica: 1 },
  "an address": { type: "setAddress", id: 2, address: addressOf(9) },
  "a replica's keys": { type: "rotateKey", id: 2, ...keyOf("next") },
  "a replica": { type: "replace", id: 2, member: memberFrom(4, keyOf("next")), name: "carol" },
  "an administrator's key": rotation("dave"),
  "a new party": { type: "addParty", party: party("erin") },
  "a replaced party": { type: "replaceParty", name: "dave", party: party("erin"), successor: "erin" },
  "a party's new keys": { type: "replaceParty", name: "dave", party: party("dave") },
};
