/** What all oracles share: when a run ends, and what it tells. */

export interface Run {
  readonly seed: number;
  /** Whether to go on after this many cases. */
  goesOn(cases: number): boolean;
  /** Receives each finding at once, and the figures at the end. */
  say(line: string): void;
}

export class Report {
  /** Each ends with the command that replays it. */
  readonly findings: string[] = [];
  /** A search that has revoked its own client finds nothing, so each run counts what it has reached. */
  readonly reached = new Map<string, number>();
  readonly #say: Run["say"];

  constructor(say: Run["say"]) {
    this.#say = say;
  }

  count(name: string): void {
    this.reached.set(name, (this.reached.get(name) ?? 0) + 1);
  }

  /** The names that were counted as `${group}: ${name}`. */
  namesIn(group: string): string[] {
    const names = [...this.reached.keys()].filter((name) => name.startsWith(`${group}: `));
    return names.map((name) => name.slice(group.length + 2)).sort();
  }

  found(text: string, replay: string): void {
    const finding = `${text}\n    ${replay}`;
    this.findings.push(finding);
    this.#say(`FOUND after ${Math.round(process.uptime())} s: ${finding}`);
  }

  sayReached(): void {
    for (const group of new Set([...this.reached.keys()].sort().map((name) => name.split(": ")[0] as string))) {
      const counts = this.namesIn(group).map((name) => `${name} ${this.reached.get(`${group}: ${name}`)}`);
      this.#say(`${group}: ${counts.length > 0 ? counts.join(", ") : this.reached.get(group)}`);
    }
  }
}

export function replayCommand(oracle: string, id: string): string {
  return `npm run fuzz -- --oracle ${oracle} --case ${id}`;
}
