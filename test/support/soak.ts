/** What differs between the gate (`npm test`, CI) and `npm run soak`. */
export const SOAK: boolean = process.env.QUORATE_TEST_SOAK === "1";

/** The source of all random test input: fixed in the gate, fresh in the soak. */
export const SEED: number = Number(process.env.QUORATE_TEST_SEED ?? 1);

/** The number of cases of a search: all in the soak, by default a fifth in the gate. */
export function searched(cases: number, inGate: number = Math.ceil(cases / 5)): number {
  return SOAK ? cases : inGate;
}

/** The rows of a test table. The gate runs only the first list. */
export function variants<const Gate, const Soak>(gate: readonly Gate[], soak: readonly Soak[]): (Gate | Soak)[] {
  return SOAK ? [...gate, ...soak] : [...gate];
}

/** The rows of a table whose rows exercise the same code. The gate runs every `step`-th, beginning with the first. */
export function sampled<Row>(step: number, rows: readonly Row[]): Row[] {
  return rows.filter((_, index) => SOAK || index % step === 0);
}

/** For a test that runs a whole search, also on a slow or busy machine. */
export const SEARCH_MS_MAX = 1_800_000;
