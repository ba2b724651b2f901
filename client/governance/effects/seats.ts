/** The effects on the parties' replicas and administrator keys, compared by key, and on the threshold. They need no connection. */
import { shownName } from "../../../protocol/governance/names.ts";
import type { Finding } from "../finding.ts";
import { type NamedView, partyOfKey, seatsOf } from "../parties.ts";
import { append } from "./phrases.ts";

export function seatEffects(before: NamedView, after: NamedView): Finding[] {
  const [was, will] = [before, after].map(({ view }) => view.administratorThreshold);
  return [
    ...seatsOnlyIn(after, before, "gains"),
    ...seatsOnlyIn(before, after, "loses"),
    ...(was === will ? [] : [`approvals needed for a change: ${will} (before: ${was})`]),
  ].map((text) => ({ code: "SEATS", text }));
}

function seatsOnlyIn(own: NamedView, other: NamedView, verb: string): string[] {
  const seatsByHolder = new Map<string, string[]>();
  const nameless = own.namesUnread || other.namesUnread ? "an unchecked holder" : "an unnamed holder";
  const others = new Set(seatsOf(other.view).map(({ role, key }) => role + key));
  for (const { role, key } of seatsOf(own.view)) {
    const party = partyOfKey(own.names, key);
    if (others.has(role + key) && party === partyOfKey(other.names, key)) continue;
    append(seatsByHolder, party ? `party ${party}` : nameless, `${role} (${shownName(null, key)})`);
  }
  return [...seatsByHolder].map(([holder, seats]) => `${holder} ${verb}: ${seats.join("; ")}`);
}
