/** The title of a proposal that changes the parties. It is used only if no other party's keys or address change. */
import { hex } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { accessChangeOf } from "./access.ts";
import type { Description } from "./description.ts";
import { type NamedView, partyOfKey } from "./parties.ts";

interface Change {
  readonly steps: readonly Step[];
  readonly described: readonly Description[];
  readonly before: NamedView;
  readonly after: NamedView;
}

/** `rest` has the steps that the title does not explain. Null if the proposal does not change the parties. */
export function partyTitle(crypto: Crypto, change: Change): { title: string; rest: Description[] } | null {
  const { before, after } = change;
  const [had, has] = [seatsIn(before), seatsIn(after)];
  const [leaves, alsoLeaves] = partiesOnlyIn(had, has);
  const [joins, alsoJoins] = partiesOnlyIn(has, had);
  if (leaves === null || joins === null || alsoLeaves !== undefined || alsoJoins !== undefined) return null;
  const isWhole = (party: string | undefined, own: Seats, other: Seats): boolean =>
    party === undefined || [...own].every(([seat, each]) => each !== party || !other.has(seat));
  if ((leaves ?? joins) === undefined || !isWhole(leaves, had, has) || !isWhole(joins, has, had)) return null;
  const rest = change.described.filter(({ type, access }, at) => {
    const step = accessChangeOf(crypto, change.steps[at] as Step);
    if (step === null) return type !== "invite" && type !== "reconfigure";
    if (step.type === "revokeParty") return step.party !== leaves;
    const writes = access && "rights" in access ? access.rights?.write.join() : `"${joins}/"`;
    return before.names.has(step.key) || after.names.get(step.key) !== joins || writes !== `"${joins}/"`;
  });
  const sizes = ({ view }: NamedView): string =>
    `f = ${view.f}, ${view.administratorThreshold} of ${view.administrators.length} must sign`;
  const replaces = leaves === joins ? `${joins} replaces its keys` : `${joins} replaces ${leaves}`;
  const meaning = leaves === undefined ? `${joins} joins` : joins === undefined ? `${leaves} leaves` : replaces;
  return { title: sizes(before) === sizes(after) ? meaning : `${meaning} (then ${sizes(after)})`, rest };
}

/** The party of each member and administrator, keyed by all of its fields in the view. */
type Seats = ReadonlyMap<string, string | null>;

function seatsIn({ view, names }: NamedView): Seats {
  const members = view.members.map(
    ({ id, signKey, boxKey, host, clientPort, peerPort, adminPort }) =>
      [hex(signKey), id, hex(boxKey), host, clientPort, peerPort, adminPort] as const,
  );
  const seats = [...members, ...view.administrators.map((key) => [hex(key)] as const)];
  return new Map(seats.map((seat) => [[...seat, partyOfKey(names, seat[0])].join(), partyOfKey(names, seat[0])]));
}

function partiesOnlyIn(seats: Seats, others: Seats): (string | null)[] {
  return [...new Set([...seats].filter(([seat]) => !others.has(seat)).map(([, party]) => party))];
}
