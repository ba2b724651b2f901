/**
 * Describes a statement from its signed bytes alone (protocol section 11, "What an approver sees"). Guarantees:
 * 1. Every field of the body is shown, and keys are shown in full. So two different bodies never read the same.
 * 2. No text of the body can begin a line, hide a character or move the cursor.
 * 3. Any bytes get a description. If they are not a change that this release knows, it has a `fault`.
 */

import { type ClientRights, namingFault } from "../../client/base/client-rights.ts";
import { encryptionText, historyText, quotedBytes, timeText } from "../../client/base/text.ts";
import { bytesOf, type Digest, hex, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import { HISTORY_LIMITS } from "../../protocol/base/limits.ts";
import { isSmallOrder } from "../../protocol/crypto/ed25519.ts";
import { clientIdOf, type PublicKeys, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { isPartyName, shownName } from "../../protocol/governance/names.ts";
import { type PartyRevocation, partyRevocationIn, splitGrant } from "../../protocol/governance/party-access.ts";
import { STATEMENTS } from "../../protocol/governance/statements.ts";
import type { Address, Change, Ready, Reconfiguration } from "../../protocol/membership/reconfiguration.ts";
import type { Statement, StatementType } from "../../protocol/ordering/administration.ts";
import { moveFault } from "../../protocol/ordering/move.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { prefixOf } from "../../protocol/store/key-ranges.ts";
import type { Description, DescriptionContext, Field, RightsWords, Words } from "./description.ts";
import { jointWriteWords } from "./joint-words.ts";
import { seatsOf } from "./parties.ts";
import { type Plan, planOf } from "./plan.ts";

function prefixWords(prefixes: readonly Uint8Array[]): string[] {
  if (prefixes.length === 0) return ["nothing"];
  return prefixes.map((prefix) => (prefix.length === 0 ? "every key" : quotedBytes(prefix)));
}

export function rightsWords({
  read,
  write,
  expiresMs,
}: Pick<ClientRights, "read" | "write" | "expiresMs">): RightsWords {
  return { read: prefixWords(read), write: prefixWords(write), expires: expiresMs ? timeText(expiresMs) : "never" };
}

export function describeStatement(
  context: DescriptionContext,
  { type, body }: Pick<Statement, "type" | "body">,
): Description {
  const words = decoded(() => wordsFor(context, type, body));
  if (!isRejection(words)) return { type, fields: [], notes: [], fault: null, ...words };
  const fault = `this release cannot read it (${words.code})`;
  return { type, title: `an unknown change (${type})`, fields: [field("bytes", hex(body))], notes: [], fault };
}

export function descriptionLines(step: Pick<Description, "title" | "fields" | "difference" | "notes">): string[] {
  const { title, difference, notes } = step;
  const fields = step.fields.filter(({ label }) => !difference || label === "only if");
  const width = Math.max(0, ...fields.map(({ label }) => label.length));
  const values = fields.map(({ label, value }) => `  ${`${label}:`.padEnd(width + 1)} ${value}`);
  return [
    title,
    ...values,
    ...(difference ?? []).map((line) => `  ${line}`),
    ...notes.map((note) => `  note: ${note}`),
  ];
}

function whoIs(names: DescriptionContext["names"], key: Uint8Array | Digest): string {
  const digits = hex(key);
  return shownName(names.get(digits), digits);
}

const MAIN_CLIENT =
  "a client that has the same name as a party may add and revoke that party's clients, and use shared prefixes";

const field = (label: string, value: string | number): Field => ({ label, value: `${value}` });

/** @throws Malformed */
function wordsFor(context: DescriptionContext, type: StatementType, body: Uint8Array): Words {
  switch (type) {
    case "reconfigure":
      return reconfigurationWords(context, STATEMENTS.reconfigure.decode(body));
    case "invite": {
      const { member, view } = STATEMENTS.invite.decode(body);
      const during = view === null ? [] : [field("only in view", hex(view))];
      return { title: `let replica ${member.id} fetch all data`, fields: [...memberFields(member), ...during] };
    }
    case "grant":
      return grantWords(context, body);
    case "revoke": {
      const revocation = partyRevocationIn({ type, body });
      if (revocation) return partyRevocationWords(context, revocation);
      const id = STATEMENTS.revoke.decode(body);
      return {
        title: `revoke client ${whoIs(context.names, id)}`,
        fields: [field("client", hex(id))],
        access: { client: hex(id), rights: null },
      };
    }
    case "name":
      return nameWords(context, body);
    case "limit":
      return { title: `allow at most ${STATEMENTS.limit.decode(body)} clients` };
    case "history":
      return historyWords(STATEMENTS.history.decode(body));
    case "encryption":
      return { title: encryptionText(STATEMENTS.encryption.decode(body)) };
    case "move":
      return moveWords(context, STATEMENTS.move.decode(body));
    case "upgrade":
      return upgradeWords(STATEMENTS.upgrade.decode(body));
    case "apply":
      return jointWriteWords(context, STATEMENTS.apply.decode(body));
    case "list":
      return { title: "list the clients", fields: [field("after", hex(body))], fault: "it is not a change" };
    default:
      return assertNever(type);
  }
}

function historyWords(limits: Retention): Words {
  const { seconds, changes, bytes } = HISTORY_LIMITS;
  const isTooLow = limits.seconds < seconds.min || limits.changes < changes.min || limits.bytes < bytes.min;
  return { title: historyText(limits), fault: isTooLow ? "the history is too short for watches" : null };
}

function moveWords({ chain, names, later = [] }: DescriptionContext, leader: ReplicaId): Words {
  const view = later.at(-1) ?? chain.newest;
  const member = memberOf(view, leader);
  const named = member && names.has(hex(member.signKey)) ? ` of ${whoIs(names, member.signKey)}` : "";
  return { title: `make replica ${leader}${named} the leader`, fault: moveFault(view, leader) };
}

function upgradeWords(level: number): Words {
  return {
    title: `raise the level to ${level}`,
    notes: [
      "afterwards no replica can go back to a release that does not support this level",
      ...(level === SINCE.partyAccess
        ? [
            "afterwards removing a party revokes every client that has its name; check kv name list",
            `afterwards ${MAIN_CLIENT}`,
          ]
        : []),
      ...(level === SINCE.mainRevocations
        ? ["afterwards a party's main clients may revoke each other, and quotas also bound its history and sessions"]
        : []),
    ],
    fault: level > LEVEL_NEWEST ? `this release supports levels up to ${LEVEL_NEWEST}; install a later one` : null,
  };
}

function partyRevocationWords({ names }: DescriptionContext, { party, except }: PartyRevocation): Words {
  return {
    title: `revoke all clients of party ${party}${except === null ? "" : ` except ${whoIs(names, except)}`}`,
    access: { party, except: except && hex(except) },
    fields: [field("party", party), ...(except === null ? [] : [field("except", hex(except))])],
    notes: [
      `this covers every client named ${party} or ${party}/LABEL at the time of execution, including their pending grants`,
      "clients without a name keep their rights",
    ],
  };
}

/** @throws Malformed */
function grantWords({ crypto, names, present }: DescriptionContext, body: Uint8Array): Words {
  const { grant, name } = splitGrant(body);
  const { keys, expiresMs, read, write } = STATEMENTS.grant.decode(grant);
  const id = clientIdOf(crypto, publicKeysFrom(keys));
  const rights = rightsWords({ read: read.map(bytesOf), write: write.map(bytesOf), expiresMs });
  const before = present?.clients.find((client) => client.id === hex(id) && client.state !== "expired");
  const lost = (["read", "write"] as const).flatMap((right) => {
    const prefixes = (before?.[right] ?? []).filter(
      (prefix) => prefixOf({ read, write }[right], latin1(prefix)) === null,
    );
    return prefixes.length === 0 ? [] : [`${right} ${prefixWords(prefixes).join(", ")}`];
  });
  return {
    warnings: lost.length === 0 ? [] : [`the grant replaces the client's rights, and removes: ${lost.join("; ")}`],
    title: `grant rights to client ${whoIs(names, id)}`,
    fields: [
      field("client", hex(id)),
      field("keys", hex(keys)),
      ...rights.read.map((prefix) => field("read", prefix)),
      ...rights.write.map((prefix) => field("write", prefix)),
      field("expires", rights.expires),
      ...(name === null ? [] : [field("name", name)]),
    ],
    access: { client: hex(id), rights },
    fault: isSmallOrder(keys) ? "anyone could sign with these keys" : null,
  };
}

/** @throws Malformed */
function nameWords({ names, chain, later = [] }: DescriptionContext, body: Uint8Array): Words {
  const { key, name } = STATEMENTS.name.decode(body);
  const digits = hex(key);
  const seats = [chain.newest, ...later].flatMap(seatsOf).filter((seat) => seat.key === digits);
  const roles = [...new Set(seats.map(({ role }) => role))];
  const role = roles.join(" and ") || "key";
  const present = names.get(digits) ?? name;
  const title =
    name === ""
      ? `delete the name of ${role} ${whoIs(names, key)}`
      : `name ${role}: ${shownName(name, digits)}${present === name ? "" : `, whose name is ${present} now`}`;
  const notes = roles.length === 0 && isPartyName(name) ? [MAIN_CLIENT] : [];
  return { title, fields: [field("key", digits)], notes, fault: namingFault(digits, name) };
}

export function viewNamed(
  { chain, later = [] }: Pick<DescriptionContext, "chain" | "later">,
  digest: Digest,
): View | undefined {
  for (let id = chain.newest.id; id >= 0; id--) if (chain.of(id)?.digest === digest) return chain.of(id);
  return later.find((view) => view.digest === digest);
}

function reconfigurationWords(context: DescriptionContext, { expected, resulting, change }: Reconfiguration): Words {
  const view = viewNamed(context, expected);
  const fields = [
    ...changeFields(context, view, change),
    field("view before", hex(expected)),
    field("view after", hex(resulting)),
  ];
  const title = `change the view (${change.type})`;
  if (!view) return { title, fields, fault: "it was signed for a view other than those this client knows" };
  let plan: Plan;
  try {
    plan = planOf(context.crypto, view, change);
  } catch (error) {
    if (error instanceof QuorateError) return { title, fields, fault: error.message };
    throw error;
  }
  const { before, after } = plan;
  const sizes = (["n", "f", "quorum"] as const)
    .filter((size) => before[size] !== after[size])
    .map((size) => `${size} goes from ${before[size]} to ${after[size]}`);
  const subject = "id" in change ? memberOf(view, change.id) : undefined;
  const named =
    subject && context.names.has(hex(subject.signKey)) ? ` of ${whoIs(context.names, subject.signKey)}` : "";
  return {
    title: `${plan.text.replace(/replica \d+/, (replica) => replica + named)}: view ${view.id} -> ${view.id + 1}`,
    fields,
    notes: [...(sizes.length > 0 ? [sizes.join(", ")] : []), ...plan.notes],
    fault: plan.next.digest === resulting ? null : "the resulting view does not match the signed digest",
  };
}

function changeFields({ names }: DescriptionContext, view: View | undefined, change: Change): Field[] {
  const replica = (label: string, id: ReplicaId): Field => {
    const member = view && memberOf(view, id);
    return field(label, member ? `${id}, ${whoIs(names, member.signKey)}` : id);
  };
  switch (change.type) {
    case "add":
      return [...memberFields(change.member), readyField(change.ready)];
    case "replace":
      return [replica("leaves", change.id), ...memberFields(change.member), readyField(change.ready)];
    case "remove":
      return [replica("leaves", change.id)];
    case "setF":
      return [field("f", change.f)];
    case "setAddress":
      return [replica("replica", change.id), addressField(change.address)];
    case "rotateKey":
      return [replica("replica", change.id), ...keyFields(change), readyField(change.ready)];
    case "administrators":
      return [field("threshold", change.threshold), ...administratorFields(names, view, change.keys)];
    default:
      return assertNever(change);
  }
}

function administratorFields(
  names: DescriptionContext["names"],
  view: View | undefined,
  keys: readonly Uint8Array[],
): Field[] {
  const now = view?.administrators ?? keys;
  const has = (list: readonly Uint8Array[], key: Uint8Array): boolean => list.some((other) => sameBytes(key, other));
  const named = (label: string, key: Uint8Array): Field =>
    field(label, `${hex(key)} ${names.get(hex(key)) ?? ""}`.trim());
  return [
    ...keys.map((key) => named(has(now, key) ? "stays" : "joins", key)),
    ...now.filter((key) => !has(keys, key)).map((key) => named("leaves", key)),
  ];
}

function memberFields(member: Member): Field[] {
  return [field("new replica", member.id), addressField(member), ...keyFields(member)];
}

function addressField({ host, clientPort, peerPort, adminPort }: Address): Field {
  return field("address", `${host}, ports ${clientPort} (clients), ${peerPort} (peers), ${adminPort} (admin)`);
}

function keyFields({ signKey, boxKey }: PublicKeys): Field[] {
  return [field("sign key", hex(signKey)), field("box key", hex(boxKey))];
}

function readyField(ready: Ready | null): Field {
  if (ready === null) return field("ready", "the replica must prove that it has the state when this step is sent");
  return field("ready", `at instance ${ready.instance}, root ${hex(ready.root)}, signature ${hex(ready.signature)}`);
}
