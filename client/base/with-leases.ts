/** An internal option of reads. `kv` prints leases in JSON, so that an import does not make such keys permanent. */

/** Adds `lease`, in hexadecimal, to the entries that have one. */
export const WITH_LEASES = Symbol("with leases");

export interface LeaseOption {
  readonly [WITH_LEASES]?: boolean;
}
