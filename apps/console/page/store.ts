/** The state that the key views share. */
import type { ClusterFile, Kv } from "../../../client/browser.ts";
import type { Drafts } from "./drafts.ts";
import type { CommandOf } from "./governance/parts.ts";
import type { Stamps } from "./stamps.ts";

export interface Store {
  readonly kv: Kv<Uint8Array>;
  readonly cluster: ClusterFile;
  readonly stamps: Stamps;
  readonly drafts: Drafts;
  readonly command: CommandOf;
}
