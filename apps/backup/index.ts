/** The backup: saves the state of a running cluster, with its proof, into one file. */
export { AdminClient } from "./admin-client.ts";
export type { SavePhase } from "./download-contract.ts";
export { type Doubt, type Saved, type SaveOptions, saveSnapshot } from "./save.ts";
