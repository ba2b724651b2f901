/** The seed or test that found each bug last. One line a bug, sorted, so that changes are small and merge well. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { nameOfPlace, type Place } from "./finding.ts";

function placeNamed(name: string): Place {
  if (name.startsWith("seed ")) return Number(name.slice("seed ".length));
  const [file = "", ...test] = name.split(" > ");
  return { file, test: test.join(" > ") };
}

export class FoundLast {
  readonly #path: string;
  readonly #places = new Map<string, Place>();

  /** Forgets the bugs that are not among `names`. */
  constructor(path: string, names: readonly string[]) {
    this.#path = path;
    const text = existsSync(path) ? readFileSync(path, "utf8") : "";
    for (const [, name = "", place = ""] of text.matchAll(/^(.+?)\t(.+)$/gm)) {
      if (names.includes(name)) this.#places.set(name, placeNamed(place));
    }
  }

  get(name: string): Place | undefined {
    return this.#places.get(name);
  }

  set(name: string, place: Place): void {
    this.#places.set(name, place);
    const lines = [...this.#places].map(([bug, where]) => `${bug}\t${nameOfPlace(where).replaceAll("\n", " ")}\n`);
    writeFileSync(this.#path, lines.sort().join(""));
  }
}
