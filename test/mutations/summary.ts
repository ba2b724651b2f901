import { type Finding, isChecked, nameOfPlace, type Outcome } from "./finding.ts";
import type { Mutation } from "./mutation.ts";

const MESSAGE_WIDTH = 100;

export interface Hunted {
  readonly mutation: Mutation;
  readonly outcome: Outcome;
}

export function described({ place, how, message }: Finding): string {
  const [line = ""] = message.split("\n");
  const shown = line.length > MESSAGE_WIDTH ? `${line.slice(0, MESSAGE_WIDTH)}...` : line;
  return `${how}: ${nameOfPlace(place)}: ${shown}`;
}

export function survives({ mutation, outcome }: Hunted): boolean {
  return !outcome.finding && !mutation.redundant;
}

export function lineOf({ mutation, outcome: { suite, finding, seconds } }: Hunted): string {
  const survival = mutation.redundant ? "survives, as it may" : "SURVIVES";
  const verdict = finding ? described(finding) : survival;
  return `${mutation.name.padEnd(40)} ${suite.padEnd(8)} ${seconds.toFixed(1).padStart(6)} s  ${verdict}`;
}

export function summaryOf(all: readonly Hunted[]): string {
  const ending = (how: Finding["how"]): Hunted[] => all.filter(({ outcome }) => outcome.finding?.how === how);
  const checked = all.filter(({ outcome }) => outcome.finding && isChecked(outcome.finding));
  const redundant = all.filter(({ mutation, outcome }) => !outcome.finding && mutation.redundant);
  const survivors = all.filter(survives);
  const section = (title: string, bugs: readonly Hunted[]): string[] => {
    const lines = bugs.map(({ mutation, outcome: { finding } }) => {
      return `  ${mutation.name}: ${finding ? described(finding) : (mutation.redundant ?? mutation.rule)}`;
    });
    return lines.length > 0 ? [`${title}:`, ...lines, ""] : [];
  };
  const seconds = all.reduce((sum, { outcome }) => sum + outcome.seconds, 0);
  const counts = [
    `${checked.length} found by a check (${ending("assertion").length} by an assertion of the product)`,
    `${ending("crash").length} end in a crash`,
    `${ending("silence").length} in silence`,
    `${redundant.length} redundant`,
    `${survivors.length} survive`,
  ];
  return [
    ...section("redundant, defence in depth", redundant),
    ...section("no check found these, they end in a crash", ending("crash")),
    ...section("no check found these, they end in silence", ending("silence")),
    ...section("untested rules", survivors),
    `${all.length} bugs planted: ${counts.join(", ")}; ${seconds.toFixed(0)} s of hunting`,
  ].join("\n");
}
