/** The bodies of administrators' statements. Few have a schema, so the compiler asks for a row for each new type. */
import { bytesOf } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import * as limits from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { JOINT_WRITE_BYTES_MAX, type JointOperation } from "../../../protocol/governance/joint-write.ts";
import { encodeNamedGrant, encodePartyRevocation } from "../../../protocol/governance/party-access.ts";
import { QUOTA_PREFIX, RULE_KINDS, RULE_PREFIX, SUCCESSOR_PREFIX } from "../../../protocol/governance/rules.ts";
import { STATEMENTS } from "../../../protocol/governance/statements.ts";
import { changedView } from "../../../protocol/membership/next-view.ts";
import type { StatementType } from "../../../protocol/ordering/administration.ts";
import { comparison } from "../../../protocol/store/store-commands.ts";
import { changesOf } from "../../unit/service/recorded/view-changes.ts";
import { administratorOf, FOUNDED, memberIdentity, PARTIES } from "./cast.ts";
import { often, pickFrom } from "./choices.ts";
import { type Cursor, clientMaker, type Maker, newcomer, type World } from "./fields.ts";
import { grantedPrefixes, grantOf } from "./scene.ts";
import { commandMaker, listMaker, makerOf } from "./schemas.ts";

function jointOperationMaker(world: World): Maker<JointOperation> {
  const { choices, keys } = world;
  const type = choices.pick("apply.operation", ["put", "delete", "deleteRange", "rule", "rule", "quota", "successor"]);
  if (type === "put" || type === "delete" || type === "deleteRange") return commandMaker(world, type, "apply.");
  const party = (n: number): string => ["*", ...PARTIES][n % 8] ?? `former-${n}`;
  const entryOf = {
    rule: (n: number) => [RULE_PREFIX + keys.live(n).slice(0, 16), `${RULE_KINDS[n % 3]}${n % 2 ? " shared" : ""}`],
    quota: (n: number) => [QUOTA_PREFIX + party(n), `${10 ** (n % 13)}`],
    successor: (n: number) => [SUCCESSOR_PREFIX + party(n), "bob"],
  }[type];
  return (cursor) => {
    const [key, value] = entryOf(cursor.n++).map(bytesOf) as [Uint8Array, Uint8Array];
    cursor.bytesLeft -= key.length + value.length + 8;
    return { type: "put", key, value };
  };
}

function jointWrite(world: World, cursor: Cursor): Uint8Array {
  if (world.choices.pick("apply.compacts", [...often(7, false), true]))
    return STATEMENTS.apply.encode(commandMaker(world, "compact", "apply.")(cursor));
  const field = { name: "conditions", path: "apply.conditions" };
  const conditions = listMaker(world, field.path, limits.TXN_LIST_MAX, () => makerOf(world, comparison, field));
  const operations = listMaker(world, "apply.operations", limits.TXN_LIST_MAX, () => jointOperationMaker(world));
  cursor.bytesLeft = JOINT_WRITE_BYTES_MAX - 3 * limits.KEY_BYTES_MAX;
  return STATEMENTS.apply.encode({ type: "txn", conditions: conditions(cursor), operations: operations(cursor) });
}

function reconfiguration({ choices, executor: { view, applied } }: World): Uint8Array {
  const instance = applied.instance + 1;
  const changes = changesOf(view.members.length > 1 ? view : FOUNDED.view, instance);
  const change = changes[choices.pick("reconfigure.change", [...changes.keys()])] as (typeof changes)[number];
  const made = changedView(nodeCrypto, view, { change, instance });
  const resulting = "view" in made ? made.view.digest : view.digest;
  return STATEMENTS.reconfigure.encode({ expected: view.digest, resulting, change });
}

const client = (world: World, cursor: Cursor): string => clientMaker(world, { name: "", path: "client" })(cursor);

export const BODIES: Readonly<Record<StatementType, (world: World, cursor: Cursor) => Uint8Array>> = {
  apply: jointWrite,
  reconfigure: reconfiguration,
  grant({ choices, keys, shape, executor, listMax }, cursor) {
    const label =
      choices.pick("grant.client", ["new", "new", "sender"]) === "new" ? newcomer(cursor.n++) : shape.sender;
    const prefixes = grantedPrefixes(
      keys,
      Math.min(listMax, choices.pick("grant.prefixes", [1, limits.GRANT_PREFIXES_MAX])),
    );
    const expiresMs = choices.pick("grant.expires", [false, false, true]) ? executor.applied.timestampMs + 60_000 : 0;
    const grant = STATEMENTS.grant.encode({ ...grantOf(label, { read: prefixes, write: prefixes }), expiresMs });
    return encodeNamedGrant(grant, choices.pick("grant.names", [false, true]) ? label : "");
  },
  revoke(world, cursor) {
    const party = world.choices.pick("revoke.party", [null, null, "alice", "dave"]);
    return party ? encodePartyRevocation({ party, except: null }) : STATEMENTS.revoke.encode(client(world, cursor));
  },
  name(world, cursor) {
    const keys = { client: bytesOf(client(world, cursor)), administrator: administratorOf("alice").signKey };
    const key = pickFrom(world.choices, "name.key", keys, ["client", "client"]);
    return STATEMENTS.name.encode({ key, name: world.choices.pick("name.name", ["", "alice", "bob/app", "erin"]) });
  },
  list: (world, cursor) =>
    STATEMENTS.list.encode(world.choices.pick("list.all", [true, false]) ? null : client(world, cursor)),
  invite() {
    const { signKey, boxKey } = memberIdentity(PARTIES.length);
    const address = { host: "h", clientPort: 101, peerPort: 102, adminPort: 103 };
    return STATEMENTS.invite.encode({ id: PARTIES.length, signKey, boxKey, ...address });
  },
  upgrade: ({ executor }) => STATEMENTS.upgrade.encode(Math.min(executor.level + 1, LEVEL_NEWEST)),
  limit: ({ choices }) => STATEMENTS.limit.encode(choices.pick("limit", [1, 16, limits.CLIENTS_MAX])),
  history({ choices }) {
    const bound = (name: keyof typeof limits.HISTORY_LIMITS): number =>
      limits.HISTORY_LIMITS[name][choices.pick(`history.${name}`, ["min", "max"])];
    return STATEMENTS.history.encode({ seconds: bound("seconds"), changes: bound("changes"), bytes: bound("bytes") });
  },
  encryption: ({ choices }) => STATEMENTS.encryption.encode(choices.pick("encryption", [false, true])),
  move: ({ choices }) => STATEMENTS.move.encode(choices.pick("move", [0, 1, limits.REPLICA_ID_MAX])),
};
