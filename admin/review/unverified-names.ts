/**
 * The warnings of an offline review that no missing or outdated name can remove (protocol section 11, "The screen").
 * They follow from the proven views and the signed steps alone.
 */
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { accessWarnings, namesGivenBy, type Reviewed, subjectKeysOf } from "./access.ts";
import { soleControl } from "./effects/seats.ts";
import type { Finding } from "./finding.ts";
import { concentrations, listNewSeats, seatsOf } from "./parties.ts";

/** Stands for the findings that need the true names of the present seats. */
const HOLDERS_UNKNOWN: Finding = {
  code: "HOLDERS_UNKNOWN",
  text: "with unproven names, a party could gain extra keys or sole control, lose its place or data, or leave and keep its rights; compare with kv proposal show",
};

/** The carrier of the proofs can withhold a renaming. */
const HOLDERS_OUTDATED: Finding = {
  code: "HOLDERS_OUTDATED",
  text: "if a seat was renamed after the date of its proof, another party than the one shown gains or loses; compare with kv proposal show",
};

/** Nothing can prove that a key has no name yet. */
const CLIENT_UNKNOWN: Finding = {
  code: "CLIENT_UNKNOWN",
  text: "a client here may already be another party's, which could lose it, its rights or its data; compare with kv proposal show",
};

export function warnWithoutNames(crypto: Crypto, proposed: Reviewed): Finding[] {
  const [was, will] = [proposed.before.view, proposed.after.view];
  const given = namesGivenBy(crypto, proposed.steps);
  const before = { view: was, names: new Map<string, string>() };
  const after = { view: will, names: new Map([...given].filter(([, name]) => name !== "")) };
  const joining = listNewSeats(was, will);
  const renamed = seatsOf(was).filter(({ key }) => given.has(key));
  const unnamed = [...joining, ...renamed]
    .filter(({ key }) => !after.names.has(key))
    .map(({ role, key }) => {
      const other = seatsOf(was).find((seat) => seat.key === key && seat.role !== role);
      const reuse = other ? `; it is already in use (${other.role})` : "";
      return `no signed step says which party holds the key ${shownName(null, key)} (${role})${reuse}`;
    });
  const shiftsPower =
    [...joining, ...renamed, ...listNewSeats(will, was)].length > 0 ||
    will.f !== was.f ||
    will.administratorThreshold !== was.administratorThreshold;
  const seats = new Set([...seatsOf(was), ...joining].map(({ key }) => key));
  const grants = proposed.steps.filter(({ type }) => type === "grant");
  const hasUnprovenClient = [...given.keys(), ...subjectKeysOf(crypto, grants)].some(
    (key) => !seats.has(key) && !proposed.before.names.has(key),
  );
  return [
    ...unnamed.map((text) => ({ code: "UNSIGNED_NAME", text })),
    ...concentrations(before, after).map((text) => ({ code: "PARTY_POWER", text })),
    ...accessWarnings(crypto, { ...proposed, before, after }),
    ...(shiftsPower ? [proposed.before.namesUnread ? HOLDERS_UNKNOWN : HOLDERS_OUTDATED] : []),
    ...(hasUnprovenClient ? [CLIENT_UNKNOWN] : []),
    ...soleControl(before, after),
  ];
}
