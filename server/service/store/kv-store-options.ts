/** What the store needs from the service that owns it. */
import type { ServiceState } from "../contract.ts";

export interface KvStoreOptions {
  readonly state: ServiceState;
  readonly level: () => number;
  readonly written: (key: string) => void;
  /** Whether recent changes are kept even if the history exceeds its limits. */
  readonly protectsHistory?: () => boolean;
  /** Whether a party is near its bounds, so that only recent changes are kept. */
  readonly shortensHistory?: () => boolean;
}
