/** The page "Parties": who runs the replicas, how far apart they are, and who administers the cluster. */

import { bytesOnDisk, millisecondsText, roundTripsIn } from "../../../../admin/members/measurements.ts";
import type { StatusAnswer } from "../../../../admin/members/replica-status.ts";
import { hostPort } from "../../../../protocol/config/host-name.ts";
import { partyOf } from "../../../../protocol/governance/names.ts";
import type { Parties } from "../../api.ts";
import { type Child, make } from "../dom.ts";
import { sizeText, visibleText } from "../value-text.ts";
import { type CommandOf, counted, heading, quiet, section, table, who } from "./parts.ts";

export interface Observed {
  readonly parties: Parties;
  readonly answers: readonly StatusAnswer[];
}

export function partiesPage(observed: Observed, command: CommandOf): Child[] {
  const { members, administrators } = observed.parties;
  const parties = new Set([...members, ...administrators].flatMap(({ name }) => (name === null ? [] : partyOf(name))));
  const replicas = counted(members.length, "replica");
  const isNamed = members.every(({ name }) => name !== null) && parties.size > 1;
  return [
    heading("Parties", isNamed ? `${parties.size} parties, with ${replicas}.` : `The cluster has ${replicas}.`),
    section("Replicas", replicaTable(observed), ...namesNote(observed, command)),
    members.length > 1 ? section("Round-trip times", ...roundTrips(observed)) : null,
    section("Administrators", ...administratorList(observed.parties)),
  ];
}

function replicaTable({ parties, answers }: Observed): HTMLElement {
  const rows = parties.members.map((member) => {
    const { status = null, problem = null } = answers.find(({ replica }) => replica === member.replica) ?? {};
    const version = status && `${status.version ?? "unknown"}${status.commit ? `+${status.commit}` : ""}`;
    const disk = status?.disk && `${sizeText(bytesOnDisk(status.disk))}${status.disk.low ? ", little space left" : ""}`;
    const cells = [
      [make("i", { class: "dot" }), who(member)],
      [String(member.replica)],
      [hostPort(member.host, member.clientPort)],
      [version === null ? make("span", { class: "problem" }, problem) : visibleText(version)],
      [disk ?? null],
    ];
    return { attributes: { class: !status ? "bad" : status.disk?.low ? "busy" : "good" }, cells };
  });
  return table("Parties", ["Party", "Replica", "Address", "Version", "Disk use"], rows);
}

function namesNote({ parties }: Observed, command: CommandOf): Child[] {
  const own = "Each replica reports its own version and disk use.";
  const propose = parties.threshold > 1 ? " --propose" : "";
  const unnamed = parties.members.find(({ name }) => name === null);
  if (!unnamed) return [quiet(own)];
  if (!parties.knowsNames) return [quiet(`${own} Names appear when a quorum of replicas confirms them.`)];
  const purpose = `A replica without a name shows only the start of its key. To name replica ${unnamed.replica}:`;
  return [quiet(own), command(purpose, `name set ${unnamed.replica}=NAME${propose}`)];
}

function roundTrips({ parties: { members }, answers }: Observed): Child[] {
  const trips = roundTripsIn(answers);
  if (trips.length === 0) return [quiet("None reported. A link is measured only while both replicas are running.")];
  const nameOf = (member: (typeof members)[number]): Child => (member.name ? who(member) : `Replica ${member.replica}`);
  const cell = (from: number, to: number): HTMLElement => {
    const trip = trips.find((each) => each.from === from && each.to === to);
    if (trip) return make("td", {}, `${millisecondsText(trip.milliseconds)} ms`);
    return make("td", { class: "quiet" }, from === to ? "" : "–");
  };
  const heads = members.map((member) => make("th", { scope: "col" }, "to ", nameOf(member)));
  const rows = members.map((from) =>
    make("tr", {}, make("th", { scope: "row" }, nameOf(from)), ...members.map((to) => cell(from.replica, to.replica))),
  );
  const matrix = make(
    "table",
    {},
    make("thead", {}, make("tr", {}, make("td", {}, "from"), ...heads)),
    make("tbody", {}, ...rows),
  );
  return [
    make("div", { class: "matrix", role: "region", "aria-label": "Round-trip times", tabindex: 0 }, matrix),
    quiet(
      "Each row shows one replica's measurements: the median of five samples, 4 s apart, including delays in a busy process.",
    ),
  ];
}

function administratorList({ administrators, threshold }: Parties): Child[] {
  const { length } = administrators;
  if (length === 0) return [quiet("The cluster has no administrators, so its members and rights cannot be changed.")];
  const rule =
    length === 1 ? "One administrator decides alone." : `A change needs approval from ${threshold} of these ${length}.`;
  const rows = administrators.map((each) => ({ cells: [[who(each)], [make("code", {}, each.key)]] }));
  return [make("p", {}, rule), table("Administrators", ["Administrator", "Public key"], rows)];
}
